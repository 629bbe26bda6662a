package sim

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// work is a message that a client has sent or settled in a transaction.
type work struct {
	*parcel
	link *appLink
	end  *storeLink // the far end that carried the message, or nil
	txn  *storeTxn  // nil if no broker has had it in a transaction
}

func (x *appTxn) work() (all []work) {
	for _, p := range x.parcels {
		if len(p.landings) > 0 {
			all = append(all, work{p, p.link, p.landings[0].end, p.landings[0].txn})
		} else {
			all = append(all, work{parcel: p, link: p.link})
		}
	}
	for _, d := range x.settled {
		if h := d.handout; h != nil {
			all = append(all, work{d.parcel, h.end.of, h.end, h.heardIn})
		} else {
			all = append(all, work{parcel: d.parcel, link: d.link})
		}
	}
	return all
}

// checkDischarge checks that a discharge has failed only for a reason, and that a broker's refusal
// has reached the client unchanged.
func (w *linkWorld) checkDischarge(x *appTxn, answer *wire.State) {
	for _, part := range x.work() {
		if t := part.txn; t != nil && t.refusal != nil && describeError(t.refusal) != describeError(answer.Error) {
			w.fail(asDirectly, "refusal", nil, "%s is refused as %s, and answered with %s", x.name, t.id, describeState(x.answer))
		}
	}
	switch {
	case answer.Kind == wire.Accepted:
	case x.rollsBack || answer.Error == nil:
		w.fail(asDirectly, "discharge", nil, "%s is answered with %s", x.name, describeState(x.answer))
	case x.coordinator.visit.takeVeto(answer.Error):
	case answer.Error.Condition != wire.CondTxnRollback:
		w.fail(asDirectly, "discharge", nil, "%s is answered with %s", x.name, describeState(x.answer))
	case !x.mayHaveFailed() && !x.maySpanBrokers():
		w.fail(asDirectly, "rollback", nil, "%s had all its links at one broker, and is %s", x.name, describeState(x.answer))
	}
}

// takeVeto reports whether an error describes a declare or a commit that a broker refused. Each
// refusal accounts for one transaction.
func (v *visit) takeVeto(e *wire.Error) bool {
	i := slices.IndexFunc(v.vetoes, func(veto string) bool { return strings.HasSuffix(describeError(e), veto) })
	if i >= 0 {
		v.vetoes = slices.Delete(v.vetoes, i, i+1)
	}
	return i >= 0
}

// leads returns where a period's tables have led the transaction's work.
func (x *appTxn) leads(during span) (all lead) {
	for _, part := range x.work() {
		address := part.link.address
		if part.link.isAnonymous() {
			address = part.to
		}
		leads := part.link.leads(address, during)
		all.merge(leads)
		all.places = append(all.places, leads.places...)
	}
	return all
}

// mayHaveFailed reports whether a broker of the transaction may have ended or refused a link of it.
func (x *appTxn) mayHaveFailed() bool {
	v := x.coordinator.visit
	life := span{x.life.from, v.app.world.now()}
	return v.pathTo(x.leads(span{x.since, life.to}).places).mayRefuse(life)
}

// maySpanBrokers reports whether a transaction may have needed more than one broker that has
// transactions. If every table has had one such broker for all its work, its links have moved together,
// unless they were attached by different tables.
func (x *appTxn) maySpanBrokers() bool {
	w := x.task.world
	edits := w.editsSince(x.since)
	if slices.ContainsFunc(x.links, func(l *appLink) bool { return slices.ContainsFunc(edits, l.attached.contains) }) {
		return true
	}
	// Sessions move alone until they have shared a transaction.
	if s := x.coordinator.session; len(s.others) > 0 && len(edits) > 0 && slices.Min(edits) <= s.sharedAt {
		return true
	}
	// Each node moves links by its own table, so a link may be routed by an old table of the first
	// node and a new table of the second.
	isBehindNode := slices.ContainsFunc(x.leads(span{x.since, w.now()}).places, func(p linkPlace) bool { return p.via != "" })
	isUnedited := func(g *gateway) bool { return g.listings[len(g.listings)-1].from <= x.since }
	if isBehindNode && !slices.ContainsFunc(w.gateways, isUnedited) {
		return true
	}
	for _, t := range append(edits, x.since) {
		leads := x.leads(span{t, t})
		if b, ok := w.actors[leads.onlyBroker().broker].(*store); !ok || !b.hasTransactions() {
			return true
		}
	}
	return false
}

// checkTransaction checks that either all or none of a transaction's work is in one committed
// broker transaction. A broker that ended a link itself commits without that link's work, as it
// would for a direct client.
func (w *linkWorld) checkTransaction(x *appTxn) {
	var at *storeTxn
	var missing *parcel
	for _, part := range x.work() {
		switch p, t := part.parcel, part.txn; {
		case t != nil && !t.isOver && (x.answer != nil || !x.coordinator.isLive()):
			w.fail(noTrace, "transaction", p, "is in %s, which is still open although %s is over", t.id, x.name)
		case t == nil && (p.isAborted || part.mayBeExpelled()):
		case t == nil || !t.isCommitted:
			missing = p
		case !x.mayBeCommitted():
			w.fail(wholeTransactions, "rollback", p, "is committed in %s, although %s was not", t.id, x.name)
		case at != nil && at != t:
			w.fail(wholeTransactions, "two", p, "is committed in %s, and another part of %s in %s", t.id, x.name, at.id)
		default:
			at = t
		}
	}
	if missing != nil && (x.isCommitted() || at != nil) {
		w.fail(wholeTransactions, "commit", missing, "is not committed, although %s is", x.name)
	}
	if x.isDischarged && x.answer == nil && x.coordinator.isLive() && !w.isJustNow(x.dischargedAt) {
		w.fail(noTrace, "discharge", nil, "%s has no answer", x.name)
	}
}

// mayBeExpelled reports whether a broker has ended the far end that was to carry the work.
func (part work) mayBeExpelled() bool {
	if part.end != nil {
		return part.end.isExpelled
	}
	return slices.ContainsFunc(part.link.ends, func(end *storeLink) bool { return end.isExpelled && end.mayCarry(part.parcel) })
}
