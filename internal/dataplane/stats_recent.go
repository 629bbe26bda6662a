package dataplane

import (
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// recentAddresses remembers the addresses of recent messages, so that a dry run can say which of
// them a change would send elsewhere. The plans cannot provide this, since one plan may serve all
// addresses of a wildcard. Its size is fixed: a full bucket forgets its oldest address.
type recentAddresses struct {
	buckets atomic.Pointer[[recentBuckets]recentBucket] // nil until the first message
}

const (
	recentBuckets = 256
	recentWays    = 16
	recentFor     = 24 * time.Hour
)

type recentBucket struct {
	mu     sync.Mutex // guards the fields below; a leaf lock
	hashes [recentWays]uint64
	seenAt [recentWays]int64 // 0 for a free slot
	slots  [recentWays]recentSlot
}

type recentSlot struct {
	text    []byte // the message's address, then its link's target; backed by storage at first
	split   int    // the length of the address
	hasTo   bool
	storage [88]byte // fits most texts, so that recording an address does not allocate
}

// addressSampler bounds the work that one link spends on recentAddresses. A link records up to
// noteBurst addresses at once, and after that one per noteEvery. Repeats do not count.
type addressSampler struct {
	// next is the earliest time at which an address is recorded. It lags behind the clock by the
	// remaining burst.
	next    int64
	refresh int64  // the earliest time at which the same address is recorded again
	noted   uint64 // the hash of the latest recorded address
}

const (
	noteBurst    = recentBuckets * recentWays
	noteEvery    = int64(10 * time.Millisecond)
	refreshEvery = int64(time.Second)
)

// sampleAddress notes the address of a message whose plan is p, if it is the link's turn. The caller
// holds the lock, and has not yet dispatched the message.
func (l *inboundLink) sampleAddress(d *delivery, p *plan) {
	if d.receivedAt >= l.sampler.next && (d.receivedAt >= l.sampler.refresh || p != l.plans.last || p.anyName) {
		l.noteAddress(d, p)
	}
}

func (l *inboundLink) noteAddress(d *delivery, p *plan) {
	s := &l.sampler
	at := d.receivedAt
	to, hasTo := d.lookupName()
	hash := maphash.Bytes(planSeed, to)
	if at < s.refresh && hash == s.noted {
		return
	}
	s.next = max(s.next, at-noteBurst*noteEvery) + noteEvery
	s.refresh = at + refreshEvery
	s.noted = hash
	// Reply addresses are many and short-lived, and would displace the others.
	if len(to)+len(l.target) <= maxPlanName && (hasTo || l.hasTarget) && !strings.HasPrefix(view(to), replyPrefix) {
		target := l.target
		if hasTo && p.isFound() && p.addressOf(&d.Message) != target {
			target = "" // A dry run would go by the target.
		}
		l.conn.node.stats.recent.add(to, hasTo, target, at)
	}
}

func (x *recentAddresses) add(to []byte, hasTo bool, target string, at int64) {
	if x.buckets.Load() == nil {
		x.buckets.CompareAndSwap(nil, new([recentBuckets]recentBucket))
	}
	hash := 3*maphash.Bytes(planSeed, to) + maphash.String(planSeed, target) + uint64(bit(hasTo))
	b := &x.buckets.Load()[hash%recentBuckets]
	b.mu.Lock()
	defer b.mu.Unlock()
	oldest := 0
	for i := range recentWays {
		// If two addresses have the same hash, a dry run merely omits one of them.
		if b.hashes[i] == hash {
			b.seenAt[i] = at
			return
		}
		if b.seenAt[i] < b.seenAt[oldest] {
			oldest = i
		}
	}
	slot := &b.slots[oldest]
	if slot.text == nil {
		slot.text = slot.storage[:]
	}
	slot.text = append(append(slot.text[:0], to...), target...)
	slot.split = len(to)
	slot.hasTo = hasTo
	b.hashes[oldest] = hash
	b.seenAt[oldest] = at
}

// list returns the addresses that were seen within recentFor, in no particular order.
func (x *recentAddresses) list() (all []admin.SeenAddress) {
	buckets := x.buckets.Load()
	if buckets == nil {
		return nil
	}
	since := now() - int64(recentFor)
	for i := range buckets {
		b := &buckets[i]
		b.mu.Lock()
		for j, at := range b.seenAt {
			if slot := &b.slots[j]; at > since {
				seen := admin.SeenAddress{Address: string(slot.text[:slot.split]), Target: string(slot.text[slot.split:]), At: wallTime(at)}
				if !slot.hasTo {
					seen.Address = seen.Target
					seen.Target = ""
				}
				all = append(all, seen)
			}
		}
		b.mu.Unlock()
	}
	return all
}
