package mesh

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// sendQueue is the ordered send queue of a session. A publish with QoS is resent until it is
// acknowledged or given up, and later publishes wait behind it. The caller supplies the time.
type sendQueue struct {
	waiting []queuedPublish // the first element is in flight if tries > 0
	bytes   int
	tries   int
	retryAt time.Time // when the publish in flight is resent or given up

	isPostponed bool // the peer has postponed the publish in flight, so its retries restart
}

type queuedPublish struct {
	frame  []byte // encoded as CBOR
	id     wire.ID
	qos    byte
	copy   *dataplane.Copy // settled by the ack; nil if no sender waits
	stamp  int64           // 0 if the publish is not retained
	native bool            // the publish was queued for a native peer
	sent   bool            // an earlier connection may have sent it

	isHandover bool // the frame is a handover, queued only to stay in order
}

type retryPolicy struct {
	timeout time.Duration
	retries int
}

func (o *sendQueue) push(p queuedPublish) {
	o.waiting = append(o.waiting, p)
	o.bytes += len(p.frame)
}

// next returns the next publish to send, or nil while one is in flight. A publish without QoS is
// removed from the queue at once.
func (o *sendQueue) next(now time.Time, r retryPolicy) *queuedPublish {
	if len(o.waiting) == 0 || o.tries > 0 {
		return nil
	}
	p := o.waiting[0]
	if p.qos == 0 {
		o.pop()
		return &p
	}
	o.tries = 1
	o.retryAt = now.Add(r.timeout)
	o.waiting[0].sent = true
	return &p
}

func (o *sendQueue) pop() {
	o.bytes -= len(o.waiting[0].frame)
	o.waiting[0] = queuedPublish{}
	o.waiting = o.waiting[1:]
	o.resetRetries()
	if len(o.waiting) == 0 {
		o.waiting = nil
	}
}

// acked pops the publish in flight if it has the id, and ignores any other ack.
func (o *sendQueue) acked(id wire.ID) (p queuedPublish, ok bool) {
	if o.tries == 0 || o.waiting[0].id.Bare() != id.Bare() {
		return p, false
	}
	p = o.waiting[0]
	o.pop()
	return p, true
}

// postpone records that the peer cannot acknowledge the publish in flight yet. It ignores any other
// id.
func (o *sendQueue) postpone(id wire.ID) {
	if o.tries > 0 && o.waiting[0].id.Bare() == id.Bare() {
		o.isPostponed = true
	}
}

// remove deletes the first publish with the id, at any position.
func (o *sendQueue) remove(id wire.ID) {
	for i := range o.waiting {
		if o.waiting[i].id.Bare() == id.Bare() {
			o.bytes -= len(o.waiting[i].frame)
			o.waiting = append(o.waiting[:i], o.waiting[i+1:]...)
			return
		}
	}
}

// removeRetained removes and returns the publishes that a replay from the stamp since will send. It
// also removes the handovers, which must not overtake those publishes.
func (o *sendQueue) removeRetained(since int64) (gone []queuedPublish) {
	var left []queuedPublish
	for _, p := range o.waiting {
		if !p.isHandover && (p.copy != nil || p.stamp == 0 || p.stamp < since) {
			left = append(left, p)
			continue
		}
		gone = append(gone, p)
		o.bytes -= len(p.frame)
	}
	o.waiting = left
	o.resetRetries()
	return gone
}

// due returns the publish in flight if it is time to resend it or to give it up.
func (o *sendQueue) due(now time.Time, r retryPolicy) (again, gaveUp *queuedPublish) {
	if o.tries == 0 || now.Before(o.retryAt) {
		return nil, nil
	}
	p := o.waiting[0]
	if o.isPostponed {
		o.tries = 1
		o.isPostponed = false
	} else if o.tries > r.retries {
		o.pop()
		return nil, &p
	}
	o.tries++
	o.retryAt = now.Add(r.timeout)
	return &p, nil
}

// resetRetries makes next send the first publish again, as after a reconnection.
func (o *sendQueue) resetRetries() {
	o.tries = 0
	o.retryAt = time.Time{}
	o.isPostponed = false
}

func (o *sendQueue) clear() []queuedPublish {
	all := o.waiting
	*o = sendQueue{}
	return all
}
