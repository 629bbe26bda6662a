package admin

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/recent"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Core is the management endpoint of one table. Its methods are safe for concurrent use.
type Core struct {
	table   *routetable.Table
	options Options
	managed atomic.Pointer[Node] // never nil
	unwatch func()

	// shared is the table that holds the operator's routes. It is the same as table, except in a
	// cluster, where it is edited through log.
	shared *routetable.Table
	log    Log

	batches    sync.Pool // holds *batch values
	loginCheck atomic.Pointer[LoginCheck]
	survey     *survey.Survey
	backlogs   atomic.Int32                               // the requests that wait for brokers
	dialled    atomic.Pointer[map[string]*routetable.Hop] // see SetDialled
	traces     Traces
	audit      atomic.Pointer[slog.Logger]
	diskError  atomic.Pointer[func(error)] // see OnDiskError

	privateTopics atomic.Pointer[func() []string]

	problems   ProblemFinder // nil if the router lists no problems
	ownFigures recent.Value[[]routeFigures]
	gathered   recent.Value[*GatheredRoutes]

	summaries summaryCache

	mu        sync.Mutex // guards the fields below; a leaf lock
	providers []Provider
	answerers map[string]func(question []byte) []byte // by subject; see AnswerMembers
	homes     []string                                // the names of the listeners' homes; only appended to
	loads     loads
	held      []*heldSnapshot
	diffs     []*heldDiff
	watches   int
	born      rowRevisions
}

// Options describe the node that a Core manages. The zero value works.
type Options struct {
	Name    string           // the node's name, for display
	NodeID  string           // the node's id, as text
	Version string           // the product's version
	Now     func() time.Time // nil means time.Now

	// EditRefusal, if not nil, is the answer to every edit of an operator. Table files and learned
	// routes still change the table.
	EditRefusal error

	// Counters returns the counters of the router entity, by camel-case name. It may be nil.
	Counters func() map[string]uint64

	// RowCounters returns the counters of a route. It may be nil.
	RowCounters func(r *routetable.Route) RowCounters

	// Choose predicts the fate of an explanation's message, and marks the routes that it would take
	// (Explained.Chosen). It may be nil.
	Choose func(x *routetable.Explanation) pick.Prediction
}

// RowCounters are the counters of one route.
type RowCounters struct {
	Matched, Copied, Delivered, Released, Dropped uint64
	LastUsed                                      time.Time // zero if the route has never been used
}

// New returns the Core of a table.
func New(t *routetable.Table, o Options) *Core {
	if o.Now == nil {
		o.Now = time.Now
	}
	c := &Core{table: t, shared: t, options: o, survey: survey.New(o.Now())}
	SetNode(c, noNode())
	c.batches.New = func() any { return new(batch) }
	c.answerers = map[string]func([]byte) []byte{}
	AnswerMembers(c, subjectRoutes, c.answerRoutes)
	c.born.base = t.Revision()
	c.unwatch = t.OnPackedChange(c.noteChange)
	c.providers = []Provider{&tableEntity{c}, &routerEntity{core: c, started: o.Now()}}
	return c
}

// Close stops following the table, which stays open.
func (c *Core) Close() { c.unwatch() }

// Provider returns the registered Provider of an entity type, or nil.
func (c *Core) Provider(kind string) Provider {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.providers {
		if p.Type() == kind {
			return p
		}
	}
	return nil
}

// Table returns the table, for reading. Changes go through Do and DoAll.
func (c *Core) Table() *routetable.Table { return c.table }

// Register adds an entity type of another package. It replaces an existing provider of the same
// type.
func (c *Core) Register(p Provider) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.IndexFunc(c.providers, func(x Provider) bool { return x.Type() == p.Type() }); i >= 0 {
		c.providers[i] = p
		return
	}
	c.providers = append(c.providers, p)
}

// kinds returns all entity types, beginning with the built-in ones.
func (c *Core) kinds() []kind {
	c.mu.Lock()
	defer c.mu.Unlock()
	kinds := make([]kind, 0, len(c.providers)+1)
	kinds = append(kinds, routeKind{c})
	for _, p := range c.providers {
		kinds = append(kinds, listed{p})
	}
	return kinds
}

// rowRevisions records the revision at which each route last changed. A route that is not in the
// map has the revision base.
type rowRevisions struct {
	base uint64
	of   map[uint64]uint64 // revisions, keyed by route id
}

// maxRowRevisions bounds rowRevisions.of. When the map would grow beyond that, as in a large load,
// it is dropped, and all routes get the revision of that change.
const maxRowRevisions = 100_000

// noteChange runs after each change, in order.
func (c *Core) noteChange(ch routetable.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := &c.born
	l := ch.Lists()
	if len(b.of)+l.Added.Len()+l.Updated.Len() > maxRowRevisions {
		b.base = ch.Revision
		b.of = nil
		return
	}
	if b.of == nil {
		b.of = map[uint64]uint64{}
	}
	for r := range l.Removed.All() {
		delete(b.of, r.ID)
	}
	for _, list := range [...]routetable.RouteList{l.Added, l.Updated} {
		for r := range list.All() {
			b.of[r.ID] = ch.Revision
		}
	}
}

// rowRevision returns the revision at which a route last changed.
func (c *Core) rowRevision(r *routetable.Route) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if rev, ok := c.born.of[r.ID]; ok {
		return rev
	}
	return c.born.base
}
