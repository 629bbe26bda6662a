package sim

import (
	"io"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The manual's rule: a source pauses when earlyEnds links in a row end within earlyWithin of their
// first credit.
const (
	earlyEnds   = 3
	earlyWithin = 2 * time.Second
)

// noticedOutage is how long a broker has to be down for a source to find it so.
const noticedOutage = time.Second

// poison makes the broker unable to send the messages of a queue. It ends each link that asks for
// one, or with "hangup" the connection.
func (b *broker) poison(s Step) {
	b.poisons = append(b.poisons, s)
	b.world.undoLater(s, func() {
		i := slices.IndexFunc(b.poisons, func(x Step) bool { return slices.Equal(x, s) })
		b.poisons = slices.Delete(b.poisons, i, i+1)
		b.deliver()
	})
}

// failToSend ends the link if a message is due on it.
func (o *outlet) failToSend(hangsUp bool) {
	if o.link.Gone() || o.link.Credit() == 0 || len(*o.ready) == 0 {
		return
	}
	o.isForced = true
	o.isPoisoned = true
	if hangsUp {
		o.conn.end(io.EOF)
	} else {
		o.link.Detach(&engine.LinkError{Condition: wire.CondInternalError, Text: "cannot encode a message"})
	}
}

// poison adds a source whose broker fails at its first message, once or for long.
func (g *generator) poison() {
	node, address := g.entrance()
	broker := oneOf(g, g.brokers...)
	g.add("wait 7s")
	g.add("poison", broker, "in7", oneOf(g, "", "hangup"), oneOf(g, "for=50ms", "for=7s", "for=7s"))
	g.add("fill", broker, "in7", "n=6")
	g.add("source", node, broker, "in7", "to="+address)
	g.add("wait 7s")
}

// checkPoisoned checks that a source stops asking for a message that its broker cannot send. Each
// attempt brings that message and its neighbours closer to the queue's delivery limit.
func (w *world) checkPoisoned(pulls []*pull) {
	run := 0
	for i, p := range pulls {
		if !p.isPoisoned || len(p.attempts) > 0 || p.to-p.creditedAt > earlyWithin {
			run = 0
			continue
		}
		run++
		if run > earlyEnds && !w.mayForgetEnds(p, span{pulls[i-earlyEnds].from, p.to}) {
			w.violate(queuesAreSafe, "poison", nil, "%s has asked %s/%s %d times in a row for a message that it cannot send",
				p.node, p.broker, p.queue, run)
			return
		}
	}
}

// mayForgetEnds reports whether a source may have restarted or failed to attach in a period.
func (w *world) mayForgetEnds(p *pull, during span) bool {
	isCut := slices.ContainsFunc(w.faults, func(f *fault) bool { return f.covers(p.node, p.broker) && f.overlaps(during) })
	isDeleted := slices.ContainsFunc(w.settings[p.node].deletions[p.source.Name], during.contains)
	return isCut || isDeleted || w.hasStop(p.node, during) || w.hasSilence(during) || w.actors[p.broker].(*broker).mayHoldUp(during)
}

// mayAwaitResume reports whether the links of a source have ended in a way that requires an
// operator to resume it.
func (w *world) mayAwaitResume(pulls []*pull) bool {
	isAccepted := func(a *attempt) bool { return a.outcome == wire.Accepted }
	run := 0
	for _, p := range pulls {
		isSilent := w.hasSilence(p.span)
		isEarly := p.to != never && (p.to-p.creditedAt <= earlyWithin || isSilent)
		if !isEarly || slices.ContainsFunc(p.attempts, isAccepted) {
			run = 0
			continue
		}
		run++
		if run == earlyEnds {
			return true
		}
		if p.isOutage && !isSilent {
			run = 0
		}
	}
	return false
}
