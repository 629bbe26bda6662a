package nats

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The errors of a Log that callers act on.
var (
	ErrNoLog    = errors.New("NATS has no such log")
	ErrNoEntry  = errors.New("the log has no such entry")
	ErrConflict = errors.New("another entry was appended first")

	// ErrUnavailable says that nothing was written, and that another attempt may succeed.
	ErrUnavailable = errors.New("NATS is unavailable")

	// ErrNoMajority is an ErrUnavailable.
	ErrNoMajority error = unavailable("no majority of the NATS servers is available")

	// ErrDenied says that nothing was written, because of a limit or a permission in NATS.
	ErrDenied = errors.New("NATS refuses the request")
)

// unavailable is an ErrUnavailable whose text is the cause.
type unavailable string

func (e unavailable) Error() string { return string(e) }
func (unavailable) Unwrap() error   { return ErrUnavailable }

// incident holds the last error that NATS has reported asynchronously, outside the answer to a
// request.
type incident struct{ last atomic.Pointer[timedText] }

type timedText struct {
	text string
	at   time.Time
}

func (i *incident) note(text string) { i.last.Store(&timedText{text, time.Now()}) }
func (i *incident) clear()           { i.last.Store(nil) }

// since returns the error if it came after t, else "".
func (i *incident) since(t time.Time) string {
	if last := i.last.Load(); last != nil && !last.at.Before(t) {
		return last.text
	}
	return ""
}

// explainDisconnection returns why there is no connection.
func (c *Conn) explainDisconnection() error {
	switch cause := strings.TrimPrefix(c.dialError.since(time.Time{}), "nats: "); {
	case cause == "":
		return unavailable("NATS cannot be reached")
	case isLoginError(cause):
		return unavailable("NATS refuses this router's login: " + cause)
	default:
		return unavailable("NATS cannot be reached: " + cause)
	}
}

func isLoginError(text string) bool {
	text = strings.ToLower(text)
	return strings.Contains(text, "authorization violation") || strings.Contains(text, "authentication")
}

// explain translates the error of a request that writes no entry.
func (l *Log) explain(err error) error {
	answer, answered := errors.AsType[*jetstream.APIError](err)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return ErrNoLog
	case errors.Is(err, jetstream.ErrMsgNotFound):
		return ErrNoEntry
	case denialIn(err) != nil:
		return denialIn(err)
	case errors.Is(err, context.DeadlineExceeded):
		// A server does not answer a request that the client has no permission for.
		const longestRequest = 10 * time.Second
		denial := l.conn.permissionError.since(time.Now().Add(-longestRequest))
		if strings.Contains(denial, l.prefix+"chunk.") || strings.Contains(denial, l.entries.name) || strings.Contains(denial, l.chunks.name) {
			return fmt.Errorf("%w: %s", ErrDenied, denial)
		}
		return fmt.Errorf("%w: JetStream does not answer", ErrNoMajority)
	case errors.Is(err, nats.ErrNoResponders):
		return unavailable("JetStream does not answer (an external server needs -js)")
	case errors.Is(err, jetstream.ErrNoStreamResponse):
		return fmt.Errorf("%w: the chunk store has no leader", ErrNoMajority)
	case hasErrorCode(err, server.JSClusterNotAvailErr), hasErrorCode(err, server.JSStreamOfflineErr):
		return fmt.Errorf("%w: %s", ErrNoMajority, answer.Description)
	case answered:
		return unavailable("NATS answers: " + answer.Description)
	}
	return unavailable(err.Error())
}

// denialIn returns an ErrDenied if err means that a limit was reached before anything was written,
// or else nil.
func denialIn(err error) error {
	if errors.Is(err, nats.ErrMaxPayload) {
		return fmt.Errorf("%w: it is larger than max_payload of the server, which must be at least 1 MiB", ErrDenied)
	}
	answer, ok := errors.AsType[*jetstream.APIError](err)
	if !ok {
		return nil
	}
	advice := ""
	switch server.ErrorIdentifier(answer.ErrorCode) {
	case server.JSStreamStoreFailedF:
		// Any other failure comes from the leader's disk, and the other replicas may have the
		// entry.
		if !strings.HasPrefix(answer.Description, "maximum ") {
			return nil
		}
		advice = ": raise the limit of the stream"
	case server.JSAccountResourcesExceededErr, server.JSStorageResourcesExceededErr, server.JSInsufficientResourcesErr:
		advice = ": the store is full; raise max_file_store of the server or its account, or free its disk"
	case server.JSStreamMaxBytesRequired:
		advice = ": the streams of a cluster have none; use an account without max_bytes_required"
	case server.JSMaximumStreamsLimitErr, server.JSNoLimitsErr, server.JSNotEnabledForAccountErr, server.JSStreamReplicasNotSupportedErr,
		server.JSStreamMessageExceedsMaximumErr, server.JSStreamSealedErr, server.JSStreamSubjectOverlapErr:
	default:
		return nil
	}
	return fmt.Errorf("%w: %s%s", ErrDenied, answer.Description, advice)
}

func hasErrorCode(err error, code server.ErrorIdentifier) bool {
	e, ok := errors.AsType[*jetstream.APIError](err)
	return ok && server.ErrorIdentifier(e.ErrorCode) == code
}
