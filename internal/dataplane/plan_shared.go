package dataplane

import (
	"hash/maphash"
	"math/bits"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/base/prefetch"
	"github.com/fingerpost/fingerpost/routetable"
)

// Different links would make the same plans, and one shared cache stays in the processor's cache where a
// cache per link would not. A hash of the key chooses a bucket of seven plans, and its top byte is the
// tag. Looking up orders thus reads one bucket, and usually only the one plan whose tag matches. A full
// bucket overwrites a plan, which is made again when it is needed.

// sharedPlans is a fixed-size cache of plans for all links.
// Readers take no lock. If two writers collide, one plan is lost and made again.
type sharedPlans struct {
	buckets atomic.Pointer[[sharedBuckets]planBucket] // nil until the first put

	// The node's clock owns these.
	generation uint64 // the table's generation at the last sweep
	sweptAt    int64
}

// planBucket fills one cache line. Its tags only hint at which plan to compare, and the plan's key
// decides.
type planBucket struct {
	tags  atomic.Uint64 // one byte for each plan, lowest first
	plans [bucketPlans]atomic.Pointer[plan]
}

const (
	bucketPlans   = 7
	sharedBuckets = 8 << 10
)

var planSeed = maphash.MakeSeed()

func (x *sharedPlans) isEmpty() bool { return x.buckets.Load() == nil }

// bucket returns the bucket of a key, and the key's tag, which is never 0. The bucket is nil before
// the first put.
func (x *sharedPlans) bucket(key []byte) (b *planBucket, tag uint8) {
	all := x.buckets.Load()
	if all == nil {
		return nil, 0
	}
	h := maphash.Bytes(planSeed, key)
	return &all[h%sharedBuckets], max(uint8(h>>56), 1)
}

// tagged returns a mask with the top bit set in the byte of each slot that has the tag. Rarely, the
// byte above a match is a false positive.
func (b *planBucket) tagged(tag uint8) uint64 {
	const ones = 0x01010101010101 // a 1 in each slot's byte
	x := b.tags.Load() ^ uint64(tag)*ones
	return (x - ones) &^ x & (ones << 7)
}

// first returns the plan in the first slot that tagged found, or nil.
func (b *planBucket) first(places uint64) *plan {
	if places == 0 {
		return nil
	}
	return b.plans[bits.TrailingZeros64(places)/8].Load()
}

// get returns the valid plan of a key for links with that planScope, or nil.
func (x *sharedPlans) get(n *Node, s *routetable.Snapshot, own string, key []byte) *plan {
	b, tag := x.bucket(key)
	if b == nil {
		return nil
	}
	for places := b.tagged(tag); places != 0; places &= places - 1 {
		p := b.first(places)
		prefetch.ToRead(p, planHead)
		if p != nil && p.key == string(key) && p.scheme == own && p.isValid(n, s) {
			return p
		}
	}
	return nil
}

func (x *sharedPlans) put(own, key string, p *plan) {
	if x.buckets.Load() == nil {
		x.buckets.CompareAndSwap(nil, new([sharedBuckets]planBucket))
	}
	p.scheme = own
	p.key = key
	if len(key) <= len(p.shortKey) {
		p.key = view(append(p.shortKey[:0], key...))
	}
	b, tag := x.bucket([]byte(key))
	at := b.placeFor(p, tag)
	b.plans[at].Store(p)
	b.tags.And(^(uint64(0xff) << (8 * at)))
	b.tags.Or(uint64(tag) << (8 * at))
}

// placeFor returns the slot of a plan with the same key, else a free one, else any.
func (b *planBucket) placeFor(p *plan, tag uint8) int {
	at := int(tag) % bucketPlans
	for i := bucketPlans - 1; i >= 0; i-- {
		if old := b.plans[i].Load(); old == nil {
			at = i
		} else if old.key == p.key && old.scheme == p.scheme {
			return i
		}
	}
	return at
}

// sweep removes invalid plans, at most once in planSweepInterval.
func (x *sharedPlans) sweep(n *Node, at int64) {
	s := n.table.Snapshot()
	if s.Generation() == x.generation || at-x.sweptAt < int64(planSweepInterval) {
		return
	}
	x.generation = s.Generation()
	x.sweptAt = at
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
