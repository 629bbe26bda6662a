package components

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// A broker that dies tells nobody, but NATS knows at once that its subscriptions are gone. While a
// request is unanswered, its own broker therefore probes the brokers that serve the group. A probe
// is an expired event, which every kind of broker drops, and NATS reports when nobody receives it.
//
// A broker that hangs keeps its subscriptions, so Fingerpost brokers must also answer each probe.
const (
	probeInterval = 200 * time.Millisecond // a request that is answered sooner costs no probe
	maxMisses     = 4                      // consecutive misses; a broker that merely reconnects needs less time
	maxSilent     = 10                     // unanswered probes; not timed, as this broker may have stalled
	typeProbe     = "fingerpost.knock"

	// probeSuffix turns a broker's subject into its probe subject, so that probes do not queue
	// behind events.
	probeSuffix = ".door"
)

var errSilent = errors.New("no broker answers")

// awaited holds up to maxPending unanswered requests that went to a group's subject, by id.
type awaited struct {
	wake chan struct{} // signals that all is not empty

	mu  sync.Mutex // a leaf
	all map[string]published
}

// published is a request that was published to NATS.
type published struct {
	pendingRequest
	subject string
	at      time.Time
}

// add records a MatchedEvent, if it is a request. It keeps no reference to msg.
func (a *awaited) add(msg []byte, subject string, at time.Time) {
	head, id := proto.RequestHead(msg)
	if head == nil {
		return
	}
	p := published{pendingRequest{bytes.Clone(head), at.Add(time.Duration(proto.TTLOf(msg)))}, subject, at}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.all) < maxPending {
		a.all[strings.Clone(id)] = p
	}
	wake.Signal(a.wake)
}

func (a *awaited) drop(id string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.all, id)
}

func (a *awaited) has(such func(pendingRequest) bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range a.all {
		if such(p.pendingRequest) {
			return true
		}
	}
	return false
}

// oldest returns the oldest request of each subject, and forgets expired requests.
func (a *awaited) oldest(now time.Time) map[string]published {
	a.mu.Lock()
	defer a.mu.Unlock()
	oldest := map[string]published{}
	for id, p := range a.all {
		if !p.until.After(now) {
			delete(a.all, id)
		} else if x, ok := oldest[p.subject]; !ok || p.at.Before(x.at) {
			oldest[p.subject] = p
		}
	}
	return oldest
}

// take removes and returns the requests that went to a subject before a time.
func (a *awaited) take(subject string, before time.Time) map[string]pendingRequest {
	a.mu.Lock()
	defer a.mu.Unlock()
	taken := map[string]pendingRequest{}
	for id, p := range a.all {
		if p.subject == subject && p.at.Before(before) {
			taken[id] = p.pendingRequest
			delete(a.all, id)
		}
	}
	return taken
}

// misses counts the probes in a row that failed for the same reason. A new reason restarts the
// count, so that other brokers have time to reconnect when NATS is back.
type misses struct {
	count int
	why   error
	heard time.Time // when a broker that serves the group was last heard
}

// await probes for the awaited requests until the broker shuts down.
func (o *others) await() {
	var missed map[string]misses // keyed by the subjects that have awaited requests
	for {
		if len(missed) == 0 {
			select {
			case <-o.broker.ctx.Done():
			case <-o.awaited.wake:
			}
		}
		if !wake.After(o.broker.ctx.Done(), probeInterval) {
			return
		}
		now := time.Now()
		next := map[string]misses{}
		for subject, p := range o.awaited.oldest(now) {
			m := missed[subject]
			if m.count > 0 || now.Sub(p.at) >= probeInterval {
				m = o.checkGroup(p, m, now)
			}
			next[subject] = m
		}
		missed = next
	}
}

// checkGroup probes the brokers of a request's group. After too many misses it fails all requests
// for that group, and withdraws the routes to those brokers.
func (o *others) checkGroup(p published, m misses, now time.Time) misses {
	brokers, subjects := o.servers(p.subject)
	why := o.probe(subjects, p.head)
	most := maxMisses
	heard := o.lastHeard(brokers)
	if why == nil && len(brokers) > 0 && heard.Equal(m.heard) {
		most = maxSilent
		why = errSilent
	}
	if why == nil {
		return misses{heard: heard}
	}
	if !errors.Is(why, m.why) {
		m = misses{why: why, heard: heard}
	}
	m.count++
	if m.count < most {
		return m
	}
	code := codeBrokerUnavailable
	if !errors.Is(why, nats.ErrLost) {
		code = codeComponentGone
		o.forget(brokers)
	}
	o.broker.failRequests(o.awaited.take(p.subject, now), fail(code, ""))
	return m
}

// lastHeard returns the time of the last message from any of the brokers.
func (o *others) lastHeard(brokers []string) (last time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, broker := range brokers {
		if at := o.seen[broker].at; at.After(last) {
			last = at
		}
	}
	return last
}

func probeSubject(broker string) string { return brokerSubjects + broker + probeSuffix }

// handleProbe answers a probe on the connection by which it came, or records the answer to one.
func (o *others) handleProbe(conn *nats.Conn, m *nats.Message) {
	var e proto.Event
	if _, err := e.Parse(m.Data); err != nil || !proto.IsPlain(e.Source.BrokerID) {
		return
	}
	from := e.Source.BrokerID
	if e.Category != proto.Response {
		answer := proto.Event{ID: proto.NewID(), Type: typeProbe, Category: proto.Response, HasSource: true, Source: o.broker.id}
		conn.Publish(probeSubject(from), answer.ID, answer.Append(nil, o.broker.options.Between))
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if w, ok := o.seen[from]; ok {
		o.seen[from] = word{w.groups, time.Now()}
	}
}

// servers returns the other brokers that announced a group's subject, and the subjects to probe.
// JetStream accepts a group's subject whether or not anybody serves it, so with JetStream these are
// the brokers' probe subjects.
func (o *others) servers(subject string) (brokers, subjects []string) {
	if o.broker.options.Current {
		return nil, []string{subject}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, g := range o.groups {
		if o.subject(&g.id) == subject {
			return nil, []string{probeSubject(o.broker.id.ID)}
		}
	}
	for broker, w := range o.seen {
		if slices.ContainsFunc(w.groups, func(s serves) bool { return s.Subject == subject }) {
			brokers = append(brokers, broker)
			subjects = append(subjects, probeSubject(broker))
		}
	}
	return brokers, subjects
}

// probe returns nats.ErrNobody if none of the subjects has a receiver, and nats.ErrLost if NATS is
// unreachable. Its event has the context, source and target of a request, because other brokers
// require them.
func (o *others) probe(subjects []string, head []byte) error {
	var e proto.Event
	e.Parse(head) // head was already parsed once, before it was published
	e.ID = proto.NewID()
	e.ParentID = ""
	e.Type = typeProbe
	e.Category = proto.Message
	e.TTL = 0
	event := e.Append(nil, o.broker.options.Between)
	taken := make(chan error, len(subjects))
	for _, subject := range subjects {
		if !o.conn.Connected() || o.conn.Post(subject, e.ID, [2]string{}, event, func(err error) { taken <- err }) != nil || o.conn.Ask() != nil {
			return nats.ErrLost
		}
	}
	for range subjects {
		select {
		case <-o.broker.ctx.Done():
			return nil
		case err := <-taken:
			if !errors.Is(err, nats.ErrNobody) {
				return err
			}
		}
	}
	return nats.ErrNobody
}
