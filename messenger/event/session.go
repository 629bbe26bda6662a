package event

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// frame is a message from the router.
type frame struct {
	Op, Code, Message, Type, Direction, ID, Time, Check, Via string
	Ref                                                      string
	Replay                                                   bool
	Replaying                                                int
	Data, Context                                            json.RawMessage
	Response                                                 *Response
}

const dialTimeout = 10 * time.Second

// refTypes is the ref of the frame that declares the shareable types.
const refTypes = "types"

// errRefused marks a refusal that a retry cannot fix.
var errRefused = errors.New("the router refuses")

// session runs one connection, from hello to its end.
func (m *Manager) session(ctx context.Context) error {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := websocket.Dial(dialing, m.options.URL, websocket.DialOptions{
		Header: m.header(), Conn: websocket.Options{MaxMessage: 16 << 20, PingEvery: 20 * time.Second, PongWait: 20 * time.Second},
	})
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { c.Close(websocket.Normal, "done") })
	defer stop()
	defer c.End(websocket.Normal, "")
	defer m.disconnected()
	welcomed, err := m.hello(c)
	if err != nil {
		return err
	}
	m.subscribe(c)
	return m.read(ctx, c, welcomed)
}

// hello registers the component's name, and returns the time in the router's welcome.
func (m *Manager) hello(c *websocket.Conn) (welcomed string, err error) {
	b, err := json.Marshal(map[string]any{"op": "hello", "name": m.options.Name, "protocol": 1, "restart": orSelf(m.options.Restart)})
	if err != nil {
		return "", err
	}
	write(c, b)
	f, err := next(c)
	switch {
	case err != nil:
		return "", err
	case f.Op == "error" && f.Code == "name_in_use":
		return "", errors.New(f.Message)
	case f.Op != "welcome":
		return "", fmt.Errorf("%w: %s: %s", errRefused, f.Code, f.Message)
	}
	return f.Time, nil
}

func (m *Manager) subscribe(c *websocket.Conn) {
	if len(m.shareable) > 0 {
		say(c, map[string]any{"op": "types", "ref": refTypes, "shareable": m.shareable})
	}
	for _, h := range m.handlers {
		say(c, h.subscription())
	}
	m.mu.Lock()
	m.conn = c
	if len(m.handlers) == 0 {
		close(m.ready)
	}
	m.mu.Unlock()
}

func (h *handler) ref() string { return h.direction + " " + h.typ }

// subscription returns the frame that subscribes to the events that the handler has not seen. It
// uses the router's restart point only the first time, because older routers advance that point
// past everything written to the socket, read or not. A handler whose first replay was lost in
// transit therefore asks for the whole window.
func (h *handler) subscription() map[string]any {
	s := map[string]any{"op": "subscribe", "ref": h.ref(), "type": h.typ, "direction": h.direction}
	switch {
	case h.last != "":
		s["from_time"] = h.last
	case !h.asked:
		s["from_time"] = "restart"
	}
	h.asked = true
	return s
}

func orSelf(restart string) string {
	if restart == "" {
		return "self"
	}
	return restart
}

func say(c *websocket.Conn, v any) {
	if b, err := json.Marshal(v); err == nil {
		write(c, b)
	}
}

func next(c *websocket.Conn) (f frame, err error) {
	msg, _, err := c.Next()
	if err != nil {
		return f, err
	}
	if err := json.Unmarshal(msg.Data, &f); err != nil {
		return f, fmt.Errorf("the router sent an invalid frame: %w", err)
	}
	return f, nil
}

// read processes the router's frames. Handlers run here, one at a time.
func (m *Manager) read(ctx context.Context, c *websocket.Conn, welcomed string) error {
	wanted := len(m.handlers)
	for {
		f, err := next(c)
		if err != nil {
			return err
		}
		switch f.Op {
		case "event":
			m.event(ctx, &f)
		case "subscribed":
			for _, h := range m.handlers {
				if h.ref() == f.Ref && h.last == "" && f.Replaying == 0 {
					h.last = welcomed
					h.finished = map[string]bool{}
				}
			}
			wanted--
			if wanted == 0 {
				m.mu.Lock()
				close(m.ready)
				m.mu.Unlock()
			}
		case "accepted":
			at, _ := time.Parse(time.RFC3339Nano, f.Time)
			m.answer(f.Ref, accepted{at: at})
		case "health_check":
			m.health(c, f.Check)
		case "error":
			if err := m.refused(&f); err != nil {
				return err
			}
		}
	}
}

// refused handles an error frame. Only a refusal of the session's setup (the shareable types or a
// subscription) ends Run. A refused event or response is no reason to disconnect.
func (m *Manager) refused(f *frame) error {
	kind, _, ofHandler := strings.Cut(f.Ref, " ")
	switch {
	case m.answer(f.Ref, accepted{err: fmt.Errorf("%s: %s", f.Code, f.Message)}):
	case f.Ref == refTypes, ofHandler && (kind == "request" || kind == "response"):
		return fmt.Errorf("%w: %s: %s: %s", errRefused, f.Ref, f.Code, f.Message)
	case f.Ref == "": // The frame came from Send, which awaits no answer.
		m.raise(&Event{Type: "router"}, fmt.Errorf("the router refused a frame: %s: %s", f.Code, f.Message))
	}
	return nil
}

// answer passes a to the Put that waits for ref, and reports whether one was waiting.
func (m *Manager) answer(ref string, a accepted) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.waiting[ref]
	delete(m.waiting, ref)
	if w != nil {
		w <- a
	}
	return w != nil
}

// event calls the handler for an event, unless the event is a replay that was already handled.
func (m *Manager) event(ctx context.Context, f *frame) {
	for _, h := range m.handlers {
		if h.typ != f.Type || h.direction != f.Direction {
			continue
		}
		if f.Replay && h.finished[f.ID] && f.Time == h.last {
			return
		}
		e := &Event{
			ID: f.ID, Type: f.Type, Data: f.Data, Response: f.Response, Context: f.Context,
			Replay: f.Replay, Via: f.Via,
		}
		e.Time, _ = time.Parse(time.RFC3339Nano, f.Time)
		answer, err := call(ctx, h.handle, e)
		if err != nil {
			m.raise(e, err)
		}
		if answer != nil {
			if err := m.Send(&Event{ID: e.ID, Type: e.Type, Data: e.Data, Response: answer, Context: e.Context}); err != nil {
				m.raise(e, fmt.Errorf("the answer could not be sent: %w", err))
			}
		}
		if f.Time != h.last {
			h.last = f.Time
			h.finished = map[string]bool{}
		}
		h.finished[f.ID] = true
		return
	}
}

// panicked is the error for a handler's panic.
type panicked struct {
	value any
	stack string
}

func (p *panicked) Error() string { return fmt.Sprint("panic: ", p.value) }

func call(ctx context.Context, h Handler, e *Event) (answer *Response, err error) {
	defer func() {
		if v := recover(); v != nil {
			answer = nil
			err = &panicked{v, string(debug.Stack())}
		}
	}()
	return h(ctx, e)
}

// health answers a health check.
func (m *Manager) health(c *websocket.Conn, check string) {
	status := OK
	vitals := any(nil)
	if m.options.Health != nil {
		status, vitals = m.options.Health()
	}
	if status != OK && status != Warning && status != Error {
		m.raise(&Event{Type: "health"}, fmt.Errorf("%q is not a status: expected OK, WARNING or ERROR", status))
		status = Error
	}
	told, err := json.Marshal(vitals)
	if err != nil {
		m.raise(&Event{Type: "health"}, fmt.Errorf("vitals: %w", err))
		told = []byte("null")
	}
	m.mu.Lock()
	raised := m.raised
	m.raised = nil
	m.mu.Unlock()
	if len(raised) > 0 && status == OK {
		status = Warning
	}
	if raised == nil {
		raised = []exception{}
	}
	say(c, map[string]any{"op": "health", "check": check, "status": status, "exceptions": raised, "vitals": json.RawMessage(told)})
}

// disconnected marks the Manager as not ready, and fails every waiting Put with ErrAway.
func (m *Manager) disconnected() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.conn = nil
	select {
	case <-m.ready:
		m.ready = make(chan struct{})
	default:
	}
	for ref, w := range m.waiting {
		w <- accepted{err: ErrAway}
		delete(m.waiting, ref)
	}
}
