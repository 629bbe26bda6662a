package routetable

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// Table is the live routing table: one snapshot behind an atomic pointer. Lookups take no lock, and
// edits are applied one at a time.
type Table struct {
	snapshot atomic.Pointer[Snapshot]
	claimed  atomic.Bool
	watched  atomic.Pointer[watchedFiles] // nil until SetWatchedFiles is called

	queueMu sync.Mutex // queueMu guards queued. No other lock is taken while it is held.
	queued  []*Request // the caller that finds it empty applies the requests (edit_commit.go)
	callers sync.Pool  // holds *caller values

	editMu      sync.Mutex // held while edits are applied and committed; guards the fields below
	head        *Snapshot  // the newest snapshot, which may not be published yet
	batch       batch      // edits that are applied but not published
	spareEdit   *edit      // the buffers of the last edit, or nil
	scratch     *Snapshot  // an unreferenced snapshot to reuse, or nil
	taken       []*Request // the requests that were taken from queued
	remaining   []*Request // the rest of taken, while editMu is handed over
	spare       []*Request // the buffer for the next queued
	arena       arena
	ids         idSource
	indexes     map[string]*patternIndex // the pattern indexes for head; see finder
	owner       persistent.Owner         // the owner number of the last edit
	nextPos     int64                    // the last position allocated
	unannounced []Change                 // published, but not yet passed to the watchers
	closed      bool

	leads   bool   // another table mirrors this one; set before the table is used
	state   *state // set before the table is used; nil if the table is not persisted
	running sync.WaitGroup

	// mu guards the fields below, and keeps them consistent with snapshot. No other lock is taken
	// while it is held.
	mu       sync.Mutex
	history  history    // written by the holder of editMu, which may read it without mu
	watchers []*watcher // copied before it is changed
}

type watcher struct {
	callback func(Change)
	packed   bool // callback reads a change through Change.Lists
}

// Option sets up a table.
type Option func(*Table)

// DynamicHosts lets captures supply whole hosts in every route, as if each had dynamic-host set. It
// is meant for a client's own table.
func DynamicHosts() Option {
	return func(t *Table) { t.snapshot.Load().dynamicHosts = true }
}

// New returns an empty table with match mode all.
func New(opts ...Option) *Table {
	t := &Table{}
	t.snapshot.Store(&Snapshot{caches: newCaches(), emptied: &emptied{}})
	for _, o := range opts {
		o(t)
	}
	t.head = t.snapshot.Load()
	return t
}

// Load reads a table from a table file in any form. The routes get the origin [OriginOperator].
func Load(r io.Reader, opts ...Option) (*Table, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, fmt.Errorf("load table: %w", err)
	}
	f, err := ParseFile("", data)
	if err != nil {
		return nil, err
	}
	t := New(opts...)
	if _, err := t.LoadFile(f, LoadReplace); err != nil {
		return nil, err
	}
	return t, nil
}

// Store writes the match mode and the configured routes as YAML that [Load] reads. If they exceed
// [MaxYAMLRows] or [MaxYAMLBytes], it writes nothing and returns an error; [File.WriteArrow] can
// write such a table.
//
// Store omits all learned routes. In contrast, routectl store and [Snapshot.File] include the
// routes of named components, marked with their origins.
func (t *Table) Store(w io.Writer) error {
	f := t.Snapshot().PackedFile(false)
	f.records = slices.DeleteFunc(f.records, func(rec record) bool { return !Configured(rec.origin()) })
	if f.Len() > MaxYAMLRows {
		return errors.New("store table: " + tooManyRoutes)
	}
	var text bytes.Buffer
	f.WriteYAML(&text) // Writing to a Buffer cannot fail.
	if text.Len() > MaxYAMLBytes {
		return errors.New("store table: " + yamlTooLong)
	}
	if _, err := text.WriteTo(w); err != nil {
		return fmt.Errorf("store table: %w", err)
	}
	return nil
}

// Snapshot returns the current table.
func (t *Table) Snapshot() *Snapshot { return t.snapshot.Load() }

// Generation returns the current [Snapshot.Generation].
//
// It serves the router itself.
func (t *Table) Generation() uint64 { return t.Snapshot().generation }

// Revision returns the current [Snapshot.Revision].
func (t *Table) Revision() uint64 { return t.Snapshot().revision }

// Lookup returns the groups for addr, for a message without properties. See Snapshot.LookupInto.
func (t *Table) Lookup(addr string) []Group { return t.LookupInto(nil, addr, nil) }

// LookupInto is [Snapshot.LookupInto] on the current table.
func (t *Table) LookupInto(dst []Group, addr string, property func(string) (string, bool)) []Group {
	return t.Snapshot().LookupInto(dst, addr, property)
}

// Apply applies all ops in order as one change, or none of them. Readers see the table before or
// after the change. If there are several ops, the error says which one failed. An edit that changes
// nothing advances no counter and calls no watcher.
//
// With a state directory, Apply returns when the change is on disk, or a *StateError if it cannot be
// written.
func (t *Table) Apply(ops ...Op) (Change, error) { return t.submit(&Author{}, ops) }

// applyAs is Apply with an author for the history.
func (t *Table) applyAs(a Author, ops ...Op) (Change, error) { return t.submit(&a, ops) }

// resume resets the table to a snapshot that was read from disk, or that preceded an aborted batch.
func (t *Table) resume(s *Snapshot) {
	t.arena.reset(s)
	clear(t.indexes)
	t.ids.free = nil
	t.ids.slots = uint32(s.slots.Len())
	for i := s.slots.Len() - 1; i >= 0; i-- {
		ref := *s.slots.At(i)
		if ref == 0 {
			t.ids.free = append(t.ids.free, uint32(i))
			continue
		}
		rec := recordAt(t.arena.chunks, ref)
		t.ids.serial = max(t.ids.serial, serialOf(rec.id()))
		t.nextPos = max(t.nextPos, rec.pos())
	}
	next := *s
	next.chunks = t.arena.chunks
	next.prepareCaches()
	t.snapshot.Store(&next)
}

// OnChange calls f with every later change, in order. f runs on a writer's goroutine, before the
// Apply that made the change returns. It should only queue the change, and must not edit the table.
func (t *Table) OnChange(f func(Change)) (cancel func()) { return t.watch(&watcher{callback: f}) }

// OnPackedChange is OnChange for a function that reads the routes by [Change.Lists]. A table with no
// other watchers never has to unpack the change of a large load.
//
// It serves the router itself.
func (t *Table) OnPackedChange(f func(Change)) (cancel func()) {
	return t.watch(&watcher{callback: f, packed: true})
}

func (t *Table) watch(w *watcher) (cancel func()) {
	t.mu.Lock()
	t.watchers = append(slices.Clone(t.watchers), w)
	t.mu.Unlock()
	return func() {
		t.mu.Lock()
		t.watchers = slices.DeleteFunc(slices.Clone(t.watchers), func(o *watcher) bool { return o == w })
		t.mu.Unlock()
	}
}

// Claim reserves the table for the one router that adds the routes of its receivers to it. It returns
// false if the table is reserved already. The claim lasts until release is called.
//
// It serves the router itself.
func (t *Table) Claim() (release func(), ok bool) {
	if t.claimed.Swap(true) {
		return nil, false
	}
	return func() { t.claimed.Store(false) }, true
}

// notifyWatchers passes the published changes to the watchers. The caller holds t.editMu.
func (t *Table) notifyWatchers() {
	if len(t.unannounced) == 0 {
		return
	}
	t.mu.Lock()
	watchers := t.watchers
	t.mu.Unlock()
	for _, c := range t.unannounced {
		for _, w := range watchers {
			if !w.packed {
				c = c.Unpack()
			}
			w.callback(c)
		}
	}
	clear(t.unannounced)
	t.unannounced = t.unannounced[:0]
	if cap(t.unannounced) > maxSpareRequests {
		t.unannounced = nil
	}
}
