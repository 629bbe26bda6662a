package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"github.com/Azure/go-amqp"
	"github.com/spf13/cobra"
)

// sendWindow is how many messages wait for their outcome at once.
const sendWindow = 100

type sendOptions struct {
	contentType, replyTo string // empty if not set

	address    string
	link       string // the link's target; empty for an anonymous link
	body       []byte
	count      int
	settled    bool
	properties map[string]any
	timeout    time.Duration
}

// outcome is what became of one message.
type outcome struct {
	Message   int    `json:"message"` // the message's number, from 1
	Outcome   string `json:"outcome"` // accepted, rejected, released, modified, settled, none
	Condition string `json:"condition,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

func (o outcome) taken() bool { return o.Outcome == "accepted" || o.Outcome == "settled" }

func (o outcome) String() string {
	s := o.Outcome
	if o.Condition != "" {
		s += " " + o.Condition
	}
	if o.Reason != "" {
		s += ": " + o.Reason
	}
	return s
}

func sendCommand(r *run) *cobra.Command {
	var o sendOptions
	var properties []string
	c := &cobra.Command{
		Use:   "send ADDRESS [BODY]",
		Short: "send small messages and print each outcome",
		Args:  arguments(cobra.RangeArgs(1, 2)),
		RunE: func(c *cobra.Command, argv []string) error {
			if err := carried("send", argv[0]); err != nil {
				return err
			}
			o.address = argv[0]
			var err error
			if len(argv) == 2 {
				o.body = []byte(argv[1])
				if argv[1] == "-" {
					if o.body, err = io.ReadAll(r.env.Stdin); err != nil {
						return failure("read the body from standard input: %v", err)
					}
				}
			}
			if o.count < 1 {
				return usage("--count: at least 1")
			}
			if o.properties, err = parseProperties(properties, false); err != nil {
				return err
			}
			if err := onWire("send", append([]string{o.address, o.link, o.contentType, o.replyTo}, properties...)...); err != nil {
				return err
			}
			return r.send(c.Context(), o)
		},
	}
	c.Flags().IntVar(&o.count, "count", 1, "send the message this many `times`")
	c.Flags().StringVar(&o.link, "link", "", "send on a link with this `TARGET`")
	c.Flags().BoolVar(&o.settled, "settled", false, "send pre-settled (at most once), without waiting for an outcome")
	c.Flags().StringArrayVar(&properties, "property", nil,
		"application property `K=V`, a string; K:int, K:float or K:bool gives it a type; may be repeated")
	c.Flags().StringVar(&o.contentType, "content-type", "",
		"content `TYPE` of the body: application/json for the relay, application/cbor for Rembus")
	c.Flags().StringVar(&o.replyTo, "reply-to", "", "`ADDRESS` for replies; receive them with routectl recv")
	c.Flags().DurationVar(&o.timeout, "timeout", time.Minute, "wait this long for each outcome")
	return c
}

// onWire refuses words that a message cannot hold, because AMQP strings are UTF-8.
func onWire(verb string, words ...string) error {
	for _, w := range words {
		if !utf8.ValidString(w) {
			return usage("%s: %q is not UTF-8, which AMQP requires of addresses and properties", verb, w)
		}
	}
	return nil
}

func (r *run) send(ctx context.Context, o sendOptions) error {
	at, err := r.endpoint(ctx)
	if err != nil {
		return err
	}
	conn, session, err := at.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	mode := amqp.SenderSettleModeMixed
	openCtx, cancel := context.WithTimeout(ctx, callTimeout)
	sender, err := session.NewSender(openCtx, o.link, &amqp.SenderOptions{SettlementMode: &mode})
	cancel()
	if err != nil {
		return linkFailed(at, "send to "+o.address, err)
	}
	notTaken := 0
	released := false
	p := r.stream()
	stop := r.tellOfWaiting(ctx, &o, func(ctx context.Context) []string { return askWhyWaiting(ctx, at, &o) })
	defer stop()
	report := func(x outcome) error {
		stop()
		if !x.taken() {
			notTaken++
		}
		released = released || x.Outcome == "released"
		return p.item(x, x.String())
	}
	if err := sendAll(ctx, sender, o, report); err != nil {
		if lost := conn.Err(); lost != nil {
			return connectionLost(at.addr, lost)
		}
		return linkFailed(at, "send to "+o.address, err)
	}
	if released {
		fmt.Fprintln(r.env.Stderr, "released means that no receiver or hop took the message, so it may be sent again")
	}
	if notTaken > 0 {
		return silentNo
	}
	return nil
}

// messageSender is the part of *amqp.Sender that sendAll needs.
type messageSender interface {
	Send(ctx context.Context, msg *amqp.Message, o *amqp.SendOptions) error
	SendWithReceipt(ctx context.Context, msg *amqp.Message, o *amqp.SendWithReceiptOptions) (amqp.SendReceipt, error)
}

// sendAll sends o.count messages with a window of sendWindow, and reports the outcomes in order. A
// message that gets no credit or no outcome in time has the outcome none. If it got no credit, the
// remaining messages are not sent, and have that outcome too. An error means that the link or the
// connection is gone.
func sendAll(ctx context.Context, s messageSender, o sendOptions, report func(outcome) error) error {
	var window []amqp.SendReceipt // the receipts of the messages that are not reported yet
	reported := 0
	settleOne := func() error {
		wait, cancel := context.WithTimeout(ctx, o.timeout)
		defer cancel()
		state, err := window[0].Wait(wait)
		reported++
		window = window[1:]
		if err != nil && isDeadline(err) {
			return report(outcome{Message: reported, Outcome: "none", Reason: fmt.Sprintf("no outcome within %v", o.timeout)})
		}
		if err != nil {
			return err
		}
		return report(outcomeOf(reported, state))
	}
	for i := range o.count {
		msg := o.message()
		wait, cancel := context.WithTimeout(ctx, o.timeout)
		var err error
		var receipt amqp.SendReceipt
		if o.settled {
			err = s.Send(wait, msg, &amqp.SendOptions{Settled: true})
		} else {
			receipt, err = s.SendWithReceipt(wait, msg, nil)
		}
		expired := wait.Err() != nil && ctx.Err() == nil
		cancel()
		if err != nil {
			for len(window) > 0 {
				if err := settleOne(); err != nil {
					return err
				}
			}
			if !expired {
				return sendError(ctx, err)
			}
			for ; i < o.count; i++ {
				if err := report(outcome{Message: i + 1, Outcome: "none", Reason: fmt.Sprintf("not sent: no credit within %v", o.timeout)}); err != nil {
					return err
				}
			}
			return nil
		}
		if o.settled {
			if err := report(outcome{Message: i + 1, Outcome: "settled"}); err != nil {
				return err
			}
			continue
		}
		window = append(window, receipt)
		if len(window) == sendWindow {
			if err := settleOne(); err != nil {
				return err
			}
		}
	}
	for len(window) > 0 {
		if err := settleOne(); err != nil {
			return err
		}
	}
	return nil
}

// message returns a new message. It has a data section even if the body is empty. For a message
// without any section go-amqp sends no transfer, and then waits for its outcome.
func (o *sendOptions) message() *amqp.Message {
	body := o.body
	if body == nil {
		body = []byte{}
	}
	p := &amqp.MessageProperties{To: &o.address}
	if o.contentType != "" {
		p.ContentType = &o.contentType
	}
	if o.replyTo != "" {
		p.ReplyTo = &o.replyTo
	}
	return &amqp.Message{
		Properties:            p,
		ApplicationProperties: o.properties,
		Data:                  [][]byte{body},
	}
}

func outcomeOf(message int, state amqp.DeliveryState) outcome {
	o := outcome{Message: message}
	switch s := state.(type) {
	case *amqp.StateAccepted:
		o.Outcome = "accepted"
	case *amqp.StateReleased:
		o.Outcome = "released"
	case *amqp.StateRejected:
		o.Outcome = "rejected"
		if s.Error != nil {
			o.Condition = string(s.Error.Condition)
			o.Reason = oneLine(s.Error.Description)
		}
	case *amqp.StateModified:
		o.Outcome = "modified"
		switch {
		case s.UndeliverableHere && s.DeliveryFailed:
			o.Reason = "delivery failed, undeliverable here"
		case s.DeliveryFailed:
			o.Reason = "delivery failed"
		case s.UndeliverableHere:
			o.Reason = "undeliverable here"
		}
	default:
		o.Outcome = "none"
		o.Reason = fmt.Sprintf("settled without an outcome (%T)", state)
	}
	return o
}

// sendError returns why a message was not sent. If ctx ends while there is no credit, go-amqp
// wrongly says that a limit was exceeded.
func sendError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func isDeadline(err error) bool { return errors.Is(err, context.DeadlineExceeded) }

// linkFailed explains why a link could not be attached or was lost. The exit status is 1 for a
// refusal, and 3 for a lost connection.
func linkFailed(at endpoint, what string, err error) error {
	if errors.Is(err, context.Canceled) {
		return failure("interrupted")
	}
	if f, ok := errors.AsType[*fault](err); ok {
		return f
	}
	if remote, ok := errors.AsType[*amqp.Error](err); ok {
		return failure("%s: %s: %s", at.addr, what, describe(remote))
	}
	if isDeadline(err) {
		return unreachable("%s: %s: no answer in time", at.addr, what)
	}
	if _, ok := errors.AsType[*amqp.LinkError](err); ok {
		return failure("%s: %s: the router closed the link without a reason", at.addr, what)
	}
	if _, ok := errors.AsType[*amqp.ConnError](err); ok {
		return unreachable("%s: %s: the router closed the connection", at.addr, what)
	}
	return unreachable("%s: %s: %s", at.addr, what, oneLine(err.Error()))
}
