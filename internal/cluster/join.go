package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/routetable"
)

// setupTimeout limits the creation of the log, which involves leader elections.
const setupTimeout = 10 * time.Second

// adoptOwnTable copies the routes and history that the router acquired outside a cluster to the
// shared table. The shared table then has no position, so the router joins as a new member with its
// own table.
func (m *Member) adoptOwnTable() error {
	own := m.core.Table()
	if m.shared.Generation() > 0 && (own.Snapshot().IsMirror() || own.Snapshot().Checksum() == m.shared.Snapshot().Checksum()) {
		return nil
	}
	var table bytes.Buffer
	if err := own.Export()(&table); err != nil {
		return err
	}
	return m.shared.Import(table.Bytes(), nil)
}

// enter handles a router that is not a member yet. The router adopts the cluster's table, or founds
// the cluster with its own table.
func (m *Member) enter(state nats.LogState) error {
	if state.Last == 0 {
		return m.found(state.ID)
	}
	if time.Now().Before(m.follower.retry) {
		return m.follower.rejection
	}
	return m.join(state, false)
}

// found founds the cluster, by starting the log with this router's table. id is the id of an
// existing empty log, or "".
func (m *Member) found(id string) error {
	for _, r := range m.survey(question{}, true) {
		if r.Applied == 0 {
			continue
		}
		if state, _ := m.readState(); state.Last > 0 { // That member has just founded the cluster.
			return m.join(state, false)
		}
		return diverged("the cluster's log is missing from NATS, and member %s has applied %d entries of it", r.Name, r.Applied)
	}
	if id == "" {
		ctx, cancel := context.WithTimeout(m.ctx, setupTimeout)
		defer cancel()
		id = rand.Text()
		if err := m.log.Create(ctx, id); err != nil {
			return err
		}
	}
	return m.seed(position{}, roster{Log: id}.with(m.self), nil, routetable.Author{})
}

// join adopts the cluster's table. It refuses to drop a different table of this router unless
// discard is set.
func (m *Member) join(state nats.LogState, discard bool) error {
	e, err := m.lastSnapshot(state)
	if err != nil {
		return err
	}
	defer m.beginApplying()()
	table, err := fetchBlob(m.ctx, m.log, &e.Snapshot.Table)
	if err != nil {
		return err
	}
	if own := m.shared.Snapshot(); !own.IsBlank() || own.Revision() > 0 {
		theirs, same, err := m.compare(e, table, state.Last)
		if err != nil {
			return err
		}
		s := theirs.table.Snapshot()
		// When routers start together, any of them may found the cluster. The router that has a
		// table must still prevail.
		unused := s.IsBlank() && s.Revision() == theirs.roster.SeedRevision
		switch {
		case unused && !discard && (!own.IsBlank() || s.Revision() == 0):
			if f := m.shared.Format(); f.Version > commonFormatVersion {
				if err := refuseOlder(m.survey(question{}, true), f); err != nil {
					return m.reject(&stateError{
						state:  StateRefused,
						reason: "this router's table cannot become the cluster's: " + err.Error(),
					})
				}
			}
			return m.seed(theirs.position, theirs.roster, []Report{{Revision: s.Revision(), EditedAt: editedAt(theirs.table, s.Revision())}}, routetable.Author{Command: "cluster join"})
		case same || own.IsBlank():
		case !discard:
			return m.reject(errOwnTable(m.options.Cluster, own, s))
		default:
			if err := m.saveTable(); err != nil {
				return err
			}
		}
	}
	if err := m.replace(e, table); err != nil {
		return err
	}
	return m.readTo(&m.replica, state.Last, m.apply)
}

// compare builds the cluster's table in memory. same reports whether this router's table equals it,
// either now or at the snapshot.
func (m *Member) compare(e *entry, table []byte, last uint64) (theirs *replica, same bool, err error) {
	theirs = &replica{table: routetable.New()}
	if err := theirs.install(e, table); err != nil {
		return nil, false, err
	}
	own := m.shared.Snapshot().Checksum()
	atSnapshot := theirs.table.Snapshot().Checksum()
	changes := func(entries []*entry) error { _, err := theirs.apply(entries); return err }
	err = m.readTo(theirs, last, func(entries []*entry) error { return m.applyTo(entries, changes, theirs.install) })
	return theirs, own == atSnapshot || own == theirs.table.Snapshot().Checksum(), err
}

func errOwnTable(cluster string, own, theirs *routetable.Snapshot) error {
	return &stateError{
		state: StateRefused,
		reason: fmt.Sprintf("this router has a table of its own (%d routes, %d objects); it is different from that of cluster %s "+
			"(%d routes, %d objects), and neither is overwritten", own.Len(), len(own.Objects()), cluster, theirs.Len(), len(theirs.Objects())),
		advice: "to keep its routes, run `routectl store FILE` here and `routectl load --merge FILE` at a member; " +
			"then run `routectl cluster join --discard-table` here, or start it with an empty state directory",
	}
}

var errRemoved = &stateError{
	state:  StateRemoved,
	reason: "this router was removed from the cluster, or another has replaced it, so it accepts no messages",
	advice: "run `routectl cluster join` here to join again, or remove `cluster` from its configuration",
}

// adviceForNamesake is for a router whose name another one has.
const adviceForNamesake = "give this router another name and a state directory of its own, or stop that one to replace it"

func (m *Member) isRemoved() bool {
	return m.replica.roster.hasRemoved(m.self.NodeID)
}

// enrol puts this router on the roster, unless it was removed and again is not set. It replaces a
// member with the same name or node id only if that member does not answer.
func (m *Member) enrol(again bool) error {
	self := m.self
	if m.isRemoved() && !again {
		return errRemoved
	}
	if err := m.checkNamesake(); err != nil || m.replica.roster.has(self) {
		return err
	}
	if slices.ContainsFunc(m.replica.roster.Members, self.conflictsWith) {
		for _, r := range m.survey(question{}, true) {
			if r.Instance != m.instance && self.conflictsWith(r.Peer) && m.replica.roster.has(r.Peer) {
				return &stateError{
					state:  StateRefused,
					reason: fmt.Sprintf("member %s at %s is running with the same name or node id", r.Name, r.Advertise),
					advice: adviceForNamesake,
				}
			}
		}
	}
	for {
		e := m.newEntry()
		e.Join = &self
		err := m.appendNow(m.replica.roster.Log, e)
		if err == nil {
			return m.apply([]*entry{e})
		}
		if !errors.Is(err, nats.ErrConflict) {
			return err
		}
		// Joining routers start together, and race like any writers.
		m.claimTurn()
		state, failed := m.readState()
		if failed == nil {
			failed = m.catchUp(state)
		}
		if failed != nil || m.replica.position.Seq < e.Seq {
			return errors.Join(failed, err)
		}
	}
}

// Join makes a refused or removed router a member. If discard is set, the router's own table is
// dropped.
func (m *Member) Join(discard bool) error {
	return m.do(func() error {
		var state nats.LogState
		err := m.checkNamesake()
		if err == nil {
			state, err = m.readState()
		}
		if err == nil && m.replica.hasJoined() {
			err = m.catchUp(state)
		}
		if (err == nil && !m.replica.hasJoined()) || (stateOf(err) == StateDiverged && discard) {
			err = m.join(state, discard)
		}
		if err == nil {
			err = m.enrol(true)
		}
		m.poll()
		if err != nil {
			return admin.Refuse(admin.StatusConflict, "%v", err)
		}
		return nil
	})
}

// removalTimeout bounds the wait for NATS to replace a server, which may take an election.
const removalTimeout = 15 * time.Second

// Remove takes a member off the roster, and its embedded server out of the NATS cluster. It returns
// a warning if the second step is incomplete.
func (m *Member) Remove(name string) (warning string, err error) {
	members := m.members()
	err = m.writeDespiteDispute(func(e *entry) error {
		roster := m.replica.roster
		if _, ok := roster.find(name); !ok {
			return admin.Refuse(admin.StatusNotFound, "the cluster has no member %.200q: `routectl cluster status` lists them", name)
		}
		if len(roster.Members) == 1 {
			return admin.Refuse(admin.StatusConflict, "%s is the last member: remove `cluster` from its configuration instead", name)
		}
		e.Remove = name
		return nil
	})
	gone, listed := roster{Members: members}.find(name)
	others := slices.DeleteFunc(members, func(p Peer) bool { return p.Server == "" || p.Name == name })
	ctx, cancel := context.WithTimeout(m.ctx, removalTimeout)
	defer cancel()
	switch refusal, _ := errors.AsType[*admin.Error](err); {
	case !listed && refusal != nil && refusal.Status == admin.StatusNotFound:
		// The server of a router that was refused, or that an earlier removal missed, still counts.
		isUsed := slices.ContainsFunc(others, func(p Peer) bool { return p.Server == name })
		if len(others) >= 2 && !isUsed && m.conn.RemoveServer(ctx, name) == nil {
			return "", nil
		}
		return "", err
	case err != nil || gone.Server == "":
		return "", err
	case len(others) < 2:
		return "the log still needs the NATS server of " + name + ", because a NATS cluster has at least two", nil
	}
	if err := m.conn.RemoveServer(ctx, gone.Server); err != nil && !errors.Is(err, nats.ErrNoServer) {
		return fmt.Sprintf("its NATS server may still count towards the majority (%v): run `routectl cluster remove %s` again",
			err, gone.Server), nil
	}
	if name != m.self.Name && !m.awaitReplicas(ctx, gone.Server, len(others)) {
		return "its copy of the log is not replaced yet: stop no other member until fingerpost_cluster_log_replicas is back", nil
	}
	return "", nil
}

// awaitReplicas waits until the log has all its copies, or one at each remaining server, and no
// copy at the removed server. Until then another failure would lose the majority.
func (m *Member) awaitReplicas(ctx context.Context, gone string, servers int) bool {
	for tick := time.Tick(retryInterval); ctx.Err() == nil; <-tick {
		attempt, cancel := m.requestContext()
		replaced := m.log.IsReplicatedWithout(attempt, gone, servers)
		cancel()
		if replaced {
			return true
		}
	}
	return false
}

// Leave prepares the state directory of a former member for standalone use. After a crash the
// routing table may lack the last edits, because only the shared table is synced.
func Leave(state string, log *slog.Logger) error {
	if _, err := os.Stat(Directory(state)); err != nil {
		return nil
	}
	table, err := routetable.Open(state, log)
	if err != nil {
		return err
	}
	if table.Snapshot().IsMirror() {
		log.Warn("cluster: this router is no longer a member, and runs standalone with its current table")
		var m *Member
		if m, err = Open(admin.New(table, admin.Options{}), Options{State: state, Log: log}); err == nil {
			err = m.Close()
		}
	}
	return errors.Join(err, table.Close())
}
