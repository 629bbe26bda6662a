package messenger

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// SubscribeOptions configures a subscription. Nil and the zero value are usable.
type SubscribeOptions struct {
	// Dynamic asks the peer to create a temporary source, as the name "#" does.
	// [Subscription.Address] returns its address.
	Dynamic bool

	// Prefetch is the maximum number of unsettled deliveries on each link. Zero means the
	// messenger's [Options.Prefetch].
	Prefetch int

	// Move and Browse set the distribution mode. Move consumes messages, so that no other receiver
	// gets them. Browse receives copies and leaves the messages at the source. If both are set,
	// Move wins. If neither is set, the peer chooses.
	Move, Browse bool

	// Capabilities lists the capabilities to request for the source, such as "queue" or "topic".
	Capabilities []string

	// Selector is a JMS selector, such as "amount > 1000". The peer then sends only the messages that
	// match. The subscription fails with [ErrNoSelector] if the peer does not confirm it.
	Selector string
}

// Subscription receives messages from an address, with one link for each hop that the address was
// routed to. It outlives connections: a link is reattached when its peer is reachable again.
//
// A subscription ends when it is closed, or when a peer closes a link or refuses to reattach it.
// Done is then closed, and Err returns the reason. Call Close to detach the links that remain at
// other hops.
type Subscription struct {
	// Set at construction, never changed.
	m       *Messenger
	options SubscribeOptions
	links   []*subLink
	ready   chan struct{} // closed when every link has been attached once
	done    chan struct{}

	mu       sync.Mutex // guards the fields below; a leaf lock
	waiting  int        // number of links that have never been attached
	err      error
	finished bool
}

// subLink is a subscription's link at one hop.
type subLink struct {
	// Set at construction, never changed.
	sub    *Subscription
	ep     *endpoint
	hop    string
	source string

	// Guarded by the endpoint's lock.
	l       *engine.Link // nil while detached
	known   bool         // the link has been attached at least once
	address string       // the source address that the peer granted
}

// Subscribe starts receiving from an address. The address is routed as in [Messenger.Put], and a
// link is attached at every hop that the table picks. [Messenger.Get] returns the messages.
//
// Subscribe waits until every peer has answered. It fails if ctx ends first, and fails with
// [ErrNotSent] after [Options.DeliveryTimeout].
//
// The link's source is the name in the hop (QUEUE in amqp://host/QUEUE). If the route's hop has no
// name, the source is the address itself. The name "#" asks for a dynamic source.
func (m *Messenger) Subscribe(ctx context.Context, address string, o *SubscribeOptions) (*Subscription, error) {
	if o == nil {
		o = &SubscribeOptions{}
	}
	if m.closing.Load() {
		return nil, ErrClosed
	}
	destinations, err := m.route(address, func(string) (string, bool) { return "", false }, true)
	if err != nil {
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	s := &Subscription{m: m, options: *o, ready: make(chan struct{}), done: make(chan struct{})}
	if s.options.Prefetch <= 0 {
		s.options.Prefetch = m.o.Prefetch
	}
	for i := range destinations {
		l, err := s.at(&destinations[i], address)
		if err != nil {
			return nil, fmt.Errorf("subscribe: %w", &HopError{Hop: destinations[i].text, Err: err})
		}
		s.links = append(s.links, l)
	}
	s.waiting = len(s.links)
	if s.waiting == 0 {
		return nil, fmt.Errorf("subscribe: %w: the address is discarded", ErrNoRoute)
	}
	for _, l := range s.links {
		l.begin()
	}
	timer := time.NewTimer(m.o.DeliveryTimeout)
	defer timer.Stop()
	select {
	case <-s.ready:
		return s, nil
	case <-s.done:
		err = s.Err()
		s.Close(ctx)
		return nil, fmt.Errorf("subscribe: %w", err)
	case <-ctx.Done():
		err = ctx.Err()
	case <-timer.C:
		err = ErrNotSent
	case <-m.ctx.Done():
		err = ErrClosed
	}
	why := s.why()
	s.Close(ctx)
	return nil, fmt.Errorf("subscribe: %w", causedBy(err, why))
}

// at prepares the link at one hop.
func (s *Subscription) at(to *destination, address string) (*subLink, error) {
	if to.err != nil {
		return nil, to.err
	}
	if to.hop.Scheme != "amqp" && to.hop.Scheme != "amqps" {
		return nil, fmt.Errorf("%w: a messenger does not subscribe to %s: hops", ErrNoRoute, to.hop.Scheme)
	}
	ep, err := s.m.endpoint(to.hop)
	if err != nil {
		return nil, err
	}
	l := &subLink{sub: s, ep: ep, hop: to.text, source: to.hop.Name}
	if !to.hop.HasName && !s.options.Dynamic {
		own, err := routetable.ParseHop(address)
		if err == nil && isEndpoint(address, own) {
			return nil, &AddressError{Address: to.text, What: "there is no name to subscribe to"}
		}
		l.source = address
	}
	return l, nil
}

// begin registers the link with its endpoint, which attaches it now or when it connects.
func (l *subLink) begin() {
	ep := l.ep
	ep.mu.Lock()
	if ep.closed {
		l.fail(ErrClosed)
		ep.unlock()
		return
	}
	ep.subs[l] = struct{}{}
	if ep.c != nil && ep.c.c.Engine.IsOpen() {
		l.attach(ep.c)
	}
	ep.want()
	ep.unlock()
}

// attach attaches the link on c. The caller holds the endpoint's lock.
func (l *subLink) attach(c *conn) {
	o := &l.sub.options
	source := &wire.Source{Address: l.source, HasAddress: true}
	target := &wire.Target{Address: l.source, HasAddress: true}
	if o.Dynamic || l.source == "#" {
		source = &wire.Source{Dynamic: true}
		target = &wire.Target{}
	}
	switch {
	case o.Move:
		source.DistributionMode = "move"
	case o.Browse:
		source.DistributionMode = "copy"
	}
	for _, name := range o.Capabilities {
		source.Capabilities = append(source.Capabilities, wire.Symbol(name))
	}
	if o.Selector != "" {
		source.Filter = wire.Map{{Key: wire.Symbol("jms-selector"), Value: wire.Described{Descriptor: wire.CodeSelectorFilter, Value: o.Selector}}}
	}
	in := &inlink{c: c, prefetch: o.Prefetch, sub: l}
	el, err := c.attach(engine.AttachOptions{
		Role: engine.RoleReceiver, Source: source, Target: target,
		SenderMode: engine.SenderMixed, ReceiverMode: engine.ReceiverFirst,
		Credit: uint32(o.Prefetch), Context: in,
	})
	if err != nil {
		l.fail(public(err))
		return
	}
	in.l = el
	l.l = el
}

// lacksSelector reports whether the peer's source does not confirm the subscription's selector.
func (l *subLink) lacksSelector(granted *wire.Source) bool {
	return l.sub.options.Selector != "" && granted != nil && !hasSelector(granted)
}

func hasSelector(source *wire.Source) bool {
	return slices.ContainsFunc(source.Filter, func(entry wire.KV) bool {
		_, ok := wire.SelectorValue(entry)
		return ok
	})
}

// attached handles the peer's acceptance of the link. The caller holds the endpoint's lock.
func (l *subLink) attached(address string) {
	l.address = address
	if l.known {
		return
	}
	l.known = true
	s := l.sub
	s.mu.Lock()
	s.waiting--
	if s.waiting == 0 && !s.finished {
		close(s.ready)
	}
	s.mu.Unlock()
}

// detached handles the end of the link. If the connection was lost, the link is reattached on the
// next connection. If the connection is still open, the peer closed the link on purpose, and the
// subscription fails.
func (l *subLink) detached(c *conn, err error) {
	l.l = nil
	if c.c.Engine.IsOpen() {
		l.fail(public(err))
	}
}

// fail ends the subscription with an error from this hop. The caller holds the endpoint's lock.
func (l *subLink) fail(err error) {
	delete(l.ep.subs, l)
	l.sub.finish(&HopError{Hop: l.hop, Err: err})
}

// finish closes Done, once.
func (s *Subscription) finish(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.finished {
		s.finished = true
		s.err = err
		close(s.done)
	}
}

// why returns the connection error of a link that has never been attached, or nil.
func (s *Subscription) why() error {
	for _, l := range s.links {
		l.ep.mu.Lock()
		err := l.ep.lastErr
		there := l.known
		l.ep.mu.Unlock()
		if !there && err != nil {
			return &HopError{Hop: l.hop, Err: err}
		}
	}
	return nil
}

// Address returns the source address that the peer most recently granted. With several hops, it
// returns the first hop's. For a dynamic source, this is the address that senders use at that peer.
func (s *Subscription) Address() string {
	l := s.links[0]
	l.ep.mu.Lock()
	defer l.ep.mu.Unlock()
	return l.address
}

// Done returns a channel that is closed when the subscription ends.
func (s *Subscription) Done() <-chan struct{} { return s.done }

// Err returns nil while the subscription is active. Afterwards it returns [ErrClosed], or a
// [*HopError] that wraps the failure at a hop.
func (s *Subscription) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Close ends the subscription, and its unsettled deliveries go back to their senders. It does not
// wait for the peers, and returns ctx.Err().
func (s *Subscription) Close(ctx context.Context) error {
	s.finish(ErrClosed)
	for _, l := range s.links {
		l.ep.mu.Lock()
		delete(l.ep.subs, l)
		if el := l.l; el != nil {
			l.l = nil
			el.Detach(nil)
		}
		l.ep.unlock()
	}
	return ctx.Err()
}
