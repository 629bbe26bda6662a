package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A broker's address that begins with "news" is a topic, although the broker does not say so. Each link
// to it is a subscription. That gets what is published after its attach, and is deleted with the link.

func isTopic(address string) bool { return strings.HasPrefix(address, "news") }

// topic is what a broker remembers of such an address for the checker.
type topic struct {
	published map[*message]time.Duration
	kept      []*message    // a source had these unsettled when their subscription ended, and may have kept them
	stirs     int           // how many more messages stir publishes
	brokenAt  time.Duration // when a subscription last ended for another reason than a renewal
}

func (b *broker) topic(address string) *topic {
	if b.topics[address] == nil {
		b.topics[address] = &topic{published: map[*message]time.Duration{}}
	}
	return b.topics[address]
}

// publish gives the messages of a step to each subscription of its topic.
func (b *broker) publish(s Step, messages []*message) {
	w, t := b.world, b.topic(s[2])
	for _, m := range messages {
		t.published[m] = w.now()
	}
	subscribers := slices.DeleteFunc(slices.Clone(b.outlets), func(o *outlet) bool { return o.queue != s[2] || o.shares != "" && o != b.sharerOf(o.shares) })
	w.atCommit(s, func() {
		for _, m := range messages {
			m.serial = w.nextSerial()
		}
		for _, o := range subscribers {
			*o.ready = append(*o.ready, messages...)
		}
		w.after(0, b.deliver)
		if m := messages[0]; len(subscribers) > 0 && t.brokenAt < t.published[m] && !slices.ContainsFunc(subscribers, b.hasSubscription) {
			w.violate(queuesAreSafe, "subscription", m, "was committed to a subscription that a renewal has ended")
		}
	})
}

// hasSubscription reports whether the subscription of an outlet still has a link.
func (b *broker) hasSubscription(o *outlet) bool {
	return slices.ContainsFunc(b.outlets, func(x *outlet) bool { return x.ready == o.ready })
}

// atCommit runs do when the transaction of a step's publisher ends, which is at once without the option "commit".
// Like Artemis, a broker chooses a message's subscriptions before that.
func (w *world) atCommit(s Step, do func()) {
	if s.has("commit") {
		w.after(s.duration("commit", 0), do)
	} else {
		do()
	}
}

// makeBusy has a topic get a message at each of the next "n" attaches and drains, so that it is never quiet during a renewal.
func (b *broker) makeBusy(s Step) {
	t := b.topic(s[2])
	t.stirs += s.number("n", 1)
	b.world.undoLater(s, func() { t.stirs = 0 })
}

func (b *broker) stir(address string) {
	if t := b.topics[address]; t != nil && t.stirs > 0 && isTopic(address) {
		t.stirs--
		s := Step{"fill", b.owner, address}
		b.publish(s, b.world.newMessages(s))
	}
}

// keep notes that a source has a message of the topic, which the broker will not deliver again.
func (t *topic) keep(m *message) {
	if !m.isKept {
		t.kept, m.isKept = append(t.kept, m), true
	}
}

// unsubscribe checks that neither a renewal nor an expiry deletes a message with a subscription: each has been
// settled, or another subscription has it, or the source has read it and now owes it. o is no longer among the broker's outlets.
func (b *broker) unsubscribe(o *outlet, isRenewal bool) {
	w, t := b.world, b.topic(o.queue)
	if !isRenewal || w.actors[o.node].(*node).router == nil {
		t.brokenAt = w.now()
	}
	for _, m := range slices.Concat(o.returned, *o.ready) {
		isSettled := slices.ContainsFunc(m.attempts, func(a *attempt) bool { return a.outcome == wire.Accepted || a.outcome == wire.Rejected })
		isElsewhere := slices.ContainsFunc(b.outlets, func(x *outlet) bool {
			return slices.Contains(*x.ready, m) || slices.Contains(x.unsettled(), m)
		})
		switch {
		case isSettled || isElsewhere || m.isKept:
		case slices.Contains(o.returned, m):
			t.keep(m)
		case t.brokenAt < t.published[m]:
			w.violate(queuesAreSafe, "subscription", m, "was deleted with the subscription that a renewal has ended")
		}
	}
}

// keptFor returns the messages that a source may have kept from its earlier subscriptions, and those of them that
// it has yet to deliver. It owes none that is older than a fault.
func (w *world) keptFor(p *pull) (kept, owed []*message) {
	t := w.actors[p.broker].(*broker).topics[p.queue]
	if t == nil {
		return nil, nil
	}
	return t.kept, slices.DeleteFunc(slices.Clone(t.kept), func(m *message) bool {
		return t.brokenAt >= t.published[m] || w.fateOf(m.attempts[0], w.now()).done
	})
}

// subscribe adds a source that reads a topic with tokens, and returns an action that publishes there. The
// publishes come at the pace of a renewal's steps, so that some fall between them.
func (g *generator) subscribe() (publish func()) {
	node, address := g.entrance()
	broker := oneOf(g, g.brokers...)
	shares, commit := g.sharing(), ""
	way := cmp.Or(shares.option(), oneOf(g, "", "", "", "", "in-place", "in-place", "keep"))
	g.add("renew", node, broker, "life="+oneOf(g, "300ms", "2s"), "for=30s", way)
	if shares != "" || way == "keep" {
		commit = g.maybe("commit", "100ms", "5s")
	}
	g.add("source", node, broker, "news", "to="+address, g.maybe("prefetch", "1", "8"), g.maybe("declared"))
	g.add("wait 1ms")
	return func() {
		for range 1 + g.IntN(6) {
			if g.IntN(6) == 0 {
				g.add("stir", broker, "news", "n=40")
			}
			g.add("fill", broker, "news", oneOf(g, "n=1", "n=1", "n=2", "n=15"), commit)
			g.add("wait", oneOf(g, "1ms", "10ms", "149ms", "250ms", "260ms", "1s"))
		}
	}
}
