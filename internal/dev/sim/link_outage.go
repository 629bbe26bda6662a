package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A broker that is down has refused nothing. A new link or an anonymous sender's message waits for it,
// and its client is closed if that lasts for the delivery timeout.

// isGivingUp reports whether the router closes a client because it has waited for too long.
func isGivingUp(e *wire.Error) bool {
	return e != nil && e.Condition == wire.CondConnectionForced && strings.Contains(e.Description, "has been unreachable for")
}

// checkGivingUp checks that a link or a message of the client has waited for the delivery timeout,
// and that none of its brokers was reachable meanwhile.
func (w *linkWorld) checkGivingUp(v *visit) {
	for _, l := range w.appLinks {
		if l.visit != v {
			continue
		}
		hasTimedOut := l.attached.to == never && l.hasOutlastedTimeout(l.address, l.attached.from)
		if hasTimedOut || slices.ContainsFunc(l.parcels, (*parcel).mayHaveTimedOut) {
			return
		}
	}
	w.fail(asDirectly, "gives up", nil, "%s is closed, although nothing of it has waited %v for an unreachable broker",
		v.name, deliveryTimeout)
}

// mayHaveTimedOut reports whether an anonymous sender's message may have waited for its broker in vain.
func (p *parcel) mayHaveTimedOut() bool {
	isWaiting := len(p.landings) == 0 && p.outcome == nil
	return p.link.isAnonymous() && isWaiting && p.link.hasOutlastedTimeout(p.address(), p.sent.from)
}

// hasOutlastedTimeout reports whether the brokers of an address were unreachable for a whole
// delivery timeout at some point after since. The client may learn of that late.
func (l *appLink) hasOutlastedTimeout(address string, since time.Duration) bool {
	oldestTable := min(l.since(), since) // The session may have followed an edit during the wait.
	var lasted time.Duration
	for at := since; at < l.world.now() && lasted < deliveryTimeout; at += time.Second {
		lasted += time.Second
		if !l.mayBeUnreachable(address, oldestTable, span{at, at + time.Second}) {
			lasted = 0
		}
	}
	return lasted >= deliveryTimeout && l.world.now()-since >= deliveryTimeout-time.Millisecond
}

// mayBeUnreachable reports whether any table that was in force at or after since routes an address
// only to unreachable brokers.
func (l *appLink) mayBeUnreachable(address string, since time.Duration, during span) bool {
	isReachable := func(to linkPlace) bool {
		return !l.visit.pathTo([]linkPlace{to}).mayBeDown(during) && !l.visit.outlastsTokens(to, during)
	}
	return slices.ContainsFunc(append(l.world.editsSince(since), since), func(at time.Duration) bool {
		places := l.leads(address, span{at, at}).places
		return at <= during.to && len(places) > 0 && !slices.ContainsFunc(places, isReachable)
	})
}

// mayBeTurnedAway reports whether the table or a broker may have refused an address of the link. A connection
// that is cut, or whose broker crashes, right after its login looks like RabbitMQ's refusal of a virtual host.
func (l *appLink) mayBeTurnedAway(leads lead, during span, reason string) bool {
	path := l.visit.pathTo(leads.places)
	during.from -= newsTakes
	isCutAtLogin := strings.Contains(reason, amqp.ErrHungUpAfterLogin.Error()) && (path.hasCut(during) || path.hasCrash(during))
	return leads.isBlocked || path.hasOutage(during, refusing) || isCutAtLogin
}
