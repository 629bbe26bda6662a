package dataplane

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// A receiver of events may ask for past ones, and must then get each event once and in order, although
// new ones keep coming. The steps are:
//
//	replayAsked           reads from_time from the attach, which is not answered yet
//	pendingReplay.begin   adds the route while the scheme forwards nothing, and answers the attach
//	sendReplay            sends the past events, while new ones wait in the send queue

// Replayer is a [Scheme] whose messages are ordered, as the messages of event: are. A receiver can
// ask for past messages with from_time, as a source filter or a link property. A receiver that
// would miss a message is detached instead.
type Replayer interface {
	// CheckName returns an error if name cannot be received from.
	CheckName(name string) error

	// CheckFrom returns an error if from is not a valid start of a replay. Empty means everything.
	CheckFrom(from string) error

	// Replay calls begin once, with the messages for name since from, or with nil if there are
	// none. Since begin adds the receiver's route, no later message may be forwarded before it
	// returns. who identifies the receiver across reconnections. If from is [Restart], the replay
	// starts at the position that Left last recorded for who, or else at the oldest message.
	Replay(name, who, from string, begin func(Replay))

	// Now returns a position before all future messages. It takes no lock.
	Now() int64

	// Left records that the receiver identified by who has detached. from is the position of the
	// first message that it did not get.
	Left(who string, from int64)
}

// Restart is the from_time of a receiver that wants to continue where it left off.
const Restart = "restart"

// Replay is a sequence of past messages, oldest first. Its methods are called under a connection's
// lock, and must not take any lock.
type Replay interface {
	// Append appends the current encoded message to dst. It appends nothing at the end of the
	// sequence.
	Append(dst []byte) []byte
	// Next advances to the next message.
	Next()
	// Tag returns the position of the current message.
	Tag() int64
}

// fromTime is the name of the filter and of the property.
const fromTime = "from_time"

// replayer returns the scheme of an address and the name in it, or nil if the scheme is no Replayer.
func (n *Node) replayer(address string) (r Replayer, name string) {
	scheme, ok := routeaddress.ReservedScheme(address)
	if !ok || n.schemes[scheme] == nil {
		return nil, ""
	}
	r, ok = n.schemes[scheme].(Replayer)
	if !ok {
		return nil, ""
	}
	return r, address[len(scheme)+1:]
}

// checkOrdered returns an error if an address of a Replayer cannot be received from. That includes
// an address whose scheme is not in lower case, since the Replayer sends no messages to it.
func checkOrdered(address string, scheme Replayer, name string) *engine.LinkError {
	written := address[:len(address)-len(name)]
	err := scheme.CheckName(name)
	if small := strings.ToLower(written); err == nil && written != small {
		err = fmt.Errorf("%s is written in lower case: no message is routed to %.200q", small, address)
	}
	if err != nil {
		return &engine.LinkError{Condition: wire.CondInvalidField, Text: err.Error()}
	}
	return nil
}

// pendingReplay is a receiver that has asked for a replay, and whose route the Replayer has not
// added yet.
type pendingReplay struct {
	receiver   *receiver
	name, from string
	accept     func() // answers its attach
}

// replayAsked returns the replay that a receiver asks for, or nil.
func (c *conn) replayAsked(l *engine.Link, scheme Replayer, name string, f *filters) (*pendingReplay, *engine.LinkError) {
	src := l.Remote().Source
	v, asked := f.apply(fromTime)
	if !asked {
		v, asked = l.Remote().Properties.Get(fromTime)
		if !asked {
			return nil, nil
		}
	}
	from, err := timeText(v)
	if err == nil {
		err = scheme.CheckFrom(from)
	}
	if err != nil {
		return nil, &engine.LinkError{Condition: wire.CondInvalidField, Text: err.Error()}
	}
	if pickOf(src) != routetable.PickAll {
		return nil, &engine.LinkError{Condition: wire.CondNotAllowed, Text: "from_time: receivers that share an address have no replay"}
	}
	if f.selector != "" { // The selector would skip events that it matched when they were new.
		return nil, &engine.LinkError{Condition: wire.CondNotAllowed,
			Text: "from_time: past events have lost their application properties, so a selector cannot test them: attach without from_time, or without the selector"}
	}
	return &pendingReplay{name: name, from: from}, nil
}

// These are the first and the last time that RFC 3339 can express.
const (
	firstMilli wire.Timestamp = -62_167_219_200_000
	lastMilli  wire.Timestamp = 253_402_300_799_999
)

// timeText reads the value of from_time: a text or a timestamp, described or not.
func timeText(v any) (string, error) {
	if d, ok := v.(wire.Described); ok {
		v = d.Value
	}
	switch v := v.(type) {
	case nil:
		return "", nil
	case string:
		return v, nil
	case wire.Symbol:
		return string(v), nil
	case wire.Timestamp:
		// Clients send the extreme times of their language, whose years have too many digits for
		// RFC 3339.
		v = max(firstMilli, min(v, lastMilli))
		return time.UnixMilli(int64(v)).UTC().Format(time.RFC3339Nano), nil
	}
	return "", fmt.Errorf("%s: expected a string or a timestamp", fromTime)
}

// begin asks the scheme to add the receiver's route. It runs on the node's clock.
func (b *pendingReplay) begin() {
	r := b.receiver
	position := r.cursor
	if b.from == Restart && position.previous != nil && !position.previous.end(b) {
		return
	}
	position.previous = nil
	position.scheme.Replay(b.name, position.key, b.from, func(p Replay) {
		c := r.conn
		defer c.node.edits.await() // The scheme forwards nothing until the route is there.
		c.lock()
		defer c.release()
		r.checkGrant()
		if r.link == nil { // The receiver was detached meanwhile.
			return
		}
		if p != nil {
			r.ensureBacklog()
			r.replay = p
			position.next = p.Tag()
		} else {
			position.next = position.scheme.Now()
		}
		r.addRoute(r.subscription())
		b.accept()
	})
}

// replayed is a replayed message in flight. Its outcome is ignored.
type replayed struct {
	out engine.OutDelivery
	to  *cursor
	tag int64
}

// sendReplay sends as much of the replay as the link accepts, and reports whether the replay is
// finished. The caller holds the lock.
func (q *sendQueue) sendReplay() (done bool) {
	for q.link != nil && q.link.CanSend() {
		b := q.replay.Append(q.scratch[:0])
		q.scratch = b
		if len(b) == 0 {
			q.replay = nil
			q.lastReplayed = nil
			return true
		}
		if limit := q.link.MaxMessage(); limit == 0 || uint64(len(b)) <= limit {
			if !q.sendReplayed(b) {
				return false
			}
			q.sent++
			q.conn.counters.sent++
			q.node.stats.count.replayed.Add(1)
		}
		q.replay.Next()
	}
	return false
}

func (q *sendQueue) sendReplayed(b []byte) bool {
	settled := q.link.SenderMode() != engine.SenderUnsettled
	x := q.lastReplayed
	if x == nil || !settled {
		x = &replayed{to: q.cursor}
		q.lastReplayed = x
	}
	x.out.Context = x
	x.tag = q.replay.Tag()
	if !q.link.Fits(len(b)) {
		b = bytes.Clone(b)
	}
	sent := q.link.Send(&x.out, settled, 0, nil, b)
	q.cursor.noteSent(x.tag, settled, sent)
	return sent != engine.Refused
}
