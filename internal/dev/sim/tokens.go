package sim

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// issuer issues tokens with a fixed lifetime. Once isOver is set, it issues tokens that do not
// expire.
type issuer struct {
	life   time.Duration
	isOver atomic.Bool
}

func (i *issuer) Token(context.Context, time.Time) (amqp.Token, error) {
	if i.isOver.Load() {
		return amqp.Token{Password: "token"}, nil
	}
	return amqp.Token{Password: "token", RenewAt: time.Now().Add(i.life / 2), Expiry: time.Now().Add(i.life)}, nil
}

func (*issuer) Discard(amqp.Token) {}

// renew has the node's new connections to a broker log in with tokens that have a "life". This is no fault, and
// the checker excuses nothing for it. With "keep" the hop has keepConnections. The other options describe the broker:
//
//	in-place   it takes a new token on an open connection
//	expires    it closes a connection whose token has expired
//	denies     it keeps such a connection, but refuses its transfers and attaches, as Artemis does
//	single     it hangs up on a connection while it has another
func (n *node) renew(s Step) {
	tokens := &issuer{life: s.duration("life", 2*time.Second)}
	rules := tokenRules{
		issuer: tokens, areUsed: true, areKept: s.has("keep"), takesNew: s.has("in-place"), closes: s.has("expires"),
		denies: s.has("denies"), isSingle: s.has("single"),
	}
	switch b := n.world.actors[s[2]].(type) {
	case *broker:
		b.tokens[n.name] = rules
	case *store:
		b.tokens[n.name] = rules
	}
	hop := &dataplane.Hop{User: n.name, Tokens: tokens, AllowInsecurePlain: true}
	if s.has("keep") {
		hop.Tokens = amqp.ForLoginOnly(tokens)
	}
	n.setHop(s[2], hop)
	n.world.undoLater(s, func() { tokens.isOver.Store(true) })
}

// tokenRules is how a node and a broker treat tokens. node.renew explains the fields.
type tokenRules struct {
	issuer                   *issuer
	areUsed, areKept         bool
	takesNew, closes, denies bool
	isSingle                 bool
}

// reconnect reports whether a renewal needs a new connection.
func (r tokenRules) reconnect() bool { return r.areUsed && !r.areKept && !r.takesNew }

// offers returns the capabilities that the broker offers for tokens.
func (r tokenRules) offers() []wire.Symbol {
	if r.takesNew {
		return []wire.Symbol{amqp.TokenRenewal}
	}
	return nil
}

// tokenClock follows the token of a broker's connection.
type tokenClock struct {
	logins     int // number of tokens that the connection has presented
	hasExpired bool
}

// restart notes a new token of a connection.
func (t *tokenClock) restart(w *world, r tokenRules, c *conn) {
	t.logins++
	t.hasExpired = false
	if (!r.closes && !r.denies) || r.issuer.isOver.Load() {
		return
	}
	logins := t.logins
	w.after(r.issuer.life, func() {
		if t.logins == logins && c.IsOpen() {
			t.expire(w, r, c)
		}
	})
}

func (t *tokenClock) expire(w *world, r tokenRules, c *conn) {
	w.log("a token has expired")
	t.hasExpired = true
	if r.takesNew && !w.isDisturbed(c, span{w.now() - r.issuer.life, w.now()}) {
		w.violate(tokensAreRenewed, "in place", nil, "a token has expired at a broker that takes a new one")
	}
	if r.closes {
		c.Close(&wire.Error{Condition: wire.CondUnauthorizedAccess, Description: "the token has expired"})
		c.DropSessions()
	}
}

// isDenied reports whether the broker keeps the connection, but refuses its transfers and attaches. That ends
// with the faults, because a pre-settled probe would be lost.
func (t *tokenClock) isDenied(r tokenRules) bool {
	return t.hasExpired && r.denies && !r.issuer.isOver.Load()
}

// isDisturbed reports whether a broker's connection was silent during a period, or its node was stopping.
func (w *world) isDisturbed(c *conn, during span) bool {
	broker := c.socket.owner
	node := c.socket.other.owner
	isSilent := func(x *silence) bool { return x.covers(node, broker) && x.overlaps(during) }
	return slices.ContainsFunc(w.silences, isSilent) || w.hasStop(node, during)
}

// takesToken answers a link that brings a new token, and reports whether the link is of that kind.
func (t *tokenClock) takesToken(w *world, r tokenRules, c *conn, l *engine.Link) bool {
	_, isToken := l.Remote().Properties.Get(amqp.TokenRenewal)
	if isToken {
		t.restart(w, r, c)
		l.SetRelay(amqp.IdleRelay{})
		l.SendDetach(true, nil)
	}
	return isToken
}

func (c *brokerConn) Opened() {
	w := c.broker.world
	c.token.restart(w, c.rules, c.conn)
	if c.rules.reconnect() && !c.rules.issuer.isOver.Load() {
		opened := w.now()
		w.after(c.rules.issuer.life-time.Millisecond, func() { c.checkFollowed(span{opened, w.now()}) })
	}
}

func (c *brokerConn) ClaimLink(l *engine.Link) bool {
	return c.token.takesToken(c.broker.world, c.rules, c.conn, l)
}

func (*brokerConn) ClaimTransfer(*engine.Link, *wire.Transfer, []byte) bool { return false }

// deny rejects a transfer for an expired token. The broker does not look at the message.
func (c *brokerConn) deny(d *engine.InDelivery) {
	c.broker.world.log("%s denies a transfer", c.broker.owner)
	in := d.Link().Context.(*intake)
	if !d.Settled {
		d.Settle(&wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: wire.CondUnauthorizedAccess, Description: "no permission"}})
	}
	c.broker.grantCredit(in)
}

// followingTakes is the shortest token lifetime that leaves a source enough time to move.
const followingTakes = time.Second

// checkFollowed checks that the links of a hop, or of a source on a declared queue, have left a connection
// whose token is about to expire, if nothing was unsettled since the token was due.
func (c *brokerConn) checkFollowed(life span) {
	b := c.broker
	w := c.broker.world
	due := span{(life.from + life.to) / 2, life.to}
	isBusy := func(x *arrival) bool { return x.consumer == b.owner && x.overlaps(due) }
	isQuiet := c.attachedAt < due.from && !slices.ContainsFunc(w.arrivals, isBusy) && !w.hasLargeMessages(due)
	canMove := !c.rules.isSingle && c.rules.issuer.life >= followingTakes && !w.isDisturbed(c.conn, life)
	if !c.conn.IsOpen() || !isQuiet || !canMove {
		return
	}
	c.conn.Links(func(l *engine.Link) {
		_, isHop := l.Context.(*intake)
		o, isSource := l.Context.(*outlet)
		isIdleSource := isSource && o.mayFollow && !slices.ContainsFunc(o.attempts, func(a *attempt) bool { return a.overlaps(due) })
		if !l.Gone() && (isHop || isIdleSource) {
			w.violate(tokensAreRenewed, "stays", nil, "an idle link of %s is still on its old connection to %s", c.node, b.owner)
		}
	})
}

// anyLogin is what brokers offer to a node that asks for SASL.
func anyLogin() []engine.Mechanism {
	return []engine.Mechanism{amqp.Plain(func(_, _ string) bool { return true }), amqp.Anonymous()}
}

// hasSuccessor reports whether the broker has a later connection of the same hop or source.
func (c *brokerConn) hasSuccessor() bool {
	owner := func(x *brokerConn) string { return strings.TrimSuffix(x.conn.Remote().ContainerID, "/renewed") }
	later := c.broker.conns[slices.Index(c.broker.conns, c)+1:]
	return slices.ContainsFunc(later, func(x *brokerConn) bool { return x.conn.IsOpen() && owner(x) == owner(c) })
}

// renewals gives some of the nodes tokens for some of the brokers.
func (g *generator) renewals(nodes ...string) {
	for _, node := range nodes {
		for _, broker := range g.brokers {
			if !g.has("renewal") || g.IntN(3) == 0 {
				continue
			}
			life := oneOf(g, "2s", "2s", "7s")
			expiry := oneOf(g, "", "expires", "denies", "denies")
			if expiry == "" {
				life = oneOf(g, "300ms", life)
			}
			g.add("renew", node, broker, "life="+life, "for=30s", expiry, oneOf(g, "", "", "", "in-place", "keep"))
		}
	}
}
