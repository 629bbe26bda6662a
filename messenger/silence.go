package messenger

import (
	"errors"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// checkSilence applies the rule of package silence. A silent hop counts as down, and is closed if
// a replacement answers. The caller holds the lock.
func (ep *endpoint) checkSilence() {
	if ep.conn == nil || !ep.conn.transport.Engine.IsOpen() {
		return
	}
	c := ep.conn.transport
	verdict := c.Judge()
	if !verdict.IsSilent() {
		if ep.down.Load() && !ep.isReplacing {
			ep.setUp()
		}
		return
	}
	if !ep.down.Load() {
		ep.messenger.log.Warn("hop silent", "hop", ep.text, "for", time.Since(verdict.Since).Round(time.Second))
		ep.status.LastError = errSilent
		ep.setDown()
	}
	if ep.isReplacing || !c.MayCloseEarly(verdict, product.IsBroker(c.Engine.Remote())) {
		return
	}
	for _, q := range ep.queues {
		for _, sent := range q.inFlight {
			sent.tracker.mu.Lock()
			found, _ := sent.alternatives(true)
			sent.tracker.mu.Unlock()
			ep.addStandbys(found)
		}
	}
	standbys := ep.standbys
	ep.standbys = nil
	ep.isReplacing = ep.messenger.spawn(func() { ep.replace(c, verdict, standbys) })
}

var errSilent = errors.New("the peer is silent")

// isSilence reports whether a connection has ended because its peer was silent.
func isSilence(err error) bool {
	e, ok := errors.AsType[*engine.ConnectionError](err)
	return ok && e.Silent
}

// addStandbys notes hops that would take over work of a silent endpoint. The caller holds the lock.
func (ep *endpoint) addStandbys(destinations []destination) {
	for _, to := range destinations {
		if to.hop.IsDialled() && !slices.Contains(ep.standbys, to.endpoint) {
			ep.standbys = append(ep.standbys, to.endpoint)
		}
	}
}

// replace closes the connection to a silent peer if a standby, or another address of the peer,
// answers.
func (ep *endpoint) replace(c *amqp.Conn, verdict silence.Verdict, standbys []endpointKey) {
	var addresses []amqp.DialOptions
	for _, key := range append(standbys, ep.key) {
		ep.messenger.prepare(key) // If this standby is down too, the next lookup passes it over.
		addresses = append(addresses, ep.messenger.dialOptions(key)...)
	}
	if c.FindReplacement(ep.ctx, addresses) >= 0 && c.ConfirmSilence(ep.ctx, verdict) {
		c.AbortSilent(verdict)
		<-c.Done()
	}
	ep.mu.Lock()
	ep.isReplacing = false
	ep.mu.Unlock()
}
