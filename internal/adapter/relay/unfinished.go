package relay

import "hash/maphash"

// unfinished has a client's requests whose last op is still to come. They stay with their server
// when a silence changes the roles, because that server may only be busy.
type unfinished map[requestKey]begun

type requestKey struct {
	address string
	idHash  uint64
}

// begun says where and when the head of a request was sent.
type begun struct {
	server     uint64 // the serial number
	generation uint64 // a copy of serverWatch.generation
}

func keyOfRequest(p *plan, o *op) requestKey {
	return requestKey{p.address, maphash.Bytes(pinSeed, o.id)}
}

// noteProgress records the beginning or the end of a request in several parts.
func (c *Conn) noteProgress(p *plan, o *op, generation uint64) {
	isLast := o.kind == kindCancel || o.isDone()
	switch {
	case isLast && len(c.unfinished) > 0:
		delete(c.unfinished, keyOfRequest(p, o))
	case !isLast && o.kind == kindHead && p.to != nil:
		if c.unfinished == nil || len(c.unfinished) >= maxPinned {
			c.unfinished = unfinished{}
		}
		c.unfinished[keyOfRequest(p, o)] = begun{p.to.serial, generation}
	}
}

// formerServer returns the server that got an op's head, if a server has fallen silent or recovered
// since. It returns nil if the table decides.
func (c *Conn) formerServer(w *work, p *plan, o *op, generation uint64) *Conn {
	if o.kind == kindHead || generation == 0 {
		return nil
	}
	head, ok := c.unfinished[keyOfRequest(p, o)]
	if !ok || head.generation == generation {
		return nil
	}
	server := c.broker.numbered(head.server)
	if server == nil || !c.broker.stands(c.broker.table.Snapshot(), server, p.address, p.pattern, &w.groups) {
		return nil
	}
	return server
}
