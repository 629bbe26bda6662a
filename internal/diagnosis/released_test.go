package diagnosis

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/recorded"
)

func TestReleasedMembersAreUnderstood(t *testing.T) {
	recorded.CheckSubject(t, subjectProblems, new(Finder).answerMember)
	recorded.CheckSubject(t, subjectRecord, new(Finder).answerRecord)
}
