package move

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// A carrier is a new sender, and for some queues that changes what happens to a message. Carriers
// do not handle each feature of each broker. Instead this file finds such queues, so that they can
// be left without a carrier.

// whyAltered returns the harm that a new carrier would do at Artemis, or "".
func (p *Plan) whyAltered(c carrierSpec) string {
	const copiedProperties = "_AMQ_ORIG_" // Artemis sets these on a dead letter, and a carried message lacks them.
	if p.hasCarrier(c) {
		return ""
	}
	old := p.listingAt(c.from.Hop).queueAt(c.from.Address)
	target := p.targetAt(c.to.Hop)
	to := qualify(survey.CutQueue(c.to.Address))
	next := target.queueAt(to)
	switch {
	case old.IsLastValue, next.IsLastValue:
		return "it is a last-value queue, where old messages would replace newer ones"
	case old.IsRing, next.IsRing:
		return "it is a ring queue, where old messages would replace newer ones"
	case strings.Contains(old.Filter+next.Filter, copiedProperties):
		return "its filter names " + copiedProperties + "…, which a carried message lacks, so the new queue would drop it"
	case next.Filter != "" && next.Filter != old.Filter:
		return "the new queue has a filter that the old one lacks, and would drop messages"
	case slices.ContainsFunc(target.divertsOf(to), func(d survey.Divert) bool { return !d.IsExclusive }):
		return "its address has a copying divert at " + c.to.Hop + ", which would copy the messages a second time"
	case slices.ContainsFunc(target.byAddress[to], func(q survey.ListedQueue) bool { return isLastingQueue(q) && q.Name != to }):
		return "its address has another anycast queue at " + c.to.Hop + ", among which the messages would be routed a second time"
	}
	return ""
}

func isLastingQueue(q survey.ListedQueue) bool { return !q.IsSubscription && !q.IsTransient }

// lossesAtRabbitMQ returns what the messages of a queue would lose on their way out of RabbitMQ.
func (p *Plan) lossesAtRabbitMQ(a *Address) (losses []string) {
	if p.Features[a.From.Hop].Product != survey.RabbitMQ {
		return nil
	}
	if p.listingAt(a.From.Hop).queueOf(a.brokerNode).DeadLettersByOwnKey {
		losses = append(losses, "it has a dead-letter exchange without a key, and a carried message would be dead-lettered with another routing key than its own")
	}
	if p.hadOtherProtocols(a.From.Hop) {
		losses = append(losses, "clients have used otherProtocols, and a carried message of AMQP 0-9-1 loses its table and list headers")
	}
	return losses
}

// hadOtherProtocols reports whether a client of another protocol than AMQP 1.0 has ever reached a
// hop's broker. Such a client names its own virtual host, so it may have come through another hop.
func (p *Plan) hadOtherProtocols(hop string) bool {
	return slices.ContainsFunc(append([]string{hop}, p.Features[hop].Neighbours...), func(name string) bool {
		_, hasBeenUsed := p.seen.OtherProtocols[name]
		return hasBeenUsed
	})
}

// hasMessagesOrConsumers assumes that the queue has messages if the count is unknown.
func (p *Plan) hasMessagesOrConsumers(a *Address, count *uint64) bool {
	return count == nil || *count > 0 || p.listingAt(a.From.Hop).queueOf(a.brokerNode).Consumers > 0
}

// checkAltered reports an obstacle if a carrier would alter the queue's messages.
func (v *review) checkAltered(a *Address, remedy string) {
	if a.harm != "" {
		v.addAcceptable(Altered, "carrying would alter it: "+a.harm, remedy+"; or accept that, and it is carried", a.Name)
	}
}

// questionsOfTargets returns what to ask the new brokers. Artemis is asked for its queues if new
// carriers would send there, or if it may be of the old broker's cluster. RabbitMQ is asked for the
// queues that it may share with the old broker.
func (p *Plan) questionsOfTargets(addresses []*Address) (q Questions) {
	targets := map[string]bool{}
	q.TargetQueues = map[string][]survey.Node{}
	for _, a := range addresses {
		if p.isClustered(a.From.Hop) && p.Features[a.To.Hop].HasUser && !p.IsScoped {
			targets[a.To.Hop] = true
		}
		for _, c := range a.carrierSpecs {
			targets[c.to.Hop] = targets[c.to.Hop] || !p.hasCarrier(c)
			if p.mayBeOneQueue(c) || p.mayBeMistyped(a) {
				q.TargetQueues[c.to.Hop] = append(q.TargetQueues[c.to.Hop], survey.Node{Name: c.name, Hop: c.to.Hop, Address: c.to.Address})
			}
		}
	}
	for _, hop := range slices.Sorted(maps.Keys(targets)) {
		features, hasFeatures := p.Features[hop]
		_, isListed := p.Targets[hop]
		switch {
		case !targets[hop]:
		case !hasFeatures:
			q.Features = append(q.Features, survey.Node{Hop: hop})
		case isListed:
		case features.Product == survey.Artemis, len(q.TargetQueues[hop]) > 0:
			q.Targets = append(q.Targets, hop)
		}
	}
	return q
}

// checkTargets reports an obstacle for each new Artemis that has not listed its queues.
func (v *review) checkTargets() {
	for _, hop := range slices.Sorted(maps.Keys(v.Targets)) {
		if l, f := v.Targets[hop], v.Features[hop]; f.Product == survey.Artemis && !l.IsComplete && !f.IsUnreachable {
			v.addAcceptable(Unlisted, fmt.Sprintf("%s cannot list its queues (%s), so the router cannot tell whether carrying would alter one",
				hop, l.Reason), remedyForList)
		}
	}
}

const remedyForList = "try again, and make sure that the user of the hop may manage activemq.management"

// checkNewAddress refuses a queue that the new broker, an Artemis, has under an address with
// another name. Artemis accepts the messages that are sent to such a queue's name, and drops them.
func (v *review) checkNewAddress(a *Address, to survey.Place) {
	target := v.targetAt(to.Hop)
	if q := target.byName[to.Address]; q.Name != "" && q.Address != q.Name && len(target.byAddress[q.Name]) == 0 {
		v.addUnacceptable(fmt.Sprintf("%s has the queue %q under the address %q, and would drop what is sent to its name", to.Hop, q.Name, q.Address),
			fmt.Sprintf("create it there under its own name, or move it to the address %q", qualify(q.Address, q.Name)), a.Name)
	}
}

// warnOfDiverts returns a warning for each of the old broker's diverts that the new broker may
// lack.
func (p *Plan) warnOfDiverts(diverts []survey.Divert, oldHop, newHop string) (warnings []string) {
	target := p.targetAt(newHop)
	for _, d := range diverts {
		what := fmt.Sprintf("the divert %q from %q to %q", d.Name, d.Address, d.Forwarding)
		isTwin := func(o survey.Divert) bool { return o.Address == d.Address && o.Forwarding == d.Forwarding }
		switch {
		case slices.ContainsFunc(target.Diverts, isTwin):
		case target.IsComplete:
			warnings = append(warnings, fmt.Sprintf("only %s has %s: create it at %s, or messages will not take that way",
				oldHop, what, newHop))
		default:
			warnings = append(warnings, fmt.Sprintf("%s has %s: make sure that %s does the same", oldHop, what, newHop))
		}
	}
	return warnings
}
