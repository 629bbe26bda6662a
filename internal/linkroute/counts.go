package linkroute

import (
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// series holds the counters of a hop.
type series struct {
	toBroker, toClient messageCounts
	refusals           [len(refusalNames)]atomic.Uint64
}

type messageCounts struct {
	messages, accepted, rejected, released, modified, noOutcome atomic.Uint64
}

// refusal is the reason why a client was refused a connection or a link.
type refusal uint8

const (
	refusedUnreachable refusal = iota // the router refused or closed the connection
	refusedLogin
	refusedConnection
	refusedLink
)

var refusalNames = [...]string{"unreachable", "login", "connection", "link"}

// counts returns the counters for the far end's direction. The far end must have a hop.
func (far *farEnd) counts() *messageCounts {
	if far.isSender {
		return &far.hop.series.toBroker
	}
	return &far.hop.series.toClient
}

// countUnaccepted counts a finished delivery that was not accepted. Accepted deliveries are counted
// in batches.
func (far *farEnd) countUnaccepted(outcome wire.StateKind) {
	if far.hop == nil {
		return
	}
	switch counts := far.counts(); outcome {
	case wire.Rejected:
		counts.rejected.Add(1)
	case wire.Released:
		counts.released.Add(1)
	case wire.Modified:
		counts.modified.Add(1)
	default:
		counts.noOutcome.Add(1)
	}
}

func (h *hopState) countMessages(n uint64, isToBroker bool) {
	if isToBroker {
		h.toBroker.Add(n)
	} else {
		h.toClients.Add(n)
	}
}

// countRefusal counts a connection or a link that a hop has not served. The hop is nil for the
// router itself.
func (h *hopState) countRefusal(why refusal) {
	if h == nil {
		return
	}
	h.series.refusals[why].Add(1)
	if why == refusedUnreachable {
		h.turnedAway.Add(1)
		h.noteMissed()
	}
}

// countRefusalAt is countRefusal for a caller that has no connection to the hop.
func (r *Router) countRefusalAt(name string, why refusal) {
	h := r.useHop(name)
	defer r.releaseHop(h)
	h.countRefusal(why)
}

// noteMissed records that a client is waiting for a hop that is down, or was refused because of it.
func (h *hopState) noteMissed() {
	if h != nil {
		h.missedAt.Store(new(time.Now()))
	}
}

// refusalKind returns the reason why a broker did not accept a client's connection.
func (b *broker) refusalKind() refusal {
	switch {
	case b.isDown():
		return refusedUnreachable
	case b.failure != nil && b.failure.Condition == wire.CondUnauthorizedAccess:
		return refusedLogin
	}
	return refusedConnection
}

// refusalKind returns the reason why a far end ended before its broker answered.
func (far *farEnd) refusalKind() refusal {
	switch {
	case far.engine != nil:
		return refusedLink
	case far.failure != nil && far.failure.Condition == wire.CondUnauthorizedAccess:
		return refusedLogin
	}
	return refusedConnection
}

func (m *messageCounts) read() admin.PassedMessages {
	return admin.PassedMessages{
		Count: m.messages.Load(), NoOutcome: m.noOutcome.Load(),
		Outcomes: admin.Outcomes{Accepted: m.accepted.Load(), Rejected: m.rejected.Load(), Released: m.released.Load(), Modified: m.modified.Load()},
	}
}

// Counts returns the counters of passed links. It takes no connection's lock.
func (r *Router) Counts() admin.PassedCounts {
	addresses := r.addressCounts()
	standbys := len(r.standbysInUse())
	r.reassignSeries()
	r.mu.Lock()
	defer r.mu.Unlock()
	all := admin.PassedCounts{SplitTransactions: r.split.count, StuckLinks: r.stuck.links, SplitExchanges: r.exchanges.count}
	all.Addresses = addresses
	all.StandbysInUse = standbys
	isOtherUnreachable := false
	for name, h := range r.hops {
		if r.series.holders[name] {
			all.Hops = append(all.Hops, h.series.read(name, h.isMissed()))
		} else {
			h.series.moveTo(&r.series.other)
			isOtherUnreachable = isOtherUnreachable || h.isMissed()
		}
	}
	all.Hops = append(all.Hops, r.series.other.read("other", isOtherUnreachable))
	all.Former = r.series.former.read("", false)
	return all
}

func (s *series) read(name string, isUnreachable bool) admin.PassedHop {
	h := admin.PassedHop{
		Hop:           name,
		ToBroker:      s.toBroker.read(),
		ToClient:      s.toClient.read(),
		Refusals:      map[string]uint64{},
		IsUnreachable: isUnreachable,
	}
	for i, reason := range refusalNames {
		h.Refusals[reason] = s.refusals[i].Load()
	}
	return h
}

// addressCounts describes the addresses of the hops that have several. Only the configuration can
// give a hop several, which bounds their number.
func (r *Router) addressCounts() (all []admin.HopAddress) {
	for hop, addresses := range r.Addresses.Report() {
		if len(addresses) < 2 {
			continue
		}
		for _, a := range addresses {
			isDown := isDownOrSilent(a) || a.State == failover.Failing
			all = append(all, admin.HopAddress{
				Hop: hop, Address: a.Address, IsDown: isDown, IsExpected: a.IsExpected, Connections: a.Connections,
			})
		}
	}
	return all
}
