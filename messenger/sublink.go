package messenger

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// subLink is a subscription's link at one hop. It is attached again on each new connection.
type subLink struct {
	// Set at construction, never changed.
	sub      *Subscription
	endpoint *endpoint
	to       destination
	source   string

	// Guarded by the endpoint's lock.
	receiver   *inlink // nil unless the link is attached
	err        error   // why the link has ended for good
	triesQueue bool    // the latest attach has asked for a queue unbidden: see artemis.go
	foundTopic bool    // Artemis has refused such an attach

	// Guarded by Subscription.following.
	seen       linkState
	quietSince time.Time // when the link was last seen busy or wanted
}

// linkState is the state of a subLink at one moment.
type linkState struct {
	isAttached, isDown bool
	upFor              time.Duration
	address            string // the source address that the peer granted
	finished           uint64 // see inlink
	awaitsHop          bool   // see keptDeliveries.awaitHop
	err                error
}

// addLink registers a link with its endpoint, which attaches it now or when it connects.
func (s *Subscription) addLink(to destination) {
	ep, err := s.messenger.endpoint(to.endpoint, true)
	if err != nil {
		return // The messenger has closed.
	}
	l := &subLink{sub: s, endpoint: ep, to: to, source: s.sourceAt(to), quietSince: time.Now()}
	s.links = append(s.links, l)
	ep.mu.Lock()
	defer ep.unlock()
	ep.subs[l] = struct{}{}
	l.seen.isDown = ep.down.Load()
	if ep.conn != nil && ep.conn.transport.Engine.IsOpen() {
		l.attach(ep.conn)
	}
	ep.want()
}

// observe updates seen and quietSince. It takes the endpoint's lock.
func (l *subLink) observe() {
	l.endpoint.mu.Lock()
	defer l.endpoint.mu.Unlock()
	state := linkState{isDown: l.endpoint.down.Load(), upFor: l.endpoint.upFor(), err: l.err}
	if in := l.receiver; in != nil {
		state.isAttached = true
		state.address = in.address
		state.finished = in.finished
		state.awaitsHop = in.kept.awaitHop(in.prefetch)
		isBusy := in.received-uint64(len(in.kept.all)) != l.seen.finished || in.parts != nil
		if isBusy || !l.seen.isAttached {
			l.quietSince = time.Now()
		}
	}
	l.seen = state
}

func (l *subLink) isWanted() bool { return slices.ContainsFunc(l.sub.wanted, l.to.hasHopOf) }

func (l *subLink) isEmpty() bool { return time.Since(l.quietSince) >= emptyAfter }

// leave ends the link, in favour of any successors. It takes the endpoint's lock.
func (l *subLink) leave(successors []destination) {
	l.endpoint.mu.Lock()
	defer l.endpoint.unlock()
	l.fail(ErrClosed)
	if l.endpoint.down.Load() {
		l.endpoint.addStandbys(successors)
	}
	if l.receiver != nil {
		l.detach(l.receiver)
	}
}

// detach ends an attached link, but not a durable subscription. The caller holds the endpoint's lock.
func (l *subLink) detach(in *inlink) {
	if l.sub.options.Durable != "" {
		in.link.SendDetach(false, nil) // Detach then sends nothing more.
	}
	in.link.Detach(nil)
}

// attach attaches the link on c. The caller holds the endpoint's lock, as for the methods below.
func (l *subLink) attach(c *conn) {
	o := &l.sub.options
	if o.Durable != "" && c.isAtRabbitMQ {
		l.fail(errDurableAtRabbitMQ)
		return
	}
	source := &wire.Source{Address: l.source, HasAddress: true}
	target := &wire.Target{Address: l.source, HasAddress: true}
	if l.sub.isDynamic(l.to) {
		source = dynamicSource()
		target = &wire.Target{}
	} else if l.to.route != nil {
		source.Capabilities = capabilitiesOf(l.to.route.Capabilities)
	}
	if len(o.Capabilities) > 0 {
		source.Capabilities = nil
	}
	for _, name := range o.Capabilities {
		source.Capabilities = append(source.Capabilities, wire.Symbol(name))
	}
	switch {
	case o.Move:
		source.DistributionMode = "move"
	case o.Browse:
		source.DistributionMode = "copy"
	}
	if o.Selector != "" {
		selector := wire.Described{Descriptor: wire.CodeSelectorFilter, Value: o.Selector}
		source.Filter = wire.Map{{Key: wire.Symbol("jms-selector"), Value: selector}}
	}
	if l.sub.stream != nil {
		source.Filter = append(source.Filter, l.sub.stream.filter())
	}
	if o.Durable != "" {
		makeDurable(source)
	}
	l.triesQueue = len(source.Capabilities) == 0 && !l.foundTopic && c.impliesQueue(source.Address)
	if l.triesQueue {
		source.Capabilities = []wire.Symbol{"queue"}
	}
	receiver := &inlink{conn: c, prefetch: o.Prefetch, window: cmp.Or(l.sub.firstWindow, o.Prefetch), sub: l, asked: source}
	receiver.leastWindow = l.sub.firstWindow
	attach := engine.AttachOptions{Name: o.Durable, Role: engine.RoleReceiver, Source: source, Target: target}
	if receiver.isPaced() {
		attach.Desired = []wire.Symbol{amqp.BacklogNotice}
	}
	c.attach(attach, receiver)
}

// checkGranted returns an error if the peer has ignored a part of the source that was asked for.
func (s *Subscription) checkGranted(source *wire.Source) error {
	switch _, hasOffset := source.Filter.Get(string(offsetFilter)); {
	case s.options.Selector != "" && !hasSelector(source):
		return ErrNoSelector
	case s.options.Durable != "" && source.Durable == 0:
		return errNotDurable
	case s.stream != nil && !hasOffset:
		return errNoStream
	}
	return nil
}

func hasSelector(source *wire.Source) bool {
	return slices.ContainsFunc(source.Filter, func(entry wire.KV) bool {
		_, ok := wire.SelectorValue(entry)
		return ok
	})
}

// attached handles the peer's acceptance of the link.
func (l *subLink) attached(in *inlink) {
	if l.sub.isDeletion && l.err == nil {
		in.link.SetRelay(deletion{link: in})
		in.link.SendDetach(true, nil)
		return
	}
	if err := l.sub.checkGranted(in.link.Remote().Source); err != nil {
		l.fail(err)
	}
	if l.err != nil {
		l.detach(in)
		return
	}
	if l.sub.stream != nil {
		l.sub.stream.fixStart()
	}
	source := sourceFacts{peer: in.conn.transport.Engine.Remote(), asked: in.asked, granted: in.link.Remote().Source}
	in.readsInPlace = l.sub.stream != nil || source.readsInPlace()
	in.isQueue = !in.readsInPlace && source.mayBeQueue()
	in.isTransient = source.isTransient()
	if in.isTransient && !source.hasCompetingReceivers() {
		in.stopPacing()
	}
	l.receiver = in
	l.sub.messenger.worker.do(l.sub.follow)
}

// detached handles the end of the link. Unless it has ended with its connection or with a shared
// session, the peer has closed it on purpose.
func (l *subLink) detached(c *conn, err error, isBystander bool) {
	l.receiver = nil
	switch {
	case l.err != nil || !c.transport.Engine.IsOpen():
	case isBystander:
		l.attach(c)
	case l.triesQueue && product.IsWrongKindAtArtemis(err):
		l.foundTopic = true
		l.attach(c)
	default:
		l.fail(public(err))
	}
}

// fail records that the link has ended for good.
func (l *subLink) fail(err error) {
	delete(l.endpoint.subs, l)
	l.err = err
	l.sub.messenger.worker.do(l.sub.follow)
}
