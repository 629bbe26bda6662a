package messenger

import (
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// A review compares what the messenger does with what the table and the states of the hops now ask
// for. It runs on the worker at each tick, and at once when a hop goes up or down.

// forgetAfter is how long an endpoint is dialled after the last lookup that asked for it.
const forgetAfter = 30 * time.Second

// runClock ticks until the messenger closes. It is started with the first endpoint.
func (m *Messenger) runClock() {
	for range wake.Every(m.ctx.Done(), silence.Every) {
		m.worker.do(m.tick)
		m.worker.wait()
	}
}

func (m *Messenger) tick() {
	for _, ep := range m.allEndpoints() {
		ep.mu.Lock()
		ep.refusedNames.Clear()
		ep.checkSilence()
		ep.redialOrForget()
		isWanted := ep.conn != nil || time.Since(ep.askedAt) < forgetAfter
		ep.unlock()
		if isWanted {
			ep.checkAddresses()
		}
	}
	m.plans.outdate()
	m.forgetUnlistedHops()
	m.review()
}

// reviewSoon schedules a review. It may be called under any lock.
func (m *Messenger) reviewSoon() {
	m.plans.outdate()
	m.mayMove.Store(true)
	if m.isReviewDue.CompareAndSwap(false, true) {
		m.worker.do(m.review)
	}
}

func (m *Messenger) review() {
	m.isReviewDue.Store(false)
	if m.ctx.Err() != nil {
		return
	}
	generation := m.routes.Generation()
	mayMove := m.mayMove.Swap(false)
	if isEdited := generation != m.reviewedGeneration; mayMove || isEdited {
		m.reviewedGeneration = generation
		for _, ep := range m.allEndpoints() {
			ep.moveWaiting(isEdited)
		}
	}
	for s := range m.subscriptions.Range {
		s.(*Subscription).follow()
	}
}

func (m *Messenger) allEndpoints() []*endpoint {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.endpoints))
}

// redialOrForget dials an endpoint that is down while lookups ask for it, and closes one that
// nothing needs. A forgotten hop counts as up, so one that the table names is kept, unless it has
// only hung up. The caller holds the lock.
func (ep *endpoint) redialOrForget() {
	now := time.Now()
	wasAsked := ep.isAsked.Swap(false)
	if wasAsked || ep.isInUse() {
		ep.askedAt = now
	}
	if now.Sub(ep.askedAt) < forgetAfter {
		// A refused login is repeated only for a new lookup, since it may lock the account.
		if !now.Before(ep.nextDial) && (wasAsked || !ep.isFinal(ep.lastErr)) {
			ep.want()
		}
		return
	}
	if (ep.conn != nil || !ep.hasHungUp) && ep.messenger.literalHops().endpoints[ep.key] {
		return
	}
	ep.messenger.mu.Lock()
	delete(ep.messenger.endpoints, ep.key)
	if !ep.key.hasUser || ep.messenger.literalHops().endpoints[ep.key] { // Peers can make up any number of logins.
		ep.messenger.idleHops[ep.key] = ep.status
	}
	ep.messenger.mu.Unlock()
	ep.closed = true
	ep.dropIdle()
	ep.cancel()
}

// isInUse reports whether a copy, a subscription or a reply address needs the endpoint.
func (ep *endpoint) isInUse() bool {
	hasReplyAddress := ep.conn != nil && (len(ep.conn.replyLinks) > 0 || len(ep.conn.queues) > 0)
	return hasReplyAddress || len(ep.subs) > 0 || ep.unsettled() > 0
}
