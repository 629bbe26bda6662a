package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

const topicReport = "report"

// A survey waits this long for a member on the roster, and for routers that may not be on it.
const (
	surveyTimeout = 1500 * time.Millisecond
	strangerWait  = 300 * time.Millisecond
)

// question says what a report should have besides the state. Unlike entries, questions and reports
// may have fields that the reader does not know.
type question struct {
	Checksum bool   `cbor:"1,keyasint,omitempty"`
	Entities string `cbor:"2,keyasint,omitempty"` // a type whose provider is an admin.Local

	// Applied is the asker's position. A member that is about to reach it answers when it has.
	Applied uint64 `cbor:"3,keyasint,omitempty"`
}

// Report is what a router says of itself.
type Report struct {
	Peer     `cbor:"1,keyasint"`
	Status   `cbor:"2,keyasint"`
	Instance string `cbor:"3,keyasint"`
	Epoch    uint64 `cbor:"4,keyasint"`
	Revision uint64 `cbor:"5,keyasint"`
	Checksum string `cbor:"6,keyasint"` // of the shared table

	Entities []admin.Entity `cbor:"7,keyasint,omitempty"`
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
		c.generation, c.checksum = s.Generation(), s.Checksum()
	}
	return c.checksum
}

func (m *Member) report(q question) Report {
	m.mu.Lock()
	r := Report{Peer: m.self, Status: m.status, Instance: m.instance, Epoch: m.roster.Epoch}
	m.mu.Unlock()
	if p, ok := m.core.Provider(q.Entities).(admin.Local); ok {
		r.Entities = p.ListLocal()
	}
	s := m.shared.Snapshot()
	if r.Revision = s.Revision(); q.Checksum {
		r.Checksum = m.checksums.of(s)
	}
	return r
}

func (m *Member) answerReport(data []byte) []byte {
	var q question
	if cbor.Unmarshal(data, &q) != nil {
		return nil
	}
	const step = 2 * time.Millisecond
	for end := time.Now().Add(surveyTimeout / 3); time.Now().Before(end); time.Sleep(step) {
		if s := m.Status(); s.State != StateOK || s.Applied >= q.Applied {
			break
		}
	}
	return marshal(m.report(q))
}

// survey returns the reports of the routers that answer, this one's first. It ends when all members
// have answered, and with strangers not before others have had time to.
func (m *Member) survey(q question, strangers bool) []Report {
	reports := []Report{m.report(q)}
	q.Applied = reports[0].Applied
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

// Reports returns a report of each member in the order of their names, and then this router's if it
// is not a member.
func (m *Member) Reports() []Report { return m.reports(question{Checksum: true}) }

// Gather implements admin.Log.
func (m *Member) Gather(kind string) map[string][]admin.Entity {
	select {
	case <-m.started:
	case <-m.ctx.Done():
		return nil
	}
	all := map[string][]admin.Entity{}
	for _, r := range m.reports(question{Entities: kind}) {
		all[r.Name] = r.Entities
	}
	return all
}

func (m *Member) reports(q question) []Report {
	answers := m.survey(q, false)
	var reports []Report
	for _, p := range m.members() {
		r := Report{Peer: p, Status: Status{State: StateUnreachable, Reason: "it does not answer through NATS"}}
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
