package ctl

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// scriptedSource is a router's management endpoint with one source, whose attributes depend on the time.
type scriptedSource struct {
	began      time.Time
	attributes func(elapsed time.Duration) map[string]any // nil means that the source is gone
	existed    bool

	member    any
	isDeleted bool
}

func (*scriptedSource) close()          {}
func (*scriptedSource) replyTo() string { return "" }

func (s *scriptedSource) call(_ context.Context, q call) (reply, error) {
	body := map[string]any{}
	switch q.operation {
	case "CALLER":
		body["member"] = "b"
	case "ADD-SOURCE":
		s.member = q.body["member"]
		if !s.existed {
			body["objects"] = []any{map[string]any{"name": "source/again", "change": "added"}}
		}
	case "DELETE-SOURCE":
		s.isDeleted = true
	case "QUERY":
		body["attributeNames"] = []any{}
		body["results"] = []any{}
		if attributes := s.attributes(time.Since(s.began)); attributes != nil {
			names, values := []any{"name", "origin"}, []any{"again", "operator"}
			for _, name := range slices.Sorted(maps.Keys(attributes)) {
				names = append(names, name)
				values = append(values, attributes[name])
			}
			body["attributeNames"] = names
			body["results"] = []any{values}
		}
	}
	return reply{body: body}, nil
}

func TestHowAReplayEnds(t *testing.T) {
	type attributes = map[string]any
	always := func(a attributes) func(time.Duration) attributes { return func(time.Duration) attributes { return a } }
	for name, c := range map[string]struct {
		source    scriptedSource
		status    int
		takes     time.Duration
		isDeleted bool
		output    string
	}{
		"a job may take long": {
			scriptedSource{attributes: func(elapsed time.Duration) attributes {
				if elapsed < 10*time.Minute {
					return attributes{"state": "running", "inFlight": uint64(1), "emptySeconds": uint64(9)}
				}
				return attributes{"state": "running", "accepted": uint64(3), "deadLettered": uint64(1), "emptySeconds": uint64(9)}
			}},
			0, 10 * time.Minute, true, "2 jobs done, 1 dead letter, 0 left\n",
		},
		"without workers": {
			scriptedSource{attributes: always(attributes{"state": "waiting", "waitingFor": "a receiver"})},
			1, time.Minute, true, "no progress for a minute: it waits for a receiver",
		},
		"a silent broker is no empty queue": {
			scriptedSource{attributes: always(attributes{"state": "running", "emptySeconds": uint64(9), "silentSeconds": uint64(9)})},
			1, time.Minute, true, "0 left, and the queue may have more",
		},
		"the broker refuses the link": {
			scriptedSource{attributes: always(attributes{"state": "refused", "lastError": "no such queue"})}, 1, 0, true, "no such queue",
		},
		"the source pauses": {
			scriptedSource{attributes: always(attributes{"state": "paused", "held": uint64(1), "lastError": "a loop"})}, 1, 0, true, "a loop",
		},
		"somebody deletes the source": {scriptedSource{attributes: always(nil)}, 1, 0, false, "somebody has deleted"},
		"the source is not its own":   {scriptedSource{existed: true}, 1, 0, false, "exists already"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var out strings.Builder
				s := &c.source
				s.began = time.Now()
				r := &run{env: Env{Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}, management: s}
				err := r.pullOnce(t.Context(), map[string]any{"name": "again"})
				status := statusOf(err)
				out.WriteString(errorText(err))
				took := time.Since(s.began).Truncate(time.Second)
				if status != c.status || took != c.takes || s.isDeleted != c.isDeleted || s.member != "b" || !strings.Contains(out.String(), c.output) {
					t.Errorf("got the status %d after %v, with %+v and the output\n%s", status, took, s, &out)
				}
			})
		})
	}
}
