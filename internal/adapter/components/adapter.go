package components

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// adapterSpec is an HTTPAdapter with its templates resolved. It is sent as an event's "spec" value.
type adapterSpec struct {
	URL                string            `json:"url"`
	Headers            map[string]string `json:"headers,omitempty"`
	InsecureSkipVerify bool              `json:"insecureSkipVerify,omitempty"`
	FollowRedirects    string            `json:"followRedirects,omitempty"`
}

// adapterCall is an HTTP request that the broker makes to an external service.
type adapterCall struct{ spec adapterSpec }

// routeAdapter routes an event that is addressed to an HTTPAdapter. It prefers an adapter component
// that is connected here. If there is none, the broker makes the call itself.
func (b *Broker) routeAdapter(e *proto.Event, c *pairing) (routed, *Failure) {
	kind := e.Target.Type
	name := e.Target.Name
	switch {
	case kind != objects.TypeHTTPAdapter && kind != objects.TypeDBAdapter: // Only components and adapters have routes.
		return routed{}, fail(codeRouteNotFound, "")
	case !c.dependsOn(kind, name):
		return routed{}, fail(codeComponentMismatch, "")
	case kind != objects.TypeHTTPAdapter:
		return routed{}, fail(codeUnsupportedAdapter, "%s", kind)
	case !c.has(&e.Source):
		return routed{}, fail(codeComponentMismatch, "")
	}
	a := c.Adapters[name]
	if a == nil {
		return routed{}, fail(codeNotFound, "HTTPAdapter %q not found", name)
	}
	spec, err := resolveAdapter(a, &c.Scope)
	if err != nil {
		return routed{}, fail(codeInvalid, "%v", err)
	}
	adapters := b.now.Load().objects.Adapters
	for i := range adapters {
		x := &adapters[i]
		id := x.ID()
		if s := b.streams.idlest(id.Group()); s != nil && x.Type == kind {
			text, err := json.Marshal(spec)
			if err != nil {
				return routed{}, asFailure(err)
			}
			e.Values = setValue(e.Values, "spec", jsonText(string(text)))
			e.Target = id
			return routed{only: s}, nil
		}
	}
	return routed{adapter: &adapterCall{spec}}, nil
}

// idlest returns the adapter's replica with the shortest send queue. It returns nil if no connected
// replica makes calls.
func (x *streams) idlest(group string) (best *stream) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range x.all {
		if s.id.Group() == group && s.Present() && s.makesCalls() && (best == nil || s.Busy() < best.Busy()) {
			best = s
		}
	}
	return best
}

// resolveAdapter puts variables and secrets into the adapter's templates.
func resolveAdapter(a *objects.HTTPAdapter, scope *objects.Scope) (s adapterSpec, err error) {
	s = adapterSpec{Headers: map[string]string{}, InsecureSkipVerify: a.InsecureSkipVerify, FollowRedirects: a.FollowRedirects}
	if s.URL, err = scope.Resolve(a.URL); err != nil {
		return s, fmt.Errorf("url: %w", err)
	}
	for name, text := range a.Headers {
		if s.Headers[name], err = scope.Resolve(text); err != nil {
			return s, fmt.Errorf("headers.%s: %w", name, err)
		}
	}
	return s, nil
}

// call makes the event's HTTP request and sends the response to the event's source. The request
// runs in its own goroutine, until the event's ttl expires at the latest.
func (b *Broker) call(a *adapterCall, e *proto.Event, from sender) {
	held := memory.Round(len(e.Content))
	b.memory.Add(held)
	started := b.start(func() {
		defer b.memory.Add(-held)
		ctx, cancel := context.WithTimeout(b.ctx, time.Duration(e.TTL))
		defer cancel()
		start := time.Now()
		answer, err := a.do(ctx, e, b.options.MaxEvent, b.memory)
		if e.Category != proto.Request {
			from.answer(e, nil)
			return
		}
		left := e.TTL - int64(time.Since(start))
		if left <= 0 || ctx.Err() != nil {
			from.answer(e, fail(codeTimeout, ""))
			return
		}
		if err != nil {
			from.answer(e, asFailure(err))
			return
		}
		b.answerCall(e, answer, left, from)
	})
	if !started {
		b.memory.Add(-held)
		from.answer(e, fail(codeBrokerUnavailable, ""))
	}
}

// answerCall sends the response to a call to its source.
func (b *Broker) answerCall(e, answer *proto.Event, left int64, from sender) {
	answer.ID = proto.NewID()
	answer.ParentID = e.ID
	answer.TTL = left
	answer.Category = proto.Response
	answer.CreateTime = time.Now().UnixNano()
	answer.Span = e.Span
	answer.Type = rules.TypeHTTP
	answer.HasContext = true
	answer.Context = e.Context
	answer.HasSource = true
	answer.Source = b.web
	answer.HasTarget = true
	answer.Target = e.Source
	in := b.inlets.Get().(*inlet)
	f := b.finders.Get().(*rules.Finder)
	defer b.inlets.Put(in)
	defer b.finders.Put(f)
	b.send(in, f, answer, viaRequest, done{e, from})
	in.flush()
}

// done reports success to the sender of a request once the response to it has an outcome.
type done struct {
	event *proto.Event
	from  sender
}

func (d done) answer(*proto.Event, *Failure) { d.from.answer(d.event, nil) }

// do makes the request.
func (a *adapterCall) do(ctx context.Context, e *proto.Event, most int, account *memory.Account) (*proto.Event, error) {
	r, err := a.request(ctx, e)
	if err != nil {
		return nil, fail(codeInvalid, "%v", err)
	}
	client := http.Client{CheckRedirect: a.redirect, Transport: sharedTransport(a.spec.InsecureSkipVerify)}
	resp, err := client.Do(r)
	if err != nil {
		return nil, fail(codeUnexpected, "http request failed: %v", plainURLError(err))
	}
	defer resp.Body.Close()
	body, err := account.ReadAll(ctx, io.LimitReader(resp.Body, int64(most)+1), resp.ContentLength, most+1)
	switch {
	case err != nil:
		return nil, fail(codeUnexpected, "http request failed: %v", plainURLError(err))
	case len(body) > most:
		return nil, fail(codeContentTooLarge, "")
	}
	status, _ := json.Marshal(resp.StatusCode)
	return &proto.Event{
		ContentType: utf8Text(resp.Header.Get("Content-Type")), Content: body,
		Values: []proto.Entry{{Key: "status", Value: jsonText(resp.Status)}, {Key: "statusCode", Value: status}, {Key: "header", Value: jsonLists(resp.Header)}},
	}, nil
}

// plainURLError drops the URL of an error, which may hold a secret.
func plainURLError(err error) error {
	if x, ok := errors.AsType[*url.Error](err); ok {
		return x.Err
	}
	return err
}

// request builds the HTTP request from the event's method, headers and body. The URL is the
// adapter's, with the event's path appended and the event's query parameters added. If both set a
// parameter, the adapter's value wins.
func (a *adapterCall) request(ctx context.Context, e *proto.Event) (*http.Request, error) {
	base, err := url.Parse(a.spec.URL)
	if err != nil || base.Host == "" || (base.Scheme != "http" && base.Scheme != "https") {
		return nil, errors.New("the adapter's URL is invalid")
	}
	given, err := url.Parse(textValue(e, "url"))
	if err != nil {
		return nil, errors.New("the event's url is invalid")
	}
	u := *base
	u = *u.JoinPath(within(given.EscapedPath()))
	query := given.Query()
	maps.Copy(query, base.Query())
	u.RawQuery = query.Encode()
	method := cmp.Or(textValue(e, "method"), http.MethodGet)
	r, err := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(e.Content))
	if err != nil {
		return nil, errors.New("the method is invalid")
	}
	if text, ok := proto.Find(e.Values, "header"); ok {
		var lists map[string][]string
		if json.Unmarshal(text, &lists) != nil {
			return nil, errors.New("the event's header is not a map of lists of strings")
		}
		for name, list := range lists {
			r.Header[http.CanonicalHeaderKey(name)] = list
		}
	}
	if e.ContentType != "" {
		r.Header.Set("Content-Type", e.ContentType)
	}
	for name, text := range a.spec.Headers {
		if strings.EqualFold(name, "Host") {
			r.Host = text
			continue
		}
		r.Header.Set(name, text)
	}
	return r, nil
}

// within resolves the "." and ".." segments of a path, including escaped ones, so that the path
// cannot leave the base to which it is appended.
func within(path string) string {
	var parts []string
	for part := range strings.SplitSeq(path, "/") {
		switch plain, _ := url.PathUnescape(part); plain {
		case "..":
			parts = parts[:max(len(parts)-1, 0)]
		case ".":
		default:
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, "/")
}

// textValue returns a string value of the event, or "" if it is missing or not a string.
func textValue(e *proto.Event, key string) string {
	text, ok := proto.Find(e.Values, key)
	if !ok {
		return ""
	}
	v, _ := rules.ParseValue(text)
	s, _ := v.(string)
	return s
}

func (a *adapterCall) redirect(r *http.Request, via []*http.Request) error {
	policy := a.spec.FollowRedirects
	follows := policy == "Always" || (policy == "SameHost" && r.URL.Host == via[0].URL.Host)
	if !follows {
		return http.ErrUseLastResponse
	}
	if len(via) >= 10 {
		return errors.New("more than 10 redirects")
	}
	return nil
}

// sharedTransport returns the transport for external calls. Connections that skip certificate
// verification are not reused.
func sharedTransport(insecure bool) http.RoundTripper {
	if !insecure {
		return http.DefaultTransport
	}
	return &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
}
