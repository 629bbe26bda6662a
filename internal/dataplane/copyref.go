package dataplane

// Deliveries are reused. A send queue may note a copy under its own lock, and act on it later under the
// sender's. In between, the copy may have ended, and its memory may belong to another message. A
// copyRef detects that, by a serial that changes when the delivery is recycled.

// copyRef points to a copy whose delivery may be recycled before the reference is used. The
// reference is valid, under the lock of conn, while delivery.serial equals serial.
type copyRef struct {
	delivery *delivery
	serial   uint32
	conn     *conn
	copy     *Copy
}

// isReferenced is the lowest bit of delivery.serial. It is set while a copyRef to the delivery may exist.
const isReferenced = 1

// reference returns the serial for a copyRef.
func (d *delivery) reference() uint32 { return d.serial.Or(isReferenced) | isReferenced }

func refTo(c *Copy) copyRef {
	d := c.delivery
	return copyRef{delivery: d, serial: d.reference(), conn: d.conn, copy: c}
}

// isLive reports whether the reference still means its copy. The caller holds the lock of r.conn.
func (r copyRef) isLive() bool { return r.delivery.serial.Load() == r.serial }

// eachLive calls f for the copies whose deliveries are still in use, under the lock of their senders. The
// caller holds no lock.
func eachLive(refs []copyRef, f func(*delivery, *Copy)) {
	for len(refs) > 0 {
		c := refs[0].conn
		c.lock()
		for ; len(refs) > 0 && refs[0].conn == c; refs = refs[1:] {
			if r := refs[0]; r.isLive() {
				f(r.delivery, r.copy)
			}
		}
		c.release()
	}
}
