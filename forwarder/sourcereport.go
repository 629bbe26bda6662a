package forwarder

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// SourceState describes a source for operators. The counts begin when the source starts.
type SourceState struct {
	// Source is the source's configuration.
	Source
	// Origin is "config", or "operator" for a source that is stored in the table.
	Origin string
	// State is "connecting", "running", "waiting", "detached", "paused", "refused", "reconnecting",
	// "unused" or "elsewhere".
	State string

	// WaitingFor says what is missing, if State is "waiting" or "detached".
	WaitingFor string
	// Warning describes a risk of losing messages although the source runs. It is usually empty.
	Warning string
	// LastError is the latest error. It remains after the source has recovered.
	LastError string
	// LastErrorAt is the time of LastError, or zero if there was no error.
	LastErrorAt time.Time

	// Received counts the messages that the broker has sent.
	Received uint64
	// Accepted counts the messages that were accepted at the broker, including dead-lettered
	// messages.
	Accepted uint64
	// DeadLettered counts the dead letters that were accepted.
	DeadLettered uint64
	// Expired counts the messages that expired and were not dead-lettered.
	Expired uint64
	// Retries counts the failed attempts after which a message was held.
	Retries uint64
	// InFlight is the number of messages whose copies have no outcome yet.
	InFlight int
	// Held is the number of messages that wait for a route, a retry or an operator.
	Held int
	// Silent is how long the connected broker has been silent. It is zero until the node has noticed.
	Silent time.Duration
}

// describe returns the source's state. The caller holds sourceSet.mu.
func (s *source) describe() SourceState {
	defer s.lock()()
	x := s.report
	x.Source = s.config
	x.Origin = s.origin
	x.Held = len(s.held())
	x.Warning = s.warning()
	if c := s.peer.conn; c != nil {
		x.Silent = c.transport.SilentFor()
	}
	l := s.link
	switch {
	case s.idleLink == nil:
	case s.missingForLink() != "":
		x.State = string(admin.SourceDetached)
		x.WaitingFor = s.missingForLink()
	default:
		x.State = string(admin.SourceWaiting)
		x.WaitingFor = cmp.Or(s.missingForTarget(), "its link") + " (detached)"
	}
	if l == nil || !s.attached {
		return x
	}
	x.Received += l.messages
	x.InFlight = l.credit.inFlight - len(s.held())
	x.State = string(admin.SourceRunning)
	if p := s.pause; p != nil {
		x.State = string(admin.SourcePaused)
		x.LastError = p.reason
	} else if x.WaitingFor = s.waitingFor(); x.WaitingFor != "" {
		x.State = string(admin.SourceWaiting)
	}
	return x
}

// sourceEntity serves the sources at the management endpoint.
type sourceEntity struct{ set *sourceSet }

const (
	addSource    = "ADD-SOURCE"
	deleteSource = "DELETE-SOURCE"
	resumeSource = "RESUME-SOURCE"
)

// maxStoredSources bounds the sources in the table, each of which has a connection.
const maxStoredSources = 1000

func (sourceEntity) Type() string { return "source" }

func (sourceEntity) Operations() []string { return []string{addSource, deleteSource, resumeSource} }

func (sourceEntity) Attributes() []string {
	return []string{
		"url", "to", "selector", "capabilities", "member", "origin", "state", "waitingFor", "lastError", "lastErrorAt",
		"received", "accepted", "deadLettered", "expired", "retries", "inFlight", "held", "prefetch", "detachWhenIdle", "warning", "carry", "silentSeconds",
	}
}

func (e sourceEntity) List() (list []Entity) {
	for _, s := range e.set.node.Sources() {
		at := ""
		if !s.LastErrorAt.IsZero() {
			at = s.LastErrorAt.UTC().Format(time.RFC3339)
		}
		list = append(list, Entity{
			"name": s.Name, "identity": "source/" + s.Origin + "/" + s.Name, "url": s.URL, "to": s.To, "selector": s.Selector,
			"capabilities": strings.Join(s.Capabilities, ","), "member": s.Member, "origin": s.Origin, "state": s.State, "waitingFor": s.WaitingFor,
			"lastError": s.LastError, "lastErrorAt": at, "received": s.Received, "accepted": s.Accepted, "expired": s.Expired,
			"deadLettered": s.DeadLettered, "retries": s.Retries, "inFlight": uint64(max(s.InFlight, 0)), "held": uint64(s.Held),
			"prefetch": uint64(max(s.Prefetch, 0)), "detachWhenIdle": s.DetachWhenIdle, "warning": s.Warning, "carry": s.Carry,
			"silentSeconds": uint64(s.Silent.Seconds()),
		})
	}
	return list
}

// Operate runs an operation. When it returns, a deleted source asks for no more messages.
func (e sourceEntity) Operate(caller admin.Caller, operation string, a admin.Arguments) (map[string]any, error) {
	if err := caller.May(admin.RoleOperator, operation); err != nil {
		return nil, err
	}
	s, err := readSource(operation, a)
	if err != nil {
		return nil, err
	}
	words, err := admin.ReadCommand(a)
	if err != nil {
		return nil, err
	}
	var command admin.SetObject
	switch operation {
	case addSource:
		command, err = e.set.addCommand(s)
	case deleteSource:
		command = e.set.deleteCommand(s.Name)
	default:
		return e.set.resume(s.Name)
	}
	if err != nil {
		return nil, err
	}
	if words != "" { // The audit log records these words, so keep the command in them.
		command.Words = words + ": " + command.Words
	}
	change, err := e.set.node.core.Do(caller, command)
	if err != nil {
		return nil, err
	}
	e.set.sync()
	return map[string]any{"revision": e.set.node.table.Revision(), "objects": admin.ObjectMaps(change.Objects), "note": change.Note}, nil
}

// readSource reads the source that the arguments of an operation describe. Only ADD-SOURCE has more than its name.
func readSource(operation string, a admin.Arguments) (s Source, err error) {
	texts := map[string]*string{"name": &s.Name, "url": &s.URL, "to": &s.To, "selector": &s.Selector, "member": &s.Member}
	for name := range a {
		switch text := texts[name]; {
		case name == "command" && operation != resumeSource:
		case name != "name" && operation != addSource:
			err = admin.Refuse(admin.StatusBadRequest, "%s: there is no argument %q", operation, name)
		case text != nil:
			*text, err = a.Text(name)
		case name == "capabilities":
			s.Capabilities, err = a.Texts(name)
		case name == "prefetch":
			var n uint64
			n, _, err = a.Count(name)
			s.Prefetch = int(min(n, math.MaxInt))
		case name == "detachWhenIdle":
			s.DetachWhenIdle, err = a.Flag(name)
		case name == "carry":
			s.Carry, err = a.Flag(name)
		default:
			err = admin.Refuse(admin.StatusBadRequest, "%s: there is no argument %q", operation, name)
		}
		if err != nil {
			return s, err
		}
	}
	return s, nil
}

func (x *sourceSet) addCommand(s Source) (admin.SetObject, error) {
	if key, err := s.Check(); err != nil {
		return admin.SetObject{}, admin.Refuse(admin.StatusBadRequest, "%s: %v", key, err)
	}
	if m := x.node.cluster.membership.Load(); !x.runsHere(s) && (m == nil || m.Others[s.Member] == nil) {
		return admin.SetObject{}, admin.Refuse(admin.StatusBadRequest,
			"member: the cluster has no member %.200q: routectl cluster status lists them", s.Member)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.isConfigured(s.Name) {
		return admin.SetObject{}, admin.Refuse(admin.StatusConflict, "the configuration file has a source %s: choose another name", s.Name)
	}
	object := sourceObjectPrefix + s.Name
	text := s.objectText()
	return admin.SetObject{Name: object, Text: text, Words: s.command(), Check: func(table *routetable.Snapshot) error {
		switch stored := table.Objects()[object]; {
		case stored != "" && stored != text:
			return admin.Refuse(admin.StatusConflict,
				"the source %s exists with other settings: delete it first, or choose another name", s.Name)
		case stored == "" && countStoredSources(table) >= maxStoredSources:
			return admin.Refuse(admin.StatusConflict, "the limit of %d sources is reached: delete one first", maxStoredSources)
		}
		return nil
	}}, nil
}

func countStoredSources(table *routetable.Snapshot) (n int) {
	for name := range table.Objects() {
		if strings.HasPrefix(name, sourceObjectPrefix) {
			n++
		}
	}
	return n
}

func (x *sourceSet) deleteCommand(name string) admin.SetObject {
	x.mu.Lock()
	defer x.mu.Unlock()
	object := sourceObjectPrefix + name
	configured := x.isConfigured(name)
	return admin.SetObject{Name: object, Words: "source delete " + quoteWord(name), Check: func(table *routetable.Snapshot) error {
		switch {
		case table.Objects()[object] != "":
			return nil
		case configured:
			return admin.Refuse(admin.StatusConflict,
				"the source %s comes from the configuration file: remove it from sources: there, and send the router SIGHUP", name)
		}
		return errNoSource(name)
	}}
}

func errNoSource(name string) error {
	return admin.Refuse(admin.StatusNotFound, "there is no source %.80q: routectl source list shows them", name)
}

// resume ends the pause of a source, if it has one.
func (x *sourceSet) resume(name string) (map[string]any, error) {
	x.sync()
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.active[name]
	switch {
	case s != nil:
		return map[string]any{"resumed": s.resumeByOperator()}, nil
	case slices.ContainsFunc(x.unused, func(u SourceState) bool { return u.Name == name }):
		return nil, admin.Refuse(admin.StatusConflict, "the source %s does not run at this router: routectl source list says why", name)
	}
	return nil, errNoSource(name)
}

// This file builds a source's texts for operators: what it waits for, and why a message has failed.

// waitingFor says why the source takes no messages although it is not paused, or what its held
// messages lack. The caller holds the lock.
func (s *source) waitingFor() string {
	if missing := s.missingForTarget(); missing != "" {
		return missing
	}
	if i := slices.IndexFunc(s.held(), func(h heldMessage) bool { return h.why == heldForReceiver }); i >= 0 {
		d := s.held()[i].delivery
		if s.node.plans.find(s.link, &d.Message).declined != 0 {
			return "a receiver of " + strconv.Quote(s.link.addressOf(d)) + " whose selector takes the held messages"
		}
		return "a route or a receiver for " + strconv.Quote(s.link.addressOf(d))
	}
	var oldest uint64
	missing := ""
	for seq, text := range s.missingAtHops {
		if missing == "" || seq < oldest {
			oldest = seq
			missing = text
		}
	}
	if missing == "" && (len(s.held()) >= maxHeld || slices.ContainsFunc(s.held(), func(h heldMessage) bool { return h.due != 0 })) {
		return "receivers that accept the held messages"
	}
	return missing
}

// noteMissingAtHop records what a message lacks after its attempt has failed at a dialled hop. Its
// next attempt may wait there for a long time, and the source should not look healthy meanwhile.
// The caller holds the lock.
func (s *source) noteMissingAtHop(d *delivery) {
	delete(s.missingAtHops, d.seq)
	for i := range d.copies {
		c := &d.copies[i]
		if !c.counts() || !c.cause.Rule().Outage || (!c.isDialled() && c.cause != cause.BackPressure) {
			continue
		}
		missing := "the hop " + masked(c.Hop().Text)
		if c.cause == cause.BackPressure {
			missing = "capacity at " + masked(c.Hop().Text) + quoteError(c.outcome)
		} else if c.leadsToRouter() && c.state == copySent && !c.inDoubt {
			missing = "a receiver of " + strconv.Quote(s.link.addressOf(d)) + " at " + masked(c.Hop().Text)
		}
		if s.missingAtHops == nil {
			s.missingAtHops = map[uint64]string{}
		}
		s.missingAtHops[d.seq] = missing
		return
	}
}

// warnAtDeliveryCount is half of what a RabbitMQ quorum queue allows by default.
const warnAtDeliveryCount = 10

// logWarning is the warning for a source whose messages have offsets.
const logWarning = "it reads a log (a stream or a partition) and keeps no position: after each reconnect, messages are skipped or repeated"

// noteWarnings logs a warning if a new message shows that its queue is a log, or has redelivered it
// often. The caller holds the lock.
func (s *source) noteWarnings(d *delivery) {
	annotations := d.scan.MessageAnnotations.Of(d.Payload)
	if !s.readsLog && bytes.Contains(annotations, []byte("-offset")) &&
		(hasAnnotation(annotations, "x-stream-offset") || hasAnnotation(annotations, "x-opt-offset")) {
		s.noteLog()
	}
	if count := d.deliveryCount(); count > max(warnAtDeliveryCount, s.redelivered) {
		s.redelivered = count
		s.node.log.Warn("a source's message has a high delivery count: the broker may soon discard it",
			"source", s.config.Name, "deliveryCount", count)
	}
}

// noteLog warns, once, that the source reads a log. The caller holds the lock.
func (s *source) noteLog() {
	if !s.readsLog {
		s.readsLog = true
		s.node.log.Warn("a source cannot deliver every message: "+logWarning, "source", s.config.Name, "url", s.config.URL)
	}
}

// deliveryCount returns how often the broker has delivered the message before.
func (m *Message) deliveryCount() uint32 {
	var header wire.Header
	if m.resent {
		_, _ = header.Parse(m.scan.Header.Of(m.Payload)) // readHeader has parsed it before.
	}
	return header.DeliveryCount
}

// warning says what may lose messages although the source runs, or returns "".
func (s *source) warning() string {
	switch {
	case s.readsLog:
		return logWarning
	case s.redelivered > 0:
		return fmt.Sprintf("a message has come with a delivery count of %d: the broker may discard such messages", s.redelivered)
	}
	return ""
}

// loopWarnEvery is the least time between two warnings of one source about a loop.
const loopWarnEvery = time.Minute

// noteDeadLetter counts a dead letter that was accepted. It reports a loop, which is a fault of the
// routes and would otherwise empty the queue unnoticed. The caller holds the lock.
func (s *source) noteDeadLetter(x *deadLetter) {
	s.report.DeadLettered++
	if !x.cause.IsLoop() {
		return
	}
	s.noteError(describeLoop(x.original) + ", and has gone to the dead letter " + strconv.Quote(x.name) + ": change the routes")
	s.loops++
	if at := now(); at-s.loopWarnedAt >= int64(loopWarnEvery) {
		s.loopWarnedAt = at
		s.node.log.Warn("routing loop: a source's messages return to it",
			"source", s.config.Name, "total", s.loops, "error", s.report.LastError)
	}
}

func describeLoop(o Outcome) string { return "a message is in a loop" + quoteError(o) }

// quoteError returns the error of a rejection on one line, in parentheses after a space, or "".
func quoteError(o Outcome) string {
	if text := errorText(o); text != "" {
		return fmt.Sprintf(" (%.300s)", strings.Join(strings.Fields(text), " "))
	}
	return ""
}

// describeRejection says on one line why a message was refused, why no dead letter has taken it, and
// what to do.
func (d *delivery) describeRejection(o Outcome) string {
	what := "a message was rejected" + quoteError(o)
	fix := "fix the cause and run routectl source resume"
	if d.extra.failure.cause.IsLoop() {
		what = describeLoop(o)
		fix = "change the routes"
	}
	const remove = ", or take the message out of the queue"
	switch letters := d.failedLetters(); {
	case d.isCarried():
		return what + ", and stays in the old queue: " + fix + remove
	case d.stream != nil:
		return what + ", and is too large for a dead letter: " + fix + remove
	case len(letters) > 0 && !d.isOpaque():
		return what + ", and the dead letter " + strconv.Quote(letters[0].name) + " has not taken it: give that name a receiver that accepts it, or " + fix
	// The message's head may be unreadable.
	case d.isOpaque(), d.extra.failure.cause.Rule().Letter == cause.NoLetter:
		return what + ", and cannot become a dead letter: " + fix + remove
	case d.isDeadLetter():
		return what + ", and is a dead letter already: " + fix + remove
	}
	return what + ", and no dead letter takes it: set a dead letter, or " + fix
}

// failedLetters returns the dead letters of the message and of its copies that were not accepted.
func (d *delivery) failedLetters() []*deadLetter {
	letters := []*deadLetter{d.extras().letter.sent}
	for i := range d.copies {
		if c := &d.copies[i]; c.ended {
			letters = append(letters, c.extras().deadLetter)
		}
	}
	return slices.DeleteFunc(letters, func(x *deadLetter) bool { return x == nil || x.accepted })
}
