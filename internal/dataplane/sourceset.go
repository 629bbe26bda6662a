package dataplane

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/attempts"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/pull"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// Source holds the settings of a source.
type Source = pull.Source

// sourceSet keeps the running sources in step with the configuration and the table's objects. It
// follows the table and not the commands, because a rollback or a restart changes sources too.
type sourceSet struct {
	node  *Node
	pools attempts.Pools // shared by the sources' ledgers

	stale   atomic.Bool   // the cluster has changed since the last sync
	edited  sync.Map      // its keys name the sources whose objects have changed, and are not yet followed
	changes atomic.Uint32 // incremented for each source that is started; begins at a random value
	// running lists every source that has a goroutine, even if retired. It is written under mu.
	running atomic.Pointer[[]*source]
	endedAt atomic.Int64 // when a source last left that list

	hasPlacements atomic.Bool                     // placements is not empty
	claims        atomic.Pointer[interest.Claims] // those of placements; not nil

	mu         sync.Mutex // guards the fields below; a source's lock may be taken under it
	started    bool       // SetSources was called
	configured []Source
	active     map[string]*source    // keyed by name
	unused     []SourceState         // sources that do not run here
	placements map[string]*placement // of the sources that name no member, keyed by name
	view       *claimView            // what the latest sync went by
}

func (x *sourceSet) init(n *Node) {
	x.node = n
	x.active = map[string]*source{}
	x.placements = map[string]*placement{}
	x.changes.Store(rand.Uint32())
	x.claims.Store(&interest.Claims{})
	admin.AnswerMembers(n.core, subjectResume, x.resumeHere)
}

// originConfig is the origin of the sources that SetSources names.
const originConfig = "config"

// SetSources replaces the sources of the node's configuration. An unchanged source keeps its
// connection. If any source is invalid, SetSources returns an error and changes nothing.
//
// A node from [New] runs no source before the first call, not even the sources stored in its table.
func (n *Node) SetSources(sources []Source) error {
	for i := range sources {
		s := &sources[i]
		if key, err := s.Check(); err != nil {
			return fmt.Errorf("source %d: %s: %w", i+1, key, err)
		}
		if slices.ContainsFunc(sources[:i], func(o Source) bool { return o.Name == s.Name }) {
			return fmt.Errorf("source %d: name: another source is named %s", i+1, s.Name)
		}
	}
	x := &n.sources
	x.mu.Lock()
	x.started = true
	x.configured = slices.Clone(sources)
	x.mu.Unlock()
	x.sync()
	return nil
}

// noteChange is called for each change of the table.
func (x *sourceSet) noteChange(c *routetable.Change) {
	for _, object := range c.Objects {
		if name, ok := strings.CutPrefix(object.Name, pull.ObjectPrefix); ok {
			x.edited.Store(name, true)
		}
	}
}

// reviewPlacements has the next recheck decide again where the sources run. It takes no lock.
func (x *sourceSet) reviewPlacements() {
	if x.hasPlacements.Load() {
		x.stale.Store(true)
	}
}

// sync starts the sources that are new or changed, and retires the sources that are gone or
// changed.
func (x *sourceSet) sync() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.stale.Store(false)
	names := map[string]bool{}
	for name := range x.placements {
		names[name] = true
	}
	for name := range x.active {
		names[name] = true
	}
	for _, s := range x.configured {
		names[s.Name] = true
	}
	x.unused = nil
	for object := range x.node.table.Snapshot().Objects() {
		if name, ok := strings.CutPrefix(object, pull.ObjectPrefix); ok {
			names[name] = true
		}
	}
	x.syncNames(names)
}

// syncEdited is sync for only the sources whose objects have changed, so that adding one does not read
// all others again.
func (x *sourceSet) syncEdited() {
	names := map[string]bool{}
	for name := range x.edited.Range {
		x.edited.Delete(name)
		names[name.(string)] = true
	}
	if len(names) > 0 {
		x.syncOnly(names)
	}
}

func (x *sourceSet) syncOnly(names map[string]bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.syncNames(names)
}

// syncNames is sync for the sources of some names. The caller holds x.mu.
func (x *sourceSet) syncNames(names map[string]bool) {
	if !x.started {
		return
	}
	wanted := x.wanted(names)
	previous := takeNamed(x.active, names)
	for _, w := range wanted {
		s := previous[w.Name]
		if s != nil && s.config.Equals(&w.Source) {
			delete(previous, w.Name)
		} else {
			s = x.start(w.Source)
		}
		s.origin = w.Origin
		x.active[w.Name] = s
	}
	for _, s := range previous {
		s.retire()
	}
	x.announceClaims()
}

// takeNamed removes the entries of some names from a map, and returns them.
func takeNamed[V any](byName map[string]V, names map[string]bool) map[string]V {
	taken := map[string]V{}
	for name := range names {
		if v, ok := byName[name]; ok {
			taken[name] = v
			delete(byName, name)
		}
	}
	return taken
}

// announceClaims tells the other members of the placements. The caller holds x.mu.
func (x *sourceSet) announceClaims() {
	claims := make(interest.Claims, len(x.placements))
	for _, p := range x.placements {
		if p.claim != interest.NoClaim || !p.key.isOfTable() {
			claims[p.key.String()] = cmp.Or(p.claim, interest.Ready)
		}
	}
	x.hasPlacements.Store(len(x.placements) > 0)
	x.claims.Store(&claims)
	x.node.cluster.local.with(func(s *interestSet) { s.SetClaims(claims) })
}

// wanted returns the sources of some names that should run, and updates unused and placements for those
// names. The caller holds x.mu.
func (x *sourceSet) wanted(names map[string]bool) (all []SourceState) {
	x.unused = slices.DeleteFunc(x.unused, func(s SourceState) bool { return names[s.Name] })
	x.view = x.node.cluster.viewClaims()
	earlier := takeNamed(x.placements, names)
	objects := x.node.table.Snapshot().Objects()
	add := func(w SourceState) {
		w.State = string(problem.SourceElsewhere)
		runs := x.runsHere(w.Source) && !x.node.cluster.isRemoved.Load()
		if runs && w.Member == "" {
			p := earlier[w.Name]
			if key := keyOfSource(&w, objects); p == nil || p.key != key {
				p = &placement{key: key, since: now()}
			}
			runs = x.place(&w, p)
		}
		if runs {
			all = append(all, w)
		} else {
			x.unused = append(x.unused, w)
		}
	}
	for _, s := range x.configured {
		if names[s.Name] {
			add(SourceState{Source: s, Origin: originConfig})
		}
	}
	for name := range names {
		text, ok := objects[pull.ObjectPrefix+name]
		if !ok {
			continue
		}
		s, err := pull.ParseObject(name, text)
		w := SourceState{Source: s, Origin: routetable.OriginOperator}
		switch {
		case err != nil:
			w.setLastError(problem.Finding{Reason: err.Error()})
		case x.isConfigured(name):
			w.setLastError(problem.Finding{
				Reason: "the configuration has a source of this name, which runs in its place",
				Advice: "routectl source delete " + name + " removes this one",
			})
		default:
			add(w)
			continue
		}
		w.URL = masked(w.URL)
		w.State = string(problem.SourceUnused)
		x.unused = append(x.unused, w)
	}
	return all
}

// keyOfSource returns a source's key, given the table's objects. An entry of the configuration with the name and
// URL of a source of the table is that source, which the members without the entry may run.
func keyOfSource(w *SourceState, objects map[string]string) sourceKey {
	key := sourceKey{name: w.Name}
	if w.Origin == originConfig {
		if stored, err := pull.ParseObject(w.Name, objects[pull.ObjectPrefix+w.Name]); err != nil || stored.URL != w.URL {
			key.url = w.URL
		}
	}
	return key
}

// place updates a source's placement, and reports whether the source runs here. If not, it completes
// the state w. The caller holds x.mu.
func (x *sourceSet) place(w *SourceState, p *placement) bool {
	ranHere := p.claim.Runs()
	p.update(x.view, x.active[w.Name], now())
	x.placements[w.Name] = p
	if x.view.isInCluster && p.claim.Runs() != ranHere {
		x.node.log.Info("source placed", "source", w.Name, "member", p.runner)
	}
	switch {
	case p.failure != nil:
		w.State = p.failure.State
		w.setLastError(p.failure.lastError)
		w.LastErrorAt = p.failure.LastErrorAt
	case p.runner == x.view.self:
		w.State = string(problem.SourceConnecting)
	}
	return p.claim.Runs()
}

// runsHere reports whether a source may run on this node, because it names no member or names this
// one.
func (x *sourceSet) runsHere(s Source) bool { return s.Member == "" || s.Member == x.node.options.Name }

// isConfigured reports whether the configuration has a source of a name. The caller holds x.mu.
func (x *sourceSet) isConfigured(name string) bool {
	return slices.ContainsFunc(x.configured, func(s Source) bool { return s.Name == name })
}

// start makes a source and starts its goroutine, unless the node is stopping. The caller holds x.mu.
func (x *sourceSet) start(config Source) *source {
	s := newSource(x.node, config)
	x.changes.Add(1)
	if x.node.start(func() { s.run(); x.forget(s) }) {
		x.running.Store(new(append(slices.Clone(x.all()), s)))
	}
	return s
}

func (x *sourceSet) forget(s *source) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.endedAt.Store(now())
	x.running.Store(new(slices.DeleteFunc(slices.Clone(x.all()), func(o *source) bool { return o == s })))
}

// sinceLastEnded returns how long ago the last deleted source gave its messages back to their broker. It is 0 while
// one has yet to do so. A queue that such a source has read only seems to be empty.
func (x *sourceSet) sinceLastEnded() time.Duration {
	if slices.ContainsFunc(x.all(), (*source).isRetired) {
		return 0
	}
	return time.Duration(now() - x.endedAt.Load())
}

func (x *sourceSet) all() []*source {
	if all := x.running.Load(); all != nil {
		return *all
	}
	return nil
}

// recheck rechecks all sources, and returns their number. The clock calls it at each tick and after a
// change of the table.
func (x *sourceSet) recheck(at int64) int {
	if x.stale.Load() {
		x.sync()
	}
	x.syncEdited()
	all := x.all()
	for _, s := range all {
		release := s.lock()
		s.peer.checkSilence(at)
		s.checkPause(at)
		s.checkLink(at)
		release()
	}
	return len(all)
}

// Sources returns the node's sources, sorted by name.
func (n *Node) Sources() []SourceState {
	x := &n.sources
	x.sync()
	x.mu.Lock()
	defer x.mu.Unlock()
	var all []SourceState
	for s := range maps.Values(x.active) {
		all = append(all, s.describe())
	}
	all = append(all, x.unused...)
	for i, s := range all {
		if p := x.placements[s.Name]; p != nil && x.view.isInCluster {
			all[i].RunsAt = []string{p.runner}
		}
	}
	slices.SortStableFunc(all, func(a, b SourceState) int { return strings.Compare(a.Name, b.Name) })
	return all
}
