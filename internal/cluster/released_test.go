package cluster

import (
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/recorded"
)

func TestReleasedMembersAreUnderstood(t *testing.T) {
	asCBOR := recorded.Format{Name: "cbor", Marshal: cbor.Marshal, Unmarshal: cbor.Unmarshal}
	recorded.Check[Report](t, topicReport+"-answer", asCBOR)
	recorded.Check[revisionNotice](t, topicRevision+"-notice", asCBOR)
	recorded.Check[claim](t, topicClaim+"-notice", asCBOR)

	recorded.CheckSubject(t, topicAddresses, new(Member).localSurvey)
	recorded.CheckSubject(t, topicClients, new(Member).localClients)

	// These two carry every question and answer of admin.AskMembers.
	recorded.Check[question](t, topicReport+"-question", asCBOR)
	recorded.Check[answerPiece](t, topicReport+"-piece", asCBOR)
}
