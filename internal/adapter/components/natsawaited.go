package components

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/proto"
	"github.com/fingerpost/fingerpost/internal/nats"
)

// A broker that dies tells nobody, but NATS knows at once that its subscriptions are gone. So while a request has no answer, its own broker knocks where the group
// is served: it posts an event whose life is over, which brokers of every kind drop, and NATS says when nobody takes it.
//
// A broker that hangs keeps its subscriptions. So those that tell what they serve, which are of this kind, also have to answer a knock.
const (
	knockEvery = 200 * time.Millisecond // a request that is answered sooner costs no knock
	maxMisses  = 4                      // in a row: a broker that has only lost its connection is back before
	maxSilent  = 10                     // knocks in a row without a word. They are counted, not timed: it may be this broker that stood still
	typeKnock  = "fingerpost.knock"

	// doorSuffix makes of a broker's subject the one of knocks and their answers, which so wait behind no events.
	doorSuffix = ".door"
)

var errSilent = errors.New("no broker answers")

// awaited are the requests that went to the subject of a group and have no answer yet, by id; maxOwed at most.
type awaited struct {
	wake chan struct{} // of room one: there are some

	mu  sync.Mutex // a leaf
	all map[string]published
}

// published is one of them.
type published struct {
	debt
	subject string
	at      time.Time
}

// add notes a MatchedEvent, of which it keeps no memory; what is no request it leaves out.
func (a *awaited) add(msg []byte, subject string, at time.Time) {
	head, id := proto.RequestHead(msg)
	if head == nil {
		return
	}
	p := published{debt{bytes.Clone(head), at.Add(time.Duration(proto.TTLOf(msg)))}, subject, at}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.all) < maxOwed {
		a.all[strings.Clone(id)] = p
	}
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

func (a *awaited) drop(id string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.all, id)
}

func (a *awaited) has(such func(debt) bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range a.all {
		if such(p.debt) {
			return true
		}
	}
	return false
}

// oldest gives the request that has waited longest, by subject. It forgets those whose life is over.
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

// take takes out those that went to a subject before a time.
func (a *awaited) take(subject string, before time.Time) map[string]debt {
	a.mu.Lock()
	defer a.mu.Unlock()
	taken := map[string]debt{}
	for id, p := range a.all {
		if p.subject == subject && p.at.Before(before) {
			taken[id] = p.debt
			delete(a.all, id)
		}
	}
	return taken
}

// misses is how many knocks in a row have found nobody, for one reason: when NATS is back, other brokers have their time to come back too.
type misses struct {
	n     int
	why   error
	heard time.Time // the last word of any broker that serves the group
}

// await looks after the awaited requests, while there are any, until the broker ends.
func (o *others) await() {
	var missed map[string]misses // by subject that has requests
	for {
		if len(missed) == 0 {
			select {
			case <-o.b.ctx.Done():
			case <-o.awaited.wake:
			}
		}
		select {
		case <-o.b.ctx.Done():
			return
		case <-time.After(knockEvery):
		}
		now, next := o.b.o.Now(), map[string]misses{}
		for subject, p := range o.awaited.oldest(now) {
			m := missed[subject]
			if m.n > 0 || now.Sub(p.at) >= knockEvery {
				m = o.lookFor(p, m, now)
			}
			next[subject] = m
		}
		missed = next
	}
}

// lookFor knocks for a request. After too many misses all that wait for its group are told, and the brokers that said they serve it lose their rows.
func (o *others) lookFor(p published, m misses, now time.Time) misses {
	brokers, subjects := o.servers(p.subject)
	why := o.knock(subjects, p.head)
	most, heard := maxMisses, o.lastHeard(brokers)
	if why == nil && len(brokers) > 0 && heard.Equal(m.heard) {
		most, why = maxSilent, errSilent
	}
	if why == nil {
		return misses{heard: heard}
	}
	if !errors.Is(why, m.why) {
		m = misses{why: why, heard: heard}
	}
	if m.n++; m.n < most {
		return m
	}
	code := codeBrokerUnavailable
	if !errors.Is(why, nats.ErrLost) {
		code = codeComponentGone
		o.forget(brokers)
	}
	o.b.failDebts(o.awaited.take(p.subject, now), fail(code, ""))
	return m
}

// lastHeard is when any of the brokers last said something.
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

func door(broker string) string { return brokerSubjects + broker + doorSuffix }

// handleDoor answers a knock on the lane that it came by, or notes the answer to one.
func (o *others) handleDoor(lane *nats.Conn, m *nats.Message) {
	var e proto.Event
	if _, err := e.Parse(m.Data); err != nil || !proto.IsPlain(e.Source.BrokerID) {
		return
	}
	from := e.Source.BrokerID
	if e.Category != proto.Response {
		answer := proto.Event{ID: proto.NewID(), Type: typeKnock, Category: proto.Response, HasSource: true, Source: o.b.id}
		lane.Publish(door(from), answer.ID, answer.Append(nil, o.b.o.Between))
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if w, ok := o.seen[from]; ok {
		o.seen[from] = word{w.groups, time.Now()}
	}
}

// servers are the other brokers that told of a group's subject, and where to knock for it. JetStream takes a group's subject whoever is there, so with it
// those are the doors of brokers.
func (o *others) servers(subject string) (brokers, subjects []string) {
	if o.b.o.Current {
		return nil, []string{subject}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, g := range o.groups {
		if o.subject(&g.id) == subject {
			return nil, []string{door(o.b.id.ID)}
		}
	}
	for broker, w := range o.seen {
		if slices.ContainsFunc(w.groups, func(s serves) bool { return s.Subject == subject }) {
			brokers, subjects = append(brokers, broker), append(subjects, door(broker))
		}
	}
	return brokers, subjects
}

// knock gives nil unless nobody takes any of the subjects (nats.ErrNobody) or NATS is away (nats.ErrLost). Its event has the context, source and target of a
// request's head: brokers of other makers rely on their being there.
func (o *others) knock(subjects []string, head []byte) error {
	var e proto.Event
	e.Parse(head) // it was read before it was published
	e.ID, e.ParentID, e.Type, e.Category, e.TTL = proto.NewID(), "", typeKnock, proto.Message, 0
	event, taken := e.Append(nil, o.b.o.Between), make(chan error, len(subjects))
	for _, subject := range subjects {
		if !o.nc.Connected() || o.nc.Post(subject, e.ID, [2]string{}, event, func(err error) { taken <- err }) != nil || o.nc.Ask() != nil {
			return nats.ErrLost
		}
	}
	for range subjects {
		select {
		case <-o.b.ctx.Done():
			return nil
		case err := <-taken:
			if !errors.Is(err, nats.ErrNobody) {
				return err
			}
		}
	}
	return nats.ErrNobody
}
