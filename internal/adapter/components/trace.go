package components

import (
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// requestTrace is the record of an HTTP request under its web: address, which the node never sees. The
// node traces the event that the request becomes, under its comp: address. The methods of a nil
// requestTrace do nothing.
type requestTrace struct {
	admin.TracedMessage
	traces []*admin.Trace
}

// maxTracedText bounds a client's text in a record.
const maxTracedText = 1 << 10

func tracedText(s string) string { return strings.Clone(utf8Text(s[:min(len(s), maxTracedText)])) }

// traceRequest begins the record of an event that is not routed yet. It returns nil unless the event is
// an HTTP request that a trace selects.
func (b *Broker) traceRequest(e *proto.Event, remote string) *requestTrace {
	if !b.core.Traces().Any() || e.Category != proto.Request || e.Source.Type != objects.TypeHTTPAdapter {
		return nil
	}
	address := webAddress(e)
	traces := b.core.Traces().Select(address)
	if traces == nil {
		return nil
	}
	return &requestTrace{traces: traces, TracedMessage: admin.TracedMessage{
		Time: time.Now().UTC(), Sender: tracedText("HTTP " + viewOf(e).Method), Remote: remote, Address: tracedText(address),
		ID: admin.TracedID(e.ID), Routes: []admin.TracedRoute{}, Copies: []admin.TracedCopy{},
	}}
}

// webAddress returns the name by which an event is looked up.
func webAddress(e *proto.Event) string {
	return contextOf(e).space() + strings.Trim(viewOf(e).Path, "/")
}

// noteRoute records where the request goes.
func (t *requestTrace) noteRoute(r *routed) {
	if t != nil && r.row != nil {
		t.Routes = append(t.Routes, admin.TracedRoute{Pattern: tracedText(r.row.Pattern), Address: r.row.Address})
	}
}

// end completes the record. The request is accepted unless it has a failure.
func (t *requestTrace) end(f *Failure) {
	if t == nil {
		return
	}
	t.Outcome = "accepted"
	t.Millis = float64(time.Since(t.Time).Microseconds()) / 1e3
	if f != nil {
		t.Outcome = "rejected"
		t.Error = tracedText(strconv.Itoa(f.HTTP) + " " + f.Error())
	}
	for _, route := range t.Routes {
		t.Copies = append(t.Copies, admin.TracedCopy{Hop: route.Address, Outcome: t.Outcome, Error: t.Error, Millis: t.Millis})
	}
	for _, trace := range t.traces {
		trace.Add(&t.TracedMessage)
	}
	t.traces = nil // A queued record must not keep other traces in memory.
}

// endByReply completes the record of a request to the gateway, which has waited for the response.
func (t *requestTrace) endByReply(x reply, expiredStatus int) {
	if t == nil {
		return
	}
	f := x.failure
	if f == nil && x.event.Type == proto.TypeError {
		f = failureOf(x.event.Content)
		f.Cause = "" // A component may quote the request in it.
	}
	if f != nil && f.Code == codeTimeout {
		f = &Failure{HTTP: expiredStatus, Msg: f.Msg}
	}
	t.end(f)
}

// tracedSender completes the record of a request from an adapter's stream, once the request has
// reached its target.
type tracedSender struct {
	sender
	trace *requestTrace
}

func (s tracedSender) answer(e *proto.Event, f *Failure) {
	s.trace.end(f)
	s.sender.answer(e, f)
}
