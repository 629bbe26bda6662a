package admin

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/recorded"
)

func TestReleasedMembersAreUnderstood(t *testing.T) {
	recorded.CheckSubject(t, subjectRoutes, new(Core).answerRoutes)
	recorded.CheckSubject(t, canarySubject, new(Core).readCanaryHere)
}
