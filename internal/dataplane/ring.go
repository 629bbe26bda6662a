package dataplane

// ring is a double-ended queue of copies.
type ring struct {
	count int
	first int
	buf   []*Copy // len(buf) is a power of two
}

func (r *ring) front() *Copy { return r.buf[r.first] }

// at returns the i-th copy from the front.
func (r *ring) at(i int) *Copy { return r.buf[(r.first+i)&(len(r.buf)-1)] }

func (r *ring) push(c *Copy) {
	r.growIfFull()
	r.buf[(r.first+r.count)&(len(r.buf)-1)] = c
	r.count++
}

// pushByPriority inserts a copy behind the last copy that it does not overtake. It overtakes no
// more than most copies, which bounds its cost.
func (r *ring) pushByPriority(c *Copy, most int) {
	r.push(c)
	for i, mask := r.count-1, len(r.buf)-1; i > 0 && c.overtakes(r.at(i-1)) && r.count-i <= most; i-- {
		r.buf[(r.first+i)&mask] = r.at(i - 1)
		r.buf[(r.first+i-1)&mask] = c
	}
}

// overtakes reports whether c goes before the waiting copy other. The messages of one link keep
// their order.
func (c *Copy) overtakes(other *Copy) bool {
	return c.delivery.priority > other.delivery.priority && c.delivery.link != other.delivery.link && c.mayOvertake()
}

// mayOvertake reports whether a copy may be moved ahead in its queue.
func (c *Copy) mayOvertake() bool {
	switch d := c.delivery; {
	case c.isOrdered():
		return false // Events keep their order.
	case d.stream != nil:
		return false // Two large messages that were ordered differently in two queues would wait for each other.
	case d.extras().durable.receipt != nil:
		return false // The publisher's earlier messages may have come by another link, from the outbox.
	}
	return true
}

func (r *ring) pushFront(c *Copy) {
	r.growIfFull()
	r.first = (r.first - 1) & (len(r.buf) - 1)
	r.buf[r.first] = c
	r.count++
}

func (r *ring) growIfFull() {
	if r.count < len(r.buf) {
		return
	}
	buf := make([]*Copy, max(2*len(r.buf), 8))
	for i := range r.count {
		buf[i] = r.buf[(r.first+i)&(len(r.buf)-1)]
	}
	r.buf = buf
	r.first = 0
}

func (r *ring) pop() *Copy {
	c := r.buf[r.first]
	r.buf[r.first] = nil
	r.first = (r.first + 1) & (len(r.buf) - 1)
	r.count--
	if r.count == 0 && len(r.buf) > 1024 {
		// A large buffer is freed once it is empty.
		r.buf = nil
		r.first = 0
	}
	return c
}
