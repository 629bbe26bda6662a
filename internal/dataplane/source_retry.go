package dataplane

import (
	"hash/maphash"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/route/address"
)

// A retry of a pulled message differs from its first attempt in two ways. First, hops that have
// accepted the message get no second copy; retry_served.go has the details. Second,
// once a required copy has failed, the message is marked as "owed".
// An owed message is accepted only when a receiver really gets it, and not merely because no
// remaining receiver's selector matches it. Some receiver must get a queue's job in any case (need.go).
//
// For example, a message goes to the brokers x and y. x accepts it and y is down, so x is served and
// the message is owed. The retries make a copy for y alone. If the source's link ends meanwhile, the
// history is lost and x gets the message again, but the source still knows by a fingerprint that it
// is owed. A receiver that attaches again is a new hop, and so gets a retry too.

// pullHistory records the earlier attempts to deliver a pulled message, or another that is routed again.
type pullHistory struct {
	failures int
	owed     bool     // a required copy has failed
	served            // what has accepted it, and gets no second copy
	doubts   int      // attempts after which a hop that is not served may have it: see routeAgain
	complete bool     // every hop of its current plan is served
	barred   []Outlet // the hops that answered undeliverable-here; only ever appended to
	bounced  []string // the keys of the hops that have had it before: see loop_echo.go

	mayBeSeen bool   // a required receiver has it, or may have it
	hasLetter bool   // a required copy has had a dead letter: see mayRepeatLetter
	bareHash  uint64 // set while it is set aside: see noteReturned

	releasedBy map[string]bool // the links that have released it
	releases   int             // its releases by receivers of copies that had released it before

	ticket string // see join_retry.go

	mirrors []string // the optional hops that have the message for certain
}

func (d *delivery) ensureHistory() *pullHistory { return d.ensureExtras().pull.ensureHistory() }

// pullState is what a source notes in a message that it has pulled.
type pullState struct {
	history *pullHistory // nil unless the source has held the message after a failure
	attempt pullAttempt  // the present attempt

	isTaken     bool // a later router has reported that a receiver has it
	isDisplaced bool // see source.noteDisplaced
	goesAlone   bool // see receiver_crash.go; it does not change while outlets have copies

	releasedBy wire.List // at a member: the links here that have released it
}

func (x *pullState) ensureHistory() *pullHistory {
	if x.history == nil {
		x.history = &pullHistory{}
	}
	return x.history
}

// begin starts an attempt, which avoids the hops that are barred now.
func (x *pullState) begin(a pullAttempt) {
	x.attempt = a
	if x.history != nil {
		x.attempt.barred = x.history.barred
	}
}

// pullAttempt describes one attempt. Unlike the history, it does not change while outlets have copies.
type pullAttempt struct {
	beganAt    int64
	generation uint64      // the table's generation at beganAt
	inFlight   int         // the source's messages in flight at beganAt, including this one
	barred     []Outlet    // a snapshot of pullHistory.barred
	pullMark   string      // see source.pullMark
	keyPicks   []targetRef // what its hash groups have picked: see source_keys.go

	hasSpentTTL   bool // see source.isTTLSpent
	isAwaited     bool // see awaitedKey
	needsOneTaker bool // it needs delivery only because it is a queue's job: see relaxNeed
}

// owedMessages outlives the link and the messages' histories, so that the source recognises an owed
// message when the broker sends it again.
type owedMessages struct {
	fingerprints map[uint64]struct{}
	tooMany      bool // some were not recorded, so every message that the broker sends again counts as owed
}

// maxOwed bounds the fingerprints. A fingerprint is never removed if another consumer of the queue
// gets its message.
const maxOwed = 64 << 10

func (x *owedMessages) add(m *Message) {
	if x.fingerprints == nil {
		x.fingerprints = map[uint64]struct{}{}
	}
	x.tooMany = x.tooMany || len(x.fingerprints) >= maxOwed
	if !x.tooMany {
		x.fingerprints[m.fingerprint()] = struct{}{}
	}
}

func (x *owedMessages) remove(m *Message) {
	if len(x.fingerprints) > 0 {
		delete(x.fingerprints, m.fingerprint())
	}
}

func (x *owedMessages) has(m *Message) (ok bool) {
	if len(x.fingerprints) > 0 {
		_, ok = x.fingerprints[m.fingerprint()]
	}
	if !ok && x.tooMany {
		m.readHeader()
		ok = m.resent
	}
	return ok
}

// fingerprint hashes the start of the bare message, which a broker does not change. Two messages with
// the same start are both treated as owed, which loses neither.
func (m *Message) fingerprint() uint64 {
	bare := m.Payload[m.scan.Bare:]
	return maphash.Bytes(planSeed, bare[:min(len(bare), 4<<10)])
}

// beginAttempt records in a message the source's state for this attempt. The caller holds the lock.
func (s *source) beginAttempt(d *delivery) {
	x := d.ensureExtras()
	isOwed := s.config.Carry || (x.pull.history != nil && x.pull.history.owed) || s.owed.has(&d.Message)
	isJob := !s.readsTopic() && !address.IsTopic(view(d.link.wholeAddress(d)))
	x.pull.begin(pullAttempt{
		beganAt:       d.conn.clock(),
		generation:    s.node.table.Snapshot().Generation(),
		inFlight:      d.link.credit.inFlight - len(s.held()),
		pullMark:      s.pullMark(),
		hasSpentTTL:   s.config.Carry && s.isTTLSpent(&d.Message),
		needsOneTaker: isJob && !isOwed,
	})
	x.keeper = keptBySource
	if s.config.Carry {
		x.keeper = keptByCarrier
	}
	s.attempts.TakeUp(d.seq)
	x.pull.goesAlone = s.attempts.GoesAlone(d.seq)
	if isJob || isOwed {
		x.need = needDelivery
	} else {
		x.need = needReceiver
	}
}

// noteFailure adds a failed attempt to the message's history, and returns the history. The caller
// holds the lock.
func (s *source) noteFailure(d *delivery) *pullHistory {
	s.report.Retries++
	history := d.ensureHistory()
	if d.extra.failure.cause != cause.Withdrawn { // No receiver has failed, so the retry is not delayed.
		history.failures++
	}
	history.noteCopies(d)
	if history.owed && len(d.copies) > 0 {
		s.owed.add(&d.Message)
	}
	return history
}

// noteSettled forgets a message that leaves its queue. The caller holds the lock.
func (s *source) noteSettled(d *delivery) {
	delete(s.missingAtHops, d.seq)
	s.window.forgetPassable(d)
	s.owed.remove(&d.Message)
	s.attempts.Forget(d.seq)
	s.forgetKey(d)
}

// leadsToRouter reports whether the copy's hop looks the message up in a table of its own.
func (c *Copy) leadsToRouter() bool { return c.isDialled() && c.queue.peer.isRouter.Load() }

// leadsToSource reports whether the copy's receiver is another router's source.
func (c *Copy) leadsToSource() bool { return c.queue != nil && c.queue.toSource() }
