package components

import (
	"strings"
	"sync/atomic"
)

// counters holds the values that Broker.Counters reports.
type counters struct {
	requests, events, connects, refused atomic.Uint64
	// indexed like failureCodes
	failures [len(failureCodes)]atomic.Uint64
}

// failureCodes lists the failure codes that are counted. The last entry also counts unknown codes.
var failureCodes = [...]int{
	codeBrokerMismatch, codeBrokerUnavailable, codeComponentGone, codeComponentMismatch, codeContentTooLarge, codeInvalid, codeNotFound,
	codeRouteNotFound, codeTimeout, codeUnauthorized, codeUnknownContentType, codeUnsupportedAdapter, codeUnexpected,
}

// fail counts an HTTP or component request that is answered with a failure. A failure that arrived
// as an error event is not counted again when it is passed on.
func (c *counters) fail(f *Failure) {
	for i, code := range failureCodes {
		if f.Code == code || i == len(failureCodes)-1 {
			c.failures[i].Add(1)
			return
		}
	}
}

// Counters returns the broker's counters, keyed by name.
func (b *Broker) Counters() map[string]uint64 {
	c := &b.count
	b.streams.mu.Lock()
	open := len(b.streams.all)
	b.streams.mu.Unlock()
	all := map[string]uint64{
		"componentStreams": uint64(open), "componentConnects": c.connects.Load(), "componentsRefused": c.refused.Load(),
		"componentRequests": c.requests.Load(), "componentEvents": c.events.Load(),
	}
	if nc := b.options.NATS; nc != nil {
		all["natsConnected"] = 0
		if nc.Connected() {
			all["natsConnected"] = 1
		}
	}
	for i, code := range failureCodes {
		all["componentFailed"+camel(failures[code].Msg)] = c.failures[i].Load()
	}
	return all
}

// camel converts "route not found" to "RouteNotFound".
func camel(words string) string {
	var b strings.Builder
	for word := range strings.FieldsSeq(words) {
		b.WriteString(strings.ToUpper(word[:1]) + word[1:])
	}
	return b.String()
}
