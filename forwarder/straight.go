package forwarder

// SendStraight is Send and Flush of n pre-settled messages to one address, where they need not become AMQP messages: the table gives a copy of
// each, whatever is in it, to hops of the adapter's own scheme and to nobody else. give is called for each of these hops, without a lock, and
// answers as Outlet.Deliver does; what it took is delivered. Rows and counters count as with Send.
//
// Where the table says anything else, nothing is done and the result is false. Cost: one lookup for all n; no allocation in steady state.
func (in *Inlet) SendStraight(address []byte, n int, give func(Outlet) (taken int, err error)) bool {
	c, l := in.c, in.l
	p := c.n.shared.get(c.n, c.n.table.Snapshot(), l.inlet.own, address) // the first message, by Send, makes it
	if p == nil || !p.straight || p.allowed.Load() != c.account && !c.account.Send.Allow(p.address) {
		return false
	}
	in.given = in.given[:0]
	for i := range p.groups {
		for j := range p.groups[i].targets {
			t := &p.groups[i].targets[j]
			taken, err := give(t.outlet)
			in.given = append(in.given, directResult{t.route, taken})
			if err == ErrBusy {
				c.n.count.droppedBusy.Add(uint64(n - taken))
			} else if err != nil {
				c.n.count.droppedGone.Add(uint64(n - taken))
			}
		}
	}
	c.lock()
	defer c.release()
	l.countMessages(n)
	for _, r := range p.lookup.routes {
		c.tally(r).matched += uint32(n)
	}
	for _, g := range in.given {
		t := c.tally(g.route)
		t.copied += uint32(n)
		t.delivered += uint32(g.taken)
		t.dropped += uint32(n - g.taken)
	}
	return true
}

// directResult is how many copies the hop of a row took.
type directResult struct {
	route *routeCount
	taken int
}

// isStraight tells whether every message gets a copy for each of the plan's rows, and these are all hops of one scheme.
func (p *plan) isStraight(scheme string) bool {
	for i := range p.groups {
		g := &p.groups[i]
		for j := range g.targets {
			if !g.rule.All() || g.targets[j].hop.Scheme != scheme {
				return false
			}
		}
	}
	return p.found && !p.discarded && p.problem.text == "" && p.unreachable == 0 && len(p.lookup.nulls) == 0
}
