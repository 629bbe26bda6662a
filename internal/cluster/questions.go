package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// The questions of admin.AskMembers are sent on the topic of reports. A release that does not know them
// answers with its report, so it is told from a silent member without a wait.

const pieceBytes = 512 << 10 // half of a NATS server's default message limit

// answerPiece is a part of a member's answer. A Report can be read as an answerPiece that has only Peer.
type answerPiece struct {
	Peer    Peer   `cbor:"1,keyasint"`
	Data    []byte `cbor:"100,keyasint,omitempty"`
	HasMore bool   `cbor:"101,keyasint,omitempty"`
}

// answerQuestions returns the handler of a subscription. Surveys of addresses have one, and the other
// questions another, so that a slow answer delays no report, and a survey no other question.
func (m *Member) answerQuestions(takesSurveys bool) func(data []byte, reply func([]byte)) {
	return func(data []byte, reply func([]byte)) {
		var q question
		if cbor.Unmarshal(data, &q) != nil || q.Subject == "" || q.Asker == m.instance || (q.Subject == topicAddresses) != takesSurveys {
			return
		}
		m.awaitPosition(q.Applied)
		rest := admin.LocalAnswer(m.core, q.Subject, q.Data)
		for len(rest) > pieceBytes {
			reply(marshal(answerPiece{Peer: m.self, Data: rest[:pieceBytes], HasMore: true}))
			rest = rest[pieceBytes:]
		}
		reply(marshal(answerPiece{Peer: m.self, Data: rest}))
	}
}

// Name implements admin.QuestionLog.
func (m *Member) Name() string { return m.options.Name }

// others returns the other members, once this one has started. It returns nil if this one stops first.
func (m *Member) others() []Peer {
	select {
	case <-m.started:
		return slices.DeleteFunc(m.members(), func(p Peer) bool { return p.NodeID == m.self.NodeID })
	case <-m.ctx.Done():
		return nil
	}
}

// AskOthers implements admin.QuestionLog.
func (m *Member) AskOthers(subject string, data []byte) []admin.MemberAnswer[[]byte] {
	answers := m.ask(m.others(), subject, data, surveyTimeout)
	for i, x := range answers {
		if x.Absence == admin.AbsenceSilent && m.sawShutdown(x.Member) {
			answers[i].Absence = admin.AbsenceShutDown
		}
	}
	return answers
}

// sawShutdown reports whether a member has announced its shutdown to this one, and has not returned.
func (m *Member) sawShutdown(member string) bool {
	return m.options.Routing != nil && new(m.options.Routing()).sawShutdown(member)
}

func (m *Member) ask(others []Peer, subject string, data []byte, timeout time.Duration) []admin.MemberAnswer[[]byte] {
	if len(others) == 0 {
		return nil
	}
	slices.SortFunc(others, func(a, b Peer) int { return strings.Compare(a.Name, b.Name) })
	answers := make([]admin.MemberAnswer[[]byte], len(others))
	for i, p := range others {
		answers[i] = admin.MemberAnswer[[]byte]{Member: p.Name, NodeID: p.NodeID, Absence: admin.AbsenceSilent}
	}
	ctx, cancel := context.WithTimeout(m.ctx, timeout)
	defer cancel()
	q := question{Applied: m.Status().Applied, Asker: m.instance, Subject: subject, Data: data}
	m.log.Ask(ctx, topicReport, marshal(q), func(data []byte) {
		var x answerPiece
		if cbor.Unmarshal(data, &x) != nil {
			return
		}
		if i := slices.IndexFunc(others, func(p Peer) bool { return p.NodeID == x.Peer.NodeID }); i >= 0 {
			addPiece(&answers[i], x)
		}
		if !slices.ContainsFunc(answers, func(a admin.MemberAnswer[[]byte]) bool { return a.Absence == admin.AbsenceSilent }) {
			cancel()
		}
	})
	return answers
}

func addPiece(a *admin.MemberAnswer[[]byte], x answerPiece) {
	a.Answer = append(a.Answer, x.Data...)
	switch {
	case x.HasMore:
	case len(a.Answer) == 0:
		a.Absence = admin.AbsenceOlder
	default:
		a.Absence = ""
	}
}
