package admin

import (
	"encoding/hex"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// These bound the number of traces, and the records that are queued for the reader of each.
const (
	maxTraces        = 16
	maxTracesOfUser  = 8
	tracesForAdmins  = 4 // how many of maxTraces are reserved for admins
	maxTraceMessages = 8192
	maxTraceBytes    = 4 << 20
)

// TracedMessage records what happened to one message. It has nothing of the body or the properties,
// except for the address and the id. Its texts are bounded, valid UTF-8, and without passwords.
type TracedMessage struct {
	Time       time.Time         `json:"time"`   // when the message arrived
	Sender     string            `json:"sender"` // a container id, a source or an adapter
	User       string            `json:"user,omitempty"`
	Remote     string            `json:"remote,omitempty"`
	Address    string            `json:"address"`          // the address that it was routed by
	To         string            `json:"to,omitempty"`     // the message's to address, if different
	Target     string            `json:"target,omitempty"` // its link's target, if the message has another address of its own
	ID         string            `json:"id,omitempty"`     // the message-id; see TracedID
	PreSettled bool              `json:"preSettled,omitempty"`
	Routes     []TracedRoute     `json:"routes"`
	Copies     []TracedCopy      `json:"copies"`
	Omitted    int               `json:"omitted,omitempty"` // routes and copies that the lists leave out
	DeadLetter *TracedDeadLetter `json:"deadLetter,omitempty"`
	// the sender's outcome, or dropped (pre-settled), or held (by a source)
	Outcome string  `json:"outcome"`
	Error   string  `json:"error,omitempty"`
	Millis  float64 `json:"ms"` // the time from arrival to the outcome
}

// TracedID returns a copy of a message's id for a record, in hexadecimal if it is not text.
func TracedID(id string) string {
	if !utf8.ValidString(id) {
		id = hex.EncodeToString([]byte(id))
	}
	return strings.Clone(clip(id))
}

// TracedIDOf returns the TracedID of an AMQP message, of which the first part is enough.
func TracedIDOf(payload []byte) string {
	var r wire.PropertyReader
	r.Reset(payload, nil)
	encoded, _ := r.Get(wire.TypedPrefix + "JMSMessageID") // No application property hides this name.
	id, _ := wire.AppendText(nil, []byte(encoded))
	return TracedID(string(id))
}

// TracedRoute is a route that matched.
type TracedRoute struct {
	Pattern string `json:"pattern"`
	Address string `json:"address"`
}

// TracedCopy records what happened to one copy.
type TracedCopy struct {
	Hop     string `json:"hop"` // the last hop that was tried
	Outcome string `json:"outcome"`
	Error   string `json:"error,omitempty"`
	// the time from the message's arrival to the copy's outcome
	Millis     float64           `json:"ms"`
	Optional   bool              `json:"optional,omitempty"` // the sender's outcome did not wait for it
	Retries    int               `json:"retries,omitempty"`
	DeadLetter *TracedDeadLetter `json:"deadLetter,omitempty"`
}

// TracedDeadLetter is the dead letter of a message or a copy.
type TracedDeadLetter struct {
	Name     string `json:"name"`
	Reason   string `json:"reason"`
	Accepted bool   `json:"accepted"`
}

// size estimates the memory of the record, in bytes.
func (m *TracedMessage) size() int {
	size := 256 + len(m.Sender) + len(m.User) + len(m.Remote) + len(m.Address) + len(m.To) + len(m.Target) + len(m.ID) + len(m.Error)
	for _, r := range m.Routes {
		size += 32 + len(r.Pattern) + len(r.Address)
	}
	for _, c := range m.Copies {
		size += 96 + len(c.Hop) + len(c.Error)
	}
	return size
}

// Traces is the set of running traces. The node asks it about every message. The zero value is empty.
type Traces struct {
	mu      sync.Mutex               // serialises writers of running; a leaf
	running atomic.Pointer[[]*Trace] // nil while there is none
}

// Traces returns the traces of the node.
func (c *Core) Traces() *Traces { return &c.traces }

// Any reports whether a trace is running. It costs one atomic load.
func (s *Traces) Any() bool { return s.running.Load() != nil }

// Len returns the number of running traces.
func (s *Traces) Len() int { return len(s.all()) }

func (s *Traces) all() []*Trace {
	if all := s.running.Load(); all != nil {
		return *all
	}
	return nil
}

// Select returns the traces that match any of a message's addresses. A trace whose reader has
// fallen behind counts the message as skipped instead. The caller later passes the message's record
// to Add of each selected trace.
func (s *Traces) Select(addresses ...string) (selected []*Trace) {
	for _, t := range s.all() {
		if slices.ContainsFunc(addresses, t.matches) && t.admit() {
			selected = append(selected, t)
		}
	}
	return selected
}

// SelectByName returns the traces that match a name to which routes lead a message, and none of the
// message's own addresses.
func (s *Traces) SelectByName(name string, addresses []string) (selected []*Trace) {
	for _, t := range s.all() {
		if t.matches(name) && !slices.ContainsFunc(addresses, t.matches) {
			selected = append(selected, t)
		}
	}
	return selected
}

// Start begins a trace of the messages whose address matches a route pattern. It needs the role
// operator. The caller waits for Ready, calls Take, and ends with Close.
func (s *Traces) Start(caller Caller, pattern string) (*Trace, error) {
	if err := caller.may(access.RoleOperator, "TRACE"); err != nil {
		return nil, err
	}
	matches, err := routepattern.CompileMatch(pattern)
	if err != nil {
		return nil, err
	}
	if !caller.Scope.Covers(pattern) {
		return nil, refuse(StatusForbidden, "TRACE: the pattern %.200q can match names outside this user's edit list", pattern)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkCapacity(caller); err != nil {
		return nil, err
	}
	t := &Trace{
		set:      s,
		user:     caller.Identity(),
		scope:    caller.Scope,
		pattern:  pattern,
		matches:  matches,
		ready:    make(chan struct{}, 1),
		capacity: maxTraceMessages,
	}
	s.running.Store(new(append(slices.Clone(s.all()), t)))
	return t, nil
}

// checkCapacity refuses a trace that would leave too few for others. Anonymous admins cannot be told apart,
// and do not count as one user. The caller holds mu.
func (s *Traces) checkCapacity(caller Caller) error {
	own := 0
	isAdmin := caller.Role == access.RoleAdmin
	for _, t := range s.all() {
		if t.user == caller.Identity() {
			own++
		}
	}
	switch {
	case s.Len() >= maxTraces:
		return refuse(StatusTooLarge, "TRACE: %d traces are running already: end one of them", maxTraces)
	case own >= maxTracesOfUser && (caller.User != "" || !isAdmin):
		return refuse(StatusTooLarge, "TRACE: this user has %d traces running already: end one of them", own)
	case s.Len() >= maxTraces-tracesForAdmins && !isAdmin:
		return refuse(StatusTooLarge, "TRACE: %d traces are running already, and the rest are for admins: end one of them", s.Len())
	}
	return nil
}

// Trace holds the records that one reader has not taken yet. It never blocks the node: what does not
// fit is skipped and counted. Its methods are safe for concurrent use.
type Trace struct {
	set     *Traces
	user    string            // the reader's Caller.Identity
	scope   *routetable.Scope // the reader's
	pattern string
	matches func(address string) bool
	ready   chan struct{}

	mu       sync.Mutex // guards the fields below; a leaf lock
	capacity int        // the most records that waiting may hold
	filter   TraceFilter
	waiting  []*TracedMessage
	bytes    int
	skipped  uint64
	closed   bool
}

// SetCapacity lowers the number of records that may wait, for a reader that wants only a sample.
func (t *Trace) SetCapacity(records int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.capacity = min(records, maxTraceMessages)
}

// TraceFilter chooses among the records of a trace. The zero value takes all.
type TraceFilter struct {
	Failures bool   // only messages that were not accepted, or that have such a copy or a dead letter
	ID       string // if not empty, only messages with this id
}

// Takes reports whether a record passes the filter.
func (f TraceFilter) Takes(m *TracedMessage) bool {
	if f.ID != "" && m.ID != f.ID {
		return false
	}
	return !f.Failures || isFailure(m.Outcome) || m.DeadLetter != nil || slices.ContainsFunc(m.Copies, func(c TracedCopy) bool { return isFailure(c.Outcome) })
}

func isFailure(outcome string) bool { return outcome != "accepted" }

// SetTraceFilter makes a trace drop the records that a filter does not take. They use no capacity,
// so a sample of a busy name still has its rare failures.
func SetTraceFilter(t *Trace, f TraceFilter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.filter = f
	t.waiting = slices.DeleteFunc(t.waiting, func(m *TracedMessage) bool { return !f.Takes(m) })
	t.bytes = 0
	for _, m := range t.waiting {
		t.bytes += m.size()
	}
}

// admit reports whether the trace has space for a record now. If not, it counts one as skipped.
func (t *Trace) admit() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.admitLocked()
}

func (t *Trace) admitLocked() bool {
	if len(t.waiting) < t.capacity && t.bytes < maxTraceBytes {
		return !t.closed
	}
	t.skipped++ // Ready has already been signalled for the queued records.
	return false
}

// MaySee reports whether the reader could trace an address itself.
func (t *Trace) MaySee(address string) bool {
	pattern, _ := routetable.QuotePattern(address)
	return t.scope.Covers(pattern)
}

// Add appends a record to the trace. The record must not change afterwards.
func (t *Trace) Add(m *TracedMessage) {
	if m.ID != "" && !t.MaySee(m.Address) {
		m = new(*m)
		m.ID = ""
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.filter.Takes(m) || !t.admitLocked() {
		return
	}
	t.waiting = append(t.waiting, m)
	t.bytes += m.size()
	t.wake()
}

func (t *Trace) wake() { wake.Signal(t.ready) }

// Ready signals that Take may return something. It is never closed.
func (t *Trace) Ready() <-chan struct{} { return t.ready }

// TraceBatch is a part of a trace.
type TraceBatch struct {
	Messages []*TracedMessage `json:"messages"`
	Skipped  uint64           `json:"skipped,omitempty"` // matching messages that were left out since the last batch
}

// traceBatchBytes is the size at which a batch is cut.
const traceBatchBytes = 128 << 10

// Take removes and returns the oldest records, which may be none. Ready is signalled again if more
// are waiting.
func (t *Trace) Take() TraceBatch {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := 0
	bytes := 0
	for ; n < len(t.waiting) && bytes < traceBatchBytes; n++ {
		bytes += t.waiting[n].size()
	}
	b := TraceBatch{Messages: append([]*TracedMessage{}, t.waiting[:n]...), Skipped: t.skipped}
	clear(t.waiting[:n])
	t.waiting = t.waiting[n:]
	t.bytes -= bytes
	t.skipped = 0
	if len(t.waiting) > 0 {
		t.wake()
	}
	return b
}

// Close ends the trace.
func (t *Trace) Close() {
	t.mu.Lock()
	t.closed = true
	t.waiting = nil
	t.bytes = 0
	t.mu.Unlock()
	s := t.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if rest := slices.DeleteFunc(slices.Clone(s.all()), func(x *Trace) bool { return x == t }); len(rest) > 0 {
		s.running.Store(&rest)
	} else {
		s.running.Store(nil)
	}
}
