package forwarder

import (
	"context"
	"encoding/hex"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"net"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// Neighbour is another node of an adapter's, by a connection of AMQP that the adapter has one of them open to the other. Messages that came over AMQP
// go there over it, whatever the adapter speaks itself: settled end to end, and cut through. A link is for one name, its target, which is what they are
// looked up by at the other end; one that has been there by another way, to the same name, is accepted and goes no further.
type Neighbour struct{ p *peer }

// NeighbourOptions of a Neighbour. Name is needed.
type NeighbourOptions struct {
	Name string                                      // the name of its hop
	Dial func(ctx context.Context) (net.Conn, error) // opens a connection; nil: the other end does, and Take is given it
	May  func(address string) bool                   // whether messages from there may be sent to an address; nil: to all
}

// Neighbourly is a Scheme some of whose hops are neighbours.
type Neighbourly interface {
	// Neighbour gives what a hop is, and the name that it is to look up; nil for a hop that is none.
	Neighbour(hop *routetable.Hop, name string) (*Neighbour, string)
}

// NewNeighbour makes a neighbour; Leave ends it.
func (n *Node) NewNeighbour(o NeighbourOptions) *Neighbour {
	scheme, carried := routetable.NeighbourSchemes()
	hop := routetable.Hop{Scheme: scheme, Name: o.Name, Text: scheme + ":" + o.Name}
	p := &peer{
		n: n, endpoint: hop, neighbour: &o, key: fmt.Sprintf("neighbour %d", n.nextID.Add(1)), queues: map[queueKey]*sendQueue{},
		account: &admin.Account{Name: o.Name, Send: admin.GrantsOfSchemes(carried...), Receive: nobody()},
	}
	n.mu.Lock()
	p.count = n.hopCountFor(endpointText(&hop))
	n.peers[p.key] = p
	n.mu.Unlock()
	p.mu.Lock()
	p.ensureConnected()
	p.mu.Unlock()
	return &Neighbour{p}
}

// queueFor gives the line for a name, nil where the neighbour has left.
func (b *Neighbour) queueFor(hop *routetable.Hop, name string) *sendQueue {
	return b.p.queueFor(&routetable.Hop{Scheme: hop.Scheme, Name: name, HasName: true, Text: hop.Text, Key: hop.Key}, queueKey{target: name})
}

// Take serves a connection that the other end has opened, until it ends or the node does.
func (b *Neighbour) Take(nc net.Conn) {
	p := b.p
	p.mu.Lock()
	free := !p.taken && p.leaving == 0 && p.n.start()
	p.taken = p.taken || free
	p.mu.Unlock()
	if !free {
		nc.Close()
		return
	}
	go p.serve(nc)
}

func (p *peer) serve(nc net.Conn) {
	defer p.n.running.Done()
	cfg := p.n.engineConfig()
	cfg.Mechanisms = []engine.Mechanism{amqp.Anonymous()}
	c := amqp.NewConn(nc, cfg, &p.mu, func(ac *amqp.Conn) amqp.Owner {
		return &conn{n: p.n, c: ac, id: p.n.nextID.Add(1), dialled: p}
	})
	stop := context.AfterFunc(p.n.ctx, func() { c.Close(nil) })
	err := c.Serve()
	stop()
	p.n.log.Debug("a neighbour's connection ended", "hop", p.endpoint.Text, "reason", reasonOf(err))
	p.mu.Lock()
	p.taken = false
	p.mu.Unlock()
	p.down.Store(true)
	for _, q := range p.allQueues() {
		q.failOver(false)
	}
}

// Leave ends a neighbour: what is with it gets its outcomes, for as long as a delivery may wait; what is not goes back.
func (b *Neighbour) Leave() {
	p := b.p
	p.mu.Lock()
	if p.leaving == 0 {
		p.leaving = now() + int64(p.n.options.DeliveryTimeout)
	}
	p.mu.Unlock()
	p.leave(now())
}

// leave gives back what the lines have not sent. Where nothing that was sent waits for its outcome any more, or for too long, the connection is
// closed, and when that is over the neighbour given up.
func (p *peer) leave(at int64) {
	queues := p.allQueues()
	busy := false
	for _, q := range queues {
		busy = q.leave() || busy
	}
	p.mu.Lock()
	switch c := p.c; {
	case c == nil:
		for _, q := range queues {
			p.retire(q)
		}
		p.removeIfUnused()
	case !busy || at > p.leaving:
		c.c.Release()
		c.c.Close(nil)
		return
	}
	p.mu.Unlock()
}

// leave takes no more copies, and gives back those that were not sent. It reports whether some are with the peer.
func (q *sendQueue) leave() (busy bool) {
	q.mu.Lock()
	q.gone.Store(true)
	var over []*Copy
	if q.backlog != nil {
		away := q.c == nil
		over = q.removeIf(nil, func(cp *Copy) bool {
			cp.reason, cp.outcome = endedGone, Outcome{Kind: wire.Released}
			if cp.inDoubt {
				cp.outcome = modifiedFailed()
			}
			return away || !cp.inDoubt
		})
		q.addBusy(-int32(len(q.delayed)))
		for _, cp := range q.delayed {
			cp.reason, cp.outcome = endedGone, Outcome{Kind: wire.Released}
			over = append(over, cp)
		}
		q.delayed = nil
	}
	busy = q.busy.Load() > 0
	q.unlock()
	q.n.settle(over)
	return busy
}

// mayPass tells whether a neighbour may send by a plan. What it may changes without the table, and so it is asked each time.
func (c *conn) mayPass(l *inboundLink, address string) bool {
	if l.kind != neighbourLink || c.dialled.neighbour.May == nil {
		return true
	}
	return c.dialled.neighbour.May(address)
}

// stampKey is the annotation, between nodes only, by which a message that comes by two ways is known again: 16 bytes, the id of the node that it came
// to first and its number there.
const stampKey = "x-opt-fingerpost-id"

type stamp [16]byte

// firstStamp is where the numbers begin: anywhere, as the node's id outlives the process, and neighbours remember what they have been brought.
func firstStamp() uint64 { return rand.Uint64() }

// newStamp makes the stamp of a message that has none.
func (n *Node) newStamp() (s stamp) {
	hex.Decode(s[:8], []byte(n.id))
	for i, number := 8, n.stamps.Add(1); i < 16; i++ {
		s[i] = byte(number >> (8 * (15 - i)))
	}
	return s
}

// readStamp finds the stamp of a message.
func (m *Message) readStamp() {
	const bin8 = 0xa0
	raw, ok, err := wire.LookupAnnotation(m.scan.MessageAnnotations.Of(m.Payload), stampKey)
	if ok && err == nil && len(raw) == 2+len(stamp{}) && raw[0] == bin8 {
		copy(m.ensureExtras().stamp[:], raw[2:])
	}
}

func (s *stamp) encoded() []byte { return append([]byte{0xa0, byte(len(s))}, s[:]...) }

// arrivalKey is a message on its way to a name, which it may come to by several links.
type arrivalKey struct {
	stamp stamp
	name  uint64 // its hash
}

// maxRepeats is the number of recent messages from neighbours that the node recognises as repeats.
const maxRepeats = 1 << 16

// isDuplicate tells whether a message has come by another way already, to the same name: of a neighbour's, or by an amqp: hop of the node where it was
// stamped, which is a neighbour of some node then. One that is sent again may be one that was lost.
func (c *conn) isDuplicate(l *inboundLink, d *delivery) bool {
	if l.kind != neighbourLink && (l.kind != senderLink || c.peerID == "" || c.peerID == c.n.id || !d.annotated) {
		return false
	}
	if d.readStamp(); l.kind != neighbourLink && !d.extras().stamp.isOf(c.peerID) {
		d.ensureExtras().stamp = stamp{}
	}
	if d.extras().stamp == (stamp{}) {
		return false
	}
	w := arrivalKey{stamp: d.extras().stamp}
	if l.hasTarget {
		w.name = maphash.String(planSeed, l.target)
	} else if to, ok := d.To(); ok {
		w.name = maphash.Bytes(planSeed, to)
	}
	if !d.resent && !c.n.repeats.Add(w) {
		c.n.count.repeats.Add(1)
		return true
	}
	d.ensureExtras().arrival = w
	return false
}

// isOf tells whether a node made the stamp.
func (s *stamp) isOf(node string) bool {
	var id [8]byte
	_, err := hex.Decode(id[:], []byte(node))
	return err == nil && id == [8]byte(s[:8])
}
