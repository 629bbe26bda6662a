package admin

import (
	"encoding/json"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Feed supplies the messages that follow the answer to a request. It is a Watch or a trace. Its
// owner waits for Ready, sends what Next returns, calls Missed if messages did not arrive, and
// finally calls Close.
type Feed interface {
	ReplyTo() string
	Ready() <-chan struct{}
	Next() (message []byte, mark uint64) // nil if there is none now; the mark is the position after it
	Mark() uint64                        // the position before the first message
	Missed(mark uint64)                  // the messages after that position have not arrived
	Close()
}

// TracedPattern returns the pattern of a Reply's Trace.
func TracedPattern(trace Feed) string { return trace.(*traceFeed).pattern }

// traceFeed sends a trace as AMQP messages, each with one TraceBatch as JSON. Its position is the
// number of messages that it has reported, as records or as skipped.
type traceFeed struct {
	*Trace
	replyTo string
	id      any // the correlation id

	position uint64
	lost     uint64 // records that did not arrive; reported as skipped in the next batch
}

// handleTrace begins a trace. Every matching message that arrives after the answer is in it.
func (c *Core) handleTrace(caller Caller, q request) (answer, error) {
	a, err := q.arguments()
	if err != nil {
		return answer{}, err
	}
	pattern, err := a.Text("pattern")
	switch {
	case err != nil:
		return answer{}, err
	case !a.has("pattern"):
		return answer{}, refuse(StatusBadRequest, "pattern: missing: give * for all plain names")
	case q.replyTo == "":
		return answer{}, refuse(StatusBadRequest, "reply-to: missing: give the address that the trace goes to")
	}
	failures, err := a.Flag("failures")
	if err != nil {
		return answer{}, err
	}
	t, err := c.traces.Start(caller, pattern)
	if err != nil {
		return answer{}, err
	}
	SetTraceFilter(t, TraceFilter{Failures: failures})
	return answer{status: StatusOK, trace: &traceFeed{Trace: t, replyTo: q.replyTo, id: q.id}}, nil
}

func (f *traceFeed) ReplyTo() string { return f.replyTo }

func (f *traceFeed) Mark() uint64 { return 0 }

func (f *traceFeed) Missed(mark uint64) {
	f.lost += f.position - mark
	f.position = mark
}

func (f *traceFeed) Next() (message []byte, mark uint64) {
	b := f.Take()
	b.Skipped += f.lost
	f.lost = 0
	if len(b.Messages) == 0 && b.Skipped == 0 {
		return nil, 0
	}
	f.position += uint64(len(b.Messages)) + b.Skipped
	text, _ := json.Marshal(b) // Strings, finite numbers and recent times always encode.
	m := wire.Message{
		Properties:            &wire.Properties{To: f.replyTo, HasTo: true, CorrelationID: f.id, ContentType: "application/json"},
		ApplicationProperties: wire.Map{{Key: "event", Value: "trace"}},
		Data:                  [][]byte{text},
	}
	message, err := m.Append(nil)
	if err != nil { // The client's id is of a type that no id may have.
		m.Properties.CorrelationID = nil
		message, _ = m.Append(nil)
	}
	return message, f.position
}
