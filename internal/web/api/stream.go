package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// heartbeatEvery is how often a stream sends a heartbeat for proxies, and checks its caller's role
// again.
const heartbeatEvery = 2 * time.Second

// encodeEvent returns a server-sent event (WHATWG HTML, 9.2) with one line of JSON as its data.
func encodeEvent(name, body any) []byte {
	data, _ := json.Marshal(toJSON(body)) // Strings, finite numbers and routes always encode.
	return fmt.Appendf(nil, "event: %s\ndata: %s\n\n", name, data)
}

// stream sends first as the opening event. After each signal on ready it sends what next returns,
// which may be nothing. It ends when the client disconnects or loses its rights, or when the
// listener shuts down.
func stream[T any](c *call, first []byte, ready <-chan T, next func() []byte) {
	c.response.Header().Set("Content-Type", "text/event-stream")
	c.response.Header().Set("X-Accel-Buffering", "no") // nginx would hold events back.
	heartbeat := time.NewTicker(heartbeatEvery)
	defer heartbeat.Stop()
	for events, role := first, c.caller.Role; c.request.Method != http.MethodHead && c.write(events) && c.flush(); {
		select {
		case <-ready:
			events = next()
		case <-heartbeat.C:
			events = []byte(":\n\n")
			if c.identify(endpoint{}) != nil || c.caller.Role < role || !c.mayTrace() {
				return
			}
		case <-c.request.Context().Done():
			return
		case <-c.streams.Done():
			return
		}
	}
}

// mayTrace reports false if the request is for a trace outside the caller's scope.
func (c *call) mayTrace() bool {
	return c.arguments["pattern"] == nil || c.caller.Scope.Covers(c.text("pattern"))
}

// flush sends what has been written, and reports whether that succeeded.
func (c *call) flush() bool {
	control := http.NewResponseController(c.response)
	control.SetWriteDeadline(c.transferDeadline(answerGrace))
	defer control.SetWriteDeadline(time.Time{})
	return control.Flush() == nil
}

func (c *call) streamChanges() error {
	snapshot, err := c.arguments.Flag("snapshot")
	if err != nil {
		return err
	}
	watch, start, err := admin.WatchAs(c.core, c.caller, snapshot, func(event map[string]any) []byte { return encodeEvent(event["event"], event) })
	if err != nil {
		return err
	}
	defer watch.Close()
	stream(c, encodeEvent("start", start), watch.Ready(), func() (events []byte) {
		for len(events) < chunkBytes {
			event, _ := watch.Next()
			if event == nil {
				return events
			}
			events = append(events, event...)
		}
		watch.Wake() // The rest follows when these have been written.
		return events
	})
	return nil
}

// traceEvery is the minimum time between two batches of a trace. A busy router is sampled, since a
// page cannot show more, and encoding every record would cost more than routing the messages.
const traceEvery = 250 * time.Millisecond

// maxTraceBatch bounds the records of one batch. The others count as skipped.
const maxTraceBatch = 100

func (c *call) streamTrace() error {
	if c.arguments["pattern"] == nil {
		return admin.Refuse(http.StatusBadRequest, "pattern is missing: give * for all plain names")
	}
	failures, err := c.arguments.Flag("failures")
	if err != nil {
		return err
	}
	trace, err := c.core.Traces().Start(c.caller, c.text("pattern"))
	if err != nil {
		return err
	}
	defer trace.Close()
	admin.SetTraceFilter(trace, admin.TraceFilter{Failures: failures, ID: c.text("id")})
	trace.SetCapacity(maxTraceBatch)
	pace := time.NewTicker(traceEvery)
	defer pace.Stop()
	stream(c, encodeEvent("start", map[string]any{"pattern": c.text("pattern")}), pace.C, func() []byte {
		batch := trace.Take()
		if len(batch.Messages) == 0 && batch.Skipped == 0 {
			return nil
		}
		return encodeEvent("trace", batch)
	})
	return nil
}
