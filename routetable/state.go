package routetable

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/base/store/journal"
)

// state persists a table as a journal of changes, with an occasional snapshot of the whole. It
// holds the routes that outlive the process: configured routes, and the learned routes of named
// peers and components.
type state struct {
	journal *journal.Journal
	log     *slog.Logger

	refused string // the write error that was last logged, or empty; guarded by Table.editMu

	// Mirrored changes that wait for the next sync; guarded by Table.editMu.
	deferred      []deferredFrame
	deferredBytes int

	// size is the journal's size when the last snapshot failed, or 0. Growth is measured from it.
	// Table.mu guards size and writing.
	size    int64
	writing bool // a snapshot is being written
}

// StateError reports that a change could not be written to disk. The table is unchanged.
type StateError struct{ Err error }

func (e *StateError) Error() string {
	return fmt.Sprintf("the change could not be persisted, and nothing was changed: %v", e.Err)
}

// Unwrap returns the file system's error.
func (e *StateError) Unwrap() error { return e.Err }

// ErrInUse says that another table, usually of another process, has the directory open.
var ErrInUse = journal.ErrInUse

// DamageError says that committed data in a state directory cannot be read. Its fields Dir, File, Offset
// and Problem say where and why. Nothing was changed; "routectl state repair" can mend the directory.
type DamageError = journal.DamageError

// VersionError says that a file in a state directory has a format that this release cannot read. Its
// fields Dir, File, Kind and Version say which. Use the release that wrote the file.
type VersionError = journal.VersionError

// Open returns the table that is persisted in a directory, exactly as it was after the last
// acknowledged change. For a new directory it returns an empty table. From then on, [Table.Apply]
// returns only when its change is on disk; concurrent changes share one sync. log receives messages
// about recovery and snapshots, and may be nil.
//
// The table holds the directory exclusively until Close. An error wraps [ErrInUse], a
// [*DamageError], a [*VersionError], or an error of the file system.
//
// Open takes about a microsecond for each route.
func Open(dir string, log *slog.Logger, opts ...Option) (*Table, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	j, err := journal.Open(dir, journal.Options{Log: log})
	if err != nil {
		return nil, fmt.Errorf("open state %s: %w", dir, err)
	}
	t := New(opts...)
	r := newReplay(t)
	if err := j.Recover(r.snapshot, r.change); err != nil {
		j.Close()
		return nil, fmt.Errorf("open state %s: %w", dir, err)
	}
	r.finish()
	t.state = &state{journal: j, log: log, size: 0}
	return t, nil
}

// HasState reports whether the table is persisted in a state directory, which is true of a table
// from [Open].
//
// It serves the router itself.
func (t *Table) HasState() bool { return t.state != nil }

// Close waits for changes in progress and releases the state directory. Later changes are refused.
func (t *Table) Close() error {
	t.editMu.Lock()
	var err error
	if t.state != nil && len(t.state.deferred) > 0 && !t.closed {
		err = t.state.commit(&batch{})
	}
	t.closed = true
	t.editMu.Unlock()
	if t.state == nil {
		return nil
	}
	t.running.Wait()
	return errors.Join(err, t.state.journal.Close())
}

// ReadValue returns a value that [Table.WriteValue] stored in the state directory, such as the node
// id. The error wraps [os.ErrNotExist] if there is no such value or no directory. A name consists
// of letters, digits and "-".
//
// It serves the router itself.
func (t *Table) ReadValue(name string) ([]byte, error) {
	if t.state == nil {
		return nil, errNoState
	}
	return t.state.journal.ReadValue(name)
}

// WriteValue stores a value in the state directory, atomically and durably.
//
// It serves the router itself.
func (t *Table) WriteValue(name string, value []byte) error {
	if t.state == nil {
		return errNoState
	}
	return t.state.journal.WriteValue(name, value)
}

// durable reports whether routes of an origin outlive the process.
func durable(origin string) bool { return origin != OriginSystem && !isLive(origin) }

// The flags of a change and of a snapshot.
const (
	flagMatchFirst = 1 << iota
	flagMarks      // the marks follow: a count, then names and values as texts
	// flagObjects says that objects follow, in the same form as the marks. A snapshot has all
	// objects. A change has the changed objects, with an empty text for a deleted object.
	flagObjects
	stateFlags = flagMatchFirst | flagMarks | flagObjects
)

// appendStateHead appends the common header of a change and a snapshot: the flags, the marks if
// marked is true, and the objects if there are any.
func appendStateHead(dst []byte, s *Snapshot, marked bool, objects map[string]string) []byte {
	flags := byte(s.match) & flagMatchFirst
	if marked {
		flags |= flagMarks
	}
	if len(objects) > 0 {
		flags |= flagObjects
	}
	dst = append(dst, flags)
	if marked {
		dst = appendTexts(dst, s.marks)
	}
	if len(objects) > 0 {
		dst = appendTexts(dst, objects)
	}
	return dst
}

// appendTexts appends the number of texts, and then each name and text, sorted by name.
func appendTexts(dst []byte, texts map[string]string) []byte {
	dst = appendNumbers(dst, uint64(len(texts)))
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		dst = appendText(appendText(dst, name), texts[name])
	}
	return dst
}

// appendChange appends the journal entry of a change. kept is false if the change touches nothing
// that is persisted. For a packed change it appends only the beginning of the entry, and tail
// yields the rest without copying it.
//
//	change = flags [ marks ] [ objects ] revision serial position gone { id } count { record } [ entry ]
//
// flags is one byte, position a varint, an id a u64, and the other numbers are uvarints. The ids
// identify the removed routes, the records are the changed routes, and entry is the history entry.
func appendChange(dst []byte, s *Snapshot, c *Change, ids *idSource, nextPos int64, marked bool, x *historyEntry) (_ []byte, tail iter.Seq[[]byte], kept bool) {
	l := c.Lists()
	lists := [...]RouteList{l.Added, l.Updated, {records: c.moved}}
	gone := l.Removed.count(durable)
	routes := 0
	for _, list := range lists {
		routes += list.count(durable)
	}
	if gone+routes == 0 && x == nil && !c.MatchSet && !marked {
		return dst, nil, false
	}
	objects := make(map[string]string, len(c.Objects))
	for _, o := range c.Objects {
		objects[o.Name] = o.After
	}
	dst = appendStateHead(dst, s, marked, objects)
	dst = appendNumbers(dst, s.revision, uint64(ids.serial))
	dst = appendSigned(dst, nextPos)
	dst = slices.Grow(appendNumbers(dst, uint64(gone)), 8*gone+binary.MaxVarintLen64)
	for i := range l.Removed.Len() {
		if durable(l.Removed.origin(i)) {
			dst = binary.LittleEndian.AppendUint64(dst, l.Removed.id(i))
		}
	}
	dst = appendNumbers(dst, uint64(routes))
	if c.packed != nil {
		return dst, changeTail(lists, routes == l.Added.Len()+l.Updated.Len()+len(c.moved), x), true
	}
	for _, list := range lists {
		for i := range list.Len() {
			if durable(list.origin(i)) {
				dst = list.appendRecord(dst, i)
			}
		}
	}
	if x != nil {
		dst = x.appendTo(dst)
	}
	return dst, nil, true
}

// changeTail yields the stored records of packed lists, and then the history entry if there is one.
// With all, every record is known to be stored, which saves reading it.
func changeTail(lists [3]RouteList, all bool, x *historyEntry) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, list := range lists {
			for _, rec := range list.records {
				if (all || durable(rec.origin())) && !yield(rec) {
					return
				}
			}
		}
		if x != nil && yield(x.appendHead(nil)) {
			yield(x.undo)
		}
	}
}

// writeState writes a snapshot in its stored form. It includes the routes for whose origin keeps
// returns true.
//
//	snapshot = flags [ marks ] [ objects ] generation revision serial wild position count { record } count { length entry }
//
// wild is the number of routes whose pattern is not plain.
func writeState(w io.Writer, s *Snapshot, keeps func(origin string) bool, ids idSource, nextPos int64, entries []*historyEntry) error {
	var b []byte
	flush := func(least int) error {
		if len(b) < least {
			return nil
		}
		_, err := w.Write(b)
		b = b[:0]
		return err
	}
	n := uint64(0)
	wild := uint64(0)
	s.records(func(rec record) bool {
		if keeps(rec.origin()) {
			n++
			if rec.flags()&recWild != 0 {
				wild++
			}
		}
		return true
	})
	b = appendStateHead(b, s, len(s.marks) > 0, s.objects)
	b = appendNumbers(b, s.generation, s.revision, uint64(ids.serial), wild)
	b = appendSigned(b, nextPos)
	b = appendNumbers(b, n)
	var err error
	s.records(func(rec record) bool {
		if keeps(rec.origin()) {
			b = append(b, rec...)
			err = flush(1 << 18)
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	b = appendNumbers(b, uint64(len(entries)))
	var entry []byte
	for _, x := range entries {
		entry = x.appendTo(entry[:0])
		b = append(appendNumbers(b, uint64(len(entry))), entry...)
		if err := flush(1 << 18); err != nil {
			return err
		}
	}
	return flush(0)
}

// leastJournal is the size that a journal may always reach before a snapshot replaces it.
const leastJournal = 8 << 20

// compactJournal starts writing a snapshot if the journal has outgrown the table. The caller holds
// t.editMu, and has no write buffered.
func (t *Table) compactJournal() {
	st := t.state
	t.mu.Lock()
	s := t.snapshot.Load()
	live := int64(t.arena.live)
	size := st.journal.Size()
	due := !st.writing && len(st.deferred) == 0 && size-st.size > max(leastJournal, live)
	ids := t.ids
	nextPos := t.nextPos
	var entries []*historyEntry
	if due {
		entries = slices.Clone(t.history.entries)
		st.writing = true
	}
	t.mu.Unlock()
	if !due {
		return
	}
	w, err := st.journal.Rotate()
	if err != nil {
		t.snapshotDone(size, err)
		return
	}
	t.running.Go(func() {
		err := w.Write(func(w io.Writer) error { return writeState(w, s, durable, ids, nextPos, entries) })
		t.snapshotDone(size, err)
	})
}

// snapshotDone records the end of writing a snapshot. After a failure, the next attempt waits until
// the journal has grown by the same amount again.
func (t *Table) snapshotDone(size int64, err error) {
	t.mu.Lock()
	t.state.writing = false
	t.state.size = 0
	if err != nil {
		t.state.size = size
	}
	t.mu.Unlock()
	if err != nil {
		t.state.log.Error("failed to write a snapshot of the table; the journal keeps growing", "error", err)
	}
}

// logWriteResult logs when writes to the disk begin to fail, and when they succeed again.
func (s *state) logWriteResult(err error) {
	switch {
	case err == nil && s.refused != "":
		s.refused = ""
		s.log.Info("table changes are persisted again")
	case err != nil && s.refused != err.Error():
		s.refused = err.Error()
		s.log.Error("failed to persist table changes: edits are refused until writes succeed", "error", err)
	}
}

// RewriteIfLost stores the table again if its state directory, or a file in it, has been deleted. An
// edit does so too. After an error, the table exists only in memory.
//
// It serves the router itself.
func (t *Table) RewriteIfLost() error {
	t.editMu.Lock()
	defer t.editMu.Unlock()
	if t.state == nil || t.closed {
		return nil
	}
	_, err := t.rewriteIfLost()
	return err
}

// rewriteIfLost is RewriteIfLost for the holder of t.editMu.
func (t *Table) rewriteIfLost() (isLost bool, err error) {
	isLost, err = t.state.journal.Reclaim()
	if !isLost || err != nil {
		return isLost, err
	}
	if err := t.replaceJournal(); err != nil {
		return true, err
	}
	t.state.log.Warn("the state directory was deleted while in use, and the table has been written again")
	return true, nil
}

// replaceJournal replaces a broken journal with one that begins with the current table.
func (t *Table) replaceJournal() error {
	st := t.state
	t.mu.Lock()
	s := t.snapshot.Load()
	ids := t.ids
	nextPos := t.nextPos
	entries := slices.Clone(t.history.entries)
	t.mu.Unlock()
	if err := st.restart(s, ids, nextPos, entries); err != nil {
		return err
	}
	st.log.Info("table persisted in a new journal")
	return nil
}

// restart begins a new journal, and returns when its snapshot is on disk.
func (st *state) restart(s *Snapshot, ids idSource, nextPos int64, entries []*historyEntry) error {
	w, err := st.journal.Rotate()
	if err == nil {
		err = w.Write(func(w io.Writer) error { return writeState(w, s, durable, ids, nextPos, entries) })
	}
	if err == nil {
		st.deferred = nil
		st.deferredBytes = 0
	}
	return err
}
