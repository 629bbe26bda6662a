package forwarder

import "testing"

// A link that is woken asks again at each line that is full. Listed as often as it asked, two lines that are full by turns would multiply it.
func TestALinkThatWaitsForRoomIsWokenOnce(t *testing.T) {
	ln, l := &line{n: &Node{options: Options{}.withDefaults()}}, &inlink{}
	for range 2 {
		ln.wantsRoom(l)
		ln.wantsRoom(l)
		if got := len(ln.takeWants()); got != 1 {
			t.Errorf("it is woken %d times", got)
		}
	}
}
