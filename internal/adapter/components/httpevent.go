package components

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// requestEvent returns the event for an HTTP request.
func (b *Broker) requestEvent(q *rules.Request, r *http.Request, body []byte) *proto.Event {
	e := &proto.Event{
		ID: proto.NewID(), Type: utf8Text(q.Type), Category: proto.Request, CreateTime: time.Now().UnixNano(),
		HasContext: true, Context: q.Context, HasSource: true, Source: b.web,
		ContentType: utf8Text(r.Header.Get("Content-Type")), Content: body,
	}
	e.Context.Platform = b.now.Load().objects.Platform
	e.Values = []proto.Entry{
		{Key: "url", Value: jsonText(q.URL)}, {Key: "host", Value: jsonText(q.Host)},
		{Key: "path", Value: jsonText(q.Path)}, {Key: "method", Value: jsonText(q.Method)},
		{Key: "header", Value: jsonLists(q.Header)}, {Key: "queryParam", Value: jsonLists(q.Query)},
	}
	e.View = &q.View
	e.Span = spanOf(r.Header.Get("Traceparent"), r.Header.Get("Tracestate"), q.Sampled)
	return e
}

// utf8Text makes a header value, which may have any bytes, fit for a string field of an event.
func utf8Text(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// jsonLists encodes headers or a query as a JSON object with sorted keys.
func jsonLists(m map[string][]string) []byte {
	var scratch [16]string
	names := scratch[:0]
	size := 2
	for name, list := range m {
		names = append(names, name)
		size += len(name) + 6
		for _, s := range list {
			size += len(s) + 3
		}
	}
	slices.Sort(names)
	b := append(make([]byte, 0, size), '{')
	for _, name := range names {
		if len(b) > 1 {
			b = append(b, ',')
		}
		b = append(appendJSON(b, name), ':', '[')
		for i, s := range m[name] {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendJSON(b, s)
		}
		b = append(b, ']')
	}
	return append(b, '}')
}

// writeReply answers the HTTP request whose event had the given id.
func (b *Broker) writeReply(w http.ResponseWriter, r *http.Request, id string, x reply) {
	h := w.Header()
	h["Kubefox-Adapter"] = []string{b.webKey}
	h["Kubefox-Event-Id"] = []string{id}
	if x.failure != nil {
		b.count.fail(x.failure)
		b.writeFailure(w, x.failure)
		return
	}
	e := x.event
	for _, k := range [...]struct{ name, value string }{
		{"Kubefox-Platform", e.Context.Platform},
		{"Kubefox-Virtual-Environment", e.Context.Environment},
		{"Kubefox-App-Deployment", e.Context.Deployment},
		{"Kubefox-Release-Manifest", e.Context.Manifest},
	} {
		if k.value != "" {
			h[k.name] = []string{headerValue(k.value)}
		}
	}
	if e.Type == proto.TypeError {
		b.writeFailure(w, failureOf(e.Content))
		return
	}
	copyHeader(h, e)
	if r.Method != http.MethodHead || len(e.Content) > 0 {
		h["Content-Length"] = []string{strconv.Itoa(len(e.Content))}
	} else if _, err := strconv.ParseUint(h.Get("Content-Length"), 10, 63); err != nil || len(h["Content-Length"]) > 1 {
		// The answer to HEAD states the length that GET would have, or none (RFC 9110, 8.6).
		delete(h, "Content-Length")
	}
	held := memory.Round(len(e.Content)) // a client may take its time to read the body
	b.memory.Add(held)
	defer b.memory.Add(-held)
	w.WriteHeader(statusOf(e))
	w.Write(e.Content)
}

// writeFailure answers an HTTP request with a failure's status and text.
func (b *Broker) writeFailure(w http.ResponseWriter, f *Failure) {
	status := f.HTTP
	text := f.Error()
	if f.Code == codeTimeout {
		status = b.options.ExpiredStatus
		text = "time out"
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(status)
	w.Write([]byte(text))
}

// copyHeader adds the headers of a component's response to h.
func copyHeader(h http.Header, e *proto.Event) {
	if text, ok := proto.Find(e.Values, "header"); ok && len(text) > len("{}") {
		v, _ := rules.ParseValue(text)
		lists, _ := v.(map[string][]string)
		for _, given := range slices.Sorted(maps.Keys(lists)) {
			name := http.CanonicalHeaderKey(given)
			if isReservedHeader(name) && name != "Content-Length" { // writeReply decides on the length
				continue
			}
			for _, s := range lists[given] {
				h[name] = append(h[name], headerValue(s))
			}
		}
	}
	if e.ContentType != "" {
		h["Content-Type"] = []string{headerValue(e.ContentType)}
	}
}

// headerValue replaces control characters by blanks. A client would refuse the whole response.
func headerValue(s string) string {
	return strings.Map(func(r rune) rune {
		if (r < ' ' && r != '\t') || r == 0x7f {
			return ' '
		}
		return r
	}, s)
}

// isReservedHeader reports whether a component may not set the header, because it identifies the
// event or belongs to the connection (RFC 9110, 7.6.1).
func isReservedHeader(name string) bool {
	switch http.CanonicalHeaderKey(name) {
	case "Kubefox-Adapter", "Kubefox-Event-Id", "Kubefox-Platform",
		"Kubefox-Virtual-Environment", "Kubefox-App-Deployment", "Kubefox-Release-Manifest":
		return true
	case "Connection", "Content-Length", "Keep-Alive", "Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade":
		return true
	}
	return strings.HasPrefix(name, http.TrailerPrefix)
}

// statusOf returns a response's HTTP status, or 200 if it states no valid one.
func statusOf(e *proto.Event) int {
	if text, ok := proto.Find(e.Values, "statusCode"); ok {
		if n, err := strconv.Atoi(string(text)); err == nil && n >= 200 && n <= 599 { // the common case
			return n
		}
		if v, err := rules.ParseValue(text); err == nil {
			if n, ok := v.(float64); ok && n >= 200 && n <= 599 {
				return int(n)
			}
		}
	}
	return http.StatusOK
}
