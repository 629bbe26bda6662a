package linkroute

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/routetable"
)

// A client that uses a protocol other than AMQP 1.0 gets a plain socket to its home, which is
// chosen as for any other client. The router does not parse what such a client sends, so it must
// assume that the bytes include a password.

var errUnreachable = errors.New("cannot be reached")

// DialHome opens a socket to one of a home's brokers on behalf of a client. key replaces the
// container id if the group is balanced by hash. The socket counts as one of the hop's connections
// until ctx ends.
func (r *Router) DialHome(ctx context.Context, client amqp.Ends, home, key string) (_ net.Conn, hop string, err error) {
	lead := r.view().LeadHome(home, "")
	err = fmt.Errorf("the home %q has no link route, or only drained ones: add one with routectl add %s amqp://BROKER --mode link", home, shellword.Quote(home))
	ch := r.choiceAmong(&lead, r.cursorOf, nil)
	for _, d := range r.order(ch, key) {
		var nc net.Conn
		nc, err = r.dialSocket(ctx, client, &d.broker, len(ch.all) > 1)
		if err == nil {
			r.noteServed(ch.all, &d)
			use := homeUse{home: home, key: d.key}
			r.countRelayed(use, 1)
			context.AfterFunc(ctx, func() { r.countRelayed(use, -1) })
			r.Survey.NoteOtherProtocol(d.broker.Name, time.Now())
			return nc, d.broker.Name, nil
		}
		if errors.Is(err, errUnreachable) {
			hop = d.broker.Name
		}
	}
	if hop != "" && ctx.Err() == nil {
		r.countRefusalAt(hop, refusedUnreachable)
	}
	return nil, "", err
}

func (r *Router) dialSocket(ctx context.Context, client amqp.Ends, b *Broker, hasStandby bool) (nc net.Conn, err error) {
	addresses, err := socketAddresses(b)
	if err != nil {
		return nil, err
	}
	hop := r.useHop(b.Name)
	d := dialling{broker: b, hop: hop, addresses: addresses, hasStandby: hasStandby}
	err = r.dialEach(ctx, d, func(attempt context.Context, o amqp.DialOptions) (err error) {
		o.Client = client
		nc, err = amqp.DialSocket(attempt, o)
		if err == nil {
			r.Addresses.CountRelayed(b.Name, o.Address, 1)
			context.AfterFunc(ctx, func() { r.Addresses.CountRelayed(b.Name, o.Address, -1) })
		}
		return err
	})
	if err != nil {
		r.releaseHop(hop)
		if isLoginRefused(err) {
			r.countRefusalAt(b.Name, refusedLogin)
			return nil, fmt.Errorf("%s: %w", b.Name, err)
		}
		return nil, fmt.Errorf("%s %w: %w", b.Name, errUnreachable, err)
	}
	hop.connections.Add(1)
	context.AfterFunc(ctx, func() {
		hop.connections.Add(-1)
		r.releaseHop(hop)
	})
	return nc, nil
}

// socketAddresses returns the broker's addresses to which other protocols may be relayed. If there
// are none, the error says why.
func socketAddresses(b *Broker) (usable []amqp.DialOptions, err error) {
	if !b.ClientLogin {
		return nil, fmt.Errorf("the hop %s lacks login: client: set that in its entry in hops, and reload", b.Name)
	}
	addresses, err := b.Dial()
	for _, o := range addresses {
		switch {
		case o.WebSocket != "":
			err = fmt.Errorf("the hop %s is dialled by WebSocket, which carries only AMQP 1.0: dial it by amqps://", b.Name)
		case !o.AllowsPlain():
			err = fmt.Errorf("the hop %s has no TLS, and passwords would pass: dial it by amqps://, or set allowInsecurePlain in its entry in hops", b.Name)
		default:
			usable = append(usable, o)
		}
	}
	if len(usable) == 0 {
		return nil, err
	}
	return usable, nil
}

// CheckOtherProtocols returns one error for each of the home's brokers to which other protocols
// cannot be relayed.
func (r *Router) CheckOtherProtocols(table *routetable.Snapshot, home string) (problems []error) {
	g, _ := table.LookupLink(home, false)
	for _, m := range g.Matches {
		if m.Hop == nil {
			continue
		}
		b := r.Node.Broker(m.Hop)
		if _, err := socketAddresses(&b); err != nil {
			problems = append(problems, err)
		}
	}
	return problems
}
