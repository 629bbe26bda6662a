package diagnosis

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
)

func TestASourceThatAnotherMemberRunsIsNoProblem(t *testing.T) {
	if got := judgeSource(admin.Entity{"state": "elsewhere"}); got.Severity != "" {
		t.Errorf("got %+v, want Severity %q", got, "")
	}
}

func TestOnlyAFindingsAdviceIsAdvice(t *testing.T) {
	found := problem.Finding{Reason: "a message was rejected", Error: "amqp:resource-locked: use of this queue is exclusive", Advice: "set a dead letter"}
	got := judgeSource(admin.Entity{"state": "paused", "findings": admin.FindingsAttribute(found)})
	if got.Finding() != found {
		t.Errorf("got %+v, want %+v", got.Finding(), found)
	}
	text := "line 3: run routectl clear\nand this"
	got = judgeFile(admin.Entity{"error": text, "findings": admin.FindingsAttribute(problem.Finding{Reason: text})})
	if got.Reason != text || got.Advice != "" {
		t.Errorf("got %+v, want the whole text as its reason, and no advice", got)
	}
}

func TestASourceWhoseMemberIsAwayRunsNowhere(t *testing.T) {
	sources := []admin.Entity{{"name": "jobs", "state": "elsewhere", "member": "a"}, {"name": "free", "state": "elsewhere", "member": ""}}
	for state, want := range map[string]int{"ok": 0, "no-quorum": 0, "shut-down": 1, "unreachable": 1, "none": 1} {
		members := []admin.Entity{{"name": "b", "state": "ok"}}
		if state != "none" {
			members = append(members, admin.Entity{"name": "a", "state": state})
		}
		got := orphanedSources(sources, members)
		if len(got) != want || (want == 1 && (got[0].Name != "jobs" || got[0].Severity != problem.SeverityError)) {
			t.Errorf("%s: got %+v, want %d errors for jobs", state, got, want)
		}
	}
}
