package linkstate

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// model is a mesh in memory: routers with a database each, and links that carry advertisements in order.
type model struct {
	databases []*Database
	links     map[[2]int][][]Advertisement // what is on its way from the first to the second
	frames    int
	quiet     bool        // nothing is sent
	handled   map[int]int // fresh advertisements, by router
}

func newModel(n int) *model {
	m := &model{links: map[[2]int][][]Advertisement{}, handled: map[int]int{}}
	for i := range n {
		m.databases = append(m.databases, New(uint64(1)<<63|uint64(i*7919%n+1)))
	}
	return m
}

func (m *model) neighbours(i int) (list []int) {
	for l := range m.links {
		if l[0] == i {
			list = append(list, l[1])
		}
	}
	slices.Sort(list)
	return list
}

func (m *model) send(from int, to []int, but int, list []Advertisement) {
	for _, j := range to {
		if j != but && len(list) > 0 && !m.quiet {
			m.links[[2]int{from, j}] = append(m.links[[2]int{from, j}], list)
			m.frames++
		}
	}
}

func (m *model) tell(i int, key Key, alive bool) {
	if ad, ok := m.databases[i].Advertise(key, alive); ok {
		m.send(i, m.neighbours(i), -1, []Advertisement{ad})
	}
}

// connect links two routers: each tells all it knows to the other, and of the link to all.
func (m *model) connect(i, j int) {
	if _, there := m.links[[2]int{i, j}]; there || i == j {
		return
	}
	m.links[[2]int{i, j}], m.links[[2]int{j, i}] = nil, nil
	for _, e := range [][2]int{{i, j}, {j, i}} {
		m.send(e[0], []int{e[1]}, -1, m.databases[e[0]].All())
		m.tell(e[0], Key{Link, FormatID(m.databases[e[1]].self)}, true)
	}
}

// cut ends a link, and what is on its way by it is lost.
func (m *model) cut(i, j int) {
	if _, there := m.links[[2]int{i, j}]; !there {
		return
	}
	delete(m.links, [2]int{i, j})
	delete(m.links, [2]int{j, i})
	for _, e := range [][2]int{{i, j}, {j, i}} {
		m.tell(e[0], Key{Link, FormatID(m.databases[e[1]].self)}, false)
	}
}

// step delivers what the nth busy link carries first; false where nothing is on its way.
func (m *model) step(n int) bool {
	var busy [][2]int
	for l, queue := range m.links {
		if len(queue) > 0 {
			busy = append(busy, l)
		}
	}
	if len(busy) == 0 {
		return false
	}
	slices.SortFunc(busy, func(a, b [2]int) int { return slices.Compare(a[:], b[:]) })
	l := busy[n%len(busy)]
	list := m.links[l][0]
	m.links[l] = m.links[l][1:]
	fresh := m.databases[l[1]].Receive(list)
	m.handled[l[1]] += len(fresh)
	m.send(l[1], m.neighbours(l[1]), l[0], fresh)
	return true
}

func (m *model) settle() {
	for m.step(0) {
	}
}

// reachable are the routers on the same side as i.
func (m *model) reachable(i int) map[int]bool {
	seen := map[int]bool{i: true}
	for list := []int{i}; len(list) > 0; list = list[1:] {
		for _, j := range m.neighbours(list[0]) {
			if !seen[j] {
				seen[j] = true
				list = append(list, j)
			}
		}
	}
	return seen
}

// publish follows a publish from router i to who subscribes to a topic, as routers pass it on: to the neighbours on the ways to all who have the topic but the one it came
// by, and each router takes it once. It gives how often each router took it.
func (m *model) publish(i int, key Key) map[int]int {
	index := map[uint64]int{}
	for j, db := range m.databases {
		index[db.self] = j
	}
	took := map[int]int{}
	type hop struct{ at, from int }
	for queue := []hop{{i, -1}}; len(queue) > 0; queue = queue[1:] {
		h := queue[0]
		if took[h.at] > 0 {
			continue // its id is known
		}
		took[h.at]++
		db := m.databases[h.at]
		paths := db.Paths()
		next := map[int]bool{}
		for origin, path := range paths {
			if db.origins[origin][key].Alive {
				next[index[path.Via]] = true
			}
		}
		for j := range next {
			if j != h.from {
				queue = append(queue, hop{j, h.at})
			}
		}
	}
	return took
}

// check holds every router to what is true: it knows what everybody on its side has, and a publish reaches all who subscribe.
func (m *model) check(t *rapid.T, have map[int]map[Key]bool) {
	for i, db := range m.databases {
		side := m.reachable(i)
		paths := db.Paths()
		if len(paths) != len(side)-1 {
			t.Fatalf("router %d has ways to %d, and is connected to %d", i, len(paths), len(side)-1)
		}
		for j := range side {
			for _, topic := range []string{"a", "b"} {
				key := Key{Topic, topic}
				if got := m.databases[i].origins[m.databases[j].self][key].Alive; got != have[j][key] {
					t.Fatalf("router %d knows that %d has %s: %v, want %v", i, j, topic, got, have[j][key])
				}
			}
		}
		took := m.publish(i, Key{Topic, "a"})
		for j := range side {
			if have[j][Key{Topic, "a"}] && took[j] != 1 {
				t.Fatalf("a publish at %d reaches %d %d times", i, j, took[j])
			}
		}
	}
}

// On any graph, through partitions and rejoins, tables converge and every subscriber that is connected gets a publish once.
func TestDatabasesConverge(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(2, 7).Draw(t, "routers")
		m := newModel(n)
		have := map[int]map[Key]bool{}
		for i := range n {
			have[i] = map[Key]bool{}
		}
		router := rapid.IntRange(0, n-1)
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			i, j := router.Draw(t, "i"), router.Draw(t, "j")
			switch rapid.IntRange(0, 5).Draw(t, "what") {
			case 0, 1:
				m.connect(i, j)
			case 2:
				m.cut(i, j)
			case 3:
				key := Key{Topic, rapid.SampledFrom([]string{"a", "b"}).Draw(t, "topic")}
				have[i][key] = !have[i][key]
				m.tell(i, key, have[i][key])
			default:
				for range j + 1 {
					m.step(rapid.IntRange(0, 9).Draw(t, "link"))
				}
			}
		}
		m.settle()
		m.check(t, have)
	})
}

// Advertisements that are old, forged about ourselves, or too many change nothing.
func TestStaleForgedAndExcessAdvertisementsAreIgnored(t *testing.T) {
	db := New(1)
	key := Key{Topic, "x"}
	db.Advertise(key, true)
	if fresh := db.Receive([]Advertisement{{1, key, Version{99, false}}}); len(fresh) > 0 || !db.origins[1][key].Alive {
		t.Error("another tells us about ourselves")
	}
	db.Receive([]Advertisement{{2, key, Version{5, true}}})
	if fresh := db.Receive([]Advertisement{{2, key, Version{4, false}}, {2, key, Version{5, false}}}); len(fresh) > 0 || !db.origins[2][key].Alive {
		t.Error("old news are taken")
	}
	if fresh := db.Receive([]Advertisement{{2, key, Version{6, false}}}); len(fresh) != 1 || db.origins[2][key].Alive {
		t.Error("new ones are not")
	}
	db.weight = maxWeight
	if fresh := db.Receive([]Advertisement{{3, key, Version{1, true}}}); len(fresh) > 0 {
		t.Error("there is no end to what it takes")
	}
	if fresh := db.Receive([]Advertisement{{2, Key{Link, FormatID(1)}, Version{7, true}}}); len(fresh) > 0 || len(db.Paths()) > 0 {
		t.Error("a link that one end alone tells of is one")
	}
	for _, name := range []string{"", "x", "000000000000000g", "00000000000000001", fmt.Sprintf("%016X", 0xabcdef)} {
		if _, ok := ParseID(name); ok {
			t.Errorf("%q is a link", name)
		}
	}
	if mark, ok := ParseID(FormatID(0xfedcba9876543210)); !ok || mark != 0xfedcba9876543210 {
		t.Errorf("got %x", mark)
	}
}

// Topics that have come and gone leave nothing in a database, whether its router has heard all, or was away; and old advertisements do not bring them back.
func TestWithdrawnEntriesAreForgotten(t *testing.T) {
	db, near, away := New(1), New(2), New(3)
	db.Advertise(Key{Kind: Topic, Name: "stays"}, true)
	db.Advertise(Key{Kind: Topic, Name: "0"}, true)
	old := db.All()
	away.Receive(old)
	for i := range manyWithdrawn {
		db.Advertise(Key{Kind: Topic, Name: fmt.Sprint(i)}, true)
		db.Advertise(Key{Kind: Topic, Name: fmt.Sprint(i)}, false)
	}
	near.Receive(db.All())
	near.Receive(db.Refresh())
	away.Receive(near.All())
	for _, o := range []*Database{db, near, away} {
		if o.Receive(old); o.weight != 2 || !maps.Equal(o.origins[1], db.origins[1]) {
			t.Errorf("router %d knows %d things", o.self, o.weight)
		}
	}
}
