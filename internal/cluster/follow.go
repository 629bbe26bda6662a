package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// follower is what a member remembers between reads of the log.
type follower struct {
	polled time.Time
	last   uint64 // the highest sequence number seen in the log
	// verified is the write time of the log's last entry, once that entry is known to be the one
	// that this member has applied.
	verified time.Time

	toldRevision uint64 // see tellRevision
	told         time.Time

	disputes, askedForDisputes bool // see dispute.go

	// received holds the entries after the replica's position that are not applied yet; see
	// race.go.
	received []*entry

	unmirrored bool // the routing table has missed a change of the shared table

	// A snapshot that was rejected is not fetched again before the time in retry.
	rejected  digest // the checksum of the snapshot's entry
	rejection error
	retry     time.Time
}

const (
	requestTimeout   = time.Second // the limit for a small request to NATS
	maxEntriesAtOnce = 256         // entries applied with one disk sync
)

func (m *Member) requestContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(m.ctx, requestTimeout)
}

// poll compares the log with what is applied, applies what is new, and sets the state.
func (m *Member) poll() {
	m.apply(m.takeReceived()) // Any failure recurs in synchronize.
	err := m.synchronize()
	// The cause may be that the leader is another server with the same name as ours.
	if stateOf(err) == StateNoQuorum {
		if refusal := m.checkNamesake(); stateOf(refusal) == StateRefused {
			err = refusal
		}
	}
	m.setState(err)
	m.tellDispute()
	m.checkServer()
	m.follower.polled = time.Now()
}

// checkServer warns of a NATS server that cannot sync. A reconnection may lead to another server.
func (m *Member) checkServer() {
	version, canSync := m.conn.ServerVersion()
	if version == "" {
		return
	}
	var warning problem.Finding
	if !canSync {
		warning.Reason = fmt.Sprintf("nats-server %s cannot sync each write, so a power failure can lose acknowledged edits", version)
		warning.Advice = "use 2.10.23 or later, with sync_interval: always"
	}
	m.setWarning(warningSync, warning)
}

func (m *Member) synchronize() error {
	if m.follower.unmirrored {
		if err := m.mirrorAll(); err != nil {
			return err
		}
	}
	state, err := m.readState()
	switch {
	case err != nil && !errors.Is(err, nats.ErrNoLog):
		return err
	case m.isRemoved():
		return errRemoved
	case !m.replica.hasJoined():
		err = m.enter(state)
	case err != nil:
		return diverged("the cluster's log is missing from NATS, and this router has applied %d entries of it", m.replica.position.Seq)
	default:
		err = m.catchUp(state)
	}
	if err != nil {
		return err
	}
	if err := m.checkDisputes(); err != nil && !m.isRemoved() {
		return err
	}
	return m.enrol(false)
}

// readState asks for the state of the log. If there is no log, the state is zero.
func (m *Member) readState() (nats.LogState, error) {
	ctx, cancel := m.requestContext()
	defer cancel()
	state, err := m.log.State(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.status.Quorum = err == nil || errors.Is(err, nats.ErrNoLog)
	m.status.Replicas = state.Current
	if m.status.Quorum {
		m.follower.last = state.Last
		m.status.Lag = state.Last - min(state.Last, m.status.Applied)
	}
	return state, err
}

// catchUp applies the log to its end. If the log does not continue from the applied position,
// catchUp tries the last snapshot.
func (m *Member) catchUp(state nats.LogState) error {
	err := m.verify(state)
	if err == nil {
		err = m.readTo(&m.replica, state.Last, m.apply)
	}
	if stateOf(err) != StateDiverged {
		return err
	}
	if err := m.skipToSnapshot(state, err); err != nil {
		return err
	}
	return m.readTo(&m.replica, state.Last, m.apply)
}

// verify checks that the log contains the last applied entry. If the log is longer, the next
// entry's Previous checksum does that check.
func (m *Member) verify(state nats.LogState) error {
	at := m.replica.position
	switch {
	case state.ID != m.replica.roster.Log:
		return diverged("NATS has a different log than the one this router has applied")
	case state.Last < at.Seq || (state.Last == at.Seq && at.Done > 0):
		return diverged("the log is shorter than what this router has applied: it has %d entries, not %d",
			state.Last, at.Seq+uint64(min(at.Done, 1)))
	case state.Last > at.Seq || state.Written.Equal(m.follower.verified):
		return nil
	}
	e, err := m.read(at.Seq)
	if err != nil {
		return err
	}
	if e.checksum != at.Checksum {
		return errDifferent(at.Seq)
	}
	m.follower.verified = state.Written
	return nil
}

func errDifferent(seq uint64) error {
	return diverged("the log is different from what this router has applied, at or before entry %d", seq)
}

func (m *Member) read(seq uint64) (*entry, error) {
	ctx, cancel := m.requestContext()
	defer cancel()
	data, err := m.log.Read(ctx, seq)
	if errors.Is(err, nats.ErrNoEntry) {
		return nil, diverged("entry %d is missing from the log", seq)
	}
	if err != nil {
		return nil, err
	}
	return decodeEntry(data)
}

// readTo reads the entries after a replica's position up to last, and passes them to apply in batches.
func (m *Member) readTo(r *replica, last uint64, apply func([]*entry) error) error {
	for r.position.Seq < last {
		var batch []*entry
		for at := r.position; at.Seq < last && len(batch) < maxEntriesAtOnce; {
			e, err := m.read(at.Seq + 1)
			if err != nil {
				return err
			}
			if !at.precedes(e) {
				return errDifferent(at.Seq)
			}
			batch = append(batch, e)
			at = at.after(e)
			if e.weight() > chunkBytes {
				break // One large edit at a time is enough to hold in memory.
			}
		}
		if err := apply(batch); err != nil {
			return err
		}
	}
	return nil
}

// apply applies entries that follow the replica's position.
func (m *Member) apply(entries []*entry) error {
	if len(entries) == 0 {
		return nil
	}
	defer m.beginApplying()()
	return m.applyTo(entries, m.applyChanges, m.replace)
}

// beginApplying keeps waiting edits from timing out until the returned function is called.
func (m *Member) beginApplying() (end func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applying = true
	before := m.replica.position.Checksum
	return func() {
		m.publishRoster()
		m.mu.Lock()
		defer m.mu.Unlock()
		m.applying = false
		if m.replica.position.Checksum != before {
			m.progress = time.Now()
		}
	}
}

// applyTo fetches the blobs of entries. It calls seed for each seed entry, and changes for each run
// of other entries.
func (m *Member) applyTo(entries []*entry, changes func([]*entry) error, seed func(*entry, []byte) error) error {
	first := 0
	flush := func(end int) error {
		run := entries[first:end]
		first = end + 1
		if len(run) == 0 {
			return nil
		}
		return changes(run)
	}
	for i, e := range entries {
		if err := m.fetchEdits(e); err != nil {
			return err
		}
		if e.Snapshot == nil || !e.Snapshot.Seed {
			continue
		}
		table, err := fetchBlob(m.ctx, m.log, &e.Snapshot.Table)
		if err == nil {
			err = flush(i)
		}
		if err == nil {
			err = seed(e, table)
		}
		if err != nil {
			return err
		}
	}
	return flush(len(entries))
}

func (m *Member) fetchEdits(e *entry) (err error) {
	for i := range e.Edits {
		if x := &e.Edits[i]; x.Blob != nil && x.fetched == nil {
			if x.fetched, err = fetchBlob(m.ctx, m.log, x.Blob); err != nil {
				return err
			}
		}
	}
	return nil
}

// applyChanges applies entries to the shared table and to the routing table, and answers the edits
// that this member proposed.
func (m *Member) applyChanges(entries []*entry) error {
	before := m.replica.position
	results, err := m.replica.apply(entries)
	if err != nil {
		m.follower.unmirrored = true
		return err
	}
	err = m.mirror(results)
	m.publishRoster()
	for i, e := range entries {
		m.noteEntry(e)
		m.settle(e, results[i], err)
		m.snapshotIfDue(before, e)
		before = before.after(e)
	}
	return err
}

// mirror repeats the changes of the shared table in the routing table. It rewrites each result to
// describe the routing table's routes, with the ids that clients see.
func (m *Member) mirror(results [][]*routetable.Request) (failed error) {
	var changed []*routetable.Change
	var ops []routetable.Op
	for _, requests := range results {
		for _, x := range requests {
			if x.Err == nil && x.Change.Changed() {
				changed = append(changed, &x.Change)
				ops = append(ops, x.Change.Mirror())
			} else {
				x.Change.Generation = m.core.Table().Generation()
			}
		}
	}
	admin.Mirror(m.core, ops, func(i int, c routetable.Change, err error) {
		c.Note = changed[i].Note
		c.Warnings = routetable.MirroredWarnings(changed[i].Warnings, c.Warnings)
		*changed[i] = c
		failed = errors.Join(failed, err)
	})
	if failed != nil {
		return m.mirrorAll()
	}
	return nil
}

// mirrorAll makes the routing table agree with the shared one.
func (m *Member) mirrorAll() (failed error) {
	admin.Mirror(m.core, []routetable.Op{m.shared.Snapshot().Mirror()}, func(_ int, _ routetable.Change, err error) { failed = err })
	m.follower.unmirrored = failed != nil
	if failed != nil {
		return fmt.Errorf("take over the cluster's routes: %w", failed)
	}
	return nil
}
