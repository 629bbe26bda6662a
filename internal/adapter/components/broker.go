package components

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/auth"
	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// Options configures a Broker. Only Objects is required.
type Options struct {
	Objects       *objects.Objects
	MaxEvent      int           // limit on an event's content, in bytes; 0 is 5 MiB
	TTL           time.Duration // ttl of incoming HTTP requests; 0 is 60 s
	ExpiredStatus int           // HTTP status for a request whose ttl expired; 0 is 503
	Queue         int           // capacity of each stream's send queue, in events; 0 is 1000
	// Verifiers check tokens that no identity in Objects lists. The first verifier that does not
	// return auth.ErrPass decides.
	Verifiers []auth.Verifier
	// NATS connects to other brokers, and is nil if there are none. The Broker does not close it.
	NATS *nats.Conn
	// Current sends events to other brokers on plain NATS subjects, as current KubeFox brokers do.
	// These subjects retain nothing. If Current is false, events go through JetStream.
	Current bool
	// Between is the dialect of values sent to other brokers. Both dialects are accepted from them.
	Between proto.Dialect
	Hash    string       // the build hash in the broker's identity; empty is "fingerpost"
	Log     *slog.Logger // nil: no log
}

func (o Options) withDefaults() Options {
	o.MaxEvent = cmp.Or(o.MaxEvent, 5<<20)
	o.TTL = cmp.Or(o.TTL, time.Minute)
	o.ExpiredStatus = cmp.Or(o.ExpiredStatus, 503)
	o.Queue = cmp.Or(o.Queue, 1000)
	o.Hash = cmp.Or(o.Hash, "fingerpost")
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

// Broker receives events from components and from HTTP requests, and delivers each to the component
// whose route matches it.
type Broker struct {
	options Options
	log     *slog.Logger
	node    *dataplane.Node
	core    *admin.Core
	id      proto.Component // the broker's own identity
	web     proto.Component // the source of events made from HTTP requests

	webKey string // web.Key()

	memory *memory.Account // the broker's share of the node's memory budget

	inlets   sync.Pool // holds *inlet
	finders  sync.Pool // holds *rules.Finder
	tickets  tickets
	waiting  waiting
	others   *others // nil without NATS
	streams  streams
	count    counters
	dialects dialects
	warned   warned

	now      atomic.Pointer[situation]
	contexts atomic.Pointer[map[contextKey]*pairing]
	registry registry

	verifiers  atomic.Pointer[[]auth.Verifier]
	draining   atomic.Bool
	responding atomic.Int32 // counts the responses that are no longer awaited and not yet queued, for Drain

	turns          atomic.Uint64 // odd while routes are being changed; see turn
	objectsChanged chan struct{} // wakes follow; capacity 1

	// mu serializes changes to the objects and to the routes of contexts. It is held while the
	// table is edited.
	mu sync.Mutex

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	unwatch  func()     // unregisters noteChange
	starting sync.Mutex // guards closed, so that no goroutine starts after Close; a leaf lock
	closed   bool
}

// situation holds the objects in force and the releases derived from them. It is immutable.
type situation struct {
	file     *objects.Objects
	held     map[string]string // objects stored in the table, keyed by name
	objects  *objects.Objects  // file, overlaid with held
	left     map[string]error  // why each held object that is missing from objects was skipped
	released *released
}

// pairing is a context that an event has named: a deployment bound to an environment, with its
// routes in the table.
type pairing struct {
	*bound
	routes map[string]*boundRoute // keyed by origin
	used   atomic.Int64           // time of the last use, in Unix nanoseconds
}

// New returns a broker on the node. The broker does not listen yet. Call Close to stop it.
func New(node *dataplane.Node, core *admin.Core, o Options) (*Broker, error) {
	o = o.withDefaults()
	b := &Broker{options: o, log: o.Log, node: node, core: core}
	b.id = proto.Component{Type: objects.TypeBroker, Name: "broker", Hash: o.Hash, ID: randomID()}
	b.id.BrokerID = b.id.ID
	b.memory = node.Budget().Account("components")
	b.web = proto.Component{Type: objects.TypeHTTPAdapter, Name: "genesis", Hash: o.Hash, ID: randomID(), BrokerID: b.id.ID}
	b.UseVerifiers(o.Verifiers)
	b.webKey = b.web.Key()
	b.inlets.New = func() any { return b.newInlet(o.Queue) }
	b.finders.New = func() any { return rules.NewFinder() }
	b.contexts.Store(&map[contextKey]*pairing{})
	b.now.Store(&situation{objects: &objects.Objects{}, released: &released{}})
	b.objectsChanged = make(chan struct{}, 1)
	b.ctx, b.cancel = context.WithCancel(context.Background())
	node.Handle("grpc", &b.streams)
	if err := b.use(b.situation(o.Objects, objects.Among(core.Table().Snapshot().Objects()))); err != nil {
		return nil, err
	}
	b.unwatch = core.Table().OnPackedChange(b.noteChange)
	core.Register(objectEntity{b})
	b.start(b.follow)
	if o.NATS != nil {
		if err := b.joinNATS(o.NATS); err != nil {
			b.Close()
			return nil, err
		}
	}
	b.start(b.forget)
	b.start(b.expire)
	return b, nil
}

// randomID returns a replica id of ten characters.
func randomID() string { return strings.ToLower(rand.Text()[:10]) }

// start runs f in a goroutine that Close waits for. It returns false if the broker is closed.
func (b *Broker) start(f func()) bool {
	b.starting.Lock()
	defer b.starting.Unlock()
	if b.closed {
		return false
	}
	b.running.Go(f)
	return true
}

// Drain stops accepting requests from other brokers and from adapters. It waits until the accepted
// requests are answered or ctx ends. Call Close afterwards.
func (b *Broker) Drain(ctx context.Context) {
	b.draining.Store(true)
	if b.others != nil {
		b.others.stopAll()
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for idle := 0; idle < 2; { // a single check could miss an event that is being routed
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		idle++
		if b.hasExternalPending() {
			idle = 0
		}
	}
}

// Close ends all streams and drops their queued events. The caller closes the listeners.
func (b *Broker) Close() {
	b.starting.Lock()
	b.closed = true
	b.starting.Unlock()
	b.cancel()
	b.unwatch()
	for _, s := range b.streams.list() {
		s.end(errShutdown)
	}
	b.running.Wait()
}

// caller identifies this package in edits of the table.
var caller = admin.Caller{Via: "components"}

// Use applies new objects from the file. It changes nothing if they conflict with an object that an
// operator has added.
func (b *Broker) Use(file *objects.Objects) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now.Load()
	next := b.situation(file, now.held)
	for _, name := range objects.DependencyOrder(now.held) {
		if err := next.left[name]; err != nil && now.left[name] == nil {
			return fmt.Errorf("%s, which an operator added, conflicts with it: %w", name, err)
		}
	}
	return b.use(next)
}

// refresh rebuilds the routes after a component has registered different ones.
func (b *Broker) refresh() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now.Load()
	return b.use(b.situation(now.file, now.held))
}

// follow applies the table's objects whenever they change, for example after a rollback.
func (b *Broker) follow() {
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-b.objectsChanged:
			b.catchUp()
		}
	}
}

// catchUp applies the table's objects, unless they are in force already.
func (b *Broker) catchUp() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if held := objects.Among(b.core.Table().Snapshot().Objects()); !maps.Equal(held, b.now.Load().held) {
		if err := b.use(b.situation(b.now.Load().file, held)); err != nil {
			b.log.Error("failed to apply the component objects of the table", "error", err)
		}
	}
}

// noteChange is called for each change of the table.
func (b *Broker) noteChange(c routetable.Change) {
	if len(c.Objects) > 0 {
		wake.Signal(b.objectsChanged)
	}
}

// situation combines the file's objects with the objects stored in the table.
func (b *Broker) situation(file *objects.Objects, held map[string]string) *situation {
	s := &situation{file: file, held: held}
	s.objects, s.left = objects.Layer(file, held)
	s.released = release(s.objects, func(k contextKey) (*bound, error) { return b.bind(s.objects, k) })
	return s
}

// use applies a situation. It replaces the routes of the old releases with the new ones in one
// step. Requests in progress continue under the old situation. The caller holds mu.
func (b *Broker) use(next *situation) error {
	if _, err := b.replace(caller, next, admin.Renew{}); err != nil {
		return fmt.Errorf("routes of components: %w", err)
	}
	for name, err := range next.left {
		b.log.Error("component object ignored: it conflicts with the others", "object", name, "error", err)
	}
	for _, p := range next.released.problems {
		b.log.Warn("a release has a problem", "type", p.Type, "message", p.Message, "where", p.Causes[0].Name+" "+p.Causes[0].Path)
	}
	return nil
}

// replace applies a situation and command in a single change of the table. The caller holds mu.
func (b *Broker) replace(who admin.Caller, next *situation, command admin.Renew) (routetable.Change, error) {
	now := b.now.Load()
	for ve := range now.objects.VirtualEnvironments {
		if len(now.objects.ReleasesOf(ve)) > 0 {
			command.Withdraw = append(command.Withdraw, "release:"+contextKey{environment: ve}.name())
		}
	}
	for key := range *b.contexts.Load() {
		command.Withdraw = append(command.Withdraw, contextOrigin(key))
	}
	if rows := b.groupRows(next.objects); rows != nil {
		command.Withdraw = append(command.Withdraw, groupsOrigin)
		command.Rows = append(rows, next.released.rows...)
	} else {
		command.Rows = next.released.rows
	}
	defer b.turn()()
	c, err := b.core.Do(who, command)
	if err == nil {
		b.contexts.Store(&map[contextKey]*pairing{})
		b.now.Store(next)
	}
	return c, err
}

// turn marks the start of a change to the table routes. Call end once the broker has stored the
// matching component routes. The caller holds mu.
func (b *Broker) turn() (end func()) {
	b.turns.Add(1)
	return func() { b.turns.Add(1) }
}

func contextOrigin(k contextKey) string {
	return "context:" + k.name() + "/"
}

// bind calls the function bind, after filling in registered routes for components that have no
// routes in the deployment.
func (b *Broker) bind(o *objects.Objects, k contextKey) (*bound, error) {
	d := o.Deployments[k.deployment]
	if d == nil {
		return bind(o, k)
	}
	with := b.registry.complete(d)
	if with == d {
		return bind(o, k)
	}
	x, err := bind(o.WithDeployment(k.deployment, with), k)
	if err == nil && x.leftOut != nil {
		b.warn(x.leftOut.Error(), "route of a registration ignored", "deployment", k.deployment, "error", x.leftOut)
	}
	if err == nil && len(x.problems) > 0 {
		if plain, err := bind(o, k); err == nil && len(plain.problems) == 0 {
			x.confine()
		}
	}
	return x, err
}

// maxContexts limits how many contexts have routes in the table.
const maxContexts = 1000

// context returns a deployment bound to an environment. The first use adds its routes to the table.
func (b *Broker) context(k contextKey, now time.Time) (*pairing, *Failure) {
	if c := (*b.contexts.Load())[k]; c != nil {
		c.used.Store(now.UnixNano())
		return c, c.failure()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if c := (*b.contexts.Load())[k]; c != nil {
		return c, c.failure()
	}
	// the strings alias an event's buffer
	k = contextKey{strings.Clone(k.environment), strings.Clone(k.deployment), strings.Clone(k.manifest)}
	x, err := b.bind(b.now.Load().objects, k)
	if err != nil {
		return nil, fail(codeNotFound, "%v", err)
	}
	c := &pairing{bound: x, routes: map[string]*boundRoute{}}
	c.used.Store(now.UnixNano())
	command := admin.Renew{}
	if c.failure() == nil {
		command.Rows = x.rows("context", k.space(), c.routes)
	}
	next := maps.Clone(*b.contexts.Load())
	if len(next) >= maxContexts {
		oldest := oldestContext(next)
		command.Withdraw = append(command.Withdraw, contextOrigin(oldest))
		delete(next, oldest)
	}
	defer b.turn()()
	if _, err := b.core.Do(caller, command); err != nil {
		return nil, asFailure(err)
	}
	next[k] = c
	b.contexts.Store(&next)
	return c, c.failure()
}

func oldestContext(all map[contextKey]*pairing) (oldest contextKey) {
	var at int64 = 1<<63 - 1
	for k, c := range all {
		if t := c.used.Load(); t < at {
			oldest = k
			at = t
		}
	}
	return oldest
}

// failure returns the reason why the whole context is unusable, or nil.
func (x *bound) failure() *Failure {
	switch {
	case len(x.problems) > 0 && x.ailing == nil:
		return fail(codeInvalid, "%s", objects.ProblemsYAML(x.problems))
	case x.invalid != nil:
		return fail(codeUnexpected, "%v", x.invalid)
	}
	return nil
}

// contextLife is how long an unused context keeps its routes.
const contextLife = 15 * time.Minute

// every calls f periodically until the broker ends.
func (b *Broker) every(period time.Duration, f func()) {
	for tick := time.Tick(period); ; f() {
		select {
		case <-b.ctx.Done():
			return
		case <-tick:
		}
	}
}

// forget periodically removes the routes of contexts that nobody has named for contextLife.
func (b *Broker) forget() {
	b.every(time.Minute, func() { b.forgetBefore(time.Now().Add(-contextLife)) })
}

func (b *Broker) forgetBefore(t time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := maps.Clone(*b.contexts.Load())
	command := admin.Renew{}
	for k, c := range next {
		if c.used.Load() < t.UnixNano() {
			command.Withdraw = append(command.Withdraw, contextOrigin(k))
			delete(next, k)
		}
	}
	if len(command.Withdraw) == 0 {
		return
	}
	defer b.turn()()
	b.contexts.Store(&next)
	if _, err := b.core.Do(caller, command); err != nil {
		b.log.Error("failed to remove the routes of components", "error", err)
	}
}

// Problems returns the problems of the releases, such as skipped apps.
func (b *Broker) Problems() []objects.Problem { return b.now.Load().released.problems }

var errShutdown = errors.New("the broker is shutting down")

// registry holds the definitions that components sent when they registered.
type registry struct {
	mu    sync.Mutex
	known map[string]*objects.Component // keyed by app/name@hash, with the full hash
}

// note records a registration, and reports whether it changes the component's definition.
func (r *registry) note(c *proto.Component, def *objects.Component) (changed bool) {
	key := c.App + "/" + c.Name + "@" + c.Hash
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.known[key]
	if r.known == nil {
		r.known = map[string]*objects.Component{}
	}
	r.known[key] = def
	if old == nil {
		return len(def.Routes)+len(def.EnvVarSchema)+len(def.Dependencies) > 0
	}
	return !sameDefinition(old, def)
}

func sameDefinition(a, b *objects.Component) bool {
	return fmt.Sprintf("%+v", *a) == fmt.Sprintf("%+v", *b)
}

// complete returns the deployment with registered routes, variables and dependencies filled in for
// each component that has no configured routes.
func (r *registry) complete(d *objects.Deployment) *objects.Deployment {
	r.mu.Lock()
	defer r.mu.Unlock()
	var n *objects.Deployment
	for name, c := range d.Components {
		def := r.known[objects.CleanName(d.App)+"/"+objects.CleanName(name)+"@"+c.Hash]
		if c.Routes != nil || def == nil {
			continue
		}
		if n == nil {
			n = new(*d)
			n.Components = maps.Clone(d.Components)
		}
		n.Components[name] = c.WithRegistration(def)
	}
	if n == nil {
		return d
	}
	return n
}
