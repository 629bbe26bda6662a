package messenger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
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
	// If it is empty, those of the route are used. At ActiveMQ Artemis, a source without any is
	// a queue, unless it exists as a topic.
	Capabilities []string

	// Selector is a JMS selector, such as "amount > 1000". The peer then sends only the messages that
	// match. The subscription fails with [ErrNoSelector] if the peer does not confirm it.
	Selector string

	// EveryHop receives at all hops of an any or first group, instead of one. Use it for queues at
	// independent brokers, any of which may hold messages.
	EveryHop bool

	// Durable names a durable subscription to a topic. The broker collects its messages also after
	// Close, until [Messenger.DeleteSubscription]. It needs [Options.Name].
	Durable string

	// StreamOffset says where to begin in a stream of RabbitMQ: "first", "last", "next", an integer
	// or a [time.Time]. Each message has its offset in the annotation "x-stream-offset". After a
	// reconnect the stream goes on at its first unsettled message, or else after the last that came.
	StreamOffset any
}

// Subscription receives messages from an address, with one link for each hop that the table picks.
// It outlives connections, and follows the table:
//
//   - It leaves a hop that is down at once, if the table offers another.
//   - It leaves a living hop only when the new hop has been up for 6 seconds, its deliveries are
//     settled, and the old hop has sent nothing for 2 seconds. So it empties the old queue first.
//   - It stays if its any group still allows its hop, if it is dynamic, if it was made without a
//     route, or if it has no route any more.
//   - With Durable or StreamOffset, its address must lead to one hop, and it stays there.
//
// A subscription ends when it is closed, or when all hops of a required group have closed or refused
// its link. Done is then closed, and Err returns the reason. Call Close to detach the links that
// remain at other hops. Once Subscribe has succeeded, a refusal that may be temporary does not end
// it: the hop is tried again every 6 seconds.
type Subscription struct {
	// Set at construction, never changed.
	messenger  *Messenger
	options    SubscribeOptions
	lookup     lookup
	answered   chan struct{} // closed when Subscribe may succeed
	began      time.Time
	done       chan struct{}
	inbox      *inbox
	stream     *streamPosition // nil without StreamOffset
	isDeletion bool            // see DeleteSubscription

	// See consume.go.
	firstWindow int         // where the window of each link begins; 0 if it is always the prefetch
	isDraining  atomic.Bool // its links get no more credit
	progress    chan struct{}

	following sync.Mutex    // guards the fields below; taken before an endpoint's lock
	wanted    []destination // the table's latest usable choice; never empty
	links     []*subLink
	refusals  map[string]refusal // keyed by Hop.Key

	mu      sync.Mutex // guards the fields below; a leaf lock
	address string
	err     error
}

// Subscribe starts receiving from an address. The address is routed as in [Messenger.Put], except
// that routes for senders only are ignored. A link is attached at every hop that the table picks.
// [Messenger.Get] returns the messages.
//
// Subscribe succeeds if each required group has a hop that answers. It fails if ctx ends first, and
// fails with [ErrNotSent] after [Options.DeliveryTimeout].
//
// The link's source is the name in the hop (QUEUE in amqp://host/QUEUE). If the route's hop has no
// name, the source is the address itself. The name "#" asks for a dynamic source.
func (m *Messenger) Subscribe(ctx context.Context, address string, o *SubscribeOptions) (*Subscription, error) {
	if m.closing.Load() {
		return nil, ErrClosed
	}
	s, err := m.newSubscription(address, *cmp.Or(o, &SubscribeOptions{}))
	if err == nil {
		err = s.start(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	return s, nil
}

// newSubscription checks the options, and chooses the first hops.
func (m *Messenger) newSubscription(address string, o SubscribeOptions) (*Subscription, error) {
	if m.closing.Load() {
		return nil, ErrClosed
	}
	stream, err := newStreamPosition(o.StreamOffset)
	if err != nil {
		return nil, err
	}
	s := &Subscription{
		messenger: m, options: o, lookup: lookup{messenger: m, address: address}, refusals: map[string]refusal{},
		answered: make(chan struct{}), began: time.Now(), done: make(chan struct{}),
		inbox: m.inbox, stream: stream, progress: make(chan struct{}, 1),
	}
	if s.options.Prefetch <= 0 {
		s.options.Prefetch = m.options.Prefetch
	}
	s.wanted, err = s.choose(o.EveryHop || s.isPinned())
	if s.wanted == nil && err == nil {
		s.wanted, err = s.chooseItself()
	}
	if err == nil && s.isPinned() {
		s.wanted = distinct(s.wanted)
		err = s.checkPinned()
	}
	return s, err
}

// isPinned reports whether the subscription has a state that only one broker knows.
func (s *Subscription) isPinned() bool { return s.options.Durable != "" || s.stream != nil }

func (s *Subscription) checkPinned() error {
	switch isDurable := s.options.Durable != ""; {
	case isDurable && !s.messenger.hasName:
		return errors.New("a durable subscription needs Options.Name, by which the broker recognises it")
	case isDurable && s.stream != nil, s.isDynamic(s.wanted[0]):
		return errors.New("use only one of Durable, StreamOffset and a dynamic source")
	case len(s.wanted) > 1:
		return fmt.Errorf("a durable subscription or a stream needs one hop, but the address leads to %s and %s: "+
			"subscribe to one, and list the nodes of a cluster in Hop.Failover", s.wanted[0].text, s.wanted[1].text)
	}
	return nil
}

// start attaches the links, and waits for the peers. After an error the subscription is closed.
func (s *Subscription) start(ctx context.Context) (err error) {
	m := s.messenger
	m.subscriptions.Store(s, true)
	m.worker.do(s.follow)
	timer := time.NewTimer(m.options.DeliveryTimeout)
	defer timer.Stop()
	select {
	case <-s.answered:
		return nil
	case <-s.done:
		err = s.Err()
		s.Close(ctx)
		return err
	case <-ctx.Done():
		err = ctx.Err()
	case <-timer.C:
		err = ErrNotSent
	case <-m.ctx.Done():
		err = ErrClosed
	}
	why := s.why()
	s.Close(ctx)
	return causedBy(err, why)
}

// chooseItself returns the hop of an address without a route.
func (s *Subscription) chooseItself() ([]destination, error) {
	to, err := s.lookup.itself()
	if err != nil {
		return nil, err
	}
	return []destination{to}, s.check(to)
}

// check returns the reason why the subscription cannot have a link at a destination, or nil.
func (s *Subscription) check(to destination) error {
	switch {
	case to.err != nil:
		return &HopError{Hop: to.text, Err: to.err}
	case to.isNull():
		return errDiscarded
	case !to.hop.IsDialled():
		return &HopError{Hop: to.text, Err: fmt.Errorf("%w: a messenger does not subscribe to %s: hops", ErrNoRoute, to.hop.Scheme)}
	case !to.hop.HasName && !s.options.Dynamic:
		if _, err := s.lookup.itself(); err == nil {
			return &HopError{Hop: to.text, Err: &AddressError{Address: to.text, What: "there is no name to subscribe to"}}
		}
	}
	return nil
}

func (s *Subscription) isDynamic(to destination) bool {
	return s.options.Dynamic || s.sourceAt(to) == "#"
}

func (s *Subscription) sourceAt(to destination) string {
	if to.hop.HasName {
		return to.hop.Name
	}
	return s.lookup.address
}

// finish closes Done, once.
func (s *Subscription) finish(err error) {
	s.messenger.subscriptions.Delete(s)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
		close(s.done)
	}
}

// why returns the errors of the hops that are down, or nil.
func (s *Subscription) why() error {
	s.following.Lock()
	defer s.following.Unlock()
	var errs []error
	for _, l := range s.links {
		l.endpoint.mu.Lock()
		if err := l.endpoint.lastErr; err != nil {
			errs = append(errs, &HopError{Hop: l.to.text, Err: err})
		}
		l.endpoint.mu.Unlock()
	}
	return errors.Join(errs...)
}

// Address returns the source address that the peer most recently granted. With several hops, it
// returns the first hop's. For a dynamic source, this is the address that senders use at that peer.
func (s *Subscription) Address() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.address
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
// wait for the peers, and returns ctx.Err(). A durable subscription stays at its broker.
func (s *Subscription) Close(ctx context.Context) error {
	s.following.Lock()
	defer s.following.Unlock()
	s.finish(ErrClosed)
	for _, l := range s.links {
		l.leave(nil)
	}
	return ctx.Err()
}
