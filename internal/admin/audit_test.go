package admin

import "testing"

func TestAnAuditLineSaysEachWordOnce(t *testing.T) {
	for want, q := range map[string]request{
		"drain amqp://a":     {operation: "DRAIN", kind: "drain", body: map[string]any{"hop": "amqp://a"}},
		"undrain amqp://a":   {operation: "UNDRAIN", kind: "drain", body: map[string]any{"hop": "amqp://a"}},
		"set-level log info": {operation: "SET-LEVEL", kind: "log", name: "log", body: map[string]any{"level": "info"}},
		"add-source s":       {operation: "ADD-SOURCE", kind: "source", name: "main", body: map[string]any{"name": "s"}},
		"add-source main":    {operation: "ADD-SOURCE", kind: "source", name: "main", body: map[string]any{"name": "main"}},
		"delete source main": {operation: "DELETE", kind: "source", name: "main"},
	} {
		if got := q.describe(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
