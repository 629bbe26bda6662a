package linkroute

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/linkroute/passthrough"
)

// During a shutdown, clients are dismissed one after another. Until its turn, a client works as
// usual. From then on its links get no more credit, and it is closed as soon as it has nothing in
// flight, independently of the other clients.

// departure is a client's shutdown state. It is zero until the client's turn has come.
type departure struct {
	at       time.Time
	deadline time.Time // zero if the node closes the connection after its own grace
}

// leaver is a passed or relayed client that waits for its turn. Its functions acquire the locks
// that they need.
type leaver struct {
	id          uint64
	isConnected func() bool
	dismiss     func()
}

// lookForLeavers is how often Dismiss checks whether any waiting client is still connected.
const lookForLeavers = 100 * time.Millisecond

// Dismiss dismisses the passed clients and the relayed clients in others, oldest first, at even
// intervals over spread. A passed client is closed at most grace after its turn, and a relayed
// client is closed at its turn. Dismiss returns after the last turn, or when ctx ends. The caller
// holds no lock.
func (r *Router) Dismiss(ctx context.Context, spread, grace time.Duration, others *passthrough.Server) {
	all := r.leavers(grace, others)
	if spread > 0 && len(all) > 0 {
		r.Log.Info("closing passed and relayed clients in turn", "clients", len(all), "spread", spread)
	}
	at := time.Now()
	for i, next := range all {
		at = at.Add(spread / time.Duration(len(all)))
		if !awaitTurn(ctx, at, all[i:]) {
			return
		}
		next.dismiss()
	}
}

// awaitTurn waits until the given time. It returns false if ctx ends first, or if all waiting
// clients have disconnected.
func awaitTurn(ctx context.Context, at time.Time, waiting []leaver) bool {
	for !isPast(at) {
		if !slices.ContainsFunc(waiting, func(x leaver) bool { return x.isConnected() }) {
			return false
		}
		if !wake.After(ctx.Done(), min(time.Until(at), lookForLeavers)) {
			return false
		}
	}
	return true
}

// leavers returns the passed and the relayed clients, oldest first.
func (r *Router) leavers(grace time.Duration, others *passthrough.Server) (all []leaver) {
	r.eachClient(func(c *Client) {
		if c.isPassed() {
			all = append(all, c.asLeaver(grace))
		}
	})
	for _, c := range others.Connections() {
		all = append(all, leaver{
			id:          c.ID,
			isConnected: func() bool { return others.Has(c.ID) },
			dismiss:     func() { others.CloseConnection(c.ID) },
		})
	}
	slices.SortFunc(all, func(a, b leaver) int { return cmp.Compare(a.id, b.id) })
	return all
}

func (c *Client) asLeaver(grace time.Duration) leaver {
	return leaver{
		id: c.host.ID(),
		isConnected: func() (isOpen bool) {
			c.conn.Do(func() { isOpen = c.phase == open })
			return isOpen
		},
		dismiss: func() { c.conn.Do(func() { c.beginLeaving(time.Now().Add(grace)) }) },
	}
}

// isPassed reports whether the client uses a broker. An anonymous sender has a Client even if all its
// messages take message routes.
func (c *Client) isPassed() bool {
	return c.phase == open && (c.home.name != "" || c.links > 0 || len(c.brokers) > 0)
}

// IsLeaving reports whether the client's turn in a shutdown has come.
func (c *Client) IsLeaving() bool { return !c.departure.at.IsZero() }

func (c *Client) beginLeaving(deadline time.Time) {
	if c.IsLeaving() {
		return
	}
	c.departure = departure{at: time.Now(), deadline: deadline}
	for l := range c.allLinks() {
		l.updateCredit()
	}
}

// askHostEvery is how often a leaving client polls a busy host. Polling is needed because the host
// finishes its messages outside the lock, so a flush may not follow.
const askHostEvery = 10 * time.Millisecond

// closeIfDone closes a client whose turn has come, if it has nothing in flight or its deadline has
// passed.
func (c *Client) closeIfDone() {
	c.wakeAt(c.departure.deadline)
	c.wakeAt(c.departure.at.Add(drainTakes))
	isBusy := c.InFlight() > 0
	if !isBusy && c.host.IsBusy() {
		isBusy = true
		c.wakeAt(time.Now().Add(askHostEvery))
	}
	if isBusy && !isOverdue(c.departure.deadline) {
		return
	}
	c.closeFor(newError(wire.CondConnectionForced, "the router is shutting down"))
	if isBusy {
		c.farewell.sendBy = c.departure.deadline
		c.router.Log.Warn("shutdown grace period expired with messages in flight: a passed client is closed",
			"from", c.conn.RemoteAddr().String())
	}
}

// drainTakes bounds the wait for a broker that does not answer a drain.
const drainTakes = time.Second

// awaitsDrain reports whether pre-settled messages may be on their way to a leaving client's
// receiver. A close would lose them. updateCredit has asked the broker for a drain, whose answer
// arrives after them.
func (l *link) awaitsDrain() bool {
	if l.isSender || !l.client.IsLeaving() || isPast(l.client.departure.at.Add(drainTakes)) {
		return false
	}
	from, _ := l.sides()
	return from != nil && from.Credit() > 0 && l.main().presettles
}
