package handover

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Message is a message that waits for a taker.
type Message struct {
	ID      string    // identifies the message in answers
	Name    string    // matched against the takers' names
	Payload []byte    // the AMQP message that the node stores
	Since   time.Time // when it was deposited, or zero if that was in an earlier run
}

// Candidate is a taker of a message's name, as an adapter sees it before a deposit.
type Candidate struct {
	Identity
	taker *taker
}

// HasPattern reports whether the taker is reachable and currently offers a pattern that matches
// name and satisfies f.
func (c Candidate) HasPattern(name string, f func(pattern string) bool) bool {
	return c.taker.isReachable() && c.taker.names.anyMatch(name, f)
}

// Deposit puts a message into the node's outbox for each taker of its name for which needs returns
// true, and returns the receipts. It calls encode at most once. Both functions run under the lock.
func (x *Takers) Deposit(id, name string, retry dataplane.Retry, needs func(Candidate) bool, encode func() []byte) (receipts []*dataplane.Receipt) {
	x.mu.Lock()
	defer x.mu.Unlock()
	var payload []byte
	for _, t := range x.all {
		if !t.takes(name) || !needs(Candidate{t.Identity, t}) {
			continue
		}
		if payload == nil {
			payload = encode()
		}
		r := x.node.Deposit(t.hop, payload, retry)
		receipts = append(receipts, r)
		x.enqueue(t, Message{id, name, payload, time.Now()}, r, retry == dataplane.RetryBackPressure)
	}
	return receipts
}

// Restore restores a deposit of an earlier run. If that run ended before it had persisted the
// taker, the taker is created from unknown.
func (x *Takers) Restore(unknown Record, m Message, r *dataplane.Receipt) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.find(func(t *taker) bool { return t.hop == unknown.Hop })
	if t == nil {
		unknown.Names = []string{m.Name}
		t = x.insert(unknown)
	}
	x.enqueue(t, m, r, false)
}

func (x *Takers) enqueue(t *taker, m Message, r *dataplane.Receipt, isBrief bool) {
	if t.byID[m.ID] == nil {
		x.deposits++
		t.push(&handover{Message: m, number: x.deposits, isBrief: isBrief}, t.hasRoute)
	}
	t.byID[m.ID].receipts = append(t.byID[m.ID].receipts, r)
}

// Waiting returns the reachable takers that have queued messages. It logs a warning for each taker
// whose messages cannot be sent.
func (x *Takers) Waiting() (list []Identity) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, t := range x.all {
		if len(t.byID) == 0 {
			continue
		}
		if !t.isReported && (!t.isReachable() || t.unrouted > 0) {
			t.isReported = true
			x.options.Log.Warn(x.options.Noun+" wait for a router that is unreachable, or has lost its route to an AMQP hop",
				"router", t.Label, "via", t.Via, "do", "if that is for good, discard them with routectl peers forget NAME")
		}
		if t.isReachable() {
			list = append(list, t.Identity)
		}
	}
	return list
}

// TakeDue returns the messages that the adapter is to send to a taker now.
func (x *Takers) TakeDue(to Identity, now time.Time) []Message {
	x.mu.Lock()
	defer x.mu.Unlock()
	if t := x.find(func(t *taker) bool { return t.Identity == to }); t != nil {
		return t.takeDue(now, x.options.Retry)
	}
	return nil
}

// Confirm settles a message that the router has confirmed.
func (x *Takers) Confirm(router, id string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, t := range x.all {
		if t.Router == router {
			t.end(id, dataplane.Outcome{Kind: wire.Accepted})
		}
	}
}

// inDoubt is the outcome of a message that is given up. The taker may have it.
func inDoubt() dataplane.Outcome {
	return dataplane.Outcome{Kind: wire.Modified, State: &wire.State{Kind: wire.Modified, DeliveryFailed: true}}
}
