package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// heartbeatEvery is how often a stream shows proxies that it is alive, and checks its caller's role.
const heartbeatEvery = 2 * time.Second

// encodeEvent returns a server-sent event (WHATWG HTML, 9.2) with one line of JSON as its data.
func encodeEvent(name, body any) []byte {
	data, _ := json.Marshal(toJSON(body)) // Strings, finite numbers and routes always encode.
	return fmt.Appendf(nil, "event: %s\ndata: %s\n\n", name, data)
}

// stream sends the event first, and then those that next returns after each signal on ready. It ends
// when the client leaves, when its role is lowered, or when the listener shuts down.
func (c *call) stream(first []byte, ready <-chan struct{}, next func() []byte) {
	c.w.Header().Set("Content-Type", "text/event-stream")
	c.w.Header().Set("X-Accel-Buffering", "no") // nginx would hold events back.
	heartbeat := time.NewTicker(heartbeatEvery)
	defer heartbeat.Stop()
	for event, role := first, c.caller.Role; c.r.Method != http.MethodHead; event = next() {
		if event != nil && !c.write(event) {
			return
		}
		wake := ready
		if event != nil {
			wake = alwaysReady
		} else if !c.flush() {
			return
		}
		select {
		case <-wake:
		case <-heartbeat.C:
			if c.identify(endpoint{}) != nil || c.caller.Role < role || !c.write([]byte(":\n\n")) {
				return
			}
		case <-c.r.Context().Done():
			return
		case <-c.streams.Done():
			return
		}
	}
}

// alwaysReady is a closed channel.
var alwaysReady = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// flush sends what has been written, and reports whether the client took it.
func (c *call) flush() bool {
	control := http.NewResponseController(c.w)
	control.SetWriteDeadline(time.Now().Add(transferTimeout))
	defer control.SetWriteDeadline(time.Time{})
	return control.Flush() == nil
}

func (c *call) streamChanges() error {
	snapshot, err := c.arguments.Flag("snapshot")
	if err != nil {
		return err
	}
	watch, start, err := c.core.WatchAs(c.caller, snapshot, func(event map[string]any) []byte { return encodeEvent(event["event"], event) })
	if err != nil {
		return err
	}
	defer watch.Close()
	c.stream(encodeEvent("start", start), watch.Ready(), func() []byte {
		event, _ := watch.Next()
		return event
	})
	return nil
}
