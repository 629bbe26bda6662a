//go:build heavy

package mesh

import (
	"testing"
)

// On a ring whose links are cut while much is on them, everything comes once.
func TestMissedOnARing(t *testing.T) {
	a := newApart(t, 3, [2]int{0, 1}, [2]int{1, 2}, [2]int{2, 0})
	for round := range 6 {
		a.publish()
		a.tubes[round%3].Shut(true)
		a.publish()
		a.tubes[(round+1)%3].Shut(true)
		a.publish()
		a.tubes[round%3].Shut(false)
		a.publish()
		a.tubes[(round+1)%3].Shut(false)
		a.publish()
		awaitConnected(a.routers, a.edges)
		a.expect()
	}
	for _, c := range a.subs {
		c.wantNoPublish()
	}
}

// What is published while routers are apart comes when they are together again: to every subscriber once and in order, whatever its QoS, over more than one
// router, and after one of them has begun anew.
func TestMissedBetweenRouters(t *testing.T) {
	for who, i := range map[string]int{"nobody": -1, "who connects": 1, "who is connected to": 2, "who is behind": 3} {
		t.Run(who+" begins anew", func(t *testing.T) {
			a := newApart(t, 4, [2]int{0, 1}, [2]int{1, 2}, [2]int{3, 2})
			a.inOrder = true
			a.publish()
			a.expect()
			for round := range partitionRounds {
				a.tubes[1].Shut(true)
				for _, r := range a.routers {
					r.until("it knows of the cut", func() bool { return r.ways() == 1 })
				}
				a.publish()
				if round == 1 && i >= 0 {
					a.restart(i)
					for _, r := range a.routers {
						r.until("it knows who is left", func() bool { return r.ways() == 1 })
					}
					a.publish()
				}
				a.tubes[1].Shut(false)
				awaitConnected(a.routers, a.edges)
				a.publish()
				a.expect()
			}
			for _, c := range a.subs {
				c.wantNoPublish()
			}
		})
	}
}
