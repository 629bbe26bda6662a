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
