package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
)

// A new member, or a member that was behind, cannot detect that the log has lost entries. Its edits
// would start a second history. So a member that cannot follow the log disputes it, by sending its
// report after every poll. Members that follow the log refuse edits while the disputing member has
// changes that they lack.

const topicDispute = "dispute"

// disputeTime is how long a dispute stays valid, so that a stopped router soon stops blocking
// edits.
const disputeTime = 5 * pollInterval

type dispute struct {
	Report
	heard time.Time
}

// followsLog reports whether the member has applied the log, even if another member disputes it.
func (m *Member) followsLog() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.status.State == StateOK || m.disputed
}

// tellDispute sends the member's report if it disputes the log, and once more when that has ended.
func (m *Member) tellDispute() {
	if state := m.Status().State; state == StateDiverged || (m.follower.disputes && !isTransient(state)) {
		r := m.report(question{})
		if r.Disputes || m.follower.disputes {
			m.log.Tell(topicDispute, marshal(r))
		}
		m.follower.disputes = r.Disputes
	}
}

func (m *Member) hearDispute(data []byte) []byte {
	var r Report
	if cbor.Unmarshal(data, &r) != nil || r.Instance == m.instance {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.disputes, func(_ string, d dispute) bool { return time.Since(d.heard) > disputeTime })
	_, before := m.disputes[r.NodeID]
	delete(m.disputes, r.NodeID)
	if r.Disputes {
		m.disputes[r.NodeID] = dispute{r, time.Now()}
	}
	if before != r.Disputes {
		wake.Signal(m.pollNow)
	}
	return nil
}

// askForDisputes collects the current disputes, so that a newly started router does not accept
// edits before the next reports arrive.
func (m *Member) askForDisputes() {
	ctx, cancel := context.WithTimeout(m.ctx, strangerWait)
	defer cancel()
	m.log.Ask(ctx, topicReport, marshal(question{}), func(data []byte) { m.hearDispute(data) })
}

// checkDisputes fails if a member has applied something that the log lacks. The caller has applied
// the whole log.
func (m *Member) checkDisputes() error {
	if !m.follower.askedForDisputes {
		m.follower.askedForDisputes = true
		m.askForDisputes()
	}
	m.mu.Lock()
	all := slices.Collect(maps.Values(m.disputes))
	m.mu.Unlock()
	slices.SortFunc(all, func(a, b dispute) int { return strings.Compare(a.Name, b.Name) })
	own := m.replica.roster
	for _, d := range all {
		isStale := time.Since(d.heard) > disputeTime
		isOverruled := own.Forced && d.Roster.Epoch < own.Epoch // by a forced reseed
		if isStale || isOverruled || own.hasRemoved(d.NodeID) {
			continue
		}
		lost := own.missedChanges(d.Roster)
		if has, known := hasEdit(m.shared, d.Revision, d.EditedAt); known && !has {
			lost = slices.Insert(lost, 0, editsUpTo(d.Revision))
		}
		followsOtherLog := d.Roster.Log != own.Log && d.Roster.Epoch >= own.Epoch
		if len(lost) == 0 && followsOtherLog {
			lost = []string{"the entries of another log"}
		}
		if len(lost) == 0 {
			continue
		}
		howToExclude := "stop it"
		if own.lists(d.NodeID) {
			howToExclude += ", or run `routectl cluster remove " + d.Name + "`"
		}
		return &stateError{
			state: StateDiverged, disputed: true,
			reason: fmt.Sprintf("the log lacks what member %s has applied (%s)", d.Name, strings.Join(lost, " and ")),
			advice: "run `routectl cluster reseed` at " + d.Name + ", which refuses if it would drop an edit; " +
				"to leave that member and its edits out of the cluster, " + howToExclude,
		}
	}
	return nil
}

// writeDespiteDispute is like write, but also works during a dispute. It is used to remove a
// member, which may be the disputing one.
func (m *Member) writeDespiteDispute(fill func(*entry) error) error {
	if m.Status().State == StateOK || !m.followsLog() {
		return m.write(fill)
	}
	return m.do(func() error {
		m.poll()
		if !m.followsLog() {
			return admin.Refuse(admin.StatusUnavailable, "nothing was changed: %s", m.Status().Reason)
		}
		defer m.poll()
		e := m.newEntry()
		if err := fill(e); err != nil {
			return err
		}
		switch err := m.appendNow(m.replica.roster.Log, e); {
		case errors.Is(err, nats.ErrDenied), errors.Is(err, nats.ErrUnavailable):
			return admin.Refuse(admin.StatusUnavailable, "nothing was changed: %v", err)
		case err != nil:
			return admin.Refuse(admin.StatusUnknown, "the outcome is unknown: %v: `routectl cluster status` shows it", err)
		}
		return nil
	})
}
