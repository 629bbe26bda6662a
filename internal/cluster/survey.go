package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

const topicReport = "report"

// A survey waits surveyTimeout for members on the roster, and strangerWait for routers that may not
// be on it.
const (
	surveyTimeout = 1500 * time.Millisecond
	strangerWait  = 300 * time.Millisecond
)

// question says what a report should have besides the state. Unlike entries, questions and reports
// may have fields that the reader does not know.
type question struct {
	Checksum bool   `cbor:"1,keyasint,omitempty"`
	Entities string `cbor:"2,keyasint,omitempty"` // a type whose provider is an admin.Local

	// Applied is the asker's position. A member that is slightly behind waits briefly to reach it
	// before answering.
	Applied uint64 `cbor:"3,keyasint,omitempty"`

	// Compare asks for the list of members, and whether the table has the asker's last edit.
	Compare  bool   `cbor:"4,keyasint,omitempty"`
	Revision uint64 `cbor:"5,keyasint,omitempty"`
	EditedAt int64  `cbor:"6,keyasint,omitempty"`

	// A question with a Subject is one of admin.AskMembers, and wants no report; see questions.go.
	Subject string `cbor:"7,keyasint,omitempty"`
	Data    []byte `cbor:"8,keyasint,omitempty"`
	Asker   string `cbor:"9,keyasint,omitempty"` // the asker's Member.instance
}

// Report is a router's description of its own state.
type Report struct {
	Peer     `cbor:"1,keyasint"`
	Status   `cbor:"2,keyasint"`
	Instance string `cbor:"3,keyasint"`
	Revision uint64 `cbor:"5,keyasint"`
	Checksum string `cbor:"6,keyasint"` // checksum of the shared table

	EditedAt int64 `cbor:"7,keyasint"` // see editedAt

	Entities []admin.Entity `cbor:"8,keyasint,omitempty"`

	Roster         roster `cbor:"9,keyasint"`            // has Members only for question.Compare
	HasAskersEdits bool   `cbor:"10,keyasint,omitempty"` // see question.Compare
	// Disputes is set if the router has applied entries and cannot follow the log.
	Disputes  bool `cbor:"11,keyasint,omitempty"`
	Reseeding bool `cbor:"12,keyasint,omitempty"`

	// the newest route format that it reads; see format.go
	FormatVersion uint32 `cbor:"13,keyasint,omitempty"`

	Routing *Routing `cbor:"14,keyasint,omitempty"` // nil from a silent member

	// These hold the parts of Status.Reason and Status.Warning.
	Cause    problem.Finding `cbor:"15,keyasint"`
	Warnings []Warning       `cbor:"16,keyasint,omitempty"`
}

func (r *Report) setState(state State, cause problem.Finding) {
	r.State = state
	r.Cause = cause
	r.Reason = cause.String()
}

func (r *Report) setWarnings(all []Warning) {
	r.Warnings = all
	r.Warning = wordWarnings(all)
}

// warn puts a warning before the others.
func (r *Report) warn(f problem.Finding) {
	r.setWarnings(slices.Insert(r.Warnings, 0, Warning{Finding: f}))
}

// findings says why the member takes no edits, or else what its warnings are.
func (r *Report) findings() (all []problem.Finding) {
	if r.State != StateOK {
		return []problem.Finding{r.Cause}
	}
	for _, w := range r.Warnings {
		all = append(all, w.Finding)
	}
	return all
}

// editedAt returns when a revision was made, in nanoseconds since 1970, or 0. This distinguishes
// two tables with the same revision without reading their routes.
func editedAt(t *routetable.Table, revision uint64) int64 {
	if last := t.History(revision+1, 1); len(last) > 0 {
		return last[0].At.UnixNano()
	}
	return 0
}

// checksumCache saves reading all routes again while the table has not changed.
type checksumCache struct {
	mu         sync.Mutex
	generation uint64
	checksum   string
}

func (c *checksumCache) of(s *routetable.Snapshot) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.checksum == "" || c.generation != s.Generation() {
		c.generation = s.Generation()
		c.checksum = s.Checksum()
	}
	return c.checksum
}

func (m *Member) report(q question) Report {
	m.mu.Lock()
	r := Report{
		Peer:          m.self,
		Status:        m.status,
		Instance:      m.instance,
		Roster:        m.roster,
		Reseeding:     m.reseeding,
		FormatVersion: routetable.LatestFormatVersion(),
		Cause:         cmp.Or(findingOf(m.cause), problem.Finding{Reason: m.status.Reason}), // No error explains the first state.
		Warnings:      m.ownWarnings(),
	}
	r.Disputes = r.State == StateDiverged && r.Applied > 0 && !m.disputed
	m.mu.Unlock()
	m.reportRouting(&r)
	if q.Compare {
		r.HasAskersEdits, _ = hasEdit(m.shared, q.Revision, q.EditedAt)
	} else {
		r.Roster.Members = nil
	}
	if p, ok := m.core.Provider(q.Entities).(admin.Local); ok {
		r.Entities = p.ListLocal()
	}
	s := m.shared.Snapshot()
	r.Revision = s.Revision()
	r.EditedAt = editedAt(m.shared, s.Revision())
	if q.Checksum {
		r.Checksum = m.checksums.of(s)
	}
	return r
}

func (m *Member) answerReport(data []byte) []byte {
	var q question
	if cbor.Unmarshal(data, &q) != nil || q.Subject != "" {
		return nil
	}
	m.awaitPosition(q.Applied)
	return marshal(m.report(q))
}

// awaitPosition waits briefly until this member has applied as much of the log as the asker.
func (m *Member) awaitPosition(applied uint64) {
	const step = 2 * time.Millisecond
	for end := time.Now().Add(surveyTimeout / 3); time.Now().Before(end); time.Sleep(step) {
		if s := m.Status(); s.State != StateOK || s.Applied >= applied {
			return
		}
	}
}

// survey returns the reports of the routers that answer, starting with this router's. It ends when
// all members have answered. If strangers is set, it waits at least strangerWait for routers that
// are not on the roster.
func (m *Member) survey(q question, strangers bool) []Report {
	reports := []Report{m.report(q)}
	q.Applied = reports[0].Applied
	q.Revision = reports[0].Revision
	q.EditedAt = reports[0].EditedAt
	silent := slices.DeleteFunc(m.members(), func(p Peer) bool { return p == m.self })
	ctx, cancel := context.WithTimeout(m.ctx, surveyTimeout)
	defer cancel()
	earliest := time.Now()
	if strangers {
		earliest = earliest.Add(strangerWait)
	}
	var end *time.Timer
	endIfComplete := func() {
		if len(silent) == 0 && end == nil {
			end = time.AfterFunc(time.Until(earliest), cancel)
		}
	}
	endIfComplete()
	m.log.Ask(ctx, topicReport, marshal(q), func(data []byte) {
		var r Report
		if cbor.Unmarshal(data, &r) == nil && r.Instance != m.instance {
			reports = append(reports, r)
			m.noteRevision(r.NodeID, r.Revision)
			silent = slices.DeleteFunc(silent, func(p Peer) bool { return p.NodeID == r.NodeID })
			endIfComplete()
		}
	})
	return reports
}

func (m *Member) members() []Peer {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.roster.Members)
}

// Reports returns a report of each member and of each other router that answers, in the order of their
// names. Another router that was removed, and knows it, is left out.
func (m *Member) Reports() []Report {
	answers := m.survey(question{Checksum: true}, true)
	m.mu.Lock()
	own := m.roster
	m.mu.Unlock()
	isListed := own.lists(m.self.NodeID) || own.hasRemoved(m.self.NodeID)
	if !isListed {
		answers[0].warn(problem.Finding{Reason: "it has not joined, so its list of the members may be incomplete; it also shows the routers that answer through NATS"})
	}
	reports := m.reportMembers(answers)
	warnOfSettings(reports)
	explainStopping(reports)
	warnOfRelayDomains(reports)
	for _, r := range answers {
		isShown := slices.ContainsFunc(reports, func(shown Report) bool { return shown.Instance == r.Instance })
		if isShown || (r.State == StateRemoved && own.hasRemoved(r.NodeID)) {
			continue
		}
		if isListed {
			r.warn(problem.Finding{Reason: fmt.Sprintf("the router at %s answers, and is not on %s's list of the members", r.Advertise, m.self.Name)})
		}
		reports = append(reports, r)
	}
	slices.SortStableFunc(reports, func(a, b Report) int { return strings.Compare(a.Name, b.Name) })
	return reports
}

// Gather implements admin.Log.
func (m *Member) Gather(kind string) map[string][]admin.Entity {
	select {
	case <-m.started:
	case <-m.ctx.Done():
		return nil
	}
	all := map[string][]admin.Entity{}
	for _, r := range m.reportMembers(m.survey(question{Entities: kind}, false)) {
		all[r.Name] = r.Entities
	}
	return all
}

// reportMembers returns a report of each member, and then this router's if it is not a member.
func (m *Member) reportMembers(answers []Report) []Report {
	var reports []Report
	for _, p := range m.members() {
		r := m.reportSilent(p, answers)
		if i := slices.IndexFunc(answers, func(r Report) bool { return r.Name == p.Name && r.NodeID == p.NodeID }); i >= 0 {
			r = answers[i]
		}
		reports = append(reports, r)
	}
	if !slices.ContainsFunc(reports, func(r Report) bool { return r.Instance == m.instance }) {
		reports = append(reports, answers[0])
	}
	return reports
}

// reportSilent describes a member that does not answer.
func (m *Member) reportSilent(p Peer, answers []Report) Report {
	revision, known := m.lastKnownRevision(p)
	r := Report{Peer: p, Revision: revision}
	if slices.ContainsFunc(answers, func(other Report) bool { return other.Routing.sawShutdown(p.Name) }) {
		r.setState(StateShutDown, problem.Finding{Reason: problem.ReasonShutDown})
		return r
	}
	r.setState(StateUnreachable, problem.Finding{Reason: "it does not answer through NATS"})
	if known { // Only the list of members shows a revision.
		r.Reason += "; its revision is the last one that it has reported"
	} else {
		r.Reason += "; its revision is not known"
	}
	return r
}
