package dataplane

import "testing"

func TestANewOutboundLinkKnowsThatItsHopRefusesAll(t *testing.T) {
	p := &peer{}
	shard := func(i uint16) *sendQueue {
		return &sendQueue{peer: p, outboundLink: &outboundLink{queueKey: queueKey{anonymous: true, shard: i}}}
	}
	first, next := shard(1), shard(2)
	first.refused.Store(true)
	first.mergeShard(nil)
	if next.Present() {
		t.Error("the hop is present while it refuses")
	}
	first.refused.Store(false)
	if !next.Present() {
		t.Error("the hop is absent when it refuses no more")
	}
}
