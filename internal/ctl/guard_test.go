package ctl

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

const earlierFile = "MAIN --> amqp://old ; mode=link\nother --> null\n"

// adviceIn returns the table lines and the commands of a refusal.
func adviceIn(refusal string) (lines string, commands [][]string) {
	for line := range strings.Lines(refusal) {
		if words, isCommand := strings.CutPrefix(line, "  routectl "); isCommand {
			commands = append(commands, strings.Fields(words))
		} else if strings.HasPrefix(line, "  ") {
			lines += line
		}
	}
	return lines, commands
}

func TestOnlyAMoveUndoesAMove(t *testing.T) {
	for name, flags := range map[string][]string{"after a move": nil, "during a move": {"--timeout", "10s"}} {
		begin := func(t *testing.T, m *movingRouter) (refusal string) {
			m.backlog = 50
			m.move(flags...)
			revision := m.core.Table().Revision()
			refusal = runOn(m, earlierFile, "load", "-")
			wantParts(t, "the load", refusal, `load: only a move undoes a move | "orders" | --force`)
			if got := runOn(m, earlierFile, "load", "-", "--dry-run"); got != refusal {
				t.Errorf("the dry run says:\n%s", got)
			}
			wantParts(t, "the merge", runOn(m, "orders --> amqp://new/orders ; mode=link-senders ; pick=first\norders --> amqp://x ; mode=link-senders ; pick=first", "load", "-", "--merge"), "only a move")
			wantParts(t, "the rollback", runOn(m, "", "rollback", "1"), "rollback: only a move | routectl move orders amqp://old")
			wantParts(t, "its dry run", runOn(m, "", "rollback", "1", "--dry-run"), "only a move")
			if m.core.Table().Revision() != revision {
				t.Errorf("the table has changed:\n%s", tableText(m.core))
			}
			return refusal
		}
		inBubble(t, name+", the file loads with the printed lines", func(t *testing.T, m *movingRouter) {
			lines, _ := adviceIn(begin(t, m))
			wantParts(t, "the load", runOn(m, earlierFile+lines, "load", "-"), "1 added (revision")
		})
		inBubble(t, name+", the file loads after the printed move", func(t *testing.T, m *movingRouter) {
			_, commands := adviceIn(begin(t, m))
			var said strings.Builder
			r := &run{management: m, env: Env{Stdout: &said, Stderr: &said, Getenv: func(string) string { return "" }}}
			if len(commands) != 1 || r.run(t.Context(), append(commands[0], "--observed", "0s", "--timeout", "5m")) != 0 {
				t.Fatalf("%q: %s", commands, &said)
			}
			wantParts(t, "the load", runOn(m, earlierFile, "load", "-"), "1 added, 1 removed")
		})
		inBubble(t, name+", force overrides, and the history says so", func(t *testing.T, m *movingRouter) {
			begin(t, m)
			wantParts(t, "the rollback", runOn(m, "", "rollback", "1", "--force", "--dry-run"), "removed")
			wantParts(t, "the load", runOn(m, earlierFile, "load", "-", "--force"), "1 added")
			wantParts(t, "the history", runOn(m, "", "history", "--limit", "1"), "--force")
		})
		inBubble(t, name+", an operator with an edit list is held too", func(t *testing.T, m *movingRouter) {
			begin(t, m)
			m.as.Scope, _ = routetable.NewScope([]string{"o*"}, nil)
			wantParts(t, "the load", runOn(m, "other --> null", "load", "-"), "only a move")
			m.as.Scope, _ = routetable.NewScope([]string{"other"}, nil)
			wantParts(t, "another team's load", runOn(m, "other --> null", "load", "-"), "1 added (revision")
		})
	}
	inBubble(t, "a move warns of a router without a state directory", func(t *testing.T, m *movingRouter) {
		stdout, stderr, _ := m.move("--dry-run")
		wantParts(t, "the plan", stdout+stderr, "warning: the router has no state directory")
	})
}

func TestALoadWarnsWhenAHomeLosesThePrefixesOfClassic(t *testing.T) {
	const home, note = "MAIN --> amqp://new ; mode=link", ` ; note="prefixes queue:// topic://; retired amqp://old"`
	const warning = `warning: the home MAIN loses the note "prefixes queue:// topic://"`
	router := newCoreCaller(t, access.RoleOperator)
	admin.AddHome(router.core, "MAIN")
	for _, step := range []struct {
		file  string
		flags []string
		warns bool
	}{
		{home + note, nil, false},
		{home + ` ; note="prefixes queue:// topic://"`, nil, false},
		{home, []string{"--dry-run"}, true},
		{home, nil, true},
		{home + ` ; note=ours`, nil, false},
	} {
		got := runOn(router, step.file, append([]string{"load", "-"}, step.flags...)...)
		if strings.Contains(got, warning) != step.warns || strings.Contains(got, "routectl:") {
			t.Errorf("load %v of %s: got %s", step.flags, step.file, got)
		}
	}
}
