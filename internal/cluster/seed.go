package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/nats"
	"github.com/fingerpost/fingerpost/routetable"
)

// seed appends this member's table as the cluster's, after a position of the log that roster names.
// others describe the tables that it will replace.
func (m *Member) seed(after position, roster roster, others []Report, by routetable.Author) error {
	var table bytes.Buffer
	var export func(io.Writer) error
	export, roster.SeedRevision = m.exportAbove(others, by)
	if err := export(&table); err != nil {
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

// exportAbove exports the shared table at a revision that none of the others has passed, or has for a
// different table. A revision that a client has read there is then never accepted for this table.
func (m *Member) exportAbove(others []Report, by routetable.Author) (export func(io.Writer) error, revision uint64) {
	own := m.report(question{})
	highest, clashes := max(own.Revision, m.highestKnownRevision()), false
	for _, r := range others {
		highest = max(highest, r.Revision)
		clashes = clashes || r.Revision == own.Revision && r.EditedAt != own.EditedAt
	}
	if highest == own.Revision && !clashes {
		return m.shared.Export(), highest
	}
	by.At = time.Now()
	return m.shared.ExportAbove(highest, by)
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
func (m *Member) Reseed(caller admin.Caller, force bool) error {
	m.awaitElection()
	reports := m.survey(question{}, true)
	// Every acknowledged edit is applied at some member. So if all members answer, nothing is lost
	// with a log that does not.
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
		if !m.replica.hasJoined() {
			roster = rosterOf(reports).with(m.self)
		}
		for _, r := range reports {
			if roster.Epoch = max(roster.Epoch, r.Epoch); r.Applied > 0 && r.Revision > m.shared.Revision() && !force {
				return admin.Refuse(admin.StatusConflict, "%s is at revision %d, and this router at %d: reseed there, or give --force to drop its later edits",
					r.Name, r.Revision, m.shared.Revision())
			}
		}
		by := routetable.Author{User: caller.User, From: caller.Remote, Command: "cluster reseed"}
		if err := m.reseed(roster, reports, by); err != nil {
			return admin.Refuse(admin.StatusUnavailable, "the log is not reseeded: %v: try again", err)
		}
		m.o.Log.Warn("cluster: the log is reseeded from this router", "revision", m.shared.Revision())
		m.poll()
		return nil
	})
}

// rosterOf lists the routers that report being members, so that a reseed by a newcomer keeps their connections.
func rosterOf(reports []Report) (all roster) {
	for _, r := range reports {
		switch {
		case r.State == StateRemoved:
			all.Removed = append(all.Removed, r.NodeID)
		case r.Applied > 0 && r.State != StateRefused:
			all = all.with(r.Peer)
		}
	}
	return all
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
func (m *Member) reseed(roster roster, reports []Report, by routetable.Author) error {
	if state, err := m.readState(); err == nil {
		if e, err := m.lastSnapshot(state); err == nil {
			roster.Epoch = max(roster.Epoch, e.Snapshot.Roster.Epoch)
		}
	}
	roster.Epoch++
	after := m.replica.position
	if m.Status().State != StateOK {
		after, roster.Log = position{}, rand.Text()
		if err := m.replaceLog(roster.Log); err != nil {
			return err
		}
		// Members may have made edits until the old log was deleted, so only now are their revisions final.
		reports = append(reports, m.survey(question{}, true)...)
	}
	reports = slices.DeleteFunc(reports, func(r Report) bool { return r.Applied == 0 }) // These keep their tables.
	return m.seed(after, roster, reports, by)
}

// replaceLog deletes the log, and creates an empty one with that id.
func (m *Member) replaceLog(id string) error {
	ctx, cancel := context.WithTimeout(m.ctx, setupTimeout)
	defer cancel()
	if err := m.log.Delete(ctx); err != nil {
		return err
	}
	return m.log.Create(ctx, id)
}
