package wire

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
)

// These are the JSON-RPC error codes that Rembus uses.
const (
	CodeInvalidRequest = -32600 // the body is empty
	CodeFailed         = -32000 // any other failure
)

// MaxBatch is the greatest number of calls in one request.
const MaxBatch = 1000

// Call is one JSON-RPC call.
type Call struct {
	ID    json.RawMessage // nil for a notification
	Frame Frame           // a Publish for a notification, and otherwise a Request
	Err   error           // set if the call is invalid
}

// ParseCalls parses a request body. batch reports whether the body is an array of calls.
func ParseCalls(body []byte) (calls []Call, batch bool, err error) {
	list := []json.RawMessage{body}
	body = bytes.TrimLeft(body, " \t\r\n")
	if len(body) > 0 && body[0] == '[' {
		batch = true
		if json.Unmarshal(body, &list) != nil {
			return nil, batch, errors.New("the body is not JSON")
		}
		if len(list) == 0 || len(list) > MaxBatch {
			return nil, batch, errors.New("a batch has 1 to " + strconv.Itoa(MaxBatch) + " calls")
		}
	}
	for _, text := range list {
		calls = append(calls, parseCall(text))
	}
	return calls, batch, nil
}

// parseCall parses one call. The part of the method before its last slash names the target.
func parseCall(text []byte) (c Call) {
	var o jsonMessage
	if c.Err = decodeJSON(text, &o); c.Err != nil {
		return c
	}
	switch {
	case o.Method == nil:
		c.Err = errors.New("the method is missing")
		return c
	case present(o.ID) && o.ID[0] != '"' && o.ID[0] != '-' && (o.ID[0] < '0' || o.ID[0] > '9'):
		c.Err = errors.New("an id must be a string or a number")
		return c
	}
	c.Frame.ID = NewID()
	c.Frame.HasID = present(o.ID)
	if c.Err = o.call(&c.Frame); c.Err != nil {
		return c
	}
	want := Publish
	if c.Frame.HasID {
		c.ID = o.ID
		want = Request
	}
	if c.Frame.Type != want || c.Frame.Flags != 0 {
		c.Err = errors.New("HTTP and batches carry only calls and notifications")
	}
	if IsNull(c.Frame.Data) { // params were left out
		c.Frame.Data = NoArguments
	}
	return c
}

// AppendRPCResponse appends a Rembus response as a JSON-RPC result or error.
func AppendRPCResponse(b []byte, id json.RawMessage, status Status, data []byte) []byte {
	if len(data) == 0 {
		data = nullItem
	}
	text, err := AppendItemJSON(nil, data)
	switch {
	case err != nil:
		return AppendRPCError(b, id, CodeFailed, "the response cannot be encoded as JSON")
	case status == StatusOK:
		return append(append(append(appendRPCHead(b, id), `,"result":`...), text...), '}')
	}
	if reason, _, err := ReadText(data); err == nil {
		return AppendRPCError(b, id, CodeFailed, string(reason))
	}
	return AppendRPCError(b, id, CodeFailed, string(text))
}

func appendRPCHead(b []byte, id json.RawMessage) []byte {
	if id == nil {
		id = json.RawMessage("null")
	}
	return append(append(b, `{"jsonrpc":"2.0","id":`...), id...)
}

func AppendRPCError(b []byte, id json.RawMessage, code int64, reason string) []byte {
	b = append(appendRPCHead(b, id), `,"error":{"code":`...)
	b = append(strconv.AppendInt(b, code, 10), `,"message":`...)
	return append(AppendJSONText(b, reason), "}}"...)
}

var NoArguments = []byte{MajorArray << 5}
