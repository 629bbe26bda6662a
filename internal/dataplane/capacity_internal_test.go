package dataplane

import "testing"

// A link that is woken asks again at each line that is full. Listed as often as it asked, two lines that are full by turns would multiply it.
func TestALinkThatWaitsForRoomIsWokenOnce(t *testing.T) {
	q, l := &sendQueue{node: &Node{options: Options{}.withDefaults()}}, &inboundLink{}
	for range 2 {
		q.level.block(l)
		q.level.block(l)
		if got := len(q.takeBlocked()); got != 1 {
			t.Errorf("it is woken %d times", got)
		}
	}
}
