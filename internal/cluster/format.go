package cluster

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// A member stops at a route with a column that its release does not know, and its table falls
// behind. So the first route that needs a new format version enters the log only when every member
// reports that it can read that version. Later routes need no such check, so a member that is down
// does not block them.

// commonFormatVersion can be read by every release that supports clusters. The first such release
// reports no version.
const commonFormatVersion = 3

// verdictLife lets the edits of a burst share one survey, and one pass over the table.
const verdictLife = time.Second

// verdict is the result of a check of a format.
type verdict struct {
	format routetable.Format
	err    error
	until  time.Time
}

// checkFormat refuses an edit whose routes some member may be unable to read.
func (m *Member) checkFormat(f routetable.Format) error {
	if f.Version <= commonFormatVersion {
		return nil
	}
	if v := m.verdict.Load(); v != nil && v.format == f && time.Now().Before(v.until) {
		return v.err
	}
	var err error
	if m.shared.Format().Version < f.Version {
		err = m.askForFormat(f)
	}
	m.verdict.Store(&verdict{f, err, time.Now().Add(verdictLife)})
	return err
}

func (m *Member) askForFormat(f routetable.Format) error {
	if err := m.checkFollowing(); err != nil {
		return err
	}
	reports := m.reportMembers(m.survey(question{}, false))
	if err := refuseOlder(reports, f); err != nil {
		return err
	}
	if i := slices.IndexFunc(reports, func(r Report) bool { return r.State.IsAbsent() }); i >= 0 {
		return admin.Refuse(admin.StatusUnavailable, "the edit is refused, and nothing was changed: the first route with the column %s "+
			"needs every member to confirm that it knows the column, and %[2]s does not answer: start it, or run `routectl cluster remove %[2]s`",
			f.Column, reports[i].Name)
	}
	return nil
}

// checkFollowing refuses while this router does not follow the log, because its roster may lack members.
func (m *Member) checkFollowing() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.status.State != StateOK {
		return m.refusal()
	}
	return nil
}

// refuseOlder returns an error if one of the reports is from a member that cannot read the format.
func refuseOlder(reports []Report, f routetable.Format) error {
	for _, r := range reports {
		if r.Applied > 0 && r.State != StateRemoved && max(r.FormatVersion, commonFormatVersion) < f.Version {
			return admin.Refuse(admin.StatusConflict, "member %s runs an older release, which does not know the column %s, "+
				"so nothing was changed: upgrade all members first", r.Name, f.Column)
		}
	}
	return nil
}
