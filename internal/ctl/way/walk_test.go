package way

import (
	"strconv"
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

// numbered is a network whose routers are numbers. It returns the exits of a router for a name.
type numbered func(router int, name string) []routetable.Exit

func (n numbered) Ask(router int, name string) Answer {
	return Answer{Exits: n(router, name), Decides: true}
}

func (numbered) Follow(_ *Step[int], exit routetable.Exit) (int, string, bool) {
	router, err := strconv.Atoi(exit.Hop)
	return router, "", err == nil
}

func to(router int, name string) routetable.Exit {
	return routetable.Exit{Hop: strconv.Itoa(router), Name: name}
}

func TestEveryWalkEnds(t *testing.T) {
	for _, c := range []struct {
		name    string
		network numbered
		steps   int
		last    Kind // a kind that the walk must meet
	}{
		{"thirty diamonds in a row have a step for each router", func(router int, _ string) []routetable.Exit {
			if router >= 60 {
				return nil
			}
			return []routetable.Exit{to(router/2*2+2, ""), to(router/2*2+3, "")}
		}, 61, Repeated},
		{"the ways through a full mesh are not all listed", func(router int, _ string) (exits []routetable.Exit) {
			for i := 1; i < 30; i++ {
				exits = append(exits, to((router+i)%30, ""))
			}
			return exits
		}, exactSteps, Repeated},
		{"two routers that keep renaming are passed four times each", func(router int, name string) []routetable.Exit {
			return []routetable.Exit{to(1-router, name+"x")}
		}, 8, Endless},
		{"names that double in a circle are cut off", func(router int, name string) []routetable.Exit {
			return []routetable.Exit{to((router+1)%4, name+"a"), to((router+1)%4, name+"b")}
		}, 4 + maxReturns, Cut},
		{"names that double at each of many routers are cut off later", func(router int, name string) []routetable.Exit {
			if router == 20 {
				return nil
			}
			return []routetable.Exit{to(router+1, name+"a"), to(router+1, name+"b")}
		}, maxSteps, Cut},
		{"a wide fan-out is followed to each of its ends", func(router int, _ string) (exits []routetable.Exit) {
			switch router {
			case 0:
				for i := range 2000 {
					exits = append(exits, to(1, strconv.Itoa(i)))
				}
			case 1:
				exits = append(exits, to(2, ""))
			}
			return exits
		}, 1 + 2*2000, Onward},
	} {
		t.Run(c.name, func(t *testing.T) {
			steps := 0
			kinds := map[Kind]bool{}
			for s := range Walk(c.network, 0, "A").All {
				steps++
				for _, b := range s.Branches {
					kinds[b.Kind] = true
				}
			}
			if steps != c.steps || !kinds[c.last] {
				t.Errorf("got %d steps with %v, want %d with %s", steps, kinds, c.steps, c.last)
			}
		})
	}
}
