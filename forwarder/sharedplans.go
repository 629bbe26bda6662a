package forwarder

import (
	"hash/maphash"
	"math/bits"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/routetable"
)

// sharedPlans are the plans of messages that came by links without a target, by address: what these links would make for themselves is the same,
// since it is what the table says. Links of listeners that dial what the table does not know take no part. One place in memory for all links
// is in the processor's cache where one for each would not be. Reading takes no lock; of writers that meet, one is late, and its plan is made again.
type sharedPlans struct {
	buckets atomic.Pointer[[sharedBuckets]planBucket] // nil until the first

	// Of the node's tick.
	generation uint64 // of the table at the last sweep
	sweptAt    int64
}

// planBucket is a line of a processor's cache. Its tags tell which plan is worth looking at; they are hints, and the plan's name decides.
type planBucket struct {
	tags  atomic.Uint64 // a byte for each plan, the lowest for the first
	plans [bucketPlans]atomic.Pointer[plan]
}

const (
	bucketPlans   = 7
	sharedBuckets = 8 << 10
)

var planSeed = maphash.MakeSeed()

// bucket is where the plan of an address is, and its tag there, which is not 0. There is none before the first put.
func (x *sharedPlans) bucket(to []byte) (b *planBucket, tag uint8) {
	all := x.buckets.Load()
	if all == nil {
		return nil, 0
	}
	h := maphash.Bytes(planSeed, to)
	return &all[h%sharedBuckets], max(uint8(h>>56), 1)
}

// tagged has the top bit set in the byte of each place with a tag, and rarely in one above such a place.
func (b *planBucket) tagged(tag uint8) uint64 {
	const ones = 0x01010101010101 // one for each place
	x := b.tags.Load() ^ uint64(tag)*ones
	return (x - ones) &^ x & (ones << 7)
}

// first is the plan at the first of some places that tagged gave; nil where there is none.
func (b *planBucket) first(places uint64) *plan {
	if places == 0 {
		return nil
	}
	return b.plans[bits.TrailingZeros64(places)/8].Load()
}

// get gives the plan of an address for messages of an adapter's, or of nobody's; nil where there is none that holds.
func (x *sharedPlans) get(n *Node, s *routetable.Snapshot, own string, to []byte) *plan {
	b, tag := x.bucket(to)
	if b == nil {
		return nil
	}
	for places := b.tagged(tag); places != 0; places &= places - 1 {
		if p := b.first(places); p != nil && p.name == string(to) && p.scheme == own && p.isValid(n, s) {
			return p
		}
	}
	return nil
}

// put keeps a plan.
func (x *sharedPlans) put(own string, p *plan) {
	if x.buckets.Load() == nil {
		x.buckets.CompareAndSwap(nil, new([sharedBuckets]planBucket))
	}
	p.scheme, p.isShared = own, true
	b, tag := x.bucket([]byte(p.name))
	at := b.placeFor(p, tag)
	b.plans[at].Store(p)
	b.tags.And(^(uint64(0xff) << (8 * at)))
	b.tags.Or(uint64(tag) << (8 * at))
}

// placeFor is the place of a plan for the same, else one that is free, else any.
func (b *planBucket) placeFor(p *plan, tag uint8) int {
	at := int(tag) % bucketPlans
	for i := bucketPlans - 1; i >= 0; i-- {
		if old := b.plans[i].Load(); old == nil {
			at = i
		} else if old.name == p.name && old.scheme == p.scheme {
			return i
		}
	}
	return at
}

// sweep lets go of plans that hold no more, now and then.
func (x *sharedPlans) sweep(n *Node, at int64) {
	s := n.table.Snapshot()
	if s.Generation() == x.generation || at-x.sweptAt < int64(planSweepInterval) {
		return
	}
	x.generation, x.sweptAt = s.Generation(), at
	all := x.buckets.Load()
	if all == nil {
		return
	}
	for i := range all {
		for j := range bucketPlans {
			place := &all[i].plans[j]
			if p := place.Load(); p != nil && !p.isValid(n, s) {
				place.CompareAndSwap(p, nil)
			}
		}
	}
}
