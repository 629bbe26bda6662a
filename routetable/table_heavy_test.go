//go:build heavy

package routetable

import (
	"fmt"
	"strings"
	"testing"
)

func TestStoreRefusesWhatLoadWould(t *testing.T) {
	for _, c := range []struct {
		routes, noteBytes int
		want              string
	}{{MaxYAMLRows + 1, 0, tooManyRoutes}, {300, 60 << 10, yamlTooLong}} {
		table, routes := New(), make([]Route, c.routes)
		for i := range routes {
			routes[i] = NewRoute(fmt.Sprint("a", i), NullAddress)
			routes[i].Note = strings.Repeat(" ", c.noteBytes)
		}
		must(t)(table.Apply(Op{Verb: VerbLoad, Routes: routes}))
		var text strings.Builder
		if err := table.Store(&text); err == nil || !strings.Contains(err.Error(), c.want) || text.Len() > 0 {
			t.Errorf("%d routes: got %v and %d bytes, want %q", c.routes, err, text.Len(), c.want)
		}
	}
}
