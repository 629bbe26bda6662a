package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// fakeAwaiter waits for its routers. Forget gives err for any other name.
type fakeAwaiter struct {
	routers []AwaitedRouter
	errs    map[string]error
}

func (f *fakeAwaiter) Awaited() []AwaitedRouter { return f.routers }

func (f *fakeAwaiter) Forget(name string) (int, error) {
	i := slices.IndexFunc(f.routers, func(r AwaitedRouter) bool { return r.Name == name })
	if i < 0 && f.errs[name] == nil {
		return 0, ErrNotAwaited
	} else if i < 0 {
		return 0, f.errs[name]
	}
	waiting := f.routers[i].Waiting
	f.routers = slices.Delete(f.routers, i, i+1)
	return waiting, f.errs[name]
}

func TestForgetActsOnEveryAdapterThatWaits(t *testing.T) {
	core, operator := New(routetable.New(), Options{}), Caller{Role: access.RoleOperator}
	core.Register(Peers(
		func() []Entity {
			return []Entity{PeerEntity("1", "up", "x", "", "connected", "", "", 0), PeerEntity("2", "b", "x", "", "connected", "", "", 0)}
		},
		&fakeAwaiter{
			[]AwaitedRouter{{Name: "a", Class: "x", Waiting: 2}, {Name: "b", Class: "x", Waiting: 1, IsRefusing: true}},
			map[string]error{"behind": ErrReachable, "c": ErrReachable, "b": errors.New("disk full")},
		},
		&fakeAwaiter{routers: []AwaitedRouter{{Name: "a", Class: "y", Waiting: 3}, {Name: "c", Class: "y"}}},
	))
	var rows []string
	list, _ := Entities(core, operator, "peer")
	for _, e := range list {
		rows = append(rows, fmt.Sprintf("%v %v %v", e["name"], e["state"], e["waiting"]))
	}
	if got := strings.Join(rows, ", "); got != "up connected 0, b refused 1, a unreachable 2, a unreachable 3, c unreachable 0" {
		t.Errorf("the peers are %s", got)
	}
	for _, c := range []struct{ name, want string }{
		{"a", "discarded:5"}, {"a", "no messages wait"}, {"c", "discarded:0"}, {"up", "is reachable"}, {"behind", "is reachable"},
		{"b", "a restart may undo that: disk full"}, {"", "name"},
	} {
		result, err := Call(core, operator, Request{Operation: "FORGET", Type: "peer", Arguments: Arguments{"name": c.name}})
		if got := fmt.Sprint(result, err); !strings.Contains(got, c.want) {
			t.Errorf("forget %q: got %s, want %s", c.name, got, c.want)
		}
	}
}
