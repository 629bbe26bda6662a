package relay

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

// These are the values of [Error.Code]. Timeout, Cancelled and Closed arise in the client, and the
// others usually come from the relay.
const (
	// BadRequest means that a topic, a head or a part is invalid.
	BadRequest = "bad_request"
	// Forbidden means that the relay refused the token, the domain or the operation.
	Forbidden = "forbidden"
	// Unavailable means that no client serves the topic.
	Unavailable = "unavailable"
	// ServerGone means that the server disconnected before it finished the response.
	ServerGone = "server_gone"
	// ClientGone means that the client that sent the request has disconnected.
	ClientGone = "client_gone"
	// Busy means that the other side did not accept a part in time, that a full buffer here was not
	// read, or that the server has too many requests.
	Busy = "busy"

	// Timeout means that a request made no progress for [Options.Timeout].
	Timeout = "timeout"
	// Cancelled means that the request was cancelled by its context, by [Response.Close], or by the
	// client that sent it.
	Cancelled = "cancelled"
	// Closed means that the connection was lost, or that [Client.Close] was called.
	Closed = "closed"
)

// Error is the reason why a request or a call has failed.
type Error struct {
	// Code is the kind of error: one of this package's constants, or a code that a handler chose.
	Code string
	// Message explains the error to a person. It may be empty.
	Message string
	// Topic is the topic concerned. It may be empty.
	Topic string
	// Cause is the underlying local error, from a context or the connection. It is usually nil.
	Cause error
}

// Error returns the topic, the code, the message and the cause, omitting any that are empty.
func (e *Error) Error() string {
	text := "relay: " + e.Code
	if e.Topic != "" {
		text = fmt.Sprintf("relay: %s: %s", e.Topic, e.Code)
	}
	if e.Message != "" {
		text += ": " + e.Message
	}
	if e.Cause != nil {
		text += ": " + e.Cause.Error()
	}
	return text
}

// Unwrap returns e.Cause.
func (e *Error) Unwrap() error { return e.Cause }

// CodeOf returns the code of the [*Error] that err is or wraps, or "" if there is none.
func CodeOf(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}

type failure struct {
	Error *struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	} `json:"error"`
}

// Failure reports whether a head or a last part has the form {"error":{"code":…,"message":…}},
// which means that the server failed. If so, it also returns the error.
func Failure(data json.RawMessage) (*Error, bool) {
	if !bytes.HasPrefix(bytes.TrimLeft(data, " \t\r\n"), []byte("{")) {
		return nil, false
	}
	var f failure
	if json.Unmarshal(data, &f) != nil || f.Error == nil || f.Error.Code == "" {
		return nil, false
	}
	return &Error{Code: f.Error.Code, Message: f.Error.Message}, true
}

// failed encodes a handler's error for the wire. An error that is not an *Error is sent as a
// generic failure, so that internal details do not leak.
func failed(err error) json.RawMessage {
	code := "internal"
	message := "the server failed"
	if e, ok := errors.AsType[*Error](err); ok {
		code = e.Code
		message = e.Message
	}
	return append(append(append(append([]byte(`{"error":{"code":`), String(code)...), `,"message":`...), String(message)...), "}}"...)
}
