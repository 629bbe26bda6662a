package cluster

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

const topicAddresses = "addresses"

// addressesTimeout is the wait for a member's survey of addresses, which can be large and slow to build.
const addressesTimeout = 10 * time.Second

// addressQuestion asks the other members for their surveys.
type addressQuestion struct {
	Pattern []byte
	After   []byte
	Forgets bool
}

// localSurvey returns this member's part of a survey. If the question is refused, the part names no member.
func (m *Member) localSurvey(q addressQuestion) *survey.Report {
	part, _ := admin.LocalSurvey(m.core, survey.Query{Pattern: string(q.Pattern), After: string(q.After), Forgets: q.Forgets})
	return cmp.Or(part, &survey.Report{})
}

// Surveys implements admin.SurveyLog.
func (m *Member) Surveys(q survey.Query, own *survey.Report) []*survey.Report {
	parts := []*survey.Report{own}
	own.Members[0].Name = m.Name()
	others := m.others()
	if len(others) == 0 {
		return parts
	}
	// Only the members that answer at once get the long wait, or one that is down would delay each survey.
	reports := m.survey(question{}, false)
	reachable := slices.DeleteFunc(slices.Clone(others), func(p Peer) bool {
		return !slices.ContainsFunc(reports, func(r Report) bool { return r.NodeID == p.NodeID })
	})
	data := admin.EncodeGob(addressQuestion{Pattern: []byte(q.Pattern), After: []byte(q.After), Forgets: q.Forgets})
	answers := map[string][]byte{}
	for _, x := range m.ask(reachable, topicAddresses, data, addressesTimeout) {
		answers[x.NodeID] = x.Answer
	}
	for _, p := range others {
		part := &survey.Report{}
		err := gob.NewDecoder(bytes.NewReader(answers[p.NodeID])).Decode(part)
		if err != nil || len(part.Members) != 1 {
			revision, _ := m.lastKnownRevision(p)
			part = &survey.Report{Members: []survey.Member{{Revision: revision, ShutDown: m.sawShutdown(p.Name)}}}
		}
		part.Members[0].Name = p.Name
		parts = append(parts, part)
	}
	return parts
}
