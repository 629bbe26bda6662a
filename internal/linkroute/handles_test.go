package linkroute_test

import (
	"fmt"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// narrowBroker plays a broker that allows a session few links, and accepts all messages.
type narrowBroker struct {
	*peer
	lacks    string            // an address whose links it refuses
	links    map[uint32]string // the address of each handle
	attaches int
	arrived  []string // for each message, the address of its link
}

const narrowHandles = 32

// serve answers the frames that have come, and those that its answers bring about.
func (b *narrowBroker) serve() {
	for pass(0); len(b.frames) > 0; pass(0) {
		switch x := (<-b.frames).body.(type) {
		case *wire.Begin:
			b.send(&wire.Begin{HasRemoteChannel: true, IncomingWindow: b.window, OutgoingWindow: b.window, HandleMax: narrowHandles - 1})
		case *wire.Attach:
			b.answerAttach(x)
		case *wire.Transfer:
			b.nextIn++
			b.arrived = append(b.arrived, b.links[x.Handle])
			if !x.Settled {
				b.settle(x.DeliveryID, accepted)
			}
		case *wire.Detach:
			if _, ok := b.links[x.Handle]; ok {
				delete(b.links, x.Handle)
				b.send(x)
			}
		}
	}
}

func (b *narrowBroker) answerAttach(a *wire.Attach) {
	b.attaches++
	a.Role = !a.Role
	if b.lacks != "" && a.Target.Address == b.lacks {
		a.Target = nil
		b.send(a)
		b.send(&wire.Detach{Handle: a.Handle, Closed: true, Error: &wire.Error{Condition: wire.CondNotFound}})
		return
	}
	b.links[a.Handle] = a.Target.Address
	b.send(a)
	if a.Role == wire.RoleReceiver {
		(&end{peer: b.peer, handle: a.Handle}).grant(1000)
	}
}

// keySender is an anonymous sender at a home, whose addresses shop.* are routed to the new broker.
type keySender struct {
	*end
	home *end
	next *narrowBroker // nil until the router has dialled it
}

func (w *world) keySender() *keySender {
	client, old := w.atHome()
	near, far := passed(client, old, 0, sender("s", ""))
	passCredit(far, near, 1000)
	return &keySender{end: near, home: far}
}

// serve lets the new broker work. That broker offers the capabilities.
func (s *keySender) serve(offers ...wire.Symbol) {
	if s.next == nil {
		p := s.world.new.accept(&wire.Open{ContainerID: "new", ChannelMax: 9, OfferedCapabilities: offers})
		s.next = &narrowBroker{peer: p, links: map[uint32]string{}, lacks: "shop.lacking"}
	}
	s.next.serve()
}

// sendKeys sends a message to each of count new addresses, and waits until all are accepted.
func (s *keySender) sendKeys(count int, offers ...wire.Symbol) {
	s.world.Helper()
	for range count {
		id := s.transfer(wire.Transfer{}, message(fmt.Sprint("shop.", s.count), "order"))
		s.serve(offers...)
		s.world.wantEqual("the outcome", s.outcome(id).Kind, wire.Accepted)
	}
}

const anonymousRelay = "ANONYMOUS-RELAY"

func TestAnAnonymousSenderUsesAnyNumberOfAddresses(t *testing.T) {
	const keys = 3 * narrowHandles
	for name, c := range map[string]struct {
		path, capabilities string
		offer              wire.Symbol
		attaches           int
	}{
		"unchanged addresses share a link": {offer: anonymousRelay, attaches: 9},
		"the broker has no relay":          {offer: "other", attaches: keys},
		"the route renames":                {offer: anonymousRelay, path: "/store.$1", attaches: keys},
		"the route has capabilities":       {offer: anonymousRelay, capabilities: "queue", attaches: keys},
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				s := w.keySender()
				w.add("shop.*", w.new.url+c.path, asLink, routetable.WithCapabilities(c.capabilities))
				s.sendKeys(keys, c.offer)
				w.wantEqual("the attaches", s.next.attaches, c.attaches)
				w.wantEqual("half of the handles are free", len(s.next.links) <= narrowHandles/2, true)
			})
		})
	}
}

func TestTheClientsOwnLinksGetAllHandles(t *testing.T) {
	scene(t, func(w *world) {
		s := w.keySender()
		w.add("shop.*", w.new.url, asLink)
		s.sendKeys(narrowHandles / 2)
		attach := func(handle uint32) *end {
			e := s.attach(handle, receiver(fmt.Sprint("r", handle), "shop.jobs"))
			s.serve()
			return e
		}
		for handle := range uint32(narrowHandles - 1) {
			w.wantEqual("the link is granted", attach(handle+1).attached().asked.Source != nil, true)
		}
		s.sendKeys(3)
		w.wantEqual("the last link is granted", attach(narrowHandles).attached().asked.Source != nil, true)
		w.wantEqual("the refusal", string(attach(narrowHandles+1).awaitRefusal().Condition), wire.CondResourceLimitExceeded)
	})
}

func TestMessagesThatWaitForHandlesOutliveTheirClient(t *testing.T) {
	scene(t, func(w *world) {
		s := w.keySender()
		w.add("shop.*", w.new.url, asLink)
		var want []string
		for n := range 3 * narrowHandles {
			want = append(want, fmt.Sprint("shop.", n))
			s.transfer(wire.Transfer{Settled: true}, message(want[n], "order"))
		}
		s.send(&wire.Close{})
		s.serve()
		w.wantEqual("the arrivals", s.next.arrived, want)
	})
}

func TestAnAddressThatTheNewBrokerLacksSharesNoLink(t *testing.T) {
	scene(t, func(w *world) {
		s := w.keySender()
		arrivesAtHome := func(id uint32) {
			s.home.settle(s.home.awaitMessage("order").DeliveryID, accepted)
			w.wantEqual("the outcome", s.outcome(id).Kind, wire.Accepted)
		}
		arrivesAtHome(s.transfer(wire.Transfer{}, message("shop.lacking", "order")))
		w.add("shop.*", w.new.url, asLink)
		s.sendKeys(20, anonymousRelay)
		id := s.transfer(wire.Transfer{}, message("shop.lacking", "order"))
		s.serve()
		arrivesAtHome(id)
	})
}

func TestASenderLearnsThatItsSharedLinkMayHaveDroppedMessages(t *testing.T) {
	scene(t, func(w *world) {
		s := w.keySender()
		w.add("shop.*", w.new.url, asLink)
		s.sendKeys(20, anonymousRelay)
		s.transfer(wire.Transfer{Settled: true}, message("shop.lacking", "order"))
		s.serve()
		why := &wire.Error{Condition: wire.CondNotFound, Description: "no such exchange"}
		for handle, address := range s.next.links {
			if address == "" {
				s.next.send(&wire.Detach{Handle: handle, Closed: true, Error: why})
			}
		}
		s.home.detached()
		expect[*wire.Flow](s.peer) // The main far end has not used its credit.
		w.wantEqual("the error", s.detached().Error, why)
	})
}
