package events

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/codec/jsonscan"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// contentType is the content type of an event as an AMQP message. The message has one data section,
// which holds a JSON object with the members id, type, data, response and context. Messages that
// this router creates also have the member time.
const contentType = "application/json"

// Attach connects the router to a node. The node passes messages for event: names to the router,
// and the router passes back events that are routed to the node's hops. Call it before the node
// listens. It fails if Options.TakersFile cannot be read.
func (r *Router) Attach(n *dataplane.Node) error {
	inside := &access.Account{Name: "events", Send: access.GrantsOfSchemes("event")}
	options := dataplane.InletOptions{Account: inside, Source: r, Inside: "event"}
	own := options
	own.Filter = ownSubscribers{}
	own.Asides = true
	// The clock goroutine is already running, so these writes need the lock.
	r.mu.Lock()
	r.takers = r.newTakers(n)
	r.node = n
	r.inlet = n.NewInlet(options)
	r.ownInlet = n.NewInlet(own)
	r.mu.Unlock()
	n.SetDepositor(takerScheme, r.restoreHandover)
	n.SetResendOptions("event", options)
	n.Handle("event", nameScheme{r})
	n.Handle("event-conn", hopScheme{r})
	n.Handle("replay", hopScheme{r})
	return r.loadTakers()
}

// nameScheme accepts messages for event:req/TYPE and event:res/TYPE, and replays past events to
// receivers of those addresses.
type nameScheme struct{ router *Router }

var _ dataplane.Replayer = nameScheme{}

func (s nameScheme) Outlet(h *routetable.Hop, _ *routetable.Route, _ string) dataplane.Outlet {
	o := &nameOutlet{router: s.router, address: h.Text}
	o.typ, o.response, o.known = parseName(h.Name)
	return o
}

// parseName splits the name of an event address into type and direction.
func parseName(name string) (typ string, response, ok bool) {
	typ, ok = strings.CutPrefix(name, "req/")
	if !ok {
		typ, ok = strings.CutPrefix(name, "res/")
		response = ok
	}
	return typ, response, ok && typ != "" && len(typ) <= maxTypeBytes
}

// nameOutlet is the outlet for one type of event in one direction.
type nameOutlet struct {
	router   *Router
	address  string
	typ      string
	response bool
	known    bool
}

func (o *nameOutlet) Present() bool { return true }
func (o *nameOutlet) Busy() int     { return 0 }

// Deliver publishes the messages as events. A message is accepted once it is retained and queued.
// What a component does with the event shows only in response events. An unsettled message that is
// routed to an amqp: hop gets that hop's outcome. If the message is durable, the router takes over
// responsibility for it instead.
func (o *nameOutlet) Deliver(batch []*dataplane.Copy) (int, error) {
	var d dirty
	var f frame
	var e event
	for _, c := range batch {
		err := o.event(c.Message(), &f, &e)
		if err != nil {
			o.router.log.Info("message rejected: it is not a valid event", "address", o.address, "error", err)
			c.Settle(dataplane.Rejected(wire.CondDecodeError, firstLine(err)))
			continue
		}
		if e.form != formCBOR { // Receivers get a Rembus publish as JSON, like the event of a component.
			e.payload = c.Message().Payload
		}
		e.wantsAnswer = !c.Message().Settled
		e.retry = c.Message().Retry()
		if e.wantsAnswer && o.router.mustWait(&e) {
			c.Settle(dataplane.Postponed())
			continue
		}
		_, isPublished := o.router.publish(&e, &d)
		switch {
		case !isPublished && e.retry == dataplane.RetryBackPressure:
			c.Settle(dataplane.Outcome{Kind: wire.Released})
		case !isPublished:
			c.Settle(dataplane.Postponed())
		case e.receipts != nil:
			thenAll(e.receipts, c.Settle)
		default:
			c.Settle(dataplane.Outcome{Kind: wire.Accepted})
		}
	}
	d.flush()
	return len(batch), nil
}

// event reads the event that a message holds.
func (o *nameOutlet) event(m *dataplane.Message, f *frame, e *event) error {
	if !o.known {
		return errors.New("an event must be sent to event:req/TYPE or event:res/TYPE")
	}
	data, form, err := eventJSON(m, o.response)
	if err != nil {
		return err
	}
	if form == formCBOR {
		if _, isCall := m.Property("reply-to"); isCall {
			return errors.New("an event does not answer a Rembus call")
		}
	}
	if !utf8.Valid(data) {
		return errors.New("an event must be UTF-8") // components would close the connection
	}
	if err := f.parse(data); err != nil {
		return fmt.Errorf("an event must be a JSON object: %w", err)
	}
	if f.id == nil {
		f.id = appendText(nil, idOfMessage(m, form, o.response))
	}
	if f.kind == nil {
		f.kind = appendText(nil, o.typ)
	}
	if err := f.event(e); err != nil {
		return err
	}
	e.form = form
	e.isRepeat = false
	if string(e.typ) != o.typ || e.response != o.response {
		return fmt.Errorf("this is an event of %.200s", addressOf(string(e.typ), e.response))
	}
	return nil
}

// hopScheme lets the node route to components, linked routers and the ring.
type hopScheme struct{ router *Router }

func (s hopScheme) Outlet(h *routetable.Hop, _ *routetable.Route, _ string) dataplane.Outlet {
	return hopOutlet{s.router, h.Name, h.Scheme == "replay"}
}

// hopOutlet is a comparable value and not a pointer, so that the node sees all routes to one
// component as routes to one hop. Its methods do not take Router.mu, which the node's caller may
// hold.
type hopOutlet struct {
	router *Router
	key    string
	isRing bool
}

func (o hopOutlet) Busy() int {
	if c, ok := o.router.present.Load(o.key); ok && !o.isRing {
		return c.(*conn).depth()
	}
	return 0
}

func (o hopOutlet) Present() bool {
	_, ok := o.router.present.Load(o.key)
	return ok || o.isRing
}

// Deliver records that the node has picked this hop for the event in sendOn. It rejects other
// messages, because a message is sequenced only if it is sent to an event: name.
func (o hopOutlet) Deliver(batch []*dataplane.Copy) (int, error) {
	for i, c := range batch {
		switch m := c.Message(); {
		case m.Source() != any(o.router):
			c.Settle(dataplane.Rejected(wire.CondNotAllowed, "a component gets events by their names: lead the route to event:req/TYPE"))
		case o.isRing || o.router.picked.add(m.Tag(), o.key):
			c.Settle(dataplane.Outcome{Kind: wire.Accepted})
		default: // Another hop has given the event back, and later events have overtaken it.
			return i, dataplane.ErrGone
		}
	}
	return len(batch), nil
}

// picked collects the components and routers that the node picks for the event in sendOn.
type picked struct {
	mu   sync.Mutex // a leaf
	at   int64      // the event's time; 0 between events
	keys []string
}

// add notes a hop, unless the event with that time is no longer being routed.
func (p *picked) add(at int64, key string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at == p.at {
		p.keys = append(p.keys, key)
	}
	return at == p.at
}

// restart begins to collect for another event, and returns what was collected. The result is valid
// until the next add.
func (p *picked) restart(at int64) (keys []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	keys = p.keys
	p.keys = p.keys[:0]
	p.at = at
	return keys
}

// sendOn lets the node route an event, and returns the components and linked routers that get it.
// These are the recipients in its plan, plus the recipients that the node has picked. The caller
// holds r.mu, so that the node's hops see events in order too.
func (r *Router) sendOn(k *kind, e *event, at int64) (to, links []*conn) {
	var payload []byte
	if e.payload != nil {
		payload = r.stamped(e.payload, at)
	} else {
		payload = r.message(k, e, at)
	}
	inlet := r.inlet
	if e.isRouted {
		inlet = r.ownInlet
	}
	inlet.Tag = at
	inlet.Sender = e.sender.asSender()
	r.picked.restart(at)
	if err := r.sendToNode(inlet, k, e, payload); err != nil {
		r.log.Warn("failed to forward an event", "type", k.typ, "error", err)
	}
	inlet.Flush()
	p := &k.plan
	keys := r.picked.restart(0)
	if !p.picks {
		return p.to, p.links
	}
	r.round++
	to = r.to[:0]
	links = r.toLinks[:0]
	for _, list := range [...][]*conn{p.to, p.links} {
		for _, c := range list {
			to, links, _ = c.addTo(to, links)
		}
	}
	for _, key := range keys {
		to, links, _ = r.conns[key].addTo(to, links)
	}
	r.to = to
	r.toLinks = links
	return to, links
}

// message builds the AMQP message of an event. The result is valid until the next call.
func (r *Router) message(k *kind, e *event, at int64) []byte {
	b := append(r.stamp.append(append(r.body[:0], k.bodyHead...), at), `",`...)
	r.body = append(e.appendBody(b), '}')
	r.sent = appendMessage(r.sent[:0], k, e.id, &r.stamp, at, r.body)
	if e.response && r.valueRequests.has(e) {
		return withValueBody(r.sent)
	}
	return r.sent
}

// appendMessage appends the AMQP message of an event. data is the JSON object, and id is its id
// member.
func appendMessage(dst []byte, k *kind, id []byte, s *stamp, at int64, data []byte) []byte {
	word, _ := jsonscan.Text(id)
	return wire.AppendDataMessage(appendStamp(dst, nil, s, at), word, k.address, contentType, wire.Timestamp(at/1e6), data)
}

// timeAnnotation is the message annotation that holds an event's time, formatted like the member
// time. A receiver that reconnects passes this value as from_time.
const timeAnnotation = "x-opt-event-time"

// appendStamp appends the message annotations in section, which may be empty, with the event's time
// added.
func appendStamp(dst, section []byte, s *stamp, at int64) []byte {
	raw := s.append(append(make([]byte, 0, 2+maxTimeText), 0xa1, byte(maxTimeText)), at) // AMQP 1.0 part 1, 1.6.20: str8-utf8
	out, err := wire.AppendMapWithEntry(dst, section, wire.CodeMessageAnnotations, timeAnnotation, raw)
	if err != nil {
		return append(dst, section...)
	}
	return out
}

// maxTimeText is the length of a time as stamp writes it.
const maxTimeText = len("2006-01-02T15:04:05.000000000Z")

// stamped returns the message unchanged except for an added time annotation. The result is valid
// until the next call.
func (r *Router) stamped(payload []byte, at int64) []byte {
	var s wire.Sections
	if wire.ScanHead(payload, &s) != nil {
		return payload
	}
	b := append(append(r.sent[:0], s.Header.Of(payload)...), s.DeliveryAnnotations.Of(payload)...)
	b = append(appendStamp(b, s.MessageAnnotations.Of(payload), &r.stamp, at), payload[s.Bare:]...)
	r.sent = b
	if cap(b) > maxScratch {
		r.sent = nil
	}
	return b
}

// CheckName returns an error if receivers cannot attach to the name.
func (s nameScheme) CheckName(name string) error {
	if _, _, ok := parseName(name); !ok {
		return errors.New("events are received from event:req/TYPE or event:res/TYPE, with a TYPE of 1 to 1024 bytes")
	}
	return nil
}

// CheckFrom returns an error if from is not a valid from_time.
func (s nameScheme) CheckFrom(from string) error {
	_, err := linkTime(from)
	return err
}

// linkTime parses a receiver's from_time. It returns 0 for "restart", which the caller must
// resolve.
func linkTime(from string) (int64, error) {
	switch from {
	case "", dataplane.Restart:
		return 0, nil
	case "now":
		return 1<<63 - 1, nil
	}
	return parseTime(from)
}

// Now returns a time that is no later than the stamp of any future event.
func (s nameScheme) Now() int64 { return s.router.now() }

// Left records the time from which a receiver that has detached resumes.
func (s nameScheme) Left(who string, from int64) {
	r := s.router
	r.mu.Lock()
	defer r.mu.Unlock()
	r.restartPoints.keep(linkWho(who), from, r.now())
}

// Replay sends a receiver the events of a name from a time on, followed by live events, with no gap
// and no duplicate.
func (s nameScheme) Replay(name, who, from string, begin func(dataplane.Replay)) {
	r := s.router
	typ, response, _ := parseName(name)
	at, _ := linkTime(from)
	if from == dataplane.Restart {
		at = r.restartPoint(linkWho(who))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keepEvents()
	r.unrouted.clear(typ, response)
	v := r.replayOf(typ, response, at)
	if len(v.places) == 0 {
		begin(nil)
		return
	}
	begin(&linkReplay{view: v})
}

// linkReplay makes AMQP messages of the events of a view.
type linkReplay struct {
	view  view
	stamp stamp
	body  []byte
}

func (p *linkReplay) Next() { p.view.next() }

// Tag returns the time of the next event.
func (p *linkReplay) Tag() int64 { return p.view.at(0).at }

// Append appends the message of the next event.
func (p *linkReplay) Append(dst []byte) []byte {
	if len(p.view.places) == 0 {
		return dst
	}
	e := p.view.at(0)
	k := p.view.of(e)
	b := append(p.stamp.append(append(p.body[:0], k.bodyHead...), e.at), `",`...)
	p.body = append(append(b, e.body...), `,"replay":true}`...)
	return appendMessage(dst, k, idOf(e.body), &p.stamp, e.at, p.body)
}

// idOf returns the id of an event, given its body as stored in the ring.
func idOf(body []byte) []byte {
	const before = len(`"id":`)
	if end := jsonscan.SkipValue(body, before, maxDepth); end > before {
		return body[before:end]
	}
	return nil
}
