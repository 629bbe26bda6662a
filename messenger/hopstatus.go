package messenger

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// HopState says whether a hop can be reached.
type HopState string

// These are the values of [HopState].
const (
	// HopIdle means that nothing has needed the hop lately, so its health is not known.
	HopIdle HopState = "idle"
	// HopConnecting means that the first dial is under way.
	HopConnecting HopState = "connecting"
	// HopUp means that the hop is connected, and answers.
	HopUp HopState = "up"
	// HopDown means that the last dial failed, the connection broke, or the peer is silent.
	HopDown HopState = "down"
)

// HopStatus describes one hop, as returned by [Messenger.Hops].
type HopStatus struct {
	// Hop is the hop's scheme, host and port.
	Hop string
	// State says whether the hop can be reached now.
	State HopState
	// Address is the host and port of the connection, or empty without one.
	Address string
	// LastError is the latest failure of a dial, a connection or a token's renewal, or nil. It stays
	// when the hop is up again.
	LastError error

	// Queued counts the copies that now wait to be sent, and Unsettled those that await an outcome.
	Queued, Unsettled int
	// Subscriptions counts the subscriptions that are attached now.
	Subscriptions int

	// Connects counts the connections that were opened.
	Connects uint64
	// Sent counts the copies that were sent, with their retries, and Received the messages that came.
	Sent, Received uint64
	// Accepted and Failed count the copies that have ended here: as accepted, and with an error.
	Accepted, Failed uint64
}

// Hops reports the hops that are in use, and those that a route or [Options.Hops] names, sorted by
// name. A host with several logins has an entry for each.
//
// Hops does not wait for the network, and dials no idle hop. A named hop that is down is dialled
// again for as long as Hops is called at least every 30 seconds, so a health check sees it return.
func (m *Messenger) Hops() []HopStatus {
	m.mu.Lock()
	byKey := maps.Clone(m.idleHops)
	m.mu.Unlock()
	for _, ep := range m.allEndpoints() {
		ep.mu.Lock()
		if ep.down.Load() && m.isListed(ep.key.hostKey) {
			ep.askedAt = time.Now()
		}
		byKey[ep.key] = ep.currentStatus()
		ep.mu.Unlock()
	}
	unused := map[hostKey]bool{}
	for key := range m.hops {
		unused[key] = true
	}
	for key := range m.literalHops().endpoints {
		unused[key.hostKey] = true
	}
	var all []HopStatus
	for key, status := range byKey {
		delete(unused, key.hostKey)
		all = append(all, status)
	}
	for key := range unused {
		all = append(all, HopStatus{Hop: key.text(), State: HopIdle})
	}
	slices.SortFunc(all, func(a, b HopStatus) int { return cmp.Compare(a.Hop, b.Hop) })
	return all
}

// currentStatus completes ep.status. The caller holds the lock.
func (ep *endpoint) currentStatus() HopStatus {
	status := ep.status
	switch {
	case ep.down.Load():
		status.State = HopDown
	case ep.conn != nil:
		status.State = HopUp
	case ep.running:
		status.State = HopConnecting
	}
	if ep.conn != nil {
		status.Address = ep.conn.address
	}
	for _, q := range ep.queues {
		status.Queued += q.waiting.len()
		status.Unsettled += len(q.inFlight)
	}
	for l := range ep.subs {
		if l.receiver != nil {
			status.Subscriptions++
		}
	}
	return status
}

// countOutcome counts a copy that has ended. The caller holds the lock.
func (q *sendQueue) countOutcome(o Outcome) {
	switch {
	case q.endpoint == nil:
	case o.State == Accepted:
		q.endpoint.status.Accepted++
	case o.Err != nil:
		q.endpoint.status.Failed++
	}
}

// forgetUnlistedHops drops the counts of the idle hops that have left the table.
func (m *Messenger) forgetUnlistedHops() {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.idleHops, func(key endpointKey, _ HopStatus) bool { return !m.isListed(key.hostKey) })
}
