package engine

// owedAnswers are the attach, detach and end frames that wait for a Deferrer, in order.
type owedAnswers struct {
	waiting []func()
	given   int // counts the answers that have been sent
}

// answer sends an answer at once or, if the handler is a Deferrer, when the handler has finished
// its work.
func (c *Conn) answer(send func()) {
	x := &c.owed
	x.waiting = append(x.waiting, send)
	upTo := x.given + len(x.waiting)
	if h, ok := c.handler.(Deferrer); !ok || !h.Defer(func() { x.give(upTo - x.given) }) {
		x.giveAll()
	}
}

// give sends the first n answers.
func (x *owedAnswers) give(n int) {
	for ; n > 0 && len(x.waiting) > 0; n-- {
		send := x.waiting[0]
		x.waiting = x.waiting[1:]
		x.given++
		if len(x.waiting) == 0 {
			// The slice's array would keep every attach in memory.
			x.waiting = nil
		}
		send()
	}
}

// giveAll sends all waiting answers. It is also called before our own end or close, which must not
// overtake them.
func (x *owedAnswers) giveAll() { x.give(len(x.waiting)) }
