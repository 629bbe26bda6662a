//go:build heavy

package ctl

import (
	"regexp"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
)

func TestALargeLoadIsAnsweredAlikeByOldAndNewRouters(t *testing.T) {
	t.Parallel()
	for _, x := range []struct{ tail, flag, want string }{
		{"", "--merge", "300 added (revision 1)\n"},
		{"", "--dry-run", "300 added"},
		{"x --> amqp://h ; weight=0\n", "--merge=false", "line 602: x --> amqp://h: weight 0 counts as 1"},
		{"x --> amqp://h:port\n", "--merge=false", "routectl: load: standard input: line 602, column 7: "},
		{"x --> route:x\n", "--merge=false", "routectl: load: standard input: line 602, column 1: address: the names form a loop"},
	} {
		current, released := newCoreCaller(t, access.RoleAdmin), rowsOnlyRouter{newCoreCaller(t, access.RoleAdmin)}
		got, old := runOn(current, largeTable()+x.tail, "load", "-", x.flag), runOn(released, largeTable()+x.tail, "load", "-", x.flag)
		if !strings.Contains(got, x.want) || withoutLines(got) != withoutLines(old) {
			t.Errorf("%q %s: got %q, and from an old router %q; want %q", x.tail, x.flag, got, old, x.want)
		}
		if log := strings.Join(current.log, " "); !strings.HasPrefix(log, "LOAD-BEGIN LOAD-CHUNK LOAD-CHUNK") {
			t.Errorf("%q: got the requests %s", x.tail, log)
		}
		if log := strings.Join(released.log, " "); !strings.HasPrefix(log, "LOAD-BEGIN LOAD-ABORT") {
			t.Errorf("%q: an old router got the requests %s", x.tail, log)
		}
	}
}

// withoutLines removes the numbers of lines. A router that gets rewritten routes counts other lines.
func withoutLines(text string) string {
	return regexp.MustCompile(`line \d+`).ReplaceAllString(text, "")
}
