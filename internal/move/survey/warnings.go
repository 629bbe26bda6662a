package survey

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Warnings compare how two tables route the links that the survey has seen. They hardly depend on
// where links are at the moment, so an edit gets the same warnings as its dry run.

// Place is a node at a broker.
type Place struct{ Hop, Address string }

// Move says where links are routed before an edit and after it.
type Move struct {
	From, To Place

	// IsDrainInGroup says that From is drained, and that To is another route of its group.
	IsDrainInGroup bool

	// These are the places of a standby route, at which a subscription collects messages too.
	StandbyBefore, StandbyAfter Place
}

// Edit is a change of the table.
type Edit interface {
	// MoveOf returns the move of links that are looked up with w, and were last seen at hop.
	MoveOf(w Way, isSender bool, hop string) Move

	// FeaturesAt returns what is known of a broker.
	FeaturesAt(Place) Features
}

// maxWarnings bounds the warnings of one edit. The rest are counted.
const maxWarnings = 100

// Warnings returns what an edit would break for the addresses of a merged report.
func (r *Report) Warnings(edit Edit) []string {
	v := review{edit: edit, byName: map[string]*reviewed{}, backlogs: map[location]KnownBacklog{}, found: map[string]bool{}}
	for _, b := range r.Backlogs {
		if at := (location{b.Address, b.Hop}); !b.At.Before(v.backlogs[at].At) {
			v.backlogs[at] = b
		}
	}
	var all []*reviewed
	for _, a := range r.Addresses {
		all = append(all, v.add(a))
	}
	for _, a := range all {
		switch {
		case a.Kind == Topic, len(a.Subscriptions) > 0:
			v.checkTopic(a)
			v.checkSubscribers(a)
		case a.Kind == Queue, a.Kind == Unknown:
			v.checkReceivers(a)
			v.checkSenders(a)
		}
		v.checkUses(a)
		for _, x := range a.Transactions {
			v.checkTransaction(x)
		}
	}
	for _, name := range r.Silent() {
		v.warn("the member %q has not answered, so its clients were not considered", name)
	}
	if more := len(v.found) - len(v.warnings); more > 0 {
		return append(v.warnings, fmt.Sprintf("and %d more warnings about passed links", more))
	}
	return v.warnings
}

// review collects the warnings of one edit.
type review struct {
	edit      Edit
	byName    map[string]*reviewed
	exchanges []*reviewed
	backlogs  map[location]KnownBacklog // the latest count of each address at each hop
	found     map[string]bool
	warnings  []string
}

// reviewed is an address with the moves of its ends. If the survey has seen only one direction, the
// other direction gets an end without a hop, which says where such links would go.
type reviewed struct {
	*Address
	senders, receivers []movedEnd
}

type movedEnd struct {
	End
	Move
}

func (e movedEnd) moves() bool { return e.From != e.To }

// isSeenAt reports whether the survey has seen the end at p's hop, and the current table routes it
// to p.
func (e movedEnd) isSeenAt(p Place) bool { return e.Hop == p.Hop && e.From == p }

func (v *review) warn(format string, a ...any) {
	text := fmt.Sprintf(format, a...)
	if !v.found[text] && len(v.warnings) < maxWarnings {
		v.warnings = append(v.warnings, text)
	}
	v.found[text] = true
}

// warnOfQueue warns of messages that a move leaves behind. The brokers of a group are often nodes of
// one cluster, where none are left.
func (v *review) warnOfQueue(m Move, format string, a ...any) {
	if m.IsDrainInGroup {
		v.warn("unless %s shares its queues with %s, as the nodes of a cluster do, the messages there wait until it has receivers again",
			m.From.Hop, m.To.Hop)
	} else {
		v.warn(format, a...)
	}
}

func (v *review) add(a *Address) *reviewed {
	x := &reviewed{a, v.movesOf(a.Senders, a.Receivers, true), v.movesOf(a.Receivers, a.Senders, false)}
	v.byName[a.Address] = x
	if a.Kind == Exchange {
		v.exchanges = append(v.exchanges, x)
	}
	return x
}

func (v *review) movesOf(ends, others []End, isSender bool) (moved []movedEnd) {
	moveOf := func(e End) Move {
		if e.Way == (Way{}) { // A temporary address stays at the broker that has made it.
			return Move{From: Place{Hop: e.Hop}, To: Place{Hop: e.Hop}}
		}
		return v.edit.MoveOf(e.Way, isSender, e.Hop)
	}
	for _, e := range ends {
		moved = append(moved, movedEnd{e, moveOf(e)})
	}
	if len(ends) == 0 {
		for _, e := range others {
			moved = append(moved, movedEnd{Move: moveOf(e)})
		}
	}
	return moved
}

// checkTopic warns of each subscription that a publisher reaches before the edit, and not after it.
func (v *review) checkTopic(a *reviewed) {
	for _, publisher := range a.senders {
		for _, r := range a.receivers {
			if r.Links > a.countAttached(r.Hop) && isParted(publisher.Move, r.Move) {
				v.warn("publishers of the topic %q would be at %s and its subscribers at %s, which would miss messages: use routectl move, or add a link-standby route first",
					a.Address.Address, publisher.To.Hop, r.To.Hop)
			}
			for _, x := range a.Subscriptions {
				isCopied := !x.Attached && publisher.To.Hop != x.Hop && a.hasSubscription(SubscriptionID{x.Name, x.Client, publisher.To.Hop})
				if !isCopied && isParted(publisher.Move, x.moveBy(r.Move, publisher.From)) {
					v.warn("publishers of the topic %q would be at %s and the durable subscription %q at %s, which would miss messages: use routectl move, or add a link-standby route first, while its subscriber is connected",
						a.Address.Address, publisher.To.Hop, x.Name, x.Hop)
				}
			}
		}
	}
}

// checkSubscribers warns if a topic's subscribers would give up a subscription that has messages to come.
func (v *review) checkSubscribers(a *reviewed) {
	name := a.Address.Address
	for _, r := range a.receivers {
		if r.Links == 0 {
			continue
		}
		if r.moves() && EndAt(a.Senders, r.From.Hop).OpenTransactions > 0 {
			v.warn("subscribers of the topic %q would leave %s, where a publisher has an open transaction: wait until no publisher is moving",
				name, r.From.Hop)
		}
		at := r.StandbyBefore
		isGivenUp := at != Place{} && at != r.StandbyAfter && at != r.To && at != r.From
		if isGivenUp && a.isUnreadAt(at.Hop) {
			v.warn("subscribers of the topic %q would miss what their standbys have collected at %s: finish the move, and then move back",
				name, at.Hop)
		}
	}
}

// isUnreadAt reports whether a message was sent at a hop since the last one was received there.
func (a *Address) isUnreadAt(hop string) bool {
	sent := EndAt(a.Senders, hop).LastMessage
	received := EndAt(a.Receivers, hop).LastMessage
	return sent != nil && (received == nil || received.Before(*sent))
}

func isParted(publisher, subscriber Move) bool {
	isReached := publisher.From == subscriber.From || publisher.From == subscriber.StandbyBefore
	staysReached := publisher.To == subscriber.To || publisher.To == subscriber.StandbyAfter
	return isReached && !staysReached
}

// countAttached returns how many durable subscriptions are attached at a hop.
func (a *Address) countAttached(hop string) (n int) {
	for _, x := range a.Subscriptions {
		if x.Attached && x.Hop == hop {
			n++
		}
	}
	return n
}

func (a *Address) hasSubscription(id SubscriptionID) bool {
	return slices.ContainsFunc(a.Subscriptions, func(x Subscription) bool { return x.SubscriptionID == id })
}

// moveBy returns the move of a durable subscription, given the move of the topic's other receivers.
// A subscription can move only to its standby, and has a standby only while it is attached.
func (x Subscription) moveBy(receivers Move, publishers Place) Move {
	at := Place{Hop: x.Hop}
	for _, p := range [...]Place{publishers, receivers.From} { // One of them knows the topic's name there.
		if p.Hop == x.Hop {
			at = p
		}
	}
	if !x.Attached {
		return Move{From: at, To: at}
	}
	m := receivers
	m.From = at
	if m.To != m.StandbyBefore {
		m.To = at
	}
	return m
}

// checkReceivers warns if a queue loses its last receivers while it has, or may get, messages.
func (v *review) checkReceivers(a *reviewed) {
	name := a.Address.Address
	for _, r := range a.receivers {
		at := r.From
		if slices.ContainsFunc(a.receivers, func(other movedEnd) bool { return other.To == at }) {
			continue
		}
		if n, _ := v.backlogOf(a, at.Hop); n > 0 {
			v.warnOfQueue(r.Move, "receivers of %q would leave %s, where it has a backlog of %d: use routectl move, or wait until it is empty",
				name, at.Hop, n)
		}
		if !r.isSeenAt(at) {
			continue
		}
		const remedy = "use routectl move, or move the senders first (mode link-senders) and wait until it is empty"
		switch {
		case a.hasSendersAt(at):
			v.warnOfQueue(r.Move, "receivers of %q would leave %s, where it has senders: %s", name, at.Hop, remedy)
		case a.isAheadAt(at):
			v.warnOfQueue(r.Move, "receivers of %q would leave %s, where they have had fewer messages than were sent: %s",
				name, at.Hop, remedy)
		}
		for _, x := range v.exchanges {
			if at.Hop != r.To.Hop && x.keepsSendersAt(at.Hop) {
				v.warnOfQueue(r.Move, "receivers of %q would leave %s, where the exchange %q has senders: if the queue is bound to it, move those first",
					name, at.Hop, x.Address.Address)
				break
			}
		}
	}
}

// hasSendersAt reports whether senders are active at a place, or may return to it.
func (a *reviewed) hasSendersAt(p Place) bool {
	return slices.ContainsFunc(a.senders, func(s movedEnd) bool {
		isAtWork := s.Links+s.Unsettled+s.OpenTransactions > 0
		isLedElsewhereThere := s.From.Hop == p.Hop && s.From != p
		return s.Hop == p.Hop && ((isAtWork && !isLedElsewhereThere) || s.To == p)
	})
}

// isAheadAt reports whether the senders that are routed to a place have sent more than was consumed
// there.
func (a *reviewed) isAheadAt(p Place) bool {
	return slices.ContainsFunc(a.senders, func(s movedEnd) bool { return s.isSeenAt(p) && s.Messages > a.consumedAt(p.Hop) })
}

func (a *reviewed) keepsSendersAt(hop string) bool {
	return slices.ContainsFunc(a.senders, func(s movedEnd) bool { return s.Hop == hop && s.To.Hop == hop })
}

// checkSenders warns if a queue's senders have moved ahead of its receivers, and are routed away
// again.
func (v *review) checkSenders(a *reviewed) {
	for _, s := range a.senders {
		at := s.From
		hasReceivers := slices.ContainsFunc(a.receivers, func(r movedEnd) bool { return r.From == at || r.To == at })
		if !s.moves() || !s.isSeenAt(at) || hasReceivers {
			continue
		}
		n, countedAt := v.backlogOf(a, at.Hop)
		isCountCurrent := s.LastMessage == nil || countedAt.After(*s.LastMessage)
		if n > 0 || (!isCountCurrent && s.Messages > a.consumedAt(at.Hop)) {
			v.warnOfQueue(s.Move, "the messages that were sent to %q at %s would stay there without a receiver: fetch them with a source",
				a.Address.Address, at.Hop)
		}
	}
}

// checkUses warns if an address is led to a broker that lacks a feature which its present one has.
func (v *review) checkUses(a *reviewed) {
	for _, e := range slices.Concat(a.senders, a.receivers) {
		needs := a.Needs(a.Kind)
		if needs == 0 || e.From.Hop == e.To.Hop {
			continue
		}
		lacking := v.edit.FeaturesAt(e.To).Missing(needs, v.edit.FeaturesAt(e.From))
		if lacking != 0 {
			v.warn("%q uses %s, which %s lacks", a.Address.Address, strings.Join(lacking.Names(), " and "), e.To.Hop)
		}
	}
}

// checkTransaction warns if the ends that a transaction has touched would no longer be at one broker.
func (v *review) checkTransaction(x Transaction) {
	before := map[string]bool{}
	after := map[string]bool{}
	add := func(ends []movedEnd) {
		if len(ends) > 0 {
			latest := slices.MaxFunc(ends, func(a, b movedEnd) int { return a.UsedAt.Compare(b.UsedAt) })
			before[latest.From.Hop] = true
			after[latest.To.Hop] = true
		}
	}
	for _, name := range x.Receives {
		if a := v.byName[name]; a != nil {
			add(a.receivers)
		}
	}
	for _, name := range x.Sends {
		if a := v.byName[name]; a != nil {
			add(a.senders)
		}
	}
	if len(before) == 1 && len(after) > 1 {
		v.warn("%s would span %s, and be rolled back: move these links in one edit",
			x, strings.Join(slices.Sorted(maps.Keys(after)), " and "))
	}
}

// String describes the transaction for operators.
func (t Transaction) String() string {
	quote := func(names []string) string {
		const most = 10
		text := strings.Trim(fmt.Sprintf("%q", names[:min(len(names), most)]), "[]")
		if len(names) > most {
			return fmt.Sprintf("%s (and %d more)", text, len(names)-most)
		}
		return text
	}
	var parts []string
	if len(t.Receives) > 0 {
		parts = append(parts, "receives from "+quote(t.Receives))
	}
	if len(t.Sends) > 0 {
		parts = append(parts, "sends to "+quote(t.Sends))
	}
	return "a transaction that " + strings.Join(parts, " and ")
}
