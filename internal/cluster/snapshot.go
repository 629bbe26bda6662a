package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/routetable"
)

// entryWeight is what fetching an entry costs a joining router, in bytes of a snapshot.
const entryWeight = 8 << 10

// weight returns what an entry adds to the cost of a joining router's start.
func (e *entry) weight() int64 {
	weight := int64(entryWeight + e.size)
	for _, x := range e.Edits {
		if x.Blob != nil {
			weight += x.Blob.Size
		}
	}
	return weight
}

func (m *Member) snapshotEvery() int64 { return int64(cmp.Or(m.options.SnapshotEvery, 1000)) }

// snapshotIfDue begins a snapshot if this member's entry made the log outweigh the table. If that
// snapshot fails, the next is due when the log has grown as much again.
func (m *Member) snapshotIfDue(before position, e *entry) {
	step := max(m.snapshotEvery()*entryWeight, m.replica.roster.Snapshot.Size)
	if e.Writer != m.self.Name || before.after(e).Weight/step <= before.Weight/step {
		return
	}
	s := &snapshot{At: m.replica.position, Roster: m.replica.roster}
	export := m.shared.Export()
	m.running.Go(func() {
		if err := m.writeSnapshot(s, export); err != nil && m.ctx.Err() == nil {
			m.options.Log.Warn("cluster: failed to store a snapshot; the log keeps growing", "error", err)
		}
	})
}

// writeSnapshot stores a snapshot, and trims the entries and chunks that it makes unnecessary.
func (m *Member) writeSnapshot(s *snapshot, export func(io.Writer) error) (err error) {
	if s.Table, err = m.storeTable(export); err != nil {
		return err
	}
	overtaken := false
	err = m.write(func(e *entry) error {
		overtaken = m.replica.roster.Snapshot != s.Roster.Snapshot
		if !overtaken {
			e.Snapshot = s
		}
		return nil
	})
	if err != nil || overtaken {
		return err
	}
	ctx, cancel := context.WithTimeout(m.ctx, chunkTimeout)
	defer cancel()
	// Some entries stay for members that are a little behind. Entries after the snapshot refer to no
	// chunk that is older than the snapshot before it; see Member.addTo.
	return m.log.Trim(ctx, s.At.Seq-min(s.At.Seq, uint64(m.snapshotEvery()/10)), s.Roster.Snapshot.First)
}

func (m *Member) storeTable(export func(io.Writer) error) (blob, error) {
	var table bytes.Buffer
	if err := export(&table); err != nil {
		return blob{}, err
	}
	b, err := storeBlob(m.ctx, m.log, table.Bytes())
	if err != nil {
		return blob{}, err
	}
	return *b, nil
}

// lastSnapshot returns the entry of the last snapshot.
func (m *Member) lastSnapshot(state nats.LogState) (*entry, error) {
	ctx, cancel := m.requestContext()
	defer cancel()
	data, err := m.log.Last(ctx, state.ID, kindSnapshot)
	if err != nil && !errors.Is(err, nats.ErrNoEntry) {
		return nil, err
	}
	if err == nil {
		if e, err := decodeEntry(data); err != nil || e.Snapshot != nil {
			return e, err
		}
	}
	return nil, diverged("the log has no snapshot to start from")
}

// rejectionTime is how long a member keeps its rejection of a fetched table before it fetches the
// table again.
const rejectionTime = 30 * time.Second

// skipToSnapshot installs the last snapshot if the log was reseeded, or if the member has only
// fallen behind the trimmed log. Otherwise it returns cause, the reason why the log cannot be followed.
// Only a forced reseed replaces a table that is known to have edits that the snapshot lacks.
func (m *Member) skipToSnapshot(state nats.LogState, cause error) error {
	e, err := m.lastSnapshot(state)
	if stateOf(err) == StateDiverged {
		return cause
	}
	if err != nil {
		return err
	}
	s := e.Snapshot
	own := &m.replica
	reseeded := s.Roster.Epoch > own.roster.Epoch
	behind := s.Roster.Log == own.roster.Log && max(s.At.Seq, 1) > own.position.Seq
	if !reseeded && !behind {
		return cause
	}
	if e.checksum == m.follower.rejected && time.Now().Before(m.follower.retry) {
		return m.follower.rejection
	}
	defer m.beginApplying()()
	table, err := fetchBlob(m.ctx, m.log, &s.Table)
	if err != nil {
		return err
	}
	theirs := &replica{table: routetable.New()}
	if err := theirs.install(e, table); err != nil {
		return err
	}
	revision := m.shared.Revision()
	continues, known := hasEdit(theirs.table, revision, editedAt(m.shared, revision))
	differs := theirs.table.Snapshot().Checksum() != m.shared.Snapshot().Checksum()
	if known && !continues && !(reseeded && s.Roster.Forced) {
		m.follower.rejected = e.checksum
		return m.reject(diverged("the log is different from what this router has applied: it lacks revision %d as this router has it", revision))
	}
	if !continues && differs {
		if err := m.saveTable(); err != nil {
			return err
		}
	}
	return m.replace(e, table)
}

func (m *Member) reject(err error) error {
	m.follower.rejection = err
	m.follower.retry = time.Now().Add(rejectionTime)
	return err
}

// replace installs a snapshot in the place of the member's table.
func (m *Member) replace(e *entry, table []byte) error {
	if m.replica.position.precedes(e) {
		m.noteEntry(e)
	}
	m.abandonAttempt()
	if err := m.replica.install(e, table); err != nil {
		return err
	}
	m.follower.retry = time.Time{}
	m.options.Log.Info("cluster: snapshot installed", "writer", e.Writer, "revision", m.shared.Revision(), "routes", m.shared.Snapshot().Len())
	return m.mirrorAll()
}

// saveTable writes the shared table to a table file. It is called before dropping edits that
// perhaps no other router has.
func (m *Member) saveTable() error {
	s := m.shared.Snapshot()
	f, err := os.CreateTemp(m.options.State, fmt.Sprintf("replaced-%d-*.routes", s.Revision()))
	if err != nil {
		return fmt.Errorf("save the table that the cluster's replaces: %w", err)
	}
	err = s.File(false).WriteArrow(f)
	for _, name := range slices.Sorted(maps.Keys(s.Objects())) {
		_, failed := fmt.Fprintf(f, "\n# object %q\n# %s\n", name, strings.ReplaceAll(s.Objects()[name], "\n", "\n# "))
		err = errors.Join(err, failed)
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		os.Remove(f.Name())
		return fmt.Errorf("save the table that the cluster's replaces: %w", err)
	}
	m.options.Log.Warn("cluster: this router's table may have edits that the cluster's lacks; it is saved, and replaced",
		"file", f.Name(), "revision", s.Revision())
	return nil
}
