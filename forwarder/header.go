package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A message has a life: the ttl of its header, from when it came, or its absolute-expiry-time, whichever ends first.

// headerWithTTL is the shortest header section that has a priority, a ttl or what comes behind them.
const headerWithTTL = 9

// highestPriority is the last of ten; a higher one counts as this (AMQP 1.0 part 3, 3.2.1).
const highestPriority = 9

// readHeader finds out how long the message may live, how urgent it is, and whether it is the first attempt.
func (m *Message) readHeader() {
	if h := m.scan.Header; h.End-h.Start >= headerWithTTL {
		var header wire.Header
		if _, err := header.Parse(h.Of(m.Payload)); err == nil {
			m.priority = int8(min(header.Priority, highestPriority)) - wire.DefaultPriority
			if m.firstAcquirer, m.resent = header.FirstAcquirer, header.DeliveryCount > 0; header.TTL > 0 {
				m.ttl, m.expiresAt = header.TTL, m.receivedAt+int64(header.TTL)*1e6
			}
		}
	}
	if p := m.scan.Properties.Of(m.Payload); mayHaveField(p, expiryField) {
		if until := expiryOf(p); until != 0 && (m.expiresAt == 0 || until < m.expiresAt) {
			m.expiresAt = until
		}
	}
}

// Fields of the properties, counted from 1 (AMQP 1.0 part 3, 3.2.4).
const (
	replyToField = 5
	expiryField  = 9
)

// isExpired reports whether the message's time to live is over at a time, in Unix nanoseconds.
func (m *Message) isExpired(at int64) bool { return m.expiresAt != 0 && m.expiresAt <= at }

// mayHaveField tells whether a properties section that was scanned, and so has at most 13 fields, may have as many as n.
func mayHaveField(section []byte, n byte) bool {
	const smallUlong, list8, list32 = 0x53, 0xc0, 0xd0
	switch {
	case len(section) < 6:
		return false
	case section[1] == smallUlong && section[3] == list8:
		return section[5] >= n
	case section[1] == smallUlong && section[3] == list32:
		return section[11] >= n
	}
	return true
}

// expiryOf is the absolute-expiry-time, in Unix nanoseconds; 0 where there is none.
func expiryOf(section []byte) int64 {
	raw, ok, err := wire.LookupProperty(section, "absolute-expiry-time")
	if !ok || err != nil {
		return 0
	}
	if v, _, err := wire.ParseValue(raw, nil); err == nil {
		if ms, ok := v.(wire.Timestamp); ok {
			return expiryNanos(ms)
		}
	}
	return 0
}

// expiryNanos makes Unix nanoseconds of a timestamp; one before 1970 or after 2262 is the first or the last moment there is. 0 is what
// clients write that mean none.
func expiryNanos(ms wire.Timestamp) int64 {
	const last = (1<<63 - 1) / 1_000_000
	switch {
	case ms == 0:
		return 0
	case ms < 0:
		return 1
	case int64(ms) > last:
		return 1<<63 - 1
	}
	return int64(ms) * 1_000_000
}

// appendHead is what goes in front of the bare message of a copy whose header differs from the one that came: less time to live, more
// attempts, not the first to have it. It is appended to dst.
func (q *sendQueue) appendHead(dst []byte, c *Copy, at int64) []byte {
	m := &c.in.Message
	dst = m.appendHeader(dst, c, at)
	if _, ok := q.remoteNode(); ok {
		return m.appendAnnotations(dst, q.n.id)
	}
	return m.appendPlain(dst)
}

// needsNewHeader tells whether the copy's header is not the one that came.
func (c *Copy) needsNewHeader(at int64) bool {
	m := &c.in.Message
	return m.Format == 0 && (c.extras().attempts > 0 || c.acquired && m.firstAcquirer || m.ttl > 0 && at-m.receivedAt >= 1e6)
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
	if c.acquired {
		h.FirstAcquirer = false
	}
	if m.ttl > 0 {
		h.TTL = max(m.ttl-uint32(min(max(at-m.receivedAt, 0)/1e6, int64(m.ttl))), 1)
	}
	return h.Append(dst)
}
