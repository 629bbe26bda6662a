package messenger

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Delivery is a received message, with the methods that settle it. It holds one of its link's
// prefetch credits until Accept, Reject, Release or Modify settles it.
//
// These four methods may be called from any goroutine. They return [ErrSettled] if the delivery
// already has an outcome or was forwarded, and [ErrLost] if its sender has it back. If the sender
// pre-settled the message, they do nothing and return nil. The same holds for a delivery that a test
// has made, as in &Delivery{Message: msg}.
//
// A lone outcome is written before its method returns. Those of a burst share a write, which follows
// at once, so close the messenger before the program exits.
type Delivery struct {
	// Message is the decoded message. The application may change it.
	Message *Message
	decoded Message // shares the allocation of the delivery

	// Set at construction, never changed.
	raw        []byte
	link       *inlink
	sub        *Subscription
	listener   *Listener
	target     string
	receivedAt time.Time

	// open copies these from the message for Reply, because the application may change Message.
	replyTo     string
	correlation any

	userID  string // set by open
	isMixed bool   // set by open: a peer sent it on a link that is not for its address alone

	// Guarded by the lock of the link's connection.
	incoming *engine.InDelivery // nil once there is nothing to settle
	settled  bool               // the sender wants no outcome
	lost     bool               // the link has closed, or the sender has taken the message back
	done     bool               // the application has finished with it

	isForwarded       bool // only Forward may settle it
	hadInvalidOutcome bool // Reject or Modify has failed, so Consume must not accept it
	isAside           bool // see credit.go
	hasReturnedCredit bool
}

// Subscription returns the subscription that delivered the message. It returns nil for a reply, and
// for a message that a peer sent to a listener.
func (d *Delivery) Subscription() *Subscription { return d.sub }

// Listener returns the listener that a peer sent the message to. It returns nil for a reply, and
// for a message from a subscription.
func (d *Delivery) Listener() *Listener { return d.listener }

// IsReply reports whether the message answers a request that was sent with ReplyTo "~".
func (d *Delivery) IsReply() bool { return d.link != nil && d.link.replies != noReplies }

// UserID returns the message's user-id, or "". See [Message.UserID].
func (d *Delivery) UserID() string { return d.userID }

// LinkTarget returns the target address of the link that the peer attached to send the message. It
// is empty for an anonymous link, a subscription and a reply.
func (d *Delivery) LinkTarget() string { return d.target }

// Raw returns the encoded message exactly as it arrived, for use as [Message.Raw]. The caller must
// not modify the bytes, because Message.Body may share them.
func (d *Delivery) Raw() []byte { return d.raw }

// Settled reports whether the sender has settled the message, and so wants no outcome.
func (d *Delivery) Settled() bool {
	if d.link == nil {
		return true
	}
	d.link.conn.transport.Lock()
	defer d.link.conn.transport.Mutex().Unlock()
	return d.settled
}

// needsOutcome reports whether the delivery is neither settled nor forwarded.
func (d *Delivery) needsOutcome() bool {
	d.link.conn.transport.Lock()
	defer d.link.conn.transport.Mutex().Unlock()
	return d.incoming != nil && !d.isForwarded
}

// Accept settles the delivery as accepted: the application has taken responsibility for the
// message.
func (d *Delivery) Accept() error { return d.settle(&wire.State{Kind: wire.Accepted}) }

// Release settles the delivery as released. The sender may redeliver the message as if it had never
// been delivered.
func (d *Delivery) Release() error { return d.settle(&wire.State{Kind: wire.Released}) }

// Reject settles the delivery as rejected: the message is invalid and should not be redelivered.
//
// If reason is or wraps an [*Error], the sender gets that error unchanged. For any other error, the
// sender gets its text with the condition amqp:precondition-failed. A nil reason sends no error.
// If the error's Info cannot be encoded, Reject says so, and the delivery stays unsettled.
func (d *Delivery) Reject(reason error) error { return d.settle(rejection(reason)) }

func rejection(reason error) *wire.State {
	s := &wire.State{Kind: wire.Rejected}
	var e *Error
	switch {
	case errors.As(reason, &e):
		s.Error = &wire.Error{Condition: wire.Symbol(e.Condition), Description: e.Description}
		if len(e.Info) > 0 {
			s.Error.Info = mapOf(e.Info, func(k string) any { return wire.Symbol(k) })
		}
	case reason != nil:
		s.Error = &wire.Error{Condition: wire.CondPreconditionFailed, Description: reason.Error()}
	}
	return s
}

// Modification holds the fields of AMQP's modified outcome, for [Delivery.Modify].
type Modification struct {
	// DeliveryFailed asks the sender to count this delivery as a failed attempt.
	DeliveryFailed bool
	// UndeliverableHere asks the sender not to redeliver the message on this link.
	UndeliverableHere bool
	// Annotations are for the sender to merge into the message's annotations. They may be nil.
	Annotations map[string]any
}

// Modify settles the delivery as modified. It returns the message to the sender with the changes in
// x. If an annotation cannot be sent, Modify says so, and the delivery stays unsettled.
func (d *Delivery) Modify(x Modification) error { return d.settle(x.state()) }

func (x Modification) state() *wire.State {
	s := &wire.State{Kind: wire.Modified, DeliveryFailed: x.DeliveryFailed, UndeliverableHere: x.UndeliverableHere}
	if len(x.Annotations) > 0 {
		s.Annotations = mapOf(x.Annotations, func(k string) any { return wire.Symbol(k) })
	}
	return s
}

// checkOutcome returns an error if the encoder would have to leave out a map of the outcome, or if the
// peer would end the link for it.
func (d *Delivery) checkOutcome(s *wire.State) error {
	for _, entry := range s.Annotations {
		key := string(entry.Key.(wire.Symbol))
		if d.link != nil && d.link.conn.isAtRabbitMQ && !strings.HasPrefix(key, "x-") {
			return fmt.Errorf("the delivery is not settled: %w", badKeyAtRabbitMQ(key))
		}
	}
	entries := s.Annotations
	if s.Error != nil {
		entries = s.Error.Info
	}
	for i, entry := range entries {
		if _, err := wire.AppendValue(nil, entries[i:i+1]); err != nil {
			return fmt.Errorf("the delivery is not settled: key %q: %w", entry.Key, err)
		}
	}
	return nil
}

func (d *Delivery) settle(s *wire.State) error {
	err := d.checkOutcome(s)
	if d.link == nil {
		return err
	}
	d.link.conn.transport.Lock()
	defer d.link.release()
	switch {
	case d.isForwarded && !d.settled:
		return ErrSettled
	case err != nil && d.incoming != nil:
		d.hadInvalidOutcome = true
		return err
	}
	return d.settleLocked(s)
}

func (d *Delivery) settleLocked(s *wire.State) error {
	switch {
	case d.settled:
		d.finish()
		return nil
	case d.lost:
		return ErrLost
	case d.done:
		return ErrSettled
	}
	in := d.incoming
	d.incoming = nil
	in.Context = nil
	if d.link.rejectsFailures && (s.Kind == wire.Released || s.Kind == wire.Modified) {
		s = deadletter.AsRejection(s.Kind, &wire.Error{Description: "its receiver did not take it"})
	}
	if s.Kind == wire.Accepted || s.Kind == wire.Released {
		in.SettleAs(s.Kind)
	} else {
		in.Settle(s)
	}
	d.finish()
	return nil
}

// finish records that the delivery needs no more work, at most once. The caller holds the lock.
func (d *Delivery) finish() {
	if !d.done {
		d.done = true
		d.link.finished++
		d.link.reportProgress()
		d.returnCredit()
	}
}

// keepIfAbandoned treats a lost delivery as pre-settled if its sender has left without waiting for
// the outcome, because nobody may send it again. The caller holds the lock.
func (d *Delivery) keepIfAbandoned() {
	if d.lost && d.link.isAbandoned {
		d.lost = false
		d.settled = true
	}
}

// take records that the delivery has left its inbox. It returns ErrLost if the link has closed,
// because the sender will then redeliver the message.
func (d *Delivery) take() (isSettled bool, err error) {
	c := d.link.conn.transport
	c.Lock()
	d.keepIfAbandoned()
	if d.settled && !d.lost {
		d.finish() // The application need not settle it, so return its credit now.
		c.Release()
		return true, nil
	}
	defer c.Mutex().Unlock() // Release would write the outcomes of a burst one by one.
	if d.lost {
		return false, ErrLost
	}
	return false, nil
}

// open readies the delivery for the application. After an error it needs no more work.
func (d *Delivery) open() error {
	isSettled, err := d.take()
	if err != nil {
		return err
	}
	if err := d.decode(); err != nil {
		d.Reject(err)
		return err
	}
	d.Message.Settled = isSettled
	d.isMixed = d.listener != nil && d.Message.Address != "" && d.Message.Address != d.target
	d.replyTo = d.Message.ReplyTo
	d.correlation = d.Message.CorrelationID
	if d.correlation == nil {
		d.correlation = d.Message.MessageID
	}
	return nil
}

// decode sets Message, or logs and returns the reason for rejecting the delivery.
func (d *Delivery) decode() error {
	message, err := decode(d.raw)
	if err != nil {
		d.link.conn.messenger.log.Warn("message rejected", "error", err)
		return &Error{Condition: wire.CondDecodeError, Description: err.Error()}
	}
	d.userID = message.UserID
	message.UserID = ""
	d.decoded = message
	d.Message = &d.decoded
	return nil
}

// Get waits for the next message from a subscription, a listener or a reply address. It returns
// ctx.Err() if ctx ends first, and [ErrClosed] if the messenger is closed.
//
// Get skips a message that cannot be decoded, and rejects it with amqp:decode-error. It also skips
// an unsettled message whose link has ended, and leaves it to the sender. But if a listener's peer
// has closed without an error, Get returns its messages as pre-settled.
func (m *Messenger) Get(ctx context.Context) (*Delivery, error) { return m.inbox.get(ctx) }

// inlink is a link on which the messenger receives messages.
type inlink struct {
	// Set at construction, never changed.
	conn     *conn
	prefetch int
	sub      *subLink  // nil unless the link belongs to a subscription
	by       *Listener // nil unless a peer attached the link at a listener
	target   string    // the target address that the peer attached with
	replies  replyKind
	asked    *wire.Source // what a subscription has asked for

	rejectsFailures bool // the peer of a listener may take released and modified for success
	senderHasTable  bool // the peer of a listener is a router or a Messenger

	// Set when the peer accepts a subscription's link.
	readsInPlace bool // the source is a stream, or is browsed
	isQueue      bool
	isTransient  bool // the source is a router, which stores nothing

	hasEnded atomic.Bool // set only on a link for replies

	// Guarded by the connection's lock.
	link     *engine.Link
	address  string // the source address, once the peer has granted it
	held     int    // the deliveries that hold a credit
	aside    int    // those of held that a handler has left unsettled
	window   int    // see credit.go
	kept     keptDeliveries
	received uint64
	finished uint64 // received - finished deliveries are unsettled
	parts    []byte // the frames of a multi-frame message received so far

	leastWindow int  // 0 unless the window follows the handlers' pace
	isAbandoned bool // a listener's peer has ended the link without an error
}

// release unlocks the connection after a delivery has been settled.
func (l *inlink) release() { l.conn.release(!l.isSettled()) }

func (l *inlink) inbox() *inbox {
	if l.sub != nil {
		return l.sub.sub.inbox
	}
	return l.conn.messenger.inbox
}

// attached handles the peer's acceptance of a link that we attached.
// Credit is granted only now, because RabbitMQ ends the session for credit on a link that it refuses.
func (l *inlink) attached(el *engine.Link) {
	l.link = el
	l.address = el.Remote().Source.Address
	if l.sub != nil {
		l.sub.attached(l)
	} else {
		l.replyGranted()
	}
	l.grant()
}

// detached handles the end of the link. Its deliveries have already been reported as dropped.
func (l *inlink) detached(err error, isBystander bool) {
	l.parts = nil
	l.isAbandoned = l.by != nil && !l.by.closing.Load() && isCleanEnd(err)
	if !l.isAbandoned && !l.isSettled() {
		l.inbox().removeLost(l)
	}
	switch {
	case l.sub != nil:
		l.sub.detached(l.conn, err, isBystander)
	case l.replies != noReplies:
		l.conn.replyGone(l, err)
	}
	l.link = nil
	l.reportProgress()
}
