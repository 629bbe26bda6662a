package nats

import (
	"context"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// notableSkew is the clock difference at which a warning is logged.
const notableSkew = time.Second

// Skew returns how far the server's clock is ahead of ours, by the last Heartbeat that a Watch has
// seen. It is negative for a server that is behind, and zero before the first measurement.
func (c *Conn) Skew() time.Duration { return time.Duration(c.skew.Load()) }

// heartbeat pairs the last Heartbeat with its echo in a Watch. Either may be noted first.
type heartbeat struct {
	mu             sync.Mutex // guards all fields
	key            string
	sent, answered time.Time // read from our clock
	revision       uint64    // revision of the value that was sent
	stamp          time.Time // read from the server's clock
	stampRevision  uint64    // revision of the value that has the stamp
}

// Heartbeat is Put for a key that only this connection writes. While the bucket is watched, it also
// measures Skew.
func (b *Bucket) Heartbeat(ctx context.Context, key string, value []byte) error {
	h := &b.beat
	h.mu.Lock()
	h.key = key
	h.mu.Unlock()
	sent := time.Now()
	revision, err := b.kv.Put(ctx, key, value)
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sent = sent
	h.answered = time.Now()
	h.revision = revision
	b.measure()
	return nil
}

// noteStamp notes the time stamp of a value, if that is a heartbeat.
func (b *Bucket) noteStamp(x jetstream.KeyValueEntry) {
	h := &b.beat
	h.mu.Lock()
	defer h.mu.Unlock()
	if x.Key() == h.key {
		h.stamp = x.Created()
		h.stampRevision = x.Revision()
		b.measure()
	}
}

// measure sets Skew once both halves of a heartbeat are noted. The server stamped the value between
// sent and answered, so only what lies outside that interval is skew, and latency is not.
// The caller holds beat.mu.
func (b *Bucket) measure() {
	h := &b.beat
	if h.revision != h.stampRevision {
		return
	}
	skew := min(h.stamp.Sub(h.sent), 0) + max(h.stamp.Sub(h.answered), 0)
	if was := time.Duration(b.conn.skew.Swap(int64(skew))); was.Abs() < notableSkew && skew.Abs() >= notableSkew {
		b.conn.log.Warn("nats: the server's clock differs from this router's, which corrects for it: synchronise the clocks",
			"ahead", skew.Round(time.Millisecond))
	}
}
