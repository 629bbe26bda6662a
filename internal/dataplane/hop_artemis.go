package dataplane

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
)

// Artemis accepts and discards a message in two cases. It makes a topic of a new address, unless the link
// has the capability queue. And if the link or the message names a kind, only the readers of that kind get it.
//
// So the node only creates an address, and never chooses among the readers of one that exists:
//
//   - Every message takes a link to its own address (hop_norelay.go), and loses the annotations that name a kind.
//   - That link has no capability but the route's.
//   - A browser precedes a link without capabilities. It creates a new address, and changes no other.
//
// A sender may choose, as it does when it is connected directly. On a route without a name, the kind that it
// names for an address is the capability of the link to that address.

// addressBrowser is the Context of the browser that creates an address.
type addressBrowser struct {
	address    string
	wantsTopic bool
}

// maxAssumedQueues bounds the addresses that are logged and listed for one hop.
const maxAssumedQueues = 1000

// createAddress attaches the browser of the queue's link, if that needs one. Artemis handles the attaches
// of a session in order, so the link need not wait for the answer. The caller holds the lock, as for all
// methods of a queue or a peer in this file. A caller's temporary queue is not created again after it has ended.
func (q *sendQueue) createAddress(s *engine.Session) error {
	if !q.peer.isArtemis.Load() || q.capabilities != "" || q.isForCaller.Load() || !product.IsPlainAtArtemis(q.target) {
		return nil
	}
	b := addressBrowser{q.target, q.wantsTopic.Load() || routeaddress.IsTopic(q.target)}
	options := product.KindBrowser(b.address, b.wantsTopic)
	options.Name = fmt.Sprintf("%s/kind/%d", q.node.name, q.node.nextID.Add(1))
	options.Context = b
	_, err := s.Attach(options)
	return err
}

// kindAtTarget returns the kind that the link's sender has named for an address, or "".
func (l *inboundLink) kindAtTarget(address string) string {
	if l.target != address {
		return ""
	}
	return l.targetKind
}

// kindAt returns the kind that the message's sender has named for an address, or "". Annotations count only on an
// anonymous link, and not after a source. Elsewhere they may be those of an earlier destination.
func (d *delivery) kindAt(address string) string {
	switch l := d.link; {
	case l == nil || l.kind == sourceLink || d.isPulled():
		return ""
	case l.hasTarget:
		return l.kindAtTarget(address)
	}
	if to, _ := d.To(); targetFor(view(to), "") != address {
		return ""
	}
	return cmp.Or(product.KindOfMessage(d.scan.MessageAnnotations.Of(d.Payload)), d.link.targetKind)
}

// capabilitiesFor returns those of the link that takes a copy of this queue to a target.
func (q *sendQueue) capabilitiesFor(cp *Copy, target string) string {
	if !q.peer.isArtemis.Load() || cp.Hop().HasName {
		return q.capabilities
	}
	return cmp.Or(cp.delivery.kindAt(target), q.capabilities)
}

// dropsKind reports whether a message loses the annotations by which it names a kind.
func (q *sendQueue) dropsKind() bool { return q.peer != nil && q.peer.isArtemis.Load() }

// noteAssumedQueue tells the operator of an address that is a queue although no route has said so. If only
// wildcard subscribers or a divert read it, that queue grows without any other sign. err has ended the browser.
func (p *peer) noteAssumedQueue(b addressBrowser, err error) {
	address := label(masked(b.address))
	i, isListed := slices.BinarySearch(p.assumedQueues, address)
	if b.wantsTopic || product.IsWrongKindAtArtemis(err) || isListed || len(p.assumedQueues) >= maxAssumedQueues {
		return
	}
	p.assumedQueues = slices.Insert(p.assumedQueues, i, address)
	p.node.log.Info("an address at Artemis is taken for a queue, because no route names its kind",
		"hop", endpointText(&p.endpoint), "address", address, "do", "give its route capabilities=queue, or capabilities=topic")
}

// assumedQueues returns the addresses of noteAssumedQueue, by hop. The caller holds no lock.
func (hs *hopSet) assumedQueues() map[string][]any {
	all := map[string][]any{}
	for _, p := range hs.allPeers() {
		hop := endpointText(&p.endpoint)
		p.mu.Lock()
		for _, address := range p.assumedQueues {
			all[hop] = append(all[hop], address)
		}
		p.mu.Unlock()
	}
	return all
}
