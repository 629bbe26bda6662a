package dataplane

import (
	"math"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A message expires after the ttl of its header, counted from its arrival, or at its
// absolute-expiry-time, whichever comes first. A dead letter has no ttl, and its
// absolute-expiry-time, which is part of the bare message, is ignored. The router never expires a
// message that a carrier moves between brokers: that is left to the brokers.

// headerWithTTL is the size of the shortest header section that has a priority or a later field.
const headerWithTTL = 9

// highestPriority is the highest of ten levels; a higher value counts as this (AMQP 1.0 part 3,
// 3.2.1).
const highestPriority = 9

// millisecond converts AMQP's milliseconds to the node's nanoseconds.
const millisecond = int64(time.Millisecond)

// These are the earliest and the latest value of Message.expiresAt, where 0 means no expiry.
const (
	expiredLongAgo = 1
	expiresNever   = math.MaxInt64
)

// readHeader sets the message's expiry, its priority, and whether it was delivered before.
func (m *Message) readHeader() {
	if h := m.scan.Header; h.End-h.Start >= headerWithTTL {
		var header wire.Header
		if _, err := header.Parse(h.Of(m.Payload)); err == nil {
			m.priority = int8(min(header.Priority, highestPriority)) - wire.DefaultPriority
			m.resent = header.DeliveryCount > 0
			if header.TTL > 0 {
				m.ttl = header.TTL
				m.expiresAt = m.receivedAt + int64(header.TTL)*millisecond
			}
		}
	}
	if p := m.scan.Properties.Of(m.Payload); mayHaveField(p, expiryField) {
		until := expiryOf(p)
		comesFirst := until != 0 && (m.expiresAt == 0 || until < m.expiresAt)
		if comesFirst && !m.isDeadLetter() {
			m.expiresAt = until
		}
	}
	if m.isCarried() {
		m.ttl = 0
		m.expiresAt = 0
	}
}

// These are positions in the properties section, counted from 1 (AMQP 1.0 part 3, 3.2.4).
const (
	replyToField = 5
	expiryField  = 9
)

// hasScreenedFields reports whether the header and the properties are long enough for a priority, an
// expiry or a reply-to. In most messages they are not.
func (m *Message) hasScreenedFields() bool {
	s := &m.scan
	return s.Header.End-s.Header.Start >= headerWithTTL || mayHaveField(s.Properties.Of(m.Payload), replyToField)
}

// hasAnnotations reports whether anything is between the header and the bare message.
func (m *Message) hasAnnotations() bool { return uint32(m.scan.Bare) != m.scan.Header.End }

// isExpired reports whether the message has expired by the time at.
func (m *Message) isExpired(at int64) bool { return m.expiresAt != 0 && m.expiresAt <= at }

// mayHaveField reports whether a properties section may have n fields. The section was scanned, so it
// has at most 13, and the last byte of the count suffices. Clients begin the section in one of two
// ways (AMQP 1.0 part 1, 1.6.22):
//
//	offset  0     1           2     3       4     5      6  7  8  9  10  11
//	        0x00  smallulong  0x73  list8   size  count
//	        0x00  smallulong  0x73  list32  [---- size -----]  [-- count --]
func mayHaveField(section []byte, n byte) bool {
	const (
		smallUlong = 0x53
		list8      = 0xc0
		list32     = 0xd0

		descriptorTypeAt = 1
		listTypeAt       = 3
		list8CountAt     = 5
		list32CountAt    = 11
	)
	switch {
	case len(section) <= list8CountAt:
		return false
	case section[descriptorTypeAt] != smallUlong:
		return true
	case section[listTypeAt] == list8:
		return section[list8CountAt] >= n
	case section[listTypeAt] == list32:
		return section[list32CountAt] >= n
	}
	return true
}

// expiryOf returns the absolute-expiry-time as the node's time, or 0.
func expiryOf(section []byte) int64 {
	raw, ok, err := wire.LookupProperty(section, "absolute-expiry-time")
	if !ok || err != nil {
		return 0
	}
	if v, _, err := wire.ParseValue(raw); err == nil {
		if ms, ok := v.(wire.Timestamp); ok {
			return expiryNanos(ms)
		}
	}
	return 0
}

// expiryNanos converts a timestamp to the node's time. A timestamp after the year 2116 never
// expires. Clients write 0 to mean no expiry.
func expiryNanos(ms wire.Timestamp) int64 {
	const latest = math.MaxInt64 / millisecond / 2
	switch {
	case ms == 0:
		return 0
	case ms < 0:
		return expiredLongAgo
	case int64(ms) > latest:
		return expiresNever
	}
	return max(int64(ms)*millisecond-wallClockLead(), expiredLongAgo)
}

// appendHead appends what precedes the bare message of a copy at this queue's hop. The caller holds the lock.
func (q *sendQueue) appendHead(dst []byte, c *Copy, at int64) []byte {
	d := c.delivery
	if c.needsNewHeader(at) || (d.scan.Header.Present() && d.hasSpentTTL()) {
		dst = d.appendHeader(dst, c, at)
	} else if d.scan.Header.Present() {
		dst = append(dst, d.scan.Header.Of(d.Payload)...)
	}
	switch _, isRemote := q.remoteNode(); {
	case q.leadsToMember():
		return q.appendForMember(dst, c, at)
	case q.toSite():
		return q.appendForSite(dst, c, at)
	case q.takesGivenNames():
		return q.appendOnwardAnnotations(dst, d, q.onwardOf(c))
	case q.peer != nil && d.isCarried():
		return q.appendCarried(dst, &d.Message)
	case q.toSource() && q.tellsFailures():
		return q.appendOnwardAnnotations(dst, d, onward{need: q.onwardOf(c).need, isAwaited: true})
	case isRemote:
		return q.appendOnwardAnnotations(dst, d, onward{pass: c.passKind(), dropsKind: q.dropsKind()})
	}
	return d.appendPlain(dst)
}

// needsNewHeader reports whether the copy's header differs from the one that arrived.
func (c *Copy) needsNewHeader(at int64) bool {
	m := &c.delivery.Message
	if (c.extra == nil && m.ttl == 0) || m.isOpaque() {
		return false
	}
	countHasGrown := c.extras().attempts > 0
	isNoLongerFirst := c.extras().acquired && m.isFirstAcquirer()
	ttlHasShrunk := m.ttl > 0 && at-m.receivedAt >= millisecond
	return countHasGrown || isNoLongerFirst || ttlHasShrunk
}

func (m *Message) isFirstAcquirer() bool {
	var h wire.Header
	if !m.scan.Header.Present() {
		return false
	}
	_, err := h.Parse(m.scan.Header.Of(m.Payload))
	return err == nil && h.FirstAcquirer
}

func (m *Message) appendHeader(dst []byte, c *Copy, at int64) []byte {
	section := m.scan.Header.Of(m.Payload)
	var h wire.Header
	if len(section) > 0 {
		if _, err := h.Parse(section); err != nil {
			return append(dst, section...)
		}
	}
	h.DeliveryCount += c.extras().attempts
	if c.extras().acquired {
		h.FirstAcquirer = false
	}
	if m.ttl > 0 {
		elapsed := max(at-m.receivedAt, 0) / millisecond
		h.TTL = uint32(max(int64(m.ttl)-elapsed, 1)) // A ttl of 0 would read as no expiry.
	}
	if m.hasSpentTTL() {
		h.TTL = 0
		h.HasTTL = false
	}
	return h.Append(dst)
}
