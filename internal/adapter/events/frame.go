package events

import (
	"encoding/json"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/jsonscan"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// Size limits of a frame's members.
const (
	maxTypeBytes = 1024
	maxIDBytes   = 128
	maxNameBytes = 128
	maxRefBytes  = 256
)

// frame holds the raw JSON of each known member of a frame. Unknown members are ignored.
type frame struct {
	op, ref, name, id, kind, data, response, context         []byte
	direction, fromTime, protocol, restart, shareable        []byte
	check, status, exceptions, vitals                        []byte
	router, origin, seq, requests, responses, markers, paths []byte
	code, message, durable, fullRequests, fullResponses      []byte
	offers, path, retain, again, mail, age                   []byte
}

// field returns the field for a member, or nil if the name is unknown.
func (f *frame) field(name []byte) *[]byte {
	switch string(name) {
	case "op":
		return &f.op
	case "ref":
		return &f.ref
	case "name":
		return &f.name
	case "id":
		return &f.id
	case "type":
		return &f.kind
	case "data":
		return &f.data
	case "response":
		return &f.response
	case "context":
		return &f.context
	case "direction":
		return &f.direction
	case "from_time":
		return &f.fromTime
	case "protocol":
		return &f.protocol
	case "restart":
		return &f.restart
	case "retain":
		return &f.retain
	case "again":
		return &f.again
	case "shareable":
		return &f.shareable
	case "check":
		return &f.check
	case "status":
		return &f.status
	case "exceptions":
		return &f.exceptions
	case "vitals":
		return &f.vitals
	}
	return f.linkField(name)
}

// linkField is like field, for the members that only routers send.
func (f *frame) linkField(name []byte) *[]byte {
	switch string(name) {
	case "router":
		return &f.router
	case "origin":
		return &f.origin
	case "seq":
		return &f.seq
	case "requests":
		return &f.requests
	case "responses":
		return &f.responses
	case "markers":
		return &f.markers
	case "paths":
		return &f.paths
	case "offers":
		return &f.offers
	case "mail":
		return &f.mail
	case "age":
		return &f.age
	case "path":
		return &f.path
	case "code":
		return &f.code
	case "message":
		return &f.message
	case "durable":
		return &f.durable
	case "full_requests":
		return &f.fullRequests
	case "full_responses":
		return &f.fullResponses
	}
	return nil
}

// maxDepth is how deep the value of a member may be nested.
const maxDepth = 512

var errJSON = errors.New("the frame is not a JSON object")

// parse parses a frame, whose fields then alias b. After an error, f holds the members that
// preceded it.
func (f *frame) parse(b []byte) error {
	*f = frame{}
	members := jsonscan.ObjectAt(b, 0, maxDepth)
	for name, value, ok := members.Next(); ok; name, value, ok = members.Next() {
		if p := f.field(name); p != nil {
			if *p != nil {
				return errors.New("duplicate key: " + string(name))
			}
			*p = value
		}
	}
	if end := members.End(); end < 0 || jsonscan.SkipSpace(b, end) < len(b) {
		return errJSON
	}
	return nil
}

// appendText appends s as a JSON string.
func appendText(b []byte, s string) []byte {
	quoted, _ := json.Marshal(s) // a string always marshals
	return append(b, quoted...)
}

// word decodes a string member. It returns "" if the member is missing or not a string.
func word(value []byte) string {
	s, _ := jsonscan.Text(value)
	return string(s)
}

func isNull(value []byte) bool { return value == nil || string(value) == "null" }

// event is an incoming event. Its fields alias its frame.
type event struct {
	typ      []byte // decoded
	response bool   // true for a response, false for a request
	id       []byte // a JSON string
	data     []byte
	answer   []byte   // the member response, or nil
	context  []byte   // nil if absent
	payload  []byte   // the AMQP message that carried it, or nil
	sender   *conn    // the component or linked router that sent it, or nil
	form     bodyForm // how its message encoded it

	// isRepeat marks an event that its sender resent after a router had accepted it. Brokers
	// already have it, so it goes only to the subscribers that can ask for a replay.
	isRepeat bool

	isRouted bool // another member of the cluster applies the routes
	// wantsAnswer is set if the event has a ref or arrived unsettled, here or at its first router.
	wantsAnswer bool
	retry       dataplane.Retry      // the failures to retry, if the sender wants an answer
	receipts    []*dataplane.Receipt // what the answer waits for, once it is published
}

// event reads the event that a frame holds.
func (f *frame) event(e *event) error {
	*e = event{id: f.id, data: f.data, context: f.context}
	if id, ok := jsonscan.Text(f.id); !ok || len(id) == 0 || len(id) > maxIDBytes {
		return errors.New("id: expected a string of 1 to 128 bytes")
	}
	var err error
	if e.typ, err = typeOf(f.kind); err != nil {
		return err
	}
	if isNull(e.context) {
		e.context = nil
	}
	if e.data == nil {
		e.data = []byte("null")
	}
	if !isNull(f.response) {
		status, err := statusOf(f.response)
		if err != nil {
			return err
		}
		if status != "NONE" {
			e.response = true
			e.answer = f.response
		}
	}
	// The member "again" names a direction, because a response may be a copy of its request's frame
	// and must not inherit the mark.
	e.isRepeat = f.again != nil && word(f.again) == directionOf(e.response)
	return nil
}

func typeOf(value []byte) ([]byte, error) {
	t, ok := jsonscan.Text(value)
	if !ok || len(t) == 0 || len(t) > maxTypeBytes {
		return nil, errors.New("type: expected a string of 1 to 1024 bytes")
	}
	return t, nil
}

// statusOf returns the status of a response: OK, FAILED or NONE. NONE means that the event has no
// response.
func statusOf(response []byte) (string, error) {
	var status []byte
	members := jsonscan.ObjectAt(response, 0, maxDepth)
	for name, value, ok := members.Next(); ok; name, value, ok = members.Next() {
		if string(name) != "status" {
			continue
		}
		if status != nil {
			// a component might read the other value
			return "", errors.New("response: duplicate key: status")
		}
		status = value
	}
	switch s, _ := jsonscan.Text(status); string(s) {
	case "OK":
		return "OK", nil
	case "FAILED":
		return "FAILED", nil
	case "NONE":
		return "NONE", nil
	}
	return "", errors.New(`response: expected an object with status "OK" or "FAILED"`)
}

// isResponse reads a direction.
func isResponse(value []byte) (response bool, err error) {
	switch s, _ := jsonscan.Text(value); string(s) {
	case "request":
		return false, nil
	case "response":
		return true, nil
	}
	return false, errors.New(`direction: expected "request" or "response"`)
}

// appendTime appends a time in Unix nanoseconds as a JSON string. The format is RFC 3339, always
// with nine fractional digits.
func appendTime(b []byte, at int64) []byte {
	b = append(b, '"')
	b = time.Unix(0, at).UTC().AppendFormat(b, "2006-01-02T15:04:05.000000000Z")
	return append(b, '"')
}

// parseTime parses a wire time to Unix nanoseconds. A time out of range is clamped, because clients
// do send unset clocks and the minimum and maximum times of their language.
func parseTime(s string) (int64, error) {
	t, err := time.Parse(time.RFC3339Nano, s)
	switch {
	// Parse accepts one-digit hours, and a comma for the dot
	case err != nil, s[len("2006-01-02T15")] != ':', strings.Contains(s, ","):
		return 0, errors.New(`from_time: expected a time such as 2026-07-01T12:00:00.5Z, "restart" or "now"`)
	case t.Year() < 1970:
		return 0, nil
	case t.Year() > 2200: // nanoseconds hold 1678 to 2262
		return math.MaxInt64, nil
	}
	return max(t.UnixNano(), 0), nil
}

// bodySize is the length of what appendBody appends.
func (e *event) bodySize() int {
	n := len(`"id":,"data":`) + len(e.id) + len(e.data)
	if e.answer != nil {
		n += len(`,"response":`) + len(e.answer)
	}
	if e.context != nil {
		n += len(`,"context":`) + len(e.context)
	}
	if e.isRepeat {
		n += len(`,"again":""`) + len(directionOf(e.response))
	}
	return n
}

// appendBody appends the members of an event that the ring stores.
func (e *event) appendBody(b []byte) []byte {
	b = append(append(b, `"id":`...), e.id...)
	b = append(append(b, `,"data":`...), e.data...)
	if e.answer != nil {
		b = append(append(b, `,"response":`...), e.answer...)
	}
	if e.context != nil {
		b = append(append(b, `,"context":`...), e.context...)
	}
	if e.isRepeat {
		b = appendText(append(b, `,"again":`...), directionOf(e.response))
	}
	return b
}

// stamp formats times as appendTime does, and caches the text of the current second. The zero value
// is usable.
type stamp struct {
	second int64
	text   [len("2006-01-02T15:04:05.")]byte
}

// append appends a time, without quotes.
func (s *stamp) append(b []byte, at int64) []byte {
	second := at / 1e9
	rest := at % 1e9
	if second != s.second || s.text[0] == 0 {
		s.second = second
		time.Unix(second, 0).UTC().AppendFormat(s.text[:0], "2006-01-02T15:04:05.")
	}
	b = append(b, s.text[:]...)
	var digits [10]byte
	for i := 8; i >= 0; i-- {
		digits[i] = '0' + byte(rest%10)
		rest /= 10
	}
	digits[9] = 'Z'
	return append(b, digits[:]...)
}

// appendEvent appends the JSON frame of an event. via is the event's origin, or "" for this router.
func (s *stamp) appendEvent(b, head []byte, at int64, body []byte, via string, replay bool) []byte {
	b = s.append(append(b, head...), at)
	b = append(append(b, `",`...), body...)
	if via != "" {
		b = appendText(append(b, `,"via":`...), via)
	}
	if replay {
		b = append(b, `,"replay":true`...)
	}
	return append(b, '}')
}

// via returns the id of an event's origin, or "" for this router.
func (v *view) via(origin uint32) string {
	if origin == 0 {
		return ""
	}
	return v.origins[origin]
}

// appendFrames removes events from the view and appends their frames for a component, until b has n
// bytes.
func (v *view) appendFrames(b []byte, n int) []byte {
	var s stamp
	for len(v.places) > 0 && len(b) < n {
		e := v.next()
		var at int
		b, at = websocket.BeginFrame(b, false)
		b = websocket.EndFrame(s.appendEvent(b, v.of(e).head, e.at, e.body, v.via(e.origin), true), at, true, false)
	}
	return b
}
