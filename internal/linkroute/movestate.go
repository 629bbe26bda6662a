package linkroute

import (
	"slices"
	"time"
)

// moveStep says how far a link's move has come.
//
//	a receiver:  staying → working → stopping → stopped
//	a sender:    staying → working → holding
//
// An abandoned try returns to working. A switch, or the end of the move, returns to staying.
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
	view *view // the table by which the link was last routed

	step       moveStep
	isRenewal  bool   // the link only changes connections; see renewal.go
	to         string // the name of the new broker
	problem    string // why the last try has failed
	retryAt    time.Time
	retryAfter time.Duration
	// coordinator is attached at the new broker if the link needs transactions there.
	coordinator *brokerCoordinator

	quietAt  time.Time // when a stopping receiver counts as stopped, unless it gets another delivery
	retireBy time.Time
}

func (m *linkMove) isWanted() bool { return m.step != staying }

// withholdsCredit reports whether a receiver's old broker is to have no credit.
func (m *linkMove) withholdsCredit() bool { return m.step == stopping || m.step == stopped }

// isQuiet reports whether a receiver whose credit is withheld expects no more deliveries.
func (m *linkMove) isQuiet() bool { return m.step != stopping || isPast(m.quietAt) }

func (m *linkMove) reset() {
	m.step = staying
	m.isRenewal = false
	m.problem = ""
}

// unitMove is the state of a unit's moving links.
type unitMove struct {
	links    []*link // links that need to move
	retiring []*link // moved links whose old broker has not answered the detach

	isStopping bool      // the move is in step 2 or 3
	progress   uint64    // counts settled deliveries and ended transactions
	seen       uint64    // the value of progress at seenAt
	seenAt     time.Time // when the last progress was noticed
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
	m.progress++
	if other.sendersRetireBy.After(m.sendersRetireBy) {
		m.sendersRetireBy = other.sendersRetireBy
	}
}

// liveLinks returns the links that need to move, without those whose session is ending.
func (m *unitMove) liveLinks() []*link {
	return slices.DeleteFunc(slices.Clone(m.links), func(l *link) bool { return l.session.isEnding() })
}

func (m *unitMove) removeRetiring(l *link) {
	m.retiring = slices.DeleteFunc(m.retiring, func(x *link) bool { return x == l })
}
