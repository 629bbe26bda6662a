package sim

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// history is all that the checker knows: what the operator did, and what the clients and brokers
// saw. Times count from the start of the run. Events with the same time have no known order.
type history struct {
	settings   map[string]*settings // keyed by node
	hubs       []string             // the node that sites have joined, or its members
	routes     []*route
	messages   []*message
	arrivals   []*arrival // oldest first
	pulls      []*pull
	silences   []*silence
	faults     []*fault // faults other than silences and stops
	gaps       []gapNotice
	lostLinks  []lostLink
	breaks     []linkBreak
	handshakes []linkBreak // see network.handshakes
	bounces    []span
	edits      []time.Duration // when a drain, a source or the match mode changed

	fates map[question]fate // the model's cached results
	legs  map[leg]*leg
}

// never is the time of an event that has not happened.
const never = time.Duration(math.MaxInt64 / 2)

// span is a period that includes both its ends.
type span struct{ from, to time.Duration }

func (s span) contains(t time.Duration) bool { return s.from <= t && t <= s.to }
func (s span) overlaps(x span) bool          { return s.from <= x.to && x.from <= s.to }

type silence struct {
	between
	isOneWay bool // only the connections that a dials are silent
	isDead   bool // TCP acknowledges nothing
	span
}

// settings holds what the checker needs to know about a node, besides its routes.
type settings struct {
	deadLetter         string
	routeBy            string // ListenOptions.RouteBy
	timeout, routeWait time.Duration
	delay              time.Duration              // of the bytes from and to other nodes
	credit             int                        // the credit of each link, or 0 for the default
	matchFirst         []span                     // periods in which the match mode is "first"
	drains             []span                     // periods in which it drains a hop
	deletions          map[string][]time.Duration // when each source was deleted
	stops              []span                     // each runs from a stop or crash to the next start
	crashes            []time.Duration            // when it was killed
	jams               []span                     // periods in which the record of gaps cannot be written
	isStrict           bool                       // the node lacks Options.LenientFanOut
	isMember           bool
	cluster            string        // the name of a member's cluster, if that is a site
	dials              []string      // the hub of a site, and then its failover addresses
	startedAt          time.Duration // when a site first started
	boundsStores       bool          // its listener has a routeWait
	forgetAfter        time.Duration
}

// route is a configured route, or the route of a receiver's link.
type route struct {
	node, pattern, address string
	pick                   string
	order                  int
	colours                []string // colours that selector and when require of a message
	fallback, optional     bool
	encodes                bool // encode=percent
	deadLetter             string
	timeout                time.Duration
	// used to add the route again when the node is replaced
	columns  []routetable.Column
	receiver string // the client, for a receiver's route; address is then its place
	credit   int    // the receiver's credit
	releases bool   // the receiver's default outcome is released

	next *route // the route of the receiver's next link, or nil

	// The route was added at some time in added, and removed at some time in removed.
	added, removed span
}

// message is a message that a sender has sent, or that was put into a queue.
type message struct {
	serial         int // increases in order of creation
	id, to, colour string
	head, bare     []byte // the header, and the bare message
	streamedFrom   int    // the size in bytes beyond which a node of its world streams a message
	settled        bool
	ttl            time.Duration // 0 if it does not expire
	// durable marks a publish. Only dialled hops count for it, and failed copies are sent again.
	durable   bool
	stored    bool       // it is unsettled, and its sender has a store: see stores.go
	forebears int        // generations of messages before this one; see broker.store
	attempts  []*attempt // one for a sender's message, and one for each delivery from a queue
	arrivals  []*arrival
	isProbe   bool // the message was sent after the scenario
}

// attempt is one transfer of a message to a node. Its span ends with the outcome or with the link.
type attempt struct {
	span
	message      *message
	link         string // the name of the sender's or the broker's link
	node, target string
	pull         *pull // nil for a sender
	outcome      wire.StateKind
	condition    wire.Symbol // the error condition, if it was rejected
	isTakenBack  bool        // its broker has requeued the message, and ignores the outcome
}

// pull is the link of a source, as its broker saw it.
type pull struct {
	span
	broker, queue, node string
	source              dataplane.Source
	attempts            []*attempt
	mayFollow           bool // a renewal may move it to a new connection
	isRenewed           bool // the node has detached it while it had a new connection
	isForced            bool // the broker has ended it
	isPoisoned          bool // the broker ended it because it could not send a message
	isOutage            bool // the broker ended it by going down for long enough that the node must notice

	creditedAt time.Duration // when it first had credit, or never
}

// arrival is a copy at a consumer. Its span ends with the answer, or when the node takes it back.
type arrival struct {
	span
	message   *message
	head      []byte // the copy's header and message annotations
	consumer  string
	link      *intake
	place     string      // a receiver's link or a broker's queue, with asLetter for a dead letter
	answer    answer      // empty if there was none
	condition wire.Symbol // the error of its rejection, or of the detach that it caused

	wasIgnored           bool // the consumer gave the credit back long before it answered
	expiredWithoutCopies bool // the dead letter says that its message expired before it got a copy
}

// asLetter follows the name of a place that a message reaches as a dead letter.
const asLetter = " as a dead letter"

func (x *arrival) isLetter() bool { return strings.HasSuffix(x.place, asLetter) }

// blur returns the period in which actor a or b may have learned of what the other saw at time t.
// Silences between them widen it.
func (h *history) blur(t time.Duration, a, b string) span {
	s := span{t, t}
	for range h.silences { // One silence may overlap the next.
		for _, x := range h.silences {
			if x.covers(a, b) && x.overlaps(s) {
				s = span{min(s.from, x.from), max(s.to, x.to)}
			}
		}
	}
	return s
}

// isReleased reports whether a consumer has released a copy, by its answer or by its default
// outcome. The default outcome applies to a copy whose link ended before the node was sure to have
// an answer.
func (h *history) isReleased(x *arrival) bool {
	return x.answer == release || slices.ContainsFunc(h.routes, func(r *route) bool {
		if !r.releases || r.address != x.place || r.removed.to == never {
			return false
		}
		_, removed := h.lifeOf(r)
		return removed.from <= x.to
	})
}

// isHandedBack reports whether a consumer has left a copy to others without a failure.
func (h *history) isHandedBack(x *arrival) bool { return x.answer == undeliverable || h.isReleased(x) }

func (h *history) hasSilence(s span) bool {
	return slices.ContainsFunc(h.silences, func(x *silence) bool { return x.overlaps(s) })
}

func (h *history) hasStop(node string, s span) bool { return h.countStops(node, s) > 0 }

// changes returns when tables changed, which includes that receivers came and went.
func (h *history) changes() (all []span) {
	for _, r := range h.routes {
		all = append(all, r.added, r.removed)
	}
	for _, t := range h.edits {
		all = append(all, span{t, t})
	}
	return all
}

func (h *history) hasChange(s span) bool { return slices.ContainsFunc(h.changes(), s.overlaps) }

// isStreamed reports whether a node may forward the message while it arrives.
func (m *message) isStreamed() bool { return len(m.bare) > m.streamedFrom }

// isLarge reports whether a few such messages fill a socket.
func (m *message) isLarge() bool { return len(m.bare) > socketBuffer/16 }

func (m *message) expires() bool  { return m.ttl > 0 }
func (m *message) isPulled() bool { return m.attempts[0].pull != nil }

// isSettled reports whether some attempt has had an outcome.
func (m *message) isSettled() bool {
	return slices.ContainsFunc(m.attempts, func(a *attempt) bool { return a.outcome != wire.StateNone })
}

func (m *message) isAcceptedAt(place string) bool {
	return slices.ContainsFunc(m.arrivals, func(x *arrival) bool { return x.place == place && x.answer == accept })
}
