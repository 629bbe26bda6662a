package app_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var tableSeeds = flag.Int("table-seeds", editedTables, "how many seeds TestNoSequenceOfEditsDoublesARoute plays")

// Every step gives each pattern at most one destination for a message, whoever writes the table.
func TestNoSequenceOfEditsDoublesARoute(t *testing.T) {
	const steps = 40
	for seed := range uint64(*tableSeeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			s := newSite(t, seed)
			moves := []func(){
				s.edit, s.edit, s.edit, s.deleteAndAddAgain, s.rollBack, s.changeFile, s.changeFile, s.copyIntoFile,
				s.toggleSubscription, s.toggleSubscription, s.restart, s.store, s.load, s.load,
			}
			for range steps {
				pick(s, moves)()
				s.check()
			}
		})
	}
}

var (
	patterns  = []string{"pay", "ship", "bill", "mail"}
	addresses = []string{"amqp://a.invalid", "amqp://b.invalid", "amqp://c.invalid"}
	topics    = []string{"news", "sport"}
)

// site is a router with a state directory, a watched file, and the Rembus component hr.
type site struct {
	*storeSite
	random *rand.Rand

	watched    map[string]string // the address of each pattern in the watched file
	subscribed map[string]bool   // by topic
	edits      int               // makes each content of the watched file differ from the last
	earliest   int               // the revision at which the watched file last gained a pattern
}

func pick[T any](s *site, list []T) T { return list[s.random.IntN(len(list))] }

func newSite(t *testing.T, seed uint64) *site {
	s := &site{
		storeSite: newStoreSite(t), random: rand.New(rand.NewPCG(seed, 1)),
		watched: map[string]string{"pay": addresses[0]}, subscribed: map[string]bool{},
	}
	s.writeWatched()
	s.start()
	s.earliest = s.revision()
	s.store()
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) writeWatched() {
	s.edits++
	text := fmt.Sprintf("# edit %d\n", s.edits)
	for _, pattern := range slices.Sorted(maps.Keys(s.watched)) {
		text += pattern + " --> " + s.watched[pattern] + "\n"
	}
	s.Logf("the watched file is %q", text)
	s.must(os.Rename(s.write("next", text), s.path("watched.routes")))
}

func (s *site) start() {
	s.open("listeners: [{url: 'amqp://127.0.0.1:0'}, {url: 'rembus+tcp://127.0.0.1:0'}]\nstate: state\ntables: [watched.routes]\n")
}

// do runs routectl, which must succeed.
func (s *site) do(arguments ...string) {
	s.Helper()
	s.Log(arguments)
	s.routectl(0, arguments...)
}

func (s *site) revision() int {
	var status struct{ Revision int }
	s.must(json.Unmarshal([]byte(s.routectl(0, "status", "-o", "json")), &status))
	return status.Revision
}

type listed struct{ Pattern, Address, Origin, Pick string }

func (s *site) routesOf(patterns ...string) (routes []listed) {
	s.must(json.Unmarshal([]byte(s.routectl(0, "list", "-o", "json")), &routes))
	return slices.DeleteFunc(routes, func(r listed) bool { return len(patterns) > 0 && !slices.Contains(patterns, r.Pattern) })
}

func (s *site) edit() {
	pattern := pick(s, patterns)
	order := s.random.Perm(len(addresses))
	address := addresses[order[0]]
	switch s.random.IntN(3) {
	case 0:
		s.do("replace-all", pattern, address)
	case 1:
		s.do("split", pattern, address+"=95", addresses[order[1]]+"=5")
	case 2:
		script := fmt.Sprintf("delete-pattern %s\nadd %s %s\n", pattern, pattern, address)
		s.Logf("apply %q", script)
		s.do("apply", s.write("script", script))
	}
}

func (s *site) deleteAndAddAgain() {
	s.do("delete-pattern", "pay")
	s.do("add", "pay", s.watched["pay"])
}

func (s *site) rollBack() {
	to := s.earliest + s.random.IntN(s.revision()-s.earliest+1)
	s.do("rollback", strconv.Itoa(to))
	if len(s.routesOf("pay")) == 0 { // It has returned to the middle of deleteAndAddAgain.
		s.do("add", "pay", s.watched["pay"])
	}
}

// changeFile changes the watched file while the router runs, or while it is down.
func (s *site) changeFile() {
	s.watched[pick(s, slices.Sorted(maps.Keys(s.watched)))] = pick(s, addresses)
	if s.random.IntN(3) == 0 {
		s.Log("stop")
		s.stop()
		s.writeWatched()
		s.start()
	} else {
		s.writeWatched()
		s.must(s.app.Reload())
	}
	for pattern, address := range s.watched {
		if got := s.routesOf(pattern); len(got) != 1 || got[0].Address != address || got[0].Origin != "file:watched.routes" {
			s.Fatalf("the file says %s --> %s, and the table has %v", pattern, address, got)
		}
	}
}

func (s *site) copyIntoFile() {
	routes := s.routesOf(pick(s, patterns))
	if len(routes) != 1 {
		return
	}
	s.watched[routes[0].Pattern] = routes[0].Address
	s.writeWatched()
	s.must(s.app.Reload())
	s.earliest = s.revision()
	s.store() // An older file would give the pattern back to the operator.
}

func (s *site) toggleSubscription() {
	topic := pick(s, topics)
	command := "subscribe"
	if s.subscribed[topic] {
		command = "unsubscribe"
	}
	s.subscribed[topic] = !s.subscribed[topic]
	s.Log(command, topic)
	hr := s.connectComponent("hr")
	hr.command(command, topic)
	hr.conn.Close()
}

func (s *site) restart() {
	s.Log("restart")
	s.stop()
	s.start()
}

func (s *site) store() {
	s.do("store", s.path("stored.routes"))
	s.do("diff", s.path("stored.routes"))
}

func (s *site) load() {
	s.do("load", s.path("stored.routes"))
	s.do("diff", s.path("stored.routes"))
}

// check fails if a message would be sent twice, or if the component has not exactly its subscriptions.
func (s *site) check() {
	s.Helper()
	routes := s.routesOf()
	byPattern := map[string][]listed{}
	for _, r := range routes {
		byPattern[r.Pattern] = append(byPattern[r.Pattern], r)
	}
	for pattern, list := range byPattern {
		isSplit := len(list) == 2 && list[0].Pick == "any" && list[1].Pick == "any"
		if len(list) > 1 && !isSplit {
			s.Fatalf("%s is doubled: %v", pattern, list)
		}
	}
	for _, topic := range topics {
		list := byPattern["topic:"+topic]
		if (len(list) == 1) != s.subscribed[topic] || (len(list) == 1 && !strings.HasPrefix(list[0].Origin, "peer:hr")) {
			s.Fatalf("hr subscribes to %s: %v; the table has %v", topic, s.subscribed[topic], routes)
		}
	}
}
