package linkroute

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A node of a cluster may answer and yet not serve. If it refuses a client's open, the client gets the
// hop's next address. That, and senders that get no outcome, are reported as a fault of the address.

// refusalShownFor ends the report of a refusal if no later client shows whether it still holds.
const refusalShownFor = time.Minute

// addressService is what the clients of one address have experienced. It outlasts their connections,
// because a sender that gets no outcome reconnects.
type addressService struct {
	awaited    atomic.Int64 // whole messages that the broker has not settled
	hasSettled atomic.Bool  // an outcome has come since the latest tick

	// Router.mu guards these.
	awaitedSince time.Time // the first tick since the latest outcome at which a message waited, or zero
	awaitedAt    time.Time // the latest such tick
	refusal      string    // why it has refused a client, unless all addresses have
	refusedAt    time.Time
}

// serviceAt returns the state of an address, and creates it if necessary. The caller holds Router.mu.
func (h *hopState) serviceAt(address string) *addressService {
	if h.services == nil {
		h.services = map[string]*addressService{}
	}
	if h.services[address] == nil {
		h.services[address] = &addressService{}
	}
	return h.services[address]
}

// outcomeTally is what the next flush adds to a far end's addressService.
type outcomeTally struct {
	service    *addressService // nil for the router itself
	awaited    int32
	hasSettled bool
}

func (t *outcomeTally) flush() {
	if t.service != nil && t.awaited != 0 {
		t.service.awaited.Add(int64(t.awaited))
	}
	if t.service != nil && t.hasSettled {
		t.service.hasSettled.Store(true)
	}
	*t = outcomeTally{service: t.service}
}

// observe updates the times at a tick. A wait is forgotten when nobody has waited for the timeout.
func (s *addressService) observe(now time.Time, timeout time.Duration) {
	if s.hasSettled.Swap(false) || now.Sub(s.awaitedAt) >= timeout {
		s.awaitedSince = time.Time{}
	}
	if s.awaited.Load() > 0 {
		s.awaitedAt = now
		if s.awaitedSince.IsZero() {
			s.awaitedSince = now
		}
	}
}

// fault returns why the address does not serve, or "".
func (s *addressService) fault(now time.Time, timeout time.Duration) string {
	switch waited := now.Sub(s.awaitedSince); {
	case !s.awaitedSince.IsZero() && waited >= timeout:
		return fmt.Sprintf("passed senders have had no outcome from it for %v", waited.Round(time.Second))
	case now.Sub(s.refusedAt) < refusalShownFor:
		return s.refusal
	}
	return ""
}

// reportFaults tells the tracker of addresses which of them do not serve. The caller holds no lock.
func (r *Router) reportFaults() {
	type fault struct{ hop, address, reason string }
	var faults []fault
	now := time.Now()
	r.mu.Lock()
	for _, h := range r.hops {
		for address, s := range h.services {
			s.observe(now, r.DeliveryTimeout)
			faults = append(faults, fault{h.name, address, s.fault(now, r.DeliveryTimeout)})
		}
	}
	r.mu.Unlock()
	for _, f := range faults {
		r.Addresses.SetFault(f.hop, f.address, f.reason)
	}
}

// openRefusals follows one client from address to address of a hop.
type openRefusals struct {
	earlier map[string]string // the addresses that have refused the client, with their reasons
	next    *broker           // the connection that is dialled because this one was refused, or nil
}

func (x *openRefusals) addresses() []string { return slices.Collect(maps.Keys(x.earlier)) }

// hasOtherAddress reports whether the hop has a further address that might take the client.
func (b *broker) hasOtherAddress() bool {
	return !b.client.router.Addresses.IsDown(b.Name, append(b.refusals.addresses(), b.renewal.address)...)
}

// hasLatelyRefused reports whether the address has refused the latest client that tried it.
func (b *broker) hasLatelyRefused() bool {
	r := b.client.router
	r.mu.Lock()
	defer r.mu.Unlock()
	s := b.hop.services[b.renewal.address]
	return s != nil && s.refusal != "" && time.Since(s.refusedAt) < refusalShownFor
}

// dialNextAddress starts another connection in place of one whose open was refused, and reports
// whether it did. Every node would refuse a login too, and none may take an id that is in use.
func (b *broker) dialNextAddress(reason string) bool {
	c := b.client
	isAboutClient := !b.mayBeSkipped() || (b.failure.Condition == wire.CondUnauthorizedAccess && b.conn != nil)
	isAwaited := c.phase == opening || (b.ends.Len() > 0 && !b.isVital())
	if isAboutClient || c.ctx.Err() != nil || !b.hasOtherAddress() {
		return false
	}
	if !isAwaited {
		if b.failureKind.isRefusedOpen() && !b.isClosing { // The client has had this node's open, and must reconnect.
			c.router.noteRefusalAt(b.hop, b.renewal.address, reason)
		}
		return false
	}
	addresses, problem := c.dialOptions(&b.Broker)
	if problem != nil {
		return false
	}
	next := c.addBroker(b.Broker)
	next.refusals.earlier = map[string]string{b.renewal.address: reason}
	maps.Copy(next.refusals.earlier, b.refusals.earlier)
	b.refusals.next = next
	go func() { // Client.Defer waits for it.
		c.conn.RestartHandshakeTimeout() // RabbitMQ delays each refusal by 3 s.
		next.dial(b, addresses, true)
	}()
	return true
}

// noteTaken records that the broker serves the client. The earlier refusals were therefore the faults
// of their nodes.
func (b *broker) noteTaken() {
	r := b.client.router
	r.noteRefusalAt(b.hop, b.renewal.address, "")
	for address, reason := range b.refusals.earlier {
		r.noteRefusalAt(b.hop, address, reason)
	}
}

// noteRefusalAt records why an address has refused a client. An empty reason ends that.
func (r *Router) noteRefusalAt(h *hopState, address, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := h.serviceAt(address)
	s.refusal = reason
	s.refusedAt = time.Now()
}
