package engine

import "github.com/fingerpost/fingerpost/internal/amqp/wire"

// A sender may close its link while deliveries have no outcome yet. They belong to the session, and
// rhea sends nothing more on it once the oldest is 2,048 deliveries old. So they are settled, without
// an outcome. That must precede the answer to the detach, after which some clients take a disposition
// for an error. On a relayed link, only the far end settles.
//
// go-amqp is left out. Its Send reports success for such a settlement, and otherwise the link's end.

// goAMQPWindow is the size of both windows of go-amqp's sessions. A program cannot change it, and
// go-amqp names itself nowhere.
const goAMQPWindow = 5000

func isFromGoAMQP(b *wire.Begin) bool {
	return b.IncomingWindow == goAMQPWindow && b.OutgoingWindow == goAMQPWindow
}

// settleAbandoned settles the deliveries of a link that its sender has closed. It does nothing on a link
// that we attached, since a broker may take a settlement for an acknowledgement.
func (l *Link) settleAbandoned() {
	s := l.session
	if l.role != RoleReceiver || l.isLocal || s.isGoAMQP || s.conn.phase != phaseOpened {
		return
	}
	s.unsettledIn.of(&l.unsettled, func(d *InDelivery) {
		if !d.Settled {
			s.asRecv.add(s, true, d.ID, wire.StateNone, nil, true)
		}
	})
}
