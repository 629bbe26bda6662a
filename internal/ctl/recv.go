package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/Azure/go-amqp"
	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// recvCredit is the most credit that recv grants at once.
const recvCredit = 100

// tapCapability asks the router for an optional route. Its answer has a link property of that name.
const tapCapability = "fingerpost:tap"

// queueCapability asks to be a competing consumer.
const queueCapability = "queue"

// warningProperty is the link property in which the router tells a tap what it will not see.
const warningProperty = "fingerpost:warning"

type recvOptions struct {
	address  string
	pattern  bool // address is a pattern
	tap      bool
	share    bool
	selector string
	count    int // 0 means until stopped
	timeout  time.Duration
}

func recvCommand(r *run) *cobra.Command {
	var o recvOptions
	c := &cobra.Command{
		Use:   "recv ADDRESS",
		Short: "receive messages, accept them and print their bodies",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			if err := carried("recv", argv[0]); err != nil {
				return err
			}
			o.address = argv[0]
			if o.count < 0 || o.timeout < 0 {
				return usage("--count and --timeout: from 0 up")
			}
			if o.pattern && listens(o.address) {
				return usage("--pattern is for names at a router: %s listens here", o.address)
			}
			if o.tap && listens(o.address) {
				return usage("--tap is for names at a router: %s listens here; give its route the column optional instead", o.address)
			}
			if o.share && o.tap {
				return usage("--share takes messages from other consumers, and --tap only watches: leave out one of them")
			}
			if o.share && listens(o.address) {
				return usage("--share is for names at a router: %s listens here; give its route the column pick=any instead", o.address)
			}
			if o.selector != "" && listens(o.address) {
				return usage("--selector is for names at a router: %s listens here; give its route the column selector instead", o.address)
			}
			if err := onWire("recv", o.address, o.selector); err != nil {
				return err
			}
			if err := routetable.CheckPredicate("selector", o.selector); err != nil {
				return usage("recv: %v", err)
			}
			return r.recv(c.Context(), o)
		},
	}
	c.Flags().BoolVar(&o.pattern, "pattern", false, "treat ADDRESS as a pattern")
	c.Flags().BoolVar(&o.tap, "tap", false, "only watch: do not count as a receiver")
	c.Flags().BoolVar(&o.share, "share", false, "be a competing consumer: each message goes to only one of them")
	c.Flags().StringVar(&o.selector, "selector", "", "receive only the messages that match the JMS `SELECTOR`, such as \"amount > 1000\"")
	c.Flags().IntVar(&o.count, "count", 1, "stop after this many `messages`; 0 is until --timeout or Ctrl-C")
	c.Flags().DurationVar(&o.timeout, "timeout", 0, "give up after this total `time`; 0 is never")
	return c
}

func (r *run) recv(ctx context.Context, o recvOptions) error {
	if listens(o.address) {
		return r.recvListening(ctx, o)
	}
	at, err := r.endpoint(ctx)
	if err != nil {
		return err
	}
	conn, session, err := at.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	openCtx, cancel := context.WithTimeout(ctx, callTimeout)
	options := &amqp.ReceiverOptions{Credit: -1, MaxMessageSize: maxReplyBytes}
	if o.pattern {
		options.SourceCapabilities = []string{"fingerpost:pattern"}
	}
	if o.tap {
		options.SourceCapabilities = append(options.SourceCapabilities, tapCapability)
	}
	if o.share {
		options.SourceCapabilities = append(options.SourceCapabilities, queueCapability)
	}
	if o.selector != "" {
		options.Filters = []amqp.LinkFilter{amqp.NewSelectorFilter(o.selector)}
	}
	receiver, err := session.NewReceiver(openCtx, o.address, options)
	cancel()
	if err != nil {
		return linkFailed(at, "receive from "+o.address, err)
	}
	if o.tap && receiver.Properties()[tapCapability] != true {
		return failure("receive from %s: %s offers no taps, and would count this receiver: upgrade it, or leave out --tap. "+
			"If this listener has a home, its broker has answered, and a tap will see nothing of the links that are passed to it", o.address, at.addr)
	}
	if warning, ok := receiver.Properties()[warningProperty].(string); ok {
		fmt.Fprintln(r.env.Stderr, "warning: "+cell(warning))
	}
	if o.selector != "" && receiver.LinkSourceFilterValue(string(wire.SelectorFilter)) == nil {
		return failure("receive from %s: %s does not apply selectors, and would send every message: upgrade it, or leave out --selector",
			o.address, at.addr)
	}
	fmt.Fprintf(r.env.Stderr, "attached to %s\n", o.address)
	p := r.stream()
	got, err := recvAll(ctx, receiver, o, func(m *amqp.Message) error {
		view := viewMessage(m)
		return p.item(view, view.text(r.output == "wide"))
	})
	if err == nil {
		closeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), detachTimeout)
		defer cancel()
		receiver.Close(closeCtx)
	}
	switch {
	case err != nil && conn.Err() != nil:
		return connectionLost(at.addr, conn.Err())
	case err != nil:
		return linkFailed(at, "receive from "+o.address, err)
	case o.count > 0 && got < o.count && ctx.Err() == nil:
		return failure("receive from %s: %d of %d messages within %v", o.address, got, o.count, o.timeout)
	case o.count > 0 && got < o.count:
		return failure("interrupted: %d of %d messages", got, o.count)
	}
	return nil
}

// messageReceiver is the part of *amqp.Receiver that recvAll needs.
type messageReceiver interface {
	IssueCredit(credit uint32) error
	Receive(ctx context.Context, o *amqp.ReceiveOptions) (*amqp.Message, error)
	AcceptMessage(ctx context.Context, m *amqp.Message) error
}

// recvAll receives messages, passes each to take, and then accepts it. It grants no more credit
// than it needs, so that it takes nothing from other receivers. The end of the timeout or of ctx is
// not an error.
func recvAll(ctx context.Context, rc messageReceiver, o recvOptions, take func(*amqp.Message) error) (got int, err error) {
	wait := ctx
	if o.timeout > 0 {
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(ctx, o.timeout)
		defer cancel()
	}
	credit := 0
	for o.count == 0 || got < o.count {
		if credit == 0 {
			credit = recvCredit
			if o.count > 0 {
				credit = min(credit, o.count-got)
			}
			if err := rc.IssueCredit(uint32(credit)); err != nil {
				return got, err
			}
		}
		m, err := rc.Receive(wait, nil)
		if err != nil && wait.Err() != nil {
			return got, nil
		}
		if err != nil {
			return got, err
		}
		if err := take(m); err != nil {
			return got, err
		}
		settle, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
		err = rc.AcceptMessage(settle, m)
		cancel()
		if err != nil {
			return got, err
		}
		got++
		credit--
	}
	return got, nil
}

// messageView is a whole message as "-o json" prints it. Symbols, and binary that is valid UTF-8,
// are shown as strings.
type messageView struct {
	Header                map[string]any `json:"header,omitempty"`
	DeliveryAnnotations   map[string]any `json:"delivery-annotations,omitempty"`
	MessageAnnotations    map[string]any `json:"message-annotations,omitempty"`
	Properties            map[string]any `json:"properties,omitempty"`
	ApplicationProperties map[string]any `json:"application-properties,omitempty"`
	Body                  any            `json:"body"`
	Footer                map[string]any `json:"footer,omitempty"`
}

func viewMessage(m *amqp.Message) messageView {
	v := messageView{
		DeliveryAnnotations:   plainMap(m.DeliveryAnnotations),
		MessageAnnotations:    plainMap(m.Annotations),
		ApplicationProperties: plainMap(m.ApplicationProperties),
		Footer:                plainMap(m.Footer),
	}
	if h := m.Header; h != nil {
		v.Header = map[string]any{
			"durable":        h.Durable,
			"priority":       h.Priority,
			"first-acquirer": h.FirstAcquirer,
			"delivery-count": h.DeliveryCount,
		}
		if h.TTL > 0 {
			v.Header["ttl"] = h.TTL.Milliseconds()
		}
	}
	if p := m.Properties; p != nil {
		v.Properties = map[string]any{}
		set := func(name string, value any) {
			if rv := reflect.ValueOf(value); rv.IsValid() && !rv.IsZero() {
				v.Properties[name] = plain(value)
			}
		}
		set("message-id", p.MessageID)
		set("user-id", p.UserID)
		set("to", p.To)
		set("subject", p.Subject)
		set("reply-to", p.ReplyTo)
		set("correlation-id", p.CorrelationID)
		set("content-type", p.ContentType)
		set("content-encoding", p.ContentEncoding)
		set("absolute-expiry-time", p.AbsoluteExpiryTime)
		set("creation-time", p.CreationTime)
		set("group-id", p.GroupID)
		set("group-sequence", p.GroupSequence)
		set("reply-to-group-id", p.ReplyToGroupID)
	}
	switch {
	case len(m.Data) > 0:
		var all []byte
		for _, d := range m.Data {
			all = append(all, d...)
		}
		v.Body = plain(all)
	case len(m.Sequence) > 0:
		v.Body = plain(m.Sequence)
	default:
		v.Body = plain(m.Value)
	}
	return v
}

// text returns the body for printing. With wide, the properties precede it.
func (v messageView) text(wide bool) string {
	body, ok := v.Body.(string)
	if !ok && v.Body != nil {
		b, err := json.Marshal(v.Body)
		if err != nil {
			b = fmt.Append(nil, v.Body)
		}
		body = string(b)
	}
	if !wide {
		return body
	}
	var head []string
	for _, section := range []map[string]any{v.Properties, v.ApplicationProperties} {
		for _, k := range slices.Sorted(maps.Keys(section)) {
			head = append(head, fmt.Sprintf("%s=%v", k, section[k]))
		}
	}
	return strings.Join(append(head, body), "\t")
}

// plain makes a decoded AMQP value printable as JSON and YAML: maps get string keys, bytes become text or hex.
func plain(v any) any {
	switch v := v.(type) {
	case nil, string, bool:
		return v
	case []byte:
		if utf8.Valid(v) {
			return string(v)
		}
		return fmt.Sprintf("hex:%x", v)
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano)
	case fmt.Stringer: // uuid
		return v.String()
	}
	rv := reflect.ValueOf(v)
	switch rv.Kind() {
	case reflect.Pointer:
		if rv.IsNil() {
			return nil
		}
		return plain(rv.Elem().Interface())
	case reflect.Map:
		m := make(map[string]any, rv.Len())
		for it := rv.MapRange(); it.Next(); {
			m[fmt.Sprint(plain(it.Key().Interface()))] = plain(it.Value().Interface())
		}
		return m
	case reflect.Slice, reflect.Array:
		list := make([]any, rv.Len())
		for i := range list {
			list[i] = plain(rv.Index(i).Interface())
		}
		return list
	case reflect.String:
		return rv.String()
	case reflect.Float32, reflect.Float64:
		if f := rv.Float(); math.IsNaN(f) || math.IsInf(f, 0) {
			return fmt.Sprint(f)
		}
	case reflect.Struct:
		return fmt.Sprint(v)
	}
	return v
}

func plainMap(m any) map[string]any {
	if rv := reflect.ValueOf(m); rv.Len() == 0 {
		return nil
	}
	return plain(m).(map[string]any)
}
