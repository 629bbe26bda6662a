package forwarder

import "testing"

func TestANewLaneKnowsThatItsHopRefusesAll(t *testing.T) {
	p := &peer{}
	lane := func(i uint16) *line {
		return &line{dialled: p, toHop: &toHop{lineKey: lineKey{noName: true, lane: i}}}
	}
	first, next := lane(1), lane(2)
	first.refused.Store(true)
	first.join(nil)
	if next.Present() {
		t.Error("the hop is present while it refuses")
	}
	first.refused.Store(false)
	if !next.Present() {
		t.Error("the hop is absent when it refuses no more")
	}
}
