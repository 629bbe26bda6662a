package dataplane

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
)

// A client misses no message that is sent after its attach was answered, wherever that is sent. So the answer
// waits, for at most maxCatchUp:
//
//	at a site    until the hub has answered the link of the receiver's interest
//	at a hub     until the sites that have the name have applied their new answers
//
// Only that one frame waits. The connection's other links and messages go on.

// receiverJoin is what a receiver needs only at a site or a hub.
type receiverJoin struct {
	answer       atomic.Pointer[func()]     // accepts an attach that waits
	name         atomic.Pointer[joinedName] // nil unless a site announces the receiver
	mayHaveGap   atomic.Bool                // the attach was answered while the hub was silent
	subscription *subscription              // nil unless the receiver is a site's link
}

// ensureJoin returns the receiver's part for the join. The caller holds the lock.
func (r *receiver) ensureJoin() *receiverJoin {
	if r.join.Load() == nil {
		r.join.Store(&receiverJoin{})
	}
	return r.join.Load()
}

// joinedName returns nil unless the node is a site that announces the receiver.
func (r *receiver) joinedName() *joinedName {
	if x := r.join.Load(); x != nil {
		return x.name.Load()
	}
	return nil
}

// waitingAttach is a receiver at a site whose attach may still be unanswered.
type waitingAttach struct {
	receiver *receiver
	due      int64
}

// subscribe adds the route of a receiver that has just attached, and answers it by accept, now or
// later. The caller holds the lock.
func (r *receiver) subscribe(accept func()) {
	n := r.node
	hub := n.hub.Load()
	switch {
	case hub != nil && hub.announces(r):
		hub.addName(r)
		r.addRoute(r.subscription())
		r.answerLater(accept, func() bool { return hub.awaitHub(r) })
	case n.sites.hasAny.Load() && !r.private:
		if r.toSite() {
			n.sites.subscribe(r)
		} else {
			r.addRoute(r.subscription())
		}
		r.answerLater(accept, func() bool { return n.sites.afterAnswers(r.pattern(), r.lockAndAnswer) })
	default:
		r.addRoute(r.subscription())
		accept()
	}
}

// answerLater answers the attach when the receiver's route is in the table, unless await then takes
// that over.
func (r *receiver) answerLater(accept func(), await func() bool) {
	r.ensureJoin().answer.Store(&accept)
	r.conn.runAfterEdits(func() {
		if !await() {
			r.answerAttach()
		}
	})
}

// answerAttach answers an attach that still waits. The caller holds the lock.
func (r *receiver) answerAttach() {
	if accept := r.ensureJoin().answer.Swap(nil); accept != nil {
		(*accept)() // It does nothing if the link has ended.
	}
}

func (r *receiver) isUnanswered() bool {
	x := r.join.Load()
	return x != nil && x.answer.Load() != nil
}

func (r *receiver) lockAndAnswer() {
	if r.isUnanswered() {
		r.conn.transport.Do(r.answerAttach)
	}
}

func (r *receiver) interest() interest.Interest {
	return interest.Interest{Pattern: r.pattern(), Selector: r.selector, Pick: r.pick, Optional: r.isTap}
}

// awaitHub reports whether a receiver's attach has to wait for the hub, and then lists it.
func (x *hubJoin) awaitHub(r *receiver) bool {
	if r.competes {
		x.node.clock.schedule(func() { x.noteNewWorker(r.interest()) })
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.state == joinAlone || x.attached[r.interest()] {
		return false
	}
	x.waiting = append(x.waiting, waitingAttach{r, now() + int64(maxCatchUp)})
	return true
}

// noteNewWorker lets the link of an interest count one more worker's credit. The caller holds no lock.
func (x *hubJoin) noteNewWorker(in interest.Interest) {
	x.peer.mu.Lock()
	defer x.peer.unlock()
	if h := x.links[in]; h != nil && h.link != nil {
		h.link.scheduleCredit()
	}
}

// answerOverdue answers the attaches that have waited long enough. heardAt is the latest tick
// before which the hub has sent something. The caller holds no lock.
func (x *hubJoin) answerOverdue(at, heardAt int64) {
	x.mu.Lock()
	count := 0
	for count < len(x.waiting) && (x.waiting[count].due <= at || x.state == joinAlone) {
		count++
	}
	overdue := slices.Clone(x.waiting[:count])
	x.waiting = slices.Delete(x.waiting, 0, count)
	x.mu.Unlock()
	for _, w := range overdue {
		if isSilent := heardAt < w.due-int64(maxCatchUp)*3/4; isSilent && w.receiver.isUnanswered() {
			w.receiver.ensureJoin().mayHaveGap.Store(true)
		}
		w.receiver.lockAndAnswer()
	}
}

// adoptReceivers counts the receivers that have attached before the node became a site. The caller
// holds no lock.
func (x *hubJoin) adoptReceivers() {
	x.node.awaitLookups() // An attach that has not seen the join is complete after this.
	x.node.mu.Lock()
	all := slices.Collect(maps.Values(x.node.receivers))
	x.node.mu.Unlock()
	for _, r := range all {
		r.conn.lock()
		if r.link != nil && r.joinedName() == nil && x.announces(r) {
			x.addName(r)
		}
		r.conn.release()
	}
}

// checkNoLocal refuses the no-local filter on a listed name. The hub cannot tell which client has
// sent a message.
func (c *conn) checkNoLocal(r *receiver, src *wire.Source) *engine.LinkError {
	hub := c.node.hub.Load()
	if hub == nil || !slices.ContainsFunc(src.Filter, wire.IsNoLocalFilter) || !hub.announces(r) {
		return nil
	}
	const text = "no-local cannot work on a name in join.names, whose messages may pass the hub: use a selector"
	hub.noteNameRefused(r.address, text)
	return &engine.LinkError{Condition: wire.CondNotImplemented, Text: text}
}

const (
	maxRefusals         = 10
	nameRefusalShownFor = 5 * time.Minute
)

func (x *hubJoin) noteNameRefused(name, why string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.refused = withRefusal(x.refused, name, why)
}

// withRefusal returns a list of the latest refusals, one for each name.
func withRefusal(list []NameRefusal, name, why string) []NameRefusal {
	list = append(withoutRefusal(list, name), NameRefusal{Name: label(masked(name)), Reason: why, At: time.Now()})
	return list[max(len(list)-maxRefusals, 0):]
}

func withoutRefusal(list []NameRefusal, name string) []NameRefusal {
	return slices.DeleteFunc(list, func(x NameRefusal) bool { return x.Name == label(masked(name)) })
}

func recentRefusals(list []NameRefusal) []NameRefusal {
	return slices.DeleteFunc(slices.Clone(list), func(x NameRefusal) bool { return time.Since(x.At) > nameRefusalShownFor })
}
