package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// After a log is lost or shortened, one revision number can mean different edits at different
// routers. So routers compare histories. A table has another table's edits if its history lists
// that table's last edit, with the same time. Losing an entry that changes neither the table nor
// the roster does not count as a loss.

// hasEdit reports whether a table has the edit that made a revision at another router, and thus all
// earlier ones. known is false if one of the histories no longer lists that revision.
func hasEdit(t *routetable.Table, revision uint64, at int64) (has, known bool) {
	if revision == 0 || revision > t.Revision() {
		return revision == 0, true
	}
	own := editedAt(t, revision)
	known = own != 0 && at != 0
	return known && own == at, known
}

// missedChanges describes the removals and returns of members that other has recorded and r has
// not.
func (r roster) missedChanges(other roster) (missed []string) {
	for _, id := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(other.Removed, other.Returned)))) {
		isForgotten := len(r.Removed) == maxRemoved && !r.lists(id) && !r.hasRemoved(id)
		if other.moves(id) <= r.moves(id) || isForgotten {
			continue
		}
		name := "node " + id
		for _, p := range slices.Concat(r.Members, other.Members) {
			if p.NodeID == id {
				name = p.Name
			}
		}
		if other.hasRemoved(id) {
			missed = append(missed, "the removal of "+name)
		} else {
			missed = append(missed, "the return of "+name)
		}
	}
	return missed
}

// missedJoins describes the joins that other has recorded and r has not. It leaves out the routers
// that answer, because they rejoin by themselves.
func (r roster) missedJoins(other roster, answers []Report) (missed []string) {
	for _, p := range other.Members {
		if !r.lists(p.NodeID) && !r.hasRemoved(p.NodeID) && !slices.ContainsFunc(answers, func(a Report) bool { return a.conflictsWith(p) }) {
			missed = append(missed, "the join of "+p.Name)
		}
	}
	return missed
}

func editsUpTo(revision uint64) string { return fmt.Sprintf("edits up to its revision %d", revision) }

// lossAt describes what the router behind report r would lose by adopting this member's table and
// roster.
func (m *Member) lossAt(r Report, answers []Report) (lost []string) {
	own := m.replica.roster
	followsToo := m.followsLog() && r.State == StateOK && r.Roster.Log == own.Log && r.Applied <= m.replica.position.Seq
	if r.Instance == m.instance || r.Applied == 0 || own.hasRemoved(r.NodeID) || followsToo {
		return nil
	}
	switch has, known := hasEdit(m.shared, r.Revision, r.EditedAt); {
	case known && !has:
		lost = append(lost, editsUpTo(r.Revision))
	case !known && r.Checksum != m.checksums.of(m.shared.Snapshot()):
		lost = append(lost, fmt.Sprintf("its table of revision %d, which is too old to compare by the history", r.Revision))
	}
	return slices.Concat(lost, own.missedChanges(r.Roster), own.missedJoins(r.Roster, answers))
}

// refuseLoss returns an error that lists what each router would lose by a reseed at this member, or
// nil. answers are the reports for a question with Compare set, and the first is this member's.
func (m *Member) refuseLoss(answers []Report) error {
	var losses, forked []string
	var best Report
	for _, r := range answers {
		lost := m.lossAt(r, answers)
		if len(lost) == 0 {
			continue
		}
		losses = append(losses, r.Name+" would lose "+strings.Join(lost, " and "))
		own := m.replica.roster
		hasAll := r.HasAskersEdits && answers[0].Revision == m.shared.Revision() &&
			len(r.Roster.missedChanges(own))+len(r.Roster.missedJoins(own, answers)) == 0
		if !hasAll {
			forked = append(forked, r.Name)
		} else if best.Name == "" || r.Revision > best.Revision || (r.Revision == best.Revision && r.Applied > best.Applied) {
			best = r
		}
	}
	if len(losses) == 0 {
		return nil
	}
	slices.Sort(losses)
	advice := fmt.Sprintf("%s has all that this router has: reseed there, or give --force to drop the rest", best.Name)
	if len(forked) > 0 {
		advice = fmt.Sprintf("this router and %s each have changes of their own, so a reseed at either drops some: save the routes of both with "+
			"`routectl store FILE`, reseed with --force at the one whose table is to stay, and add the other's with `routectl load --merge FILE`", slices.Min(forked))
	}
	return admin.Refuse(admin.StatusConflict, "the log is not reseeded: %s; %s", strings.Join(losses, "; "), advice)
}
