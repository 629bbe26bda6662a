package components

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// routed is the result of routing an event. The target itself is stored in the event.
type routed struct {
	id      int64             // the component route's id; -1 for the default handler
	row     *routetable.Route // nil if no route was looked up
	env     []proto.Entry
	adapter *adapterCall // set if the broker calls an external service itself
	// only is set if the event carries secrets. The event goes straight to this replica, because
	// the table's routes could lead to NATS or to any receiver.
	only *stream
	at   time.Time // the time from which the event's ttl counts
}

// route validates an event, finds its target and stores the target in the event. If a request named
// no context, route stores the context too.
//
// The table and the objects are updated one after the other. An event that finds no route between
// the two updates is looked up again.
//
// The checks follow the order of KubeFox's protocol: ttl, source, target, context, and then the
// objects that the context names.
func (b *Broker) route(e *proto.Event, how via, f *rules.Finder, now time.Time) (routed, *Failure) {
	if failure := b.validate(e, how); failure != nil {
		return routed{}, failure
	}
	for {
		turn := b.turns.Load()
		r, failure := b.find(e, f, now)
		if failure != errMissed {
			return r, failure
		}
		if turn&1 == 0 && b.turns.Load() == turn {
			return b.unmatched(e, now)
		}
		b.awaitTurn()
	}
}

// awaitTurn waits until the change of routes that is in progress has finished.
func (b *Broker) awaitTurn() {
	b.mu.Lock()
	defer b.mu.Unlock()
}

// errMissed means that no current route matches the event.
var errMissed = fail(codeRouteNotFound, "")

// unmatched handles an event that matches no route. If the event names its target, it goes to that
// component's default handler.
func (b *Broker) unmatched(e *proto.Event, now time.Time) (routed, *Failure) {
	if !e.HasTarget {
		b.node.AddUnrouted(webAddress(e), now)
		return routed{}, errMissed
	}
	c, failure := b.context(contextOf(e), now)
	if failure != nil {
		return routed{}, failure
	}
	x := c.component(e.Target.Name)
	if x == nil {
		return routed{}, fail(codeComponentMismatch, "")
	}
	if e.Target.Hash == "" {
		e.Target.App = c.app
		e.Target.Hash = x.Hash
	}
	return routed{id: -1, env: c.env[e.Target.Name]}, c.partners(b, e)
}

func contextOf(e *proto.Event) contextKey {
	return contextKey{e.Context.Environment, e.Context.Deployment, e.Context.Manifest}
}

// partners refuses an event whose source and target do not both belong to the context, or whose target cannot work there.
func (x *pairing) partners(b *Broker, e *proto.Event) *Failure {
	if !x.has(&e.Target) || (!x.has(&e.Source) && !b.isAdapter(&e.Source)) {
		return fail(codeComponentMismatch, "")
	}
	return x.ailing[e.Target.Name]
}

// find finds the target of an event. It returns errMissed if no route matches.
func (b *Broker) find(e *proto.Event, f *rules.Finder, now time.Time) (routed, *Failure) {
	if e.Context.Environment == "" {
		return b.routeReleased(e, f, now)
	}
	c, failure := b.context(contextOf(e), now)
	if failure != nil {
		return routed{}, failure
	}
	if e.Category == proto.Response {
		if !c.has(&e.Target) && !b.isAdapter(&e.Target) {
			return routed{}, fail(codeComponentMismatch, "")
		}
		return routed{env: c.env[e.Target.Name]}, nil
	}
	if e.HasTarget && e.Target.Type != objects.TypeKubeFox {
		return b.routeAdapter(e, c)
	}
	if app := e.Target.App; e.HasTarget && app != "" && app != c.app && objects.CleanName(app) != c.app {
		return routed{}, fail(codeComponentMismatch, "")
	}
	r, failure := b.routeRules(e, c, f, now)
	if failure == nil {
		failure = c.partners(b, e)
	}
	return r, failure
}

func (b *Broker) validate(e *proto.Event, how via) *Failure {
	x := &e.Context
	switch {
	case e.TTL <= 0:
		return fail(codeTimeout, "")
	case !e.HasSource || !e.Source.IsComplete():
		return fail(codeInvalid, "event source is invalid")
	case e.Category == proto.Response && !(e.HasTarget && e.Target.IsComplete()):
		return fail(codeInvalid, "response target is missing required attribute")
	case how == viaNATS && e.Target.BrokerID != "" && e.Target.BrokerID != b.id.ID:
		return fail(codeBrokerMismatch, "")
	case how != viaNATS && e.HasTarget && e.Target != (proto.Component{}) && !e.Target.IsNameOnly() && !e.Target.IsComplete():
		return fail(codeInvalid, "event target is invalid")
	case x.Platform != b.now.Load().objects.Platform, (x.Environment == "") != (x.Deployment == ""), x.Manifest != "" && x.Environment == "":
		return fail(codeInvalid, "event context is invalid")
	case len(e.Content) > b.options.MaxEvent:
		return fail(codeContentTooLarge, "")
	case b.draining.Load() && how == viaStream && e.Category == proto.Request && e.Source.Type == objects.TypeHTTPAdapter:
		return fail(codeBrokerUnavailable, "%v", errShutdown)
	}
	e.HasTarget = e.HasTarget && e.Target != proto.Component{}
	return nil
}

// routeReleased routes a request that names no context, using the released routes.
func (b *Broker) routeReleased(e *proto.Event, f *rules.Finder, now time.Time) (routed, *Failure) {
	switch {
	case e.Category == proto.Response:
		return routed{}, fail(codeInvalid, "event context is invalid")
	case e.HasTarget:
		return routed{}, fail(codeInvalid, "event target is invalid")
	case !b.isAdapter(&e.Source):
		return routed{}, fail(codeInvalid, "genesis event source is not a genesis adapter")
	}
	found, ok := f.Find(b.core.Table().Snapshot(), "web://", viewOf(e))
	r := b.now.Load().released.route(found.Row)
	if !ok || r == nil {
		return routed{}, errMissed
	}
	if failure := r.in.failure(); failure != nil {
		return routed{}, failure
	}
	e.Context.Environment = r.in.environment
	e.Context.Deployment = r.in.deployment
	e.Context.Manifest = r.in.manifest
	return b.take(e, r, found, now), r.in.ailing[r.name]
}

// routeRules routes an event by the rules of its context. If the event names its target, only that
// target's rules apply.
func (b *Broker) routeRules(e *proto.Event, c *pairing, f *rules.Finder, now time.Time) (routed, *Failure) {
	if e.HasTarget && !c.hasRoutes[e.Target.Name] {
		return routed{}, errMissed
	}
	v := viewOf(e)
	if e.HasTarget {
		v.Target = e.Target.Name
	}
	found, ok := f.Find(b.core.Table().Snapshot(), c.space(), v)
	if r := routeOf(c.routes, found.Row); ok && r != nil && (!e.HasTarget || e.Target.Hash == "" || e.Target.Hash == r.target.Hash) {
		replica := e.Target
		out := b.take(e, r, found, now)
		if replica.IsComplete() && replica.Hash == r.target.Hash {
			e.Target = replica
		}
		return out, nil
	}
	return routed{}, errMissed
}

// take stores the route's target and the captured placeholders in the event, and counts the match.
func (b *Broker) take(e *proto.Event, r *boundRoute, found rules.Found, now time.Time) routed {
	counter, ok := r.counters.Load(found.Row)
	if !ok {
		counter = b.node.CounterOf(found.Row)
		r.counters.Store(found.Row, counter)
	}
	counter.(dataplane.RowCounter).Add(admin.RowCounters{Matched: 1, LastUsed: now})
	e.Target = r.target
	e.HasTarget = true
	for _, p := range found.Params {
		e.Params = setValue(e.Params, p.Name, jsonText(p.Value))
	}
	if found.HasSuffix {
		e.Values = setValue(e.Values, "pathSuffix", jsonText(found.Suffix))
	}
	return routed{id: int64(r.ID), row: found.Row, env: r.in.env[r.name]}
}

// setValue sets a value, and removes any value that the sender gave for the same key. Readers use
// the last of duplicate keys.
func setValue(list []proto.Entry, key string, text []byte) []proto.Entry {
	list = slices.DeleteFunc(list, func(x proto.Entry) bool { return x.Key == key })
	return append(list, proto.Entry{Key: strings.Clone(key), Value: text})
}

// jsonText encodes a string as JSON.
func jsonText(s string) []byte { return appendJSON(make([]byte, 0, len(s)+2), s) }

// appendJSON appends a text as JSON.
func appendJSON(b []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			text, _ := json.Marshal(s) // a string always marshals
			return append(b, text...)
		}
	}
	return append(append(append(b, '"'), s...), '"')
}

// isAdapter reports whether requests may enter through the component. It must be a platform
// adapter, or the HTTP port of a router of any version.
func (b *Broker) isAdapter(c *proto.Component) bool {
	if c.Type != objects.TypeHTTPAdapter {
		return false
	}
	if c.Name == b.web.Name {
		return true
	}
	adapters := b.now.Load().objects.Adapters
	for i := range adapters {
		if a := &adapters[i]; a.Type == c.Type && objects.CleanName(a.Name) == c.Name && a.Hash == c.Hash {
			return true
		}
	}
	return false
}

// viewOf returns the parts of an event that rules can test.
func viewOf(e *proto.Event) *rules.View {
	if v, ok := e.View.(*rules.View); ok {
		return v
	}
	v := &rules.View{Type: e.Type}
	for _, x := range e.Values {
		switch x.Key {
		case "method", "host", "path", "header", "queryParam":
			if value, err := rules.ParseValue(x.Value); err == nil {
				v.Set(x.Key, value)
			}
		}
	}
	return v
}
