package mesh

import (
	"fmt"
	"slices"
	"testing"
)

func TestAReplayFindsItsTopicsAmongOthers(t *testing.T) {
	topics := []string{"a/b", "a/c/d", "x/b", "ab/c", "e", `\\host\share`, `dir\file/50`}
	for name, c := range map[string]struct {
		subscriptions []string
		route         [2]string // an operator's
		want          []string
		readsAll      bool
	}{
		"names":                  {subscriptions: []string{"e", "a/b"}, want: []string{"a/b", "e"}},
		"two backslashes":        {subscriptions: []string{`\\host\share`, "e"}, want: []string{"e", `\\host\share`}},
		"a backslash and a star": {subscriptions: []string{`dir\*/50`}, want: []string{`dir\file/50`}},
		"a level":                {subscriptions: []string{"*/b"}, want: []string{"a/b", "x/b"}},
		"many levels":            {subscriptions: []string{"a/**"}, want: []string{"a/b", "a/c/d"}},
		"a part of a level":      {subscriptions: []string{"a*/c"}, want: []string{"ab/c"}},
		"no fixed level":         {subscriptions: []string{"*/*/*"}, want: []string{"a/c/d"}, readsAll: true},
		"a route to another":     {subscriptions: []string{"e"}, route: [2]string{"topic:x/b", "peer:bob"}, want: []string{"e"}},
		"an operator's route":    {subscriptions: []string{"e"}, route: [2]string{"topic:x/b", "peer:al$$ice"}, want: []string{"e"}, readsAll: true},
		"an operator's glob":     {subscriptions: []string{"e"}, route: [2]string{"glob:topic:?/b", "peer:al$$ice"}, want: []string{"e"}, readsAll: true},
		"a route with captures":  {subscriptions: []string{"e"}, route: [2]string{"topic:to/*", "peer:$1"}, want: []string{"e"}, readsAll: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := startRouter(t, retentionOptions(t.TempDir()))
			bob := r.component("bob")
			for i, topic := range topics {
				for n := range 100 {
					bob.send(publishOf("other", n))
				}
				bob.send(publishOf(topic, i))
			}
			for n := range 100 {
				bob.send(publishOf("other", n))
			}
			bob.barrier()
			alice := r.dial("alice", "ws")
			alice.identify("al$ice")
			for _, topic := range c.subscriptions {
				alice.admin(topic, "subscribe", "msg_from", "1e18")
			}
			s := r.mesh.findSession("al$ice")
			readsAll := func() bool {
				return slices.ContainsFunc(s.replayFilter(&replay{}).Topics, func(texts []string) bool { return len(texts) == 0 })
			}
			if c.route[0] != "" {
				if readsAll() {
					t.Error("without the operator's route, the replay reads all topics")
				}
				r.addRoute(c.route[0], c.route[1])
			}
			if readsAll() != c.readsAll {
				t.Errorf("the replay reads all topics: %v, want %v", readsAll(), c.readsAll)
			}
			alice.react()
			for _, topic := range c.want {
				f := alice.awaitPublish()
				if got := topics[f.Data[len(f.Data)-1]]; got != topic {
					t.Errorf("got the publish of %s, want that of %s", got, topic)
				}
			}
			alice.wantNoPublish()
		})
	}
}

func TestAFloodNamesOnlyRoutersAndTheRecipient(t *testing.T) {
	r := startRouter(t, Options{})
	peers := map[string]*client{"a": r.component("a"), "b": r.neighbour("b"), "c": r.component("c"), "d": r.neighbour("d")}
	sender := r.component("sender")
	for _, c := range peers {
		c.barrier()
	}
	sender.admin("t", "subscribe", "touch", `["far"]`)
	for name, want := range map[string]string{"a": "[a]", "b": "[far b]", "c": "[c]", "d": "[far b d]"} {
		f := peers[name].next()
		for string(f.Name) != "t" {
			f = peers[name].next()
		}
		if cmd, err := parseCommand(f.Data); err != nil || fmt.Sprint(cmd.Touched) != want {
			t.Errorf("%s is told of %v, want %s: %v", name, cmd.Touched, want, err)
		}
	}
}
