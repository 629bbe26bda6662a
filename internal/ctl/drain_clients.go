package ctl

import (
	"context"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// needRoleToClose refuses drain --close before it has changed anything.
func needRoleToClose(ctx context.Context, m caller) error {
	a, err := (&remote{caller: m}).ask(ctx, "CALLER", nil)
	if role := stringOf(a.body, "role"); err == nil && role != access.RoleAdmin.String() {
		return failure("drain --close needs role admin, since it closes connections; this caller has %s", role)
	}
	return err
}

// askClients finds the clients that cannot follow a drain, and closes them if that was asked for.
func (x *drainResult) askClients(ctx context.Context, m caller, closes bool) (survey.Clients, error) {
	closing := survey.CloseNone
	if closes {
		closing = survey.CloseBound
	}
	clients, err := (&remote{caller: m}).clients(ctx, x.Hop, closing)
	if !closes {
		x.Relayed = clients.Relayed
	}
	x.holding = clients.Bound - clients.Relayed
	return clients, err
}

// announceBound names the clients that cannot follow a drain, before the wait begins.
func (r *run) announceBound(clients survey.Clients, closes bool) {
	if clients.Bound == 0 {
		return
	}
	remedy := "They stay until they reconnect; drain --close closes them."
	if closes {
		remedy = "They are closed, so that they reconnect elsewhere."
	}
	p := &printer{}
	p.line(fmt.Sprintf("Clients that cannot follow: %d. %s", clients.Bound, remedy))
	drawBound(p, clients.Some)
	to := r.env.Stdout
	if r.output == "json" || r.output == "yaml" {
		to = r.env.Stderr
	}
	to.Write(p.bytes())
}

func drawBound(p *printer, clients []survey.BoundClient) {
	for _, c := range clients {
		p.line(fmt.Sprintf("  connection %d at %s, of %s: %s", c.Connection, cell(c.Member), cell(c.Client), c.Reason))
	}
}
