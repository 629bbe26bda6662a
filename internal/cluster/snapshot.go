package cluster

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/nats"
	"github.com/fingerpost/fingerpost/routetable"
)

// entryWeight is what fetching an entry costs a newcomer, in bytes of a snapshot.
const entryWeight = 8 << 10

// weight is what an entry adds to the start of a newcomer.
func (e *entry) weight() int64 {
	weight := int64(entryWeight + e.size)
	for _, x := range e.Edits {
		if x.Blob != nil {
			weight += x.Blob.Size
		}
	}
	return weight
}

func (m *Member) snapshotEvery() int64 { return int64(cmp.Or(m.o.SnapshotEvery, 1000)) }

// snapshotIfDue begins a snapshot if this member's entry made the log outweigh the table. If that
// snapshot fails, the next is due when the log has grown as much again.
func (m *Member) snapshotIfDue(before position, e *entry) {
	step := max(m.snapshotEvery()*entryWeight, m.replica.roster.Snapshot.Size)
	if e.Writer != m.self.Name || before.after(e).Weight/step <= before.Weight/step {
		return
	}
	s, export := &snapshot{At: m.replica.position, Roster: m.replica.roster}, m.shared.Export()
	m.running.Go(func() {
		if err := m.writeSnapshot(s, export); err != nil && m.ctx.Err() == nil {
			m.o.Log.Warn("cluster: a snapshot could not be stored; the log goes on", "error", err)
		}
	})
}

// writeSnapshot stores a snapshot, and trims what it makes needless.
func (m *Member) writeSnapshot(s *snapshot, export func(io.Writer) error) (err error) {
	if s.Table, err = m.storeTable(export); err != nil {
		return err
	}
	overtaken := false
	err = m.write(func(e *entry) error {
		if overtaken = m.replica.roster.Snapshot != s.Roster.Snapshot; !overtaken {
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

// rejectionTime is how long a member abides by its judgement of a table that it had to fetch.
const rejectionTime = 30 * time.Second

// skipToSnapshot installs the last snapshot if the log was reseeded, or if the member has only
// fallen behind the trimmed log. Otherwise it returns cause, the reason why the log cannot be followed.
func (m *Member) skipToSnapshot(state nats.LogState, cause error) error {
	e, err := m.lastSnapshot(state)
	if stateOf(err) == StateDiverged {
		return cause
	}
	if err != nil {
		return err
	}
	s, own := e.Snapshot, &m.replica
	reseeded := s.Roster.Epoch > own.roster.Epoch
	behind := s.Roster.Log == own.roster.Log && max(s.At.Seq, 1) > own.position.Seq
	if !reseeded && !behind {
		return cause
	}
	if !reseeded && time.Now().Before(m.follower.retry) {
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
	continues, known := continuesHistory(theirs.table, m.shared)
	if known && !continues && !reseeded {
		return m.reject(diverged("the log is different from what this router has applied: it lacks revision %d as this router has it", m.shared.Revision()))
	}
	if !continues && theirs.table.Snapshot().Checksum() != m.shared.Snapshot().Checksum() {
		if err := m.saveTable(); err != nil {
			return err
		}
	}
	return m.replace(e, table)
}

func (m *Member) reject(err error) error {
	m.follower.rejection, m.follower.retry = err, time.Now().Add(rejectionTime)
	return err
}

// continuesHistory reports whether a table has the last change of an older one. known is false if its
// history does not reach back that far.
func continuesHistory(newer, older *routetable.Table) (continues, known bool) {
	last := older.History(0, 1)
	if len(last) == 0 || newer.Revision() < older.Revision() {
		return older.Snapshot().IsBlank(), true
	}
	same := newer.History(last[0].Revision+1, 1)
	if len(same) == 0 {
		return false, false
	}
	return same[0].At.Equal(last[0].At) && same[0].Command == last[0].Command, true
}

// replace installs a snapshot in the place of the member's table.
func (m *Member) replace(e *entry, table []byte) error {
	m.abandonAttempt()
	if err := m.replica.install(e, table); err != nil {
		return err
	}
	m.follower.retry = time.Time{}
	m.o.Log.Info("cluster: a snapshot is installed", "writer", e.Writer, "revision", m.shared.Revision(), "routes", m.shared.Snapshot().Len())
	return m.mirrorAll()
}

// saveTable writes the shared table to a table file, before edits that it may alone have are dropped.
func (m *Member) saveTable() error {
	s := m.shared.Snapshot()
	f, err := os.CreateTemp(m.o.State, fmt.Sprintf("replaced-%d-*.routes", s.Revision()))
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
	m.o.Log.Warn("cluster: this router's table may have edits that the cluster's lacks; it is saved, and replaced", "file", f.Name(), "revision", s.Revision())
	return nil
}

// seed appends this member's table as the cluster's, after a position of the log that roster names.
func (m *Member) seed(after position, roster roster) error {
	roster.SeedRevision = m.shared.Revision()
	var table bytes.Buffer
	if err := m.shared.Export()(&table); err != nil {
		return err
	}
	stored, err := storeBlob(m.ctx, m.log, table.Bytes())
	if err != nil {
		return err
	}
	e := &entry{Seq: after.Seq + 1, Previous: after.Checksum, ID: rand.Text(), Writer: m.self.Name}
	e.Snapshot = &snapshot{Table: *stored, At: position{Seq: after.Seq}, Roster: roster, Seed: true}
	if err := m.appendNow(roster.Log, e); err != nil {
		return err
	}
	defer m.publishRoster()
	return m.replace(e, table.Bytes())
}

// appendNow appends an entry without the queue. If its fate is unknown, the next poll finds out.
func (m *Member) appendNow(log string, e *entry) error {
	ctx, cancel := context.WithTimeout(m.ctx, appendTimeout)
	defer cancel()
	err := m.log.Append(ctx, log, e.kind(), e.Seq, e.encode())
	if stateOf(err) == StateFailed {
		return fmt.Errorf("%w: an entry was not acknowledged (%v)", nats.ErrUnavailable, err)
	}
	return err
}

// Reseed makes this member's table that of the cluster. Unless force is set, it refuses if a member
// that answers has a later revision.
func (m *Member) Reseed(force bool) error {
	m.awaitElection()
	reports := m.survey(question{}, true)
	// An acknowledged edit is applied at some member. So a log that does not answer has none of its
	// own, if all members do.
	silent := slices.ContainsFunc(m.members(), func(p Peer) bool {
		return !slices.ContainsFunc(reports, func(r Report) bool { return r.NodeID == p.NodeID })
	})
	return m.do(func() error {
		m.poll()
		status, roster := m.Status(), m.replica.roster
		switch {
		case status.State == StateNoQuorum && silent && !force, status.State == StateRemoved:
			return admin.Refuse(admin.StatusUnavailable, "the log cannot be reseeded from this router now: %s", status.Reason)
		case !m.replica.hasJoined() && !force:
			return admin.Refuse(admin.StatusConflict, "this router has never had the cluster's table: reseed at a member, or give --force to replace every member's table")
		}
		for _, r := range reports {
			if roster.Epoch = max(roster.Epoch, r.Epoch); r.Applied > 0 && r.Revision > m.shared.Revision() && !force {
				return admin.Refuse(admin.StatusConflict, "%s is at revision %d, and this router at %d: reseed there, or give --force to drop its later edits",
					r.Name, r.Revision, m.shared.Revision())
			}
		}
		if err := m.reseed(roster, status.State == StateOK); err != nil {
			return admin.Refuse(admin.StatusUnavailable, "the log is not reseeded: %v: try again", err)
		}
		m.o.Log.Warn("cluster: the log is reseeded from this router", "revision", m.shared.Revision())
		m.poll()
		return nil
	})
}

// awaitElection gives a log that has no leader the time to elect one.
func (m *Member) awaitElection() {
	ctx, cancel := context.WithTimeout(m.ctx, setupTimeout)
	defer cancel()
	for tick := time.Tick(retryInterval); m.Status().State.isTransient() && ctx.Err() == nil; {
		<-tick
	}
}

// reseed appends a seed of a new epoch. A log that the member follows goes on, so that no edit of
// another member is lost meanwhile. Any other log is deleted.
func (m *Member) reseed(roster roster, follows bool) error {
	if state, err := m.readState(); err == nil {
		if e, err := m.lastSnapshot(state); err == nil {
			roster.Epoch = max(roster.Epoch, e.Snapshot.Roster.Epoch)
		}
	}
	roster.Epoch++
	if follows {
		return m.seed(m.replica.position, roster)
	}
	ctx, cancel := context.WithTimeout(m.ctx, setupTimeout)
	defer cancel()
	roster.Log = rand.Text()
	if err := m.log.Delete(ctx); err != nil {
		return err
	}
	if err := m.log.Create(ctx, roster.Log); err != nil {
		return err
	}
	return m.seed(position{}, roster)
}
