package linkroute

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A move has state in each link, and in the unit of sessions whose links move together. This file
// holds both, and their only writers. move.go describes the four steps. A link goes through:
//
//	              wantMove           step 2             the broker's echo
//	a receiver:  staying --> working ------> stopping ------------------> stopped
//	a sender:    staying --> working ------> holding
//	                                 step 3
//
// An abandoned try returns to working. A switch, or the end of the move, returns to staying.

// moveStep says how far a link's move has come.
type moveStep uint8

const (
	staying  moveStep = iota // no move is wanted
	working                  // the link is in unitMove.links, and still uses its old broker
	stopping                 // a receiver's credit at the old broker is being revoked
	stopped                  // the old broker has confirmed that it has no credit
	holding                  // a sender's new messages wait
)

// linkMove is the state of a link's move.
type linkMove struct {
	view *view // the table by which the link was last routed; see hasFailedAdoption

	step      moveStep
	isRenewal bool   // the link only changes connections; see renewal.go
	to        string // the name of the new broker
	retry     retry
	// coordinator is attached at the new broker if the link needs transactions there.
	coordinator *brokerCoordinator

	quietAt  time.Time // when a stopping receiver counts as stopped, unless it gets another delivery
	retireBy time.Time // when the link stops waiting for its retiringEnd

	// lostBrokerAt is when a sender at the message routes last lost a new broker that had attached it. Until then, its
	// messages waited only for the outcomes of earlier ones.
	lostBrokerAt time.Time
}

func (m *linkMove) isWanted() bool { return m.step != staying }

// withholdsCredit reports whether a receiver's old broker is to have no credit.
func (m *linkMove) withholdsCredit() bool { return m.step == stopping || m.step == stopped }

// holdsMessages reports whether a sender's new messages wait for the switch.
func (m *linkMove) holdsMessages() bool { return m.step == holding }

// isQuiet reports whether a receiver whose credit is withheld expects no more deliveries.
func (m *linkMove) isQuiet() bool { return m.step != stopping || isPast(m.quietAt) }

// hasFailedAdoption reports whether an adopted link has returned to the message routes, and has not
// been routed since. No table leads it there.
func (m *linkMove) hasFailedAdoption() bool { return m.view == nil }

func (m *linkMove) noteFailedAdoption() { m.view = nil }

func (m *linkMove) begin() {
	m.step = working
	m.retry.pause = 0
}

func (m *linkMove) beginStopping() {
	m.step = stopping
	m.quietAt = time.Now().Add(quietAfter)
}

// noteDelivery restarts the time after which a stopping receiver counts as stopped.
func (m *linkMove) noteDelivery() {
	if m.step == stopping {
		m.quietAt = time.Now().Add(quietAfter)
	}
}

func (m *linkMove) reset() {
	m.step = staying
	m.isRenewal = false
	m.retry.problem = ""
}

// The pause before another attach doubles from firstRetry to lastRetry.
const firstRetry, lastRetry = 250 * time.Millisecond, 4 * time.Second

// retry schedules the next attach after a failed one, for a move or a standby.
type retry struct {
	problem   string      // why the latest try has failed; empty if none has
	condition wire.Symbol // the condition of that error
	at        time.Time
	pause     time.Duration
}

func (r *retry) noteFailure(problem string, condition wire.Symbol) {
	r.problem = problem
	r.condition = condition
	r.pause = min(max(2*r.pause, firstRetry), lastRetry)
	r.at = time.Now().Add(r.pause)
}

// unitMove is the state of a unit's moving links.
type unitMove struct {
	links    []*link // links that need to move
	retiring []*link // moved links whose old broker has not answered the detach

	isStopping bool      // the move is in step 2 or 3
	progress   activity  // the ends of transactions, and of the deliveries that the move waits for
	sending    activity  // the ends of the deliveries of senders that are not held
	notBefore  time.Time // earliest time of the next try, unless the client is idle

	// Until sendersRetireBy, a sender that has moved waits for its old broker to read its
	// pre-settled messages. This preserves order if both hops lead to the same queue.
	sendersRetireBy time.Time
}

// merge adds the links of another move. That counts as progress.
func (m *unitMove) merge(other *unitMove) {
	m.links = append(m.links, other.links...)
	m.retiring = append(m.retiring, other.retiring...)
	m.isStopping = m.isStopping || other.isStopping
	m.progress.count++
	if other.sendersRetireBy.After(m.sendersRetireBy) {
		m.sendersRetireBy = other.sendersRetireBy
	}
}

// liveLinks returns the links that need to move, without those whose session is ending.
func (m *unitMove) liveLinks() []*link {
	return slices.DeleteFunc(slices.Clone(m.links), func(l *link) bool { return l.session.isEnding() })
}

func (m *unitMove) add(l *link)            { m.links = append(m.links, l) }
func (m *unitMove) remove(l *link)         { m.links = except(m.links, l) }
func (m *unitMove) addRetiring(l *link)    { m.retiring = append(m.retiring, l) }
func (m *unitMove) removeRetiring(l *link) { m.retiring = except(m.retiring, l) }

func (m *unitMove) beginStopping() {
	m.isStopping = true
	m.progress.restart()
	m.sending.restart()
}

func (m *unitMove) noteSwitch() {
	m.isStopping = false
	m.notBefore = time.Time{}
}

func (m *unitMove) awaitsOldSenders() bool { return !m.sendersRetireBy.IsZero() }
func (m *unitMove) beginSendersWait()      { m.sendersRetireBy = time.Now().Add(retireTimeout) }
func (m *unitMove) endSendersWait()        { m.sendersRetireBy = time.Time{} }

// activity counts events, and tells when the latest was noticed. The clock is read by whoever asks, so
// that a delivery only has to count.
type activity struct {
	count  uint64
	seen   uint64 // the value of count at seenAt
	seenAt time.Time
}

func (a *activity) restart() {
	a.seen = a.count
	a.seenAt = time.Now()
}

// observe returns when an event was last noticed, or else the time of the restart.
func (a *activity) observe() time.Time {
	if a.seen != a.count {
		a.restart()
	}
	return a.seenAt
}
