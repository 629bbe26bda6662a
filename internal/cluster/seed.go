package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/nats"
)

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
