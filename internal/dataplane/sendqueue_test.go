package dataplane_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// A message is named by its link and its priority, if it has one.
func TestPriorityOvertakesOtherLinks(t *testing.T) {
	for _, c := range []struct{ sent, want string }{
		{"a a b9", "b9 a a"},
		{"a1 a9", "a1 a9"},
		{"b1 a1 a0 b9", "b1 b9 a1 a0"},
		{"a3 b c4 d5", "d5 b c4 a3"},
		{"a9 b255", "a9 b255"},
	} {
		t.Run(c.sent, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			to, links := r.recv("q"), map[byte]*manualClient{}
			for i, name := range strings.Fields(c.sent) {
				m := &wire.Message{Data: [][]byte{[]byte(name)}}
				if p, err := strconv.Atoi(name[1:]); err == nil {
					m.Header = &wire.Header{Priority: uint8(p), HasPriority: true}
				}
				if links[name[0]] == nil {
					links[name[0]] = r.send("q")
				}
				links[name[0]].put(m, true)
				r.until("it waits", func() bool {
					return slices.ContainsFunc(r.node.Links(), func(l dataplane.Link) bool { return l.Depth == i+1 })
				})
			}
			to.credit(10)
			var got []string
			for i := range strings.Fields(c.sent) {
				got = append(got, string(to.message(i).message.Data[0]))
			}
			if got := strings.Join(got, " "); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}
