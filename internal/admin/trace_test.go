package admin

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func startTrace(t *testing.T, s *Traces, pattern string) *Trace {
	t.Helper()
	trace, err := s.Start(Caller{Role: access.RoleAdmin}, pattern)
	if err != nil {
		t.Fatal(err)
	}
	return trace
}

func TestATraceThatIsNotReadSkipsAndCounts(t *testing.T) {
	for _, size := range []int{1, 100 << 10} {
		var s Traces
		trace := startTrace(t, &s, "a/*")
		const offered = 2 * maxTraceMessages
		record := &TracedMessage{Address: strings.Repeat("x", size)}
		for range offered {
			for _, selected := range s.Select("b", "a/1") {
				selected.Add(record)
			}
		}
		taken, skipped := 0, uint64(0)
		for len(trace.Ready()) > 0 {
			<-trace.Ready()
			b := trace.Take()
			taken, skipped = taken+len(b.Messages), skipped+b.Skipped
		}
		if taken == 0 || taken > maxTraceMessages || (taken-1)*size > maxTraceBytes {
			t.Errorf("records of %d bytes: %d are taken, want at least 1, within %d records and %d bytes", size, taken, maxTraceMessages, maxTraceBytes)
		}
		if taken+int(skipped) != offered {
			t.Errorf("records of %d bytes: %d are taken and %d skipped, want %d in all", size, taken, skipped, offered)
		}
		if len(s.Select("a/1")) != 1 || len(s.Select("b")) != 0 {
			t.Error("after it was read, the trace does not select by its pattern")
		}
	}
}

func TestTracesAreBoundedAndEnd(t *testing.T) {
	var s Traces
	var all []*Trace
	for range maxTraces {
		all = append(all, startTrace(t, &s, "*"))
	}
	if _, err := s.Start(Caller{Role: access.RoleAdmin}, "*"); err == nil || !strings.Contains(err.Error(), "16 traces") {
		t.Errorf("one too many: got %v", err)
	}
	for i, trace := range all {
		if trace.Close(); s.Len() != maxTraces-1-i {
			t.Errorf("%d are left after %d have ended", s.Len(), i+1)
		}
	}
	if s.Any() {
		t.Error("a trace is running")
	}
}

func TestUsersLeaveTracesForOthers(t *testing.T) {
	var s Traces
	for _, test := range []struct {
		caller Caller
		want   int
	}{{Caller{User: "a", Role: access.RoleOperator}, 8}, {Caller{User: "b", Role: access.RoleOperator}, 12}, {Caller{User: "root", Role: access.RoleAdmin}, 16}} {
		for range maxTraces {
			s.Start(test.caller, "*")
		}
		if s.Len() != test.want {
			t.Errorf("after %s: %d traces, want %d", test.caller.User, s.Len(), test.want)
		}
	}
}

func TestWhatDidNotReachTheClientCountsAsSkipped(t *testing.T) {
	f := &traceFeed{Trace: startTrace(t, &Traces{}, "*"), replyTo: "here"}
	next := func(records int) (b TraceBatch, mark uint64) {
		for range records {
			f.Add(&TracedMessage{})
		}
		encoded, mark := f.Next()
		var m wire.Message
		if err := m.Parse(encoded); err != nil || json.Unmarshal(m.Data[0], &b) != nil {
			t.Fatalf("got %q, %v", encoded, err)
		}
		return b, mark
	}
	_, arrived := next(2)
	next(3)
	f.Missed(arrived)
	next(1)
	f.Missed(arrived)
	if b, _ := next(1); b.Skipped != 4 || len(b.Messages) != 1 {
		t.Errorf("got %+v", b)
	}
}
