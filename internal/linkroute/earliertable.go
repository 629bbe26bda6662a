package linkroute

import "slices"

// A table edit must not split a transaction. So a moveUnit keeps its earlier table while it has an
// open transaction or moving links. If the earlier table routes a new link to the broker of the
// unit's transactions, the link is still attached there, and later moves with the unit.
//
// For example, a session has received a message from broker A in a transaction, and an edit routes
// everything to B. The client now attaches a sender for its reply. That sender is attached at A, so
// the commit succeeds, and both links then move to B.

// earlierTable is the table that a unit has not switched away from yet, and the client's home
// according to that table.
type earlierTable struct {
	view *view // nil if the unit has none
	home *home
}

// needsEarlierTable reports whether the unit has open transactions or moving links.
func (u *moveUnit) needsEarlierTable() bool { return u.transactions > 0 || len(u.move.links) > 0 }

// keepTable saves the client's present table as the unit's earlier table, unless the unit
// already has one. It is called before the client follows a new table.
func (u *moveUnit) keepTable() {
	if u.earlier.view == nil {
		u.earlier = earlierTable{u.client.view, new(u.client.home)}
	}
}

// releaseTable drops the earlier table once the unit has switched.
func (u *moveUnit) releaseTable() {
	if !u.needsEarlierTable() || (u.earlier.view == u.client.view && len(u.move.links) == 0) {
		u.earlier = earlierTable{}
	}
}

// transactsAt reports whether the unit has an open transaction at a broker, or a transacted receiver
// that waits to leave it.
func (u *moveUnit) transactsAt(key string) bool {
	isMember := func(s *session) bool { return s.unit == u }
	for _, t := range u.client.transactions {
		if t.at != nil && t.at.broker.Key == key && slices.ContainsFunc(t.sessions, isMember) {
			return true
		}
	}
	return slices.ContainsFunc(u.move.links, func(l *link) bool {
		isTransactedReceiver := !l.isSender && l.needsTransactions()
		return isTransactedReceiver && !l.move.isRenewal && !l.far.isSelf() && l.far.key == key
	})
}

// earlierChoice returns a new link's destination according to the unit's earlier table, if the
// current table would separate the link from the unit's transactions. Otherwise the choice is
// empty.
func (l *link) earlierChoice(present choice) choice {
	u := l.session.unit
	isTransacting := func(d destination) bool { return u.transactsAt(d.key) }
	if u.earlier.view == nil || slices.ContainsFunc(present.all, isTransacting) {
		return choice{}
	}
	earlier, _ := l.client.choiceFor(u.earlier.view, u.earlier.home, &l.subject)
	if i := slices.IndexFunc(earlier.all, isTransacting); i >= 0 {
		return choice{all: earlier.all[i : i+1]}
	}
	return choice{}
}

// awaitsLateLink reports whether a link is being attached according to an earlier table. The
// unit's move waits for that link, because its first message may belong to a transaction.
func (u *moveUnit) awaitsLateLink() bool {
	for l := range u.allLinks() {
		isLate := !l.isAnswered && l.next != nil && l.move.view != u.client.view
		if isLate && u.transactsAt(l.next.key) {
			return true
		}
	}
	return false
}

// heldBackFrom looks for an address that an anonymous sender's open transaction keeps at its former
// broker. It returns that address's destination in the current table, or nil if there is no such
// address.
func (l *link) heldBackFrom() *destination {
	c := l.client
	if l.session.unit.transactions == 0 || l.anonymous.view == c.view {
		return nil
	}
	for address, t := range l.anonymous.targets {
		if t.served == nil || !l.session.unit.transactsAt(t.served.key) {
			continue
		}
		ch, err := c.choiceFor(c.view, &c.home, new(c.Naming().subjectFor(address, true)))
		if err == nil && !ch.hasBroker(t.served.key) {
			return &ch.all[0]
		}
	}
	return nil
}
