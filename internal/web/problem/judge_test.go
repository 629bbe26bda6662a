package problem

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
)

func TestASourceThatAnotherMemberRunsIsNoProblem(t *testing.T) {
	if got := judgeSource(admin.Entity{"state": "elsewhere"}); got.Severity != "" {
		t.Errorf("got %+v, want Severity %q", got, "")
	}
}
