package components

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/routetable"
)

// Names in NATS.
const (
	// prefix for component groups; JetStream retains events until consumed
	groupSubjects   = "evt.js."
	currentSubjects = "evt.cmp." // prefix for groups with Options.Current; nothing is retained
	brokerSubjects  = "evt.brk."
	eventStream     = "EVENTS"
	// spareStream replaces eventStream if another application uses that name.
	spareStream   = "FINGERPOST_EVENTS"
	registrations = "COMPONENTS" // bucket: what components registered
	servings      = "SERVING"    // bucket: which groups each broker has replicas of
)

// registrationLife is how long the bucket retains a registration that is not refreshed.
const registrationLife = 12 * time.Hour

// Timing of the heartbeats in the SERVING bucket. A broker that is silent for the duration lifeless
// is assumed to serve nothing.
const (
	beat     = 2 * time.Second
	lifeless = 5 * beat
	opening  = 4 * time.Second // timeout of a NATS request; servers without a leader do not answer
	unheard  = 3 * beat / 2    // a broker that misses its own heartbeat this long has a broken watch
)

// others exchanges announcements with other brokers over NATS. It stores no routes itself: the
// groups that other brokers serve become routes in the table. With Options.Current there are no
// announcements. Every group then has a route, and the NATS server reports when a subject has no
// subscriber.
type others struct {
	broker  *Broker
	conn    *nats.Conn
	changed chan struct{} // signals that the local groups have changed; capacity 1
	echoed  chan struct{} // signals that this broker received its own heartbeat; capacity 1
	awaited awaited

	// Owned by run.
	known, serving *nats.Bucket

	mu     sync.Mutex // guards the fields below; never held during a call to NATS or the table
	groups map[string]*group
	begun  bool            // the stream has been opened, so new groups subscribe at once
	stream string          // the name of the stream, once begun is set
	ending bool            // shutting down; no more groups subscribe
	seen   map[string]word // keyed by broker id
	echo   time.Time       // when this broker last heard itself
}

// word is a broker's latest announcement, and the time when the broker was last heard.
type word struct {
	groups []serves
	at     time.Time
}

// group is a component group with replicas here.
type group struct {
	id       proto.Component
	def      *objects.Component // the latest registration
	told     time.Time          // when the registration was last published
	replicas int
	taking   bool               // a goroutine is subscribing
	served   bool               // the group is announced; stays true while it resubscribes
	sub      *nats.Subscription // nil if not subscribed

	announced <-chan struct{} // closed by announce: other brokers can reach it
	announce  func()
}

// natsSource marks messages that arrived by NATS, so that they are not published there again.
type natsSource struct{}

// joinNATS connects the broker to other brokers through NATS.
func (b *Broker) joinNATS(nc *nats.Conn) error {
	o := &others{
		broker:  b,
		conn:    nc,
		changed: make(chan struct{}, 1),
		echoed:  make(chan struct{}, 1),
		groups:  map[string]*group{},
		seen:    map[string]word{},
	}
	o.awaited = awaited{wake: make(chan struct{}, 1), all: map[string]published{}}
	in := b.newInletOf(natsSource{})
	f := rules.NewFinder()
	mu := &sync.Mutex{}
	// Use no queue group. The broker would share it with its own stale subscription at a hung
	// server.
	sub, err := nc.Subscribe(brokerSubjects+b.id.ID, "", func(m *nats.Message) {
		mu.Lock()
		defer mu.Unlock()
		o.handle(in, f, m)
	})
	if err != nil {
		return fmt.Errorf("nats: %w", err)
	}
	subs := []*nats.Subscription{sub}
	stop := func() {
		for _, s := range subs {
			s.Stop()
		}
	}
	for _, conn := range nc.Connections() {
		probes, err := conn.Subscribe(probeSubject(b.id.ID), "", func(m *nats.Message) { o.handleProbe(conn, m) })
		if err != nil {
			stop()
			return fmt.Errorf("nats: %w", err)
		}
		subs = append(subs, probes)
	}
	b.others = o
	b.node.Handle("nats", o)
	b.start(func() { defer stop(); o.run() })
	b.start(o.await)
	return nil
}

// run exchanges announcements until the broker shuts down. After a failure it starts a new session,
// because NATS may have lost its data.
func (o *others) run() {
	retry := backoff.Backoff{First: 100 * time.Millisecond, Max: beat}
	for said := ""; !o.broker.options.Current; {
		began := time.Now()
		err := o.session()
		if o.broker.ctx.Err() != nil {
			break
		}
		if err != nil && !errors.Is(err, context.Canceled) && err.Error() != said {
			said = err.Error()
			o.broker.log.Warn("nats: failed to notify the other brokers", "error", err)
		}
		if !o.conn.Connected() {
			o.forgetLifeless(time.Now())
		}
		if time.Since(began) > beat {
			retry.Reset()
		}
		retry.Wait(o.broker.ctx)
	}
	<-o.broker.ctx.Done()
	o.stopAll()
	if o.serving == nil || !o.conn.Connected() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := o.serving.Delete(ctx, o.broker.id.ID); err != nil {
		o.broker.log.Debug("nats: failed to notify the other brokers of the shutdown", "error", err)
	}
}

// session creates any missing stream or bucket, and subscribes all local groups. It then exchanges
// announcements until something fails or NATS may have lost data.
func (o *others) session() error {
	ctx, cancel := context.WithCancel(o.broker.ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		select {
		case <-ctx.Done():
		case <-o.conn.Upsets():
			cancel()
		}
	})
	stream, err := o.open(ctx)
	if err != nil {
		return err
	}
	watching.Go(func() { o.watch(ctx, o.serving, o.noteServing) })
	watching.Go(func() { o.watch(ctx, o.known, o.noteRegistration) })
	if err := o.compareClocks(ctx); err != nil {
		return err
	}
	o.takeAll(stream)
	return o.tell(ctx)
}

// open finds the stream and the buckets. Events hold the headers and bodies of requests, so the
// stream retains one no longer than a request lives.
func (o *others) open(ctx context.Context) (stream string, err error) {
	ctx, cancel := context.WithTimeout(ctx, opening)
	defer cancel()
	events := nats.Stream{
		Names:    []string{eventStream, spareStream},
		Subject:  groupSubjects + ">",
		MaxAge:   max(o.broker.options.TTL, time.Second),
		MaxBytes: 1 << 30,
	}
	if stream, err = o.conn.EnsureStream(ctx, events); err != nil {
		return "", fmt.Errorf("stream %s: %w", cmp.Or(stream, eventStream), err)
	}
	if o.known, err = o.conn.Bucket(ctx, registrations, registrationLife); err != nil {
		return "", fmt.Errorf("bucket %s: %w", registrations, err)
	}
	if o.serving, err = o.conn.Bucket(ctx, servings, lifeless); err != nil {
		return "", fmt.Errorf("bucket %s: %w", servings, err)
	}
	return stream, nil
}

// compareClocks sends a heartbeat and waits for its echo, so that the skew of the server's clock is
// known before the age of the first event is computed.
func (o *others) compareClocks(ctx context.Context) error {
	if err := o.put(ctx); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case <-o.echoed:
	case <-time.After(beat):
	}
	return nil
}

// watch follows a bucket.
func (o *others) watch(ctx context.Context, bucket *nats.Bucket, changed func(key string, value []byte)) {
	for ctx.Err() == nil {
		if err := bucket.Watch(ctx, changed); err != nil && ctx.Err() == nil {
			o.broker.log.Warn("nats: failed to watch a bucket", "error", err)
		}
		wake.After(ctx.Done(), beat)
	}
}

// takeAll resubscribes all groups, and marks their registrations for publishing again.
func (o *others) takeAll(stream string) {
	var stop []*nats.Subscription
	o.mu.Lock()
	o.begun = true
	o.stream = stream
	for _, g := range o.groups {
		if g.sub != nil {
			stop = append(stop, g.sub)
		}
		g.sub = nil
		g.told = time.Time{}
		o.broker.start(func() { o.take(g) })
	}
	o.mu.Unlock()
	for _, s := range stop {
		s.Stop()
	}
}

// tell announces the local groups at every heartbeat and whenever they change, and forgets silent
// brokers. It returns when an announcement fails.
func (o *others) tell(ctx context.Context) error {
	listening := time.Now()
	tick := time.NewTicker(beat)
	defer tick.Stop()
	for {
		if err := o.putRegistrations(ctx); err != nil {
			return err
		}
		if err := o.put(ctx); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-o.changed:
		case <-tick.C:
			if err := o.judgeSilence(listening, time.Now()); err != nil {
				return err
			}
		}
	}
}

// subject returns the NATS subject of a group.
func (o *others) subject(c *proto.Component) string { return o.broker.groupSubjects() + c.Subject() }

func (b *Broker) groupSubjects() string {
	if b.options.Current {
		return currentSubjects
	}
	return groupSubjects
}

// groupRows returns a route for every possible group. It returns nil unless Options.Current is set,
// in which case brokers do not announce their groups.
func (b *Broker) groupRows(o *objects.Objects) (rows []routetable.Route) {
	if b.options.NATS == nil || !b.options.Current {
		return nil
	}
	for _, id := range o.Groups() {
		if r, ok := groupRow(id.Address(), currentSubjects+id.Subject(), groupsOrigin); ok {
			rows = append(rows, r)
		}
	}
	return rows
}

// groupsOrigin is the origin of groupRows.
const groupsOrigin = "nats:groups"

// groupRow returns the route from a group's address to its subject.
func groupRow(address, subject, origin string) (r routetable.Route, ok bool) {
	pattern, ok := routetable.QuotePattern("comp:" + address)
	r = routetable.NewRoute(pattern, "nats:"+subject)
	r.Origin = origin
	r.Pick = routetable.PickAny
	r.Order = 10
	return r, ok
}

// serves is one group in a broker's announcement.
type serves struct {
	Address string `json:"address"`
	Subject string `json:"subject"`
}

func (o *others) put(ctx context.Context) error {
	o.mu.Lock()
	list := []serves{}
	var served []*group
	for _, g := range o.groups {
		if g.served {
			served = append(served, g)
			list = append(list, serves{g.id.Address(), o.subject(&g.id)})
		}
	}
	o.mu.Unlock()
	slices.SortFunc(list, func(a, b serves) int { return strings.Compare(a.Address, b.Address) })
	text, err := json.Marshal(list)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, opening)
	defer cancel()
	if err := o.serving.Heartbeat(ctx, o.broker.id.ID, text); err != nil {
		return err
	}
	for _, g := range served {
		g.announce()
	}
	return nil
}

// noteServing turns another broker's announcement into routes.
func (o *others) noteServing(broker string, value []byte) {
	if broker == o.broker.id.ID {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.echo = time.Now()
		wake.Signal(o.echoed)
		return
	}
	var list []serves
	if value != nil && (len(value) > 1<<20 || json.Unmarshal(value, &list) != nil) {
		return
	}
	origin := "nats:" + broker
	command := admin.Renew{Withdraw: []string{origin}}
	for _, s := range list {
		if !strings.HasPrefix(s.Subject, groupSubjects) {
			continue
		}
		if r, ok := groupRow(s.Address, s.Subject, origin); ok {
			command.Rows = append(command.Rows, r)
		}
	}
	o.mu.Lock()
	o.seen[broker] = (word{list, time.Now()})
	if value == nil {
		delete(o.seen, broker)
	}
	o.mu.Unlock()
	if o.isAsserted(&command) {
		return
	}
	if _, err := o.broker.core.Do(caller, command); err != nil {
		o.broker.log.Warn("failed to add the routes of another broker", "broker", broker, "error", err)
	}
}

// isAsserted reports whether the table already has exactly the command's routes.
func (o *others) isAsserted(command *admin.Renew) bool {
	s := o.broker.core.Table().Snapshot()
	for _, r := range command.Rows {
		if s.Find(r.Pattern, r.Address, r.Origin) == nil {
			return false
		}
	}
	return s.Origins()[command.Withdraw[0]] == len(command.Rows)
}

var errDeaf = errors.New("this broker does not receive its own announcements")

// judgeSilence forgets brokers that have been silent for the duration lifeless, provided that this
// broker has been listening that long. It returns errDeaf if this broker's own watch has gone
// silent.
func (o *others) judgeSilence(listening, now time.Time) error {
	o.mu.Lock()
	echo := o.echo
	o.mu.Unlock()
	switch {
	case now.Sub(listening) > unheard && now.Sub(echo) > unheard:
		return errDeaf
	case now.Sub(listening) > lifeless:
		o.forgetLifeless(now)
	}
	return nil
}

// forgetLifeless removes the routes of brokers that have been silent for the duration lifeless.
func (o *others) forgetLifeless(now time.Time) {
	var gone []string
	o.mu.Lock()
	for broker, w := range o.seen {
		if now.Sub(w.at) > lifeless {
			gone = append(gone, broker)
		}
	}
	o.mu.Unlock()
	o.forget(gone)
}

// forget removes the routes of the brokers until their next announcement.
func (o *others) forget(gone []string) {
	for _, broker := range gone {
		o.broker.log.Warn("peer broker disconnected", "broker", broker)
		o.noteServing(broker, nil)
	}
}

// registered is a registration as stored in the bucket.
type registered struct {
	App        string             `json:"app,omitempty"`
	Name       string             `json:"name"`
	Hash       string             `json:"hash"`
	Definition *objects.Component `json:"definition"`
}

// putRegistrations stores the registrations of local components in the shared bucket, and refreshes
// them before they expire.
func (o *others) putRegistrations(ctx context.Context) error {
	var due []group
	o.mu.Lock()
	for _, g := range o.groups {
		if time.Since(g.told) > registrationLife/2 {
			due = append(due, group{id: g.id, def: g.def})
			g.told = time.Now()
		}
	}
	o.mu.Unlock()
	for _, g := range due {
		text, err := json.Marshal(registered{g.id.App, g.id.Name, g.id.Hash, g.def})
		if err != nil {
			return err
		}
		kind := "component/"
		if g.id.Type != objects.TypeKubeFox {
			kind = "adapter/"
		}
		ctx, cancel := context.WithTimeout(ctx, opening)
		err = o.known.Put(ctx, kind+g.id.Group(), text)
		cancel()
		if err != nil {
			return fmt.Errorf("registration of %s: %w", g.id.Group(), err)
		}
	}
	return nil
}

// noteRegistration records what a component registered at another broker.
func (o *others) noteRegistration(_ string, value []byte) {
	var r registered
	if value == nil || len(value) > 1<<20 || json.Unmarshal(value, &r) != nil || r.Definition == nil {
		return
	}
	id := proto.Component{App: r.App, Name: r.Name, Hash: r.Hash}
	if o.broker.registry.note(&id, r.Definition) {
		if err := o.broker.refresh(); err != nil {
			o.broker.log.Warn("invalid routes in a registration", "component", id.Group(), "error", err)
		}
	}
}

func (o *others) poke() { wake.Signal(o.changed) }
