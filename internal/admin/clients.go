package admin

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// ClientsLog is a Log that can ask the members for the clients of a hop.
type ClientsLog interface {
	// Clients returns the sum of the other members' Node.ClientsAt.
	Clients(hop string, closing survey.Closing) survey.Clients
}

// handleClients answers with the survey.Clients of all members. It takes the arguments hop and close.
func (c *Core) handleClients(caller Caller, a args) (answer, error) {
	hop, err := a.required("hop")
	if err != nil {
		return answer{}, err
	}
	text, err := a.Text("close")
	if err != nil {
		return answer{}, err
	}
	closing := survey.Closing(text)
	if !slices.Contains([]survey.Closing{survey.CloseNone, survey.CloseBound, survey.CloseAll}, closing) {
		return answer{}, refuse(StatusBadRequest, "close %.50q: give bound or all, or leave it out", text)
	}
	if closing != survey.CloseNone {
		if err := caller.May(access.RoleAdmin, "CLIENTS with close"); err != nil {
			return answer{}, err
		}
	}
	all := survey.Clients{Some: []survey.BoundClient{}}
	if log, ok := c.log.(ClientsLog); ok {
		others := log.Clients(hop, closing)
		all.Add(others)
		all.Silent = others.Silent
	}
	all.Add(c.node().ClientsAt(hop, closing))
	hasClosedAll := closing == survey.CloseAll && all.Count > 0
	hasClosedBound := closing == survey.CloseBound && all.Bound > 0
	if hasClosedAll || hasClosedBound {
		command := "retire"
		if _, isDrained := c.table.Snapshot().Objects()[pick.DrainPrefix+hop]; isDrained {
			command = "drain"
		}
		what := fmt.Sprintf("%s: close %s clients of %s", command, closing, routetable.MaskUserinfo(hop))
		c.writeAudit(slog.LevelInfo, auditClosed, caller, what, c.table.Revision())
	}
	return answerWithJSON("answers", []survey.Clients{all})
}
