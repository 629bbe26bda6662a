package admin

import (
	"bytes"
	"encoding/gob"
)

// A member can put a question to the other members of its cluster. Questions and answers are encoded
// with gob, which keeps text that is not UTF-8, and skips fields that the reader does not know.

// Absence says why a member has given no answer. The zero value means that it has answered.
type Absence string

// These are the kinds of absence.
const (
	AbsenceSilent   Absence = "silent"
	AbsenceShutDown Absence = "shut-down" // it has announced its shutdown
	AbsenceOlder    Absence = "older"     // its release does not know the question
)

// Phrase returns what people read after the member's name.
func (a Absence) Phrase() string {
	switch a {
	case AbsenceShutDown:
		return "was shut down"
	case AbsenceOlder:
		return "runs an older release"
	}
	return "is " + string(a)
}

// MemberAnswer is one member's answer to a question, or its absence.
type MemberAnswer[A any] struct {
	Member  string
	NodeID  string
	Answer  A
	Absence Absence
}

// QuestionLog is a Log that can put questions to the members.
type QuestionLog interface {
	// Name returns this member's name.
	Name() string
	// AskOthers returns each other member's LocalAnswer, in the order of their names.
	AskOthers(subject string, question []byte) []MemberAnswer[[]byte]
}

// AnswerMembers sets how this router answers the other members' questions on a subject. It answers one
// question at a time, so answer must not wait for other members.
func AnswerMembers[Q, A any](c *Core, subject string, answer func(Q) A) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answerers[subject] = func(data []byte) []byte {
		var question Q
		if gob.NewDecoder(bytes.NewReader(data)).Decode(&question) != nil {
			return nil
		}
		return EncodeGob(answer(question))
	}
}

// LocalAnswer returns this router's answer to a question of AskMembers, or nil if it does not know the
// question.
func LocalAnswer(c *Core, subject string, question []byte) []byte {
	c.mu.Lock()
	answer := c.answerers[subject]
	c.mu.Unlock()
	if answer == nil {
		return nil
	}
	return answer(question)
}

// MemberName returns this router's name in its cluster, or "" outside a cluster.
func MemberName(c *Core) string {
	if log, ok := c.log.(QuestionLog); ok {
		return log.Name()
	}
	return ""
}

// AskMembers returns the answer of each other member, within 2 s. Outside a cluster it returns nil.
func AskMembers[Q, A any](c *Core, subject string, question Q) (all []MemberAnswer[A]) {
	log, ok := c.log.(QuestionLog)
	if !ok {
		return nil
	}
	for _, encoded := range log.AskOthers(subject, EncodeGob(question)) {
		x := MemberAnswer[A]{Member: encoded.Member, NodeID: encoded.NodeID, Absence: encoded.Absence}
		if x.Absence == "" && gob.NewDecoder(bytes.NewReader(encoded.Answer)).Decode(&x.Answer) != nil {
			x = MemberAnswer[A]{Member: encoded.Member, NodeID: encoded.NodeID, Absence: AbsenceSilent} // A piece was lost.
		}
		all = append(all, x)
	}
	return all
}

// EncodeGob returns nil for a type that gob cannot encode, such as a struct without exported fields.
func EncodeGob(value any) []byte {
	var encoded bytes.Buffer
	if gob.NewEncoder(&encoded).Encode(value) != nil {
		return nil
	}
	return encoded.Bytes()
}
