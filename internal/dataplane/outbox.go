package dataplane

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
)

// outbox holds the durable messages of adapters (outbox_durable.go) until their amqp: hops have
// them. Its goroutine writes them to disk, answers their senders, and reroutes the messages that
// have failed.
type outbox struct {
	node  *Node
	wake  chan struct{}
	bytes atomic.Int64 // total size of all messages

	retainer retainer // set before the node listens

	resending sync.Mutex // held while the inlets are in use; taken before their locks

	mu     sync.Mutex        // guards the fields below, and the receipts; a leaf lock
	inlets map[string]*Inlet // the inlets for resends, keyed by scheme
	// depositors holds the functions of SetDepositor, keyed by scheme.
	depositors map[string]func(hop string, payload []byte, r *Receipt)
	lastID     uint64
	all        map[uint64]*Receipt
	backlog    map[string]int64 // the bytes that wait for each hop
	held       []*Receipt       // the messages that are to be routed again
	// credit counts the resends that successes have earned for the next round, keyed by
	// Receipt.failedAt.
	credit   map[string]int
	answers  []func()
	warnedAt int64

	store   *outboxStore // nil without a directory; only the goroutine uses its fields
	records []outboxRecord
}

// A round of resends gives each hop a few probes, and two more messages for each message that it
// has accepted since the previous round. A hop that stays full therefore costs little, and a hop
// that recovers soon gets its whole backlog.
const (
	resendEvery  = 100 * time.Millisecond
	resendProbes = 4
)

// holdWarningEvery is the least time between warnings of failures.
const holdWarningEvery = 5 * time.Second

func newOutbox(n *Node) *outbox {
	return &outbox{
		node: n, wake: make(chan struct{}, 1),
		inlets: map[string]*Inlet{}, all: map[uint64]*Receipt{}, backlog: map[string]int64{}, credit: map[string]int{},
		depositors: map[string]func(string, []byte, *Receipt){},
	}
}

// SetResendOptions sets the options of the inlet that resends durable messages whose address has
// the given scheme. The inlet that first sent such a message, by [Inlet.SendDurable], may be gone
// by then. Call it before [Node.OpenOutbox], and before the node listens.
func (n *Node) SetResendOptions(scheme string, o InletOptions) {
	n.outbox.mu.Lock()
	defer n.outbox.mu.Unlock()
	n.outbox.inlets[scheme] = n.NewInlet(o)
}

// MayHaveToWait reports whether [Inlet.MustWait] can currently return true for any message. It is
// cheaper than MustWait.
func (n *Node) MayHaveToWait() bool {
	return n.outbox.bytes.Load() >= n.outbox.hopLimit() || n.cluster.isRemoved.Load()
}

// hopLimit returns the bytes that may wait for one hop.
func (o *outbox) hopLimit() int64 {
	return min(int64(o.node.options.HardQueueBytes), o.node.budget.Limit()/16)
}

// isFull reports whether further messages for a target have to wait at their senders.
func (o *outbox) isFull(t *planTarget) bool { return t.isDurable() && o.isHopFull(t.hopName()) }

func (o *outbox) isHopFull(hop string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.backlog[hop] >= o.hopLimit() || o.bytes.Load() >= o.node.budget.Limit()/4
}

// len returns the number of messages.
func (o *outbox) len() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.all)
}

// add stores a message that is about to be routed. A message that is not persisted is answered when
// its hops have it.
func (o *outbox) add(address string, payload []byte, retry Retry, mayStore bool) *Receipt {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lastID++
	r := &Receipt{outbox: o, id: o.lastID, address: address, payload: payload, receivedAt: now(), retry: retry, open: 1}
	if mayStore && o.store != nil && retry >= RetryOutages {
		r.isStored = true
		r.retry = RetryAll
	}
	o.insert(r)
	o.record(recordAdded, r, "")
	return r
}

// The methods from insert to answer require the caller to hold o.mu.

func (o *outbox) insert(r *Receipt) {
	o.all[r.id] = r
	o.bytes.Add(r.size())
	o.node.account.Add(r.size())
}

func (o *outbox) remove(r *Receipt) {
	delete(o.all, r.id)
	o.bytes.Add(-r.size())
	o.node.account.Add(-r.size())
	for _, hop := range r.charged {
		o.addBacklog(hop, -r.size())
	}
	o.record(recordEnded, r, "")
}

func (o *outbox) addBacklog(hop string, bytes int64) {
	o.backlog[hop] += bytes
	if o.backlog[hop] == 0 {
		delete(o.backlog, hop)
	}
}

// record queues a change of a persisted message for the journal.
func (o *outbox) record(kind byte, r *Receipt, hop string) {
	if r.isStored {
		o.records = append(o.records, outboxRecord{kind, r, hop})
		o.signal()
	}
}

func (o *outbox) hold(r *Receipt, outcome Outcome) {
	if at := now(); o.warnedAt == 0 || at-o.warnedAt >= int64(holdWarningEvery) {
		o.warnedAt = at
		o.node.log.Warn("a publish or an event has not reached its hop, and is retried", "address", peerText(r.address),
			"hop", r.failedAt, "outcome", outcome.Kind.String(), "error", peerText(errorText(outcome)), "waiting", len(o.all))
	}
	if !r.isHeld {
		r.isHeld = true
		o.held = append(o.held, r)
		o.signal()
	}
}

func (o *outbox) noteAccepted(r *Receipt) {
	if r.failures > 0 && len(o.held) > 0 {
		o.credit[r.failedAt] += 2
	}
}

// answer gives the sender an outcome, unless it has one.
func (o *outbox) answer(r *Receipt, outcome Outcome) {
	if r.answer != (Outcome{}) {
		return
	}
	r.answer = outcome
	if f := r.then; f != nil {
		r.then = nil
		o.answers = append(o.answers, func() { f(outcome) })
		o.signal()
	}
}

func (o *outbox) signal() { wake.Signal(o.wake) }

// run is the outbox's goroutine.
func (o *outbox) run() {
	var round <-chan time.Time // nil while nothing is held
	for {
		select {
		case <-o.node.ctx.Done():
			o.closeStore()
			return
		case <-round:
			round = nil
			o.resend(o.takeDue(now()))
		case <-o.wake:
		}
		o.commit()
		o.mu.Lock()
		answers := o.answers
		o.answers = nil
		if round == nil && len(o.held) > 0 {
			round = time.After(resendEvery)
		}
		o.mu.Unlock()
		for _, answer := range answers {
			answer()
		}
	}
}

// takeDue removes the messages for one round from o.held, and returns them oldest first.
func (o *outbox) takeDue(at int64) (due []*Receipt) {
	if o.node.draining.Load() {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	table := o.node.table.Snapshot()
	slices.SortFunc(o.held, byArrival)
	o.held = slices.DeleteFunc(o.held, func(r *Receipt) bool {
		isLast := r.giveUpAt != 0 && r.giveUpAt <= at
		if !isLast && (o.credit[r.failedAt] <= -resendProbes || (r.due > at && r.plan.hasSameRoutes(o.node, table))) {
			return false
		}
		o.credit[r.failedAt]--
		r.isHeld = false
		r.plan = nil
		r.open++
		due = append(due, r)
		return true
	})
	clear(o.credit)
	return due
}

func byArrival(a, b *Receipt) int { return cmp.Compare(a.id, b.id) }

func (o *outbox) resend(due []*Receipt) {
	o.resending.Lock()
	defer o.resending.Unlock()
	var used []*Inlet
	for _, r := range due {
		o.mu.Lock()
		in := o.inletFor(r.address)
		o.mu.Unlock()
		in.resend(r)
		if !slices.Contains(used, in) {
			used = append(used, in)
		}
	}
	for _, in := range used {
		in.Flush()
	}
}

// inletFor returns the inlet that routes an address again. The caller holds o.mu.
func (o *outbox) inletFor(address string) *Inlet {
	scheme, _ := routeaddress.ReservedScheme(address)
	if o.inlets[scheme] == nil {
		o.inlets[scheme] = o.node.NewInlet(InletOptions{})
	}
	return o.inlets[scheme]
}
