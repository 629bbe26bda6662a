package sim

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/memory"
)

// issuer gives out tokens with one lifetime, and after its end tokens that do not expire.
type issuer struct {
	life   time.Duration
	isOver atomic.Bool
}

func (i *issuer) Token(context.Context, time.Time) (forwarder.Token, error) {
	if i.isOver.Load() {
		return forwarder.Token{Password: "token"}, nil
	}
	return forwarder.Token{Password: "token", RenewAt: time.Now().Add(i.life / 2), Expiry: time.Now().Add(i.life)}, nil
}

func (*issuer) Discard(forwarder.Token) {}

// renew has the node's new connections to a broker log in with tokens that have a "life", so that it replaces
// them again and again. This is no fault, and the checker excuses nothing. With "in-place" the broker takes a new
// token on an open connection. With "expires" it closes a connection whose token has expired, and with
// "outlives" it does not: see linkexpiry.go. With "single" a broker hangs up on a connection while it has another.
// With "keep" the hop has keepConnections, and the checker expects a broker without tokens.
// With "rate" it is behind a network that carries so many kB in a second. For "shares", see sharing.go.
func (n *node) renew(s Step) {
	tokens := &issuer{life: s.duration("life", 2*time.Second)}
	rules := tokenRules{life: tokens.life, areUsed: !s.has("keep"), takesNew: s.has("in-place"), areOutlived: s.has("outlives") || s.has("keep"), isSingle: s.has("single")}
	rules.sharing = sharing(s.text("shares"))
	if rules.rate = s.number("rate", 0) * 1000; s.has("expires") {
		rules.enforced = tokens
	}
	switch b := n.w.actors[s[2]].(type) {
	case *broker:
		b.tokens = rules
	case *store:
		b.tokens = rules
	}
	hops := map[string]*forwarder.Hop{}
	maps.Copy(hops, n.options.Hops.By)
	hop := &forwarder.Hop{User: n.name, Tokens: tokens, AllowInsecurePlain: true}
	if s.has("keep") {
		hop.Tokens = amqp.ForLoginOnly(tokens)
	}
	hops["amqp://"+s[2]+":5672"] = hop
	if n.options.Hops.By = hops; n.router != nil {
		n.router.SetHops(n.options.Hops)
	}
	n.w.undoLater(s, func() { tokens.isOver.Store(true) })
}

// tokenRules is how a broker treats tokens.
type tokenRules struct {
	life        time.Duration
	areUsed     bool
	takesNew    bool
	areOutlived bool
	isSingle    bool
	sharing     sharing
	rate        int     // bytes in a second, or 0
	enforced    *issuer // nil if it closes nothing
}

// reconnect reports whether a renewal needs a new connection.
func (r tokenRules) reconnect() bool { return r.areUsed && !r.takesNew }

// mayHaveExpired reports whether a message was unsettled from a renewal until its last call. A source cannot tell the
// end of its connection from an expiry then.
func (r tokenRules) mayHaveExpired(unsettled span) bool {
	return r.areUsed && unsettled.to-unsettled.from >= r.life/3
}

// offers returns the capabilities that the broker offers for tokens.
func (r tokenRules) offers() []wire.Symbol {
	if r.takesNew {
		return []wire.Symbol{amqp.TokenRenewal}
	}
	return nil
}

// tokenClock ends a broker's connection when its token expires.
type tokenClock struct {
	logins     int // counts the tokens that the connection has shown
	hasExpired bool
}

// restart notes a new token of a connection.
func (t *tokenClock) restart(w *world, r tokenRules, c *conn) {
	if t.logins == 0 && r.rate > 0 {
		w.after(0, func() { c.slowDown(w, r.rate) })
	}
	if t.logins++; r.enforced == nil || r.enforced.isOver.Load() {
		return
	}
	logins := t.logins
	w.after(r.enforced.life, func() {
		if t.logins == logins && c.IsOpen() {
			if w.log("a token has expired"); r.takesNew {
				w.violate(nothingMadeUp, "renewal", nil, "a token has expired at a broker that takes a new one")
			}
			t.hasExpired = true
			c.Close(&wire.Error{Condition: wire.CondUnauthorizedAccess, Description: "the token has expired"})
			c.DropSessions()
		}
	})
}

// takesToken answers a link that brings a new token, and reports whether it is one.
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
	if c.token.restart(c.b.world, c.b.tokens, c.conn); c.isBeingRenewed() {
		c.setVital(false)
	}
}

func (c *brokerConn) ClaimLink(l *engine.Link) bool {
	c.setVital(true)
	return c.token.takesToken(c.b.world, c.b.tokens, c.conn, l)
}

func (*brokerConn) ClaimTransfer(*engine.Link, *wire.Transfer, []byte) {}

// isOnlyRenewed reports whether a message's attempts have all gone to one source, and only its tokens have ended them.
// The source must then treat them as one, if it holds the message whole even with the least memory.
func (w *world) isOnlyRenewed(m *message, during span) bool {
	return len(m.bare) < memory.MinLimit/8 && !w.hasChange(during) && !slices.ContainsFunc(m.attempts, func(a *attempt) bool {
		return a.pull == nil || a.node != m.attempts[0].node || a.to < during.to && !a.pull.isRenewed
	})
}

// anyLogin is what brokers offer to a node that asks for SASL.
func anyLogin() []engine.Mechanism {
	return []engine.Mechanism{amqp.Plain(func(_, _ string) bool { return true }), amqp.Anonymous()}
}

// isBeingRenewed reports whether the broker has a second connection of the same hop or source.
func (c *brokerConn) isBeingRenewed() bool {
	owner := func(x *brokerConn) string { return strings.TrimSuffix(x.conn.Remote().ContainerID, "/renewed") }
	return slices.ContainsFunc(c.b.conns, func(x *brokerConn) bool { return x != c && x.conn.IsOpen() && owner(x) == owner(c) })
}

// setVital says whether the end of the connection counts as a break. It does not while another connection has the
// links, or after its token has expired.
func (c *brokerConn) setVital(isVital bool) {
	c.b.world.net.mu.Lock()
	defer c.b.world.net.mu.Unlock()
	c.conn.socket.toHop, c.conn.socket.other.toHop = isVital, isVital
}

// checkGivenBack checks the messages that a source's renewal returns to their queue: none may have been delivered.
func (w *world) checkGivenBack(messages []*message) {
	w.outages++
	for _, m := range messages {
		a := m.attempts[len(m.attempts)-1]
		life, f := span{a.from, w.now()}, w.fateOf(a, w.now())
		isOpen := func(x *arrival) bool { return x.answer != accept || x.to == w.now() } // An answer may cross the return.
		isAccepted := len(m.arrivals) > 0 && !slices.ContainsFunc(m.arrivals, isOpen)
		missing := f.copies[inAll] // f.done holds if any way is complete, even one without a receiver that was there.
		for _, x := range m.arrivals {
			missing -= min(f.copies[x.place], 1)
		}
		if f.done && missing <= 0 && !f.remote && !f.relayed && len(m.attempts) == 1 && isAccepted && !w.hasBreak(life) && !w.hasSilence(life) && !w.hasChange(life) {
			w.violate(nothingMadeUp, "renewal", m, "was delivered, and a renewal has returned it to its queue")
		}
	}
}

// renewals gives some of the nodes tokens for some of the brokers.
func (g *generator) renewals(nodes ...string) {
	for _, node := range nodes {
		for _, broker := range g.brokers {
			if g.has("renewal") && g.IntN(3) > 0 {
				g.add("renew", node, broker, "life="+oneOf(g, "300ms", "2s", "2s", "7s"), "for=30s", oneOf(g, "", "", "in-place"))
			}
		}
	}
}
