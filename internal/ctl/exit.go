package ctl

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// The exit statuses of routectl.
const (
	exitDone        = 0 // success, even if there was nothing to do
	exitNo          = 1 // the answer is no: no match, a difference, a refused change, a message that was not accepted
	exitUsage       = 2 // the command line is invalid
	exitUnreachable = 3 // the router cannot be reached
)

// fault is an error with its exit status. An empty text prints nothing, because the command has
// already printed the reason.
type fault struct {
	status int
	text   string
	err    error

	details []string // lines that are printed after text
}

func (f *fault) Error() string { return f.text }
func (f *fault) Unwrap() error { return f.err }

func failure(format string, args ...any) error {
	return &fault{status: exitNo, text: fmt.Sprintf(format, args...)}
}

// failureOf is failure for an error whose fields the callers still need.
func failureOf(err error) error { return &fault{status: exitNo, text: err.Error(), err: err} }

// becauseOf returns the text and the exit status of explained as an error that wraps its cause.
func becauseOf(cause, explained error) error {
	return &fault{status: statusOf(explained), text: explained.Error(), err: cause}
}

func usage(format string, args ...any) error {
	return &fault{status: exitUsage, text: fmt.Sprintf(format, args...)}
}

func unreachable(format string, args ...any) error {
	return &fault{status: exitUnreachable, text: fmt.Sprintf(format, args...)}
}

// silentNo is the exit status 1 of a command that has already printed the reason.
var silentNo = error(&fault{status: exitNo})

// statusOf returns the exit status for err. An error that is not a fault comes from cobra, which
// has refused the command line.
func statusOf(err error) int {
	if err == nil {
		return exitDone
	}
	if f, ok := errors.AsType[*fault](err); ok {
		return f.status
	}
	if errors.Is(err, context.Canceled) {
		return exitNo
	}
	return exitUsage
}

// oneLine replaces line breaks with "; ", so that an error stays on one line. It escapes the other
// characters that a terminal does not print, since the text may be a peer's.
func oneLine(s string) string {
	var b strings.Builder
	for _, r := range strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == '\n' || r == '\r' }), "; ") {
		b.WriteString(cell(string(r)))
	}
	return b.String()
}
