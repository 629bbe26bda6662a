package sim

import (
	"bytes"
	"cmp"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// No scripted peer sees what one node tells another. A wiretap reads it from their connection, so that the
// checker knows how often a message has failed there, and need not assume any number.

// crossing is one transfer of a message from a node to another.
type crossing struct {
	between // the direction is from a to b
	span    // until its outcome, or until the sending node gave up; it ends with never without either
	id      string
	link    numbered       // the channel and the handle
	target  string         // of that link
	outcome wire.StateKind // a pre-settled transfer counts as accepted

	hasTimedOut bool // a later node has waited and retried in vain
	isRefused   bool // a later node has released it without a wait, as it does beyond a stuck hop's share of the credit
}

// mayHaveFailedBy reports whether the sending node may have considered the transfer failed by time
// t.
func (c crossing) mayHaveFailedBy(t time.Duration) bool {
	return c.outcome != wire.Accepted && c.from <= t && (c.to <= t || c.to == never)
}

// wiretap reads the frames that one node writes to another. The network's lock guards it.
type wiretap struct {
	net     *network
	between          // the direction is from a to b
	reverse *wiretap // reads the other direction
	unread  []byte   // the start of a frame

	peerChannels map[uint16]uint16   // each session's peer channel, keyed by this direction's channel
	targets      map[numbered]string // keyed by link handle
	crossings    map[numbered]*crossing
	partial      map[numbered]*partialTransfer // keyed by link handle
}

// numbered is a delivery-id or a handle, with the channel of its session.
type numbered struct {
	channel uint16
	number  uint32
}

// partialTransfer is a transfer of which more frames follow.
type partialTransfer struct {
	*crossing
	head []byte // the payload so far, until it contains the message id
}

// newWiretaps returns the wiretaps for both directions of a connection.
func (n *network) newWiretaps(a, b string) (fromA, fromB *wiretap) {
	newTap := func(x between) *wiretap {
		return &wiretap{
			net: n, between: x, peerChannels: map[uint16]uint16{}, targets: map[numbered]string{},
			crossings: map[numbered]*crossing{}, partial: map[numbered]*partialTransfer{},
		}
	}
	fromA = newTap(between{a, b})
	fromB = newTap(between{b, a})
	fromA.reverse = fromB
	fromB.reverse = fromA
	return fromA, fromB
}

// read consumes the next bytes of the connection.
func (t *wiretap) read(p []byte) {
	t.unread = append(t.unread, p...)
	rest := t.unread
	for len(rest) >= wire.FrameHeaderSize {
		if bytes.HasPrefix(rest, []byte("AMQP")) {
			rest = rest[len(wire.ProtoAMQP):]
			continue
		}
		h := must(wire.ParseFrameHeader(rest))
		if len(rest) < int(h.Size) {
			break
		}
		t.readFrame(h.Channel, rest[int(h.DataOffset)*4:h.Size])
		rest = rest[h.Size:]
	}
	t.unread = t.unread[:copy(t.unread, rest)]
}

func (t *wiretap) readFrame(channel uint16, body []byte) {
	code, _, _ := wire.PeekDescriptor(body) // A heartbeat has none.
	switch code {
	case wire.CodeBegin:
		var b wire.Begin
		must(b.Parse(body))
		if b.HasRemoteChannel {
			t.peerChannels[channel] = b.RemoteChannel
			t.reverse.peerChannels[b.RemoteChannel] = channel
		}
	case wire.CodeAttach: // An earlier link with this handle may have ended within a transfer.
		var a wire.Attach
		must(a.Parse(body))
		link := numbered{channel, a.Handle}
		delete(t.partial, link)
		t.targets[link] = cmp.Or(a.Target, &wire.Target{}).Address
	case wire.CodeTransfer:
		var x wire.Transfer
		payload := must(x.Parse(body))
		t.readTransfer(channel, &x, payload)
	case wire.CodeDisposition:
		var d wire.Disposition
		must(d.Parse(body))
		t.readDisposition(channel, &d)
	}
}

func (t *wiretap) readTransfer(channel uint16, x *wire.Transfer, payload []byte) {
	link := numbered{channel, x.Handle}
	p := t.partial[link]
	if p == nil {
		p = &partialTransfer{crossing: &crossing{between: t.between, span: span{t.net.now(), never}, link: link, target: t.targets[link]}}
		t.partial[link] = p
		t.crossings[numbered{channel, x.DeliveryID}] = p.crossing
	}
	if p.id == "" {
		p.head = append(p.head, payload...)
		p.id = messageID(p.head)
		if p.id != "" {
			t.net.crossings[p.id] = append(t.net.crossings[p.id], p.crossing)
			t.net.log("%s passes %s to %s", t.first, p.id, t.second)
		}
	}
	if x.Settled && !x.Aborted {
		p.outcome = wire.Accepted
	}
	if !x.More || x.Aborted {
		delete(t.partial, link)
	}
}

// messageID returns the id in the start of a message, or "" if its properties are not complete.
func messageID(head []byte) string {
	var sections wire.Sections
	if wire.ScanHead(head, &sections) != nil || !sections.Properties.Present() {
		return ""
	}
	id, _, _ := wire.StandardProperty(sections.Properties.Of(head), "message-id")
	return id
}

// readAnswer returns the outcome that a node's answer stands for, and its cause. A release with a reason travels
// as a rejection.
func readAnswer(encoded []byte) (outcome wire.StateKind, why string) {
	var state wire.State
	if state.Parse(encoded) == nil && state.Error != nil {
		value, _ := state.Error.Info.Get("x-opt-fingerpost-cause")
		why, _ = value.(string)
		if _, isEcho := state.Error.Info.Get("x-opt-fingerpost-echo"); isEcho {
			why = "echo"
		}
	}
	switch why {
	case "handed-back", "behind", "no-receiver", "released":
		return wire.Released, why
	}
	return wire.PeekState(encoded), why
}

func (t *wiretap) readDisposition(channel uint16, d *wire.Disposition) {
	sender := t
	isAnswer := d.Role == wire.RoleReceiver
	if isAnswer {
		sender = t.reverse
		channel = t.peerChannels[channel]
	}
	for id := d.First; id <= d.Last; id++ {
		c := sender.crossings[numbered{channel, id}]
		if c == nil {
			continue
		}
		c.to = t.net.now()
		if isAnswer {
			outcome, why := readAnswer(d.State)
			c.outcome = outcome
			c.hasTimedOut = why == "released" || why == "no-route" || why == "no-receiver"
			c.isRefused = outcome == wire.Released && why == ""
			if why == "echo" {
				t.net.bounces = append(t.net.bounces, c.span)
			}
			t.net.log("%s answers %s of %s: %v %s", t.first, c.id, t.second, outcome, why)
		} else { // It has not read an answer that may be on its way.
			c.outcome = wire.StateNone
			delete(sender.crossings, numbered{channel, id})
		}
	}
}
