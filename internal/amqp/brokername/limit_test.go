package brokername

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// globs is a list whose entries path.Match reads.
type globs []string

func (g globs) Has(name string) bool {
	return g.HasAll(name) || slices.ContainsFunc(g, func(p string) bool { ok, _ := path.Match(p, name); return ok })
}

func (g globs) HasAll(prefix string) bool {
	return slices.ContainsFunc(g, func(p string) bool {
		stem, isOpen := strings.CutSuffix(p, "*")
		return isOpen && strings.HasPrefix(prefix, stem)
	})
}

func (g globs) Spells(address string) bool {
	return !strings.Contains(address, "*") && slices.Contains(g, address)
}

var team = Limit{Name: "send", List: globs{"a.*", "*.public", "topic://t.*", "news.>", "x::y", "/queues/a*", "/exchanges/e/a.*"}}

// wantMissing fails unless err asks for an entry, or is nil if that is "".
func wantMissing(t *testing.T, input string, err error, entry string) {
	t.Helper()
	if (err == nil) != (entry == "") || err != nil && !strings.Contains(err.Error(), `an entry for "`+entry+`" in its send list`) {
		t.Errorf("%s: got %v, want that %q is missing", input, err, entry)
	}
}

func TestEachNameOfAnAddressNeedsAnEntry(t *testing.T) {
	for address, missing := range map[string]string{
		"plain": "", "a.x#1": "", "/exchanges/e/k:1": "",
		"a.x,a.y": "", "a.x, queue://a.y": "", "a.x,b.q": "b.q", "a.x,topic://b.q": "b.q", "b.q,x.public": "b.q",
		"topic://t.x,t.y": "", "topic://t.x,queue://t.y": "t.y",
		"a.x::a.q": "", "a.x::b.q": "b.q", "b.q::a.x": "b.q", "x::y": "",
		"a.x?consumer.priority=1": "", "b.q?.public": "b.q", "a.x?y::b.q": "b.q",
		"a.*": "", "a.x.>": "", "a.x.#": "", "news.>": "", "topic://t.*": "",
		"a.>": "a", "a.#": "a", ">.public": "*", "queue://#.public": "*", "b. > .public": "b.*", "a.x,>": "*",
	} {
		wantMissing(t, address, team.CheckAddress(address), missing)
		wantMissing(t, address, Limit{}.CheckAddress(address), "")
	}
}

func TestARoutingKeyStandsForAnAddressAtTheSameExchange(t *testing.T) {
	for _, c := range [][3]string{
		{"/queues/a", "a2", ""}, {"/queues/a", "b", "/queues/b"}, {"/queues/given", "given", ""}, {"/queues/a", "b/c", "/queues/b%2Fc"},
		{"/exchanges/e/a.x", "a.y", ""}, {"/exchanges/e", "b", "/exchanges/e/b"}, {"/exchanges/f/k", "a.y", "/exchanges/f/a.y"},
		{"/amq/queue/a", "a.y", "/amq/queue/a.y"}, {"a.x", "a.y", ""}, {"a.x", "b", "b"},
	} {
		wantMissing(t, c[0]+" and "+c[1], team.CheckRoutingKey(c[0], c[1]), c[2])
	}
}

func TestASubscriptionNeedsAnEntryUnlessItsQueueIsTheUsersOwn(t *testing.T) {
	for link, missing := range map[string]string{"a.s|global2": "", "audit|global": "audit", "b.q": "b.q", "a.s::b.q": "b.q", "a.s|::b.q": "b.q"} {
		wantMissing(t, link, team.CheckSubscription("a/id", link, true), missing)
	}
	for _, c := range [][3]string{{"a/id", "audit", ""}, {"a/id", "x::b.q|2", "b.q"}, {"a/::b", "q", "b.q"}, {"a/::b.q|", "s", "b.q"}, {"a/id", "a.t::a.q", ""}} {
		wantMissing(t, c[0]+" and "+c[1], team.CheckSubscription(c[0], c[1], false), c[2])
	}
}

func TestOnlySyntaxThatTheRouteLacksIsTheClients(t *testing.T) {
	for _, c := range []struct {
		route, target string
		want          bool
	}{
		{"amqp://b/a::$1", "a::q", false}, {"amqp://b/$1,audit", "x,audit", false}, {"b/#", "#", false}, {"amqp://b/$1,audit", "x,y,audit", true},
		{"amqp://[::1]/$1", "a::q", true}, {"amqp://b/a:$1", "a::q", true}, {"amqp://b/a.$1", "a.>", true}, {"", "a,b", true},
	} {
		if got := AddsNames(c.route, c.target); got != c.want {
			t.Errorf("%s and %s: got %v", c.route, c.target, got)
		}
	}
}

// Whatever passes has only the team's names between its commas.
func FuzzCheckAddress(f *testing.F) {
	f.Add("a.x, queue://a.y::a.z?o=1")
	limit := Limit{List: globs{"a.*"}}
	f.Fuzz(func(t *testing.T, address string) {
		if !strings.Contains(address, ",") || limit.CheckAddress(address) != nil {
			return
		}
		for member := range strings.SplitSeq(address, ",") {
			if _, name := cutPrefix(trim(member)); !strings.HasPrefix(name, "a.") {
				t.Errorf("%q passes with %q", address, member)
			}
		}
	})
}
