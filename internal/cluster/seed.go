package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/routetable"
)

// seed appends this member's table as the cluster's table. The entry follows the position after, in
// the log that roster names. others describe the tables that it will replace.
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

// exportAbove exports the shared table at a revision that no other router has passed, or uses for a
// different table. A revision that a client has read at another router is then never accepted for
// this table.
func (m *Member) exportAbove(others []Report, by routetable.Author) (export func(io.Writer) error, revision uint64) {
	own := m.report(question{})
	highest := max(own.Revision, m.highestKnownRevision())
	clashes := false
	for _, r := range others {
		highest = max(highest, r.Revision)
		clashes = clashes || (r.Revision == own.Revision && r.EditedAt != own.EditedAt)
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
	if stateOf(err) == StateFailed && !errors.Is(err, nats.ErrDenied) {
		return fmt.Errorf("%w: %v", errUnacknowledged, err)
	}
	return err
}

// Reseed makes this member's table the cluster's table. Unless force is set, it refuses if a router
// that answers would lose something. Without force, a silent router also keeps the edits that this
// member lacks.
func (m *Member) Reseed(caller admin.Caller, force bool) error {
	m.awaitElection()
	if m.setReseeding(true) {
		return errReseeding(m.self.Name)
	}
	defer m.setReseeding(false)
	reports, err := m.surveyForReseed()
	if err != nil {
		return err
	}
	if err := refuseOlder(reports, m.shared.Format()); err != nil {
		return err
	}
	// Every acknowledged edit is applied at some member. So if all members answer, discarding an
	// unresponsive log loses nothing.
	silent := slices.ContainsFunc(m.members(), func(p Peer) bool {
		return !slices.ContainsFunc(reports, func(r Report) bool { return r.NodeID == p.NodeID })
	})
	return m.do(func() error {
		m.poll()
		status := m.Status()
		switch {
		case status.State == StateNoQuorum && silent && !force, status.State == StateRemoved:
			return admin.Refuse(admin.StatusUnavailable, "the log cannot be reseeded from this router now: %s", status.Reason)
		case !m.replica.hasJoined() && !force:
			return admin.Refuse(admin.StatusConflict,
				"this router has never had the cluster's table: reseed at a member, or give --force to replace every member's table")
		}
		if err := m.refuseLoss(reports); err != nil && !force {
			return err
		}
		by := routetable.Author{User: caller.User, From: caller.Remote, Command: "cluster reseed"}
		if err := m.reseed(reports, force, by); err != nil {
			return admin.Refuse(admin.StatusUnavailable, "the log is not reseeded: %v: try again", err)
		}
		m.options.Log.Warn("cluster: the log is reseeded from this router", "revision", m.shared.Revision())
		m.poll()
		return nil
	})
}

func (m *Member) setReseeding(now bool) (before bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before = m.reseeding
	m.reseeding = now
	return before
}

func errReseeding(name string) error {
	return admin.Refuse(admin.StatusConflict, "%s is reseeding the log already: `routectl cluster status` shows the result", name)
}

// surveyForReseed returns the reports once no other router is reseeding, because two reseeds would
// delete each other's log. If two routers see each other reseeding, one gives up and the other
// waits for it.
func (m *Member) surveyForReseed() ([]Report, error) {
	for end := time.Now().Add(setupTimeout); ; {
		reports := m.survey(question{Checksum: true, Compare: true}, true)
		i := slices.IndexFunc(reports, func(r Report) bool { return r.Reseeding && r.Instance != m.instance })
		if i < 0 {
			return reports, nil
		}
		if reports[i].Instance < m.instance || time.Now().After(end) {
			return nil, errReseeding(reports[i].Name)
		}
	}
}

// rosterOf lists the routers that report being members, so that a reseed by a joining router keeps their
// connections.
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
	for tick := time.Tick(retryInterval); isTransient(m.Status().State) && ctx.Err() == nil; {
		<-tick
	}
}

// reseed appends a seed with a new epoch. If the member follows the log, the log is continued, so
// that concurrent edits of other members are not lost. Any other log is deleted.
func (m *Member) reseed(reports []Report, force bool, by routetable.Author) error {
	var epoch uint64
	for _, r := range reports {
		epoch = max(epoch, r.Roster.Epoch)
	}
	if state, err := m.readState(); err == nil {
		if e, err := m.lastSnapshot(state); err == nil {
			epoch = max(epoch, e.Snapshot.Roster.Epoch)
		}
	}
	seed := func(after position, log string) error {
		roster := m.replica.roster
		if !m.replica.hasJoined() {
			roster = rosterOf(reports).with(m.self)
		}
		roster.Log = log
		roster.Epoch = max(epoch, roster.Epoch) + 1
		roster.Forced = force
		// Routers that have not joined keep their tables.
		joined := slices.DeleteFunc(slices.Clone(reports), func(r Report) bool { return r.Applied == 0 })
		return m.seed(after, roster, joined, by)
	}
	if m.followsLog() {
		return m.winRace(func() error { return seed(m.replica.position, m.replica.roster.Log) })
	}
	log := rand.Text()
	if err := m.replaceLog(log); err != nil {
		return err
	}
	// Members may have made edits until the old log was deleted, so only now are their revisions final.
	reports = append(reports, m.survey(question{}, true)...)
	return seed(position{}, log)
}

// winRace calls write at the end of the log, and again whenever another member's entry was first.
func (m *Member) winRace(write func() error) error {
	defer m.holdTurn()()
	for end := time.Now().Add(setupTimeout); ; {
		state, err := m.readState()
		if err == nil {
			err = m.catchUp(state)
		}
		if err == nil {
			err = write()
		}
		if !errors.Is(err, nats.ErrConflict) || time.Now().After(end) {
			return err
		}
	}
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
