package cluster

import (
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/recorded"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

func TestReleasedMembersAreUnderstood(t *testing.T) {
	asCBOR := recorded.Format{Name: "cbor", Marshal: cbor.Marshal, Unmarshal: cbor.Unmarshal}
	recorded.Check[addressQuestion](t, topicAddresses+"-question", asCBOR)
	recorded.Check[piece](t, topicAddresses+"-piece", asCBOR)
	recorded.Check[survey.Report](t, topicAddresses+"-answer", recorded.Gob())

	// These two carry every question and answer of admin.AskMembers.
	recorded.Check[question](t, topicReport+"-question", asCBOR)
	recorded.Check[answerPiece](t, topicReport+"-piece", asCBOR)
}
