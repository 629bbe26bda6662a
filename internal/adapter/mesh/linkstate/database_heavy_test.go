//go:build heavy

package linkstate

import (
	"maps"
	"slices"
	"testing"
)

// The graphs that people draw, and a command on each of 50 routers: handled once by each, and the frames that it takes.
func TestFloodOnFiftyRouters(t *testing.T) {
	const n = 50
	graphs := map[string]func(m *model){
		"line": func(m *model) {
			for i := range n - 1 {
				m.connect(i, i+1)
			}
		},
		"ring": func(m *model) {
			for i := range n {
				m.connect(i, (i+1)%n)
			}
		},
		"full": func(m *model) {
			for i := range n {
				for j := range i {
					m.connect(i, j)
				}
			}
		},
		"random": func(m *model) {
			for i := 1; i < n; i++ {
				m.connect(i, i*31%i)
				m.connect(i, i*17%n)
			}
		},
	}
	for _, name := range slices.Sorted(maps.Keys(graphs)) {
		m := newModel(n)
		m.quiet = true // who is linked to whom is known to all
		graphs[name](m)
		m.quiet = false
		for _, db := range m.databases {
			own := slices.DeleteFunc(db.All(), func(ad Advertisement) bool { return ad.Origin != db.self })
			for _, b := range m.databases {
				b.Receive(own)
			}
		}
		m.tell(0, Key{Topic, "news"}, true)
		m.settle()
		for i := 1; i < n; i++ {
			if m.handled[i] != 1 {
				t.Errorf("%s: router %d handles it %d times", name, i, m.handled[i])
			}
		}
		took := m.publish(n/2, Key{Topic, "news"})
		if took[0] != 1 {
			t.Errorf("%s: the publish reaches its subscriber %d times", name, took[0])
		}
		t.Logf("%s of %d routers: %d links, %d frames", name, n, len(m.links)/2, m.frames)
		if m.frames > len(m.links) {
			t.Errorf("%s: %d frames on %d links", name, m.frames, len(m.links)/2)
		}
	}
}
