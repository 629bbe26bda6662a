package admin_test

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// failureOf sends a request without reply-to, and returns the text of its failure.
func failureOf(t *testing.T, core *admin.Core, operation string, body any) (text string) {
	t.Helper()
	request := encode(t, wire.Message{
		ApplicationProperties: wire.Map{{Key: "operation", Value: operation}, {Key: "type", Value: "table"}, {Key: "name", Value: "main"}},
		HasValue:              true,
		Value:                 body,
	})
	core.AnswerAll(anAdmin, [][]byte{request}, func(r admin.Reply) {
		if r.Failure != nil {
			text = r.Failure.Description
		}
	})
	return text
}

func TestOnlyANewWhenIsRefusedForItsSymbols(t *testing.T) {
	when := func(times int) string { return `Property("k", "{` + strings.Repeat("a{1,1000}b", times) + `}")` }
	stars := func(times int) string { return `Property("k", "{` + strings.Repeat(".*", times) + `}")` }
	route := func(pattern, when string) wire.Map {
		return wire.Map{{Key: "pattern", Value: pattern}, {Key: "address", Value: "null"}, {Key: "when", Value: when}}
	}
	core := newEndpoint().core
	stored := routetable.NewRoute("old", "null")
	stored.When = when(1000)
	change, err := core.Do(anAdmin, admin.Add{Route: stored, Columns: routetable.ColWhen})
	if err != nil || len(change.Warnings) != 1 || !strings.Contains(change.Warnings[0].What, "1001000 symbols") {
		t.Fatalf("the table has answered %v, with the warnings %v", err, change.Warnings)
	}
	for _, c := range []struct {
		operation string
		body      wire.Map
		isRefused bool
	}{
		{"ADD", route("a", when(1)), false},
		{"ADD", route("b", when(2)), true},
		{"ADD", route("c", stars(1000)), false},
		{"ADD", route("b", stars(1001)), true},
		{"ADD", route("b", stars(600)+" || "+stars(600)), true},
		{"ADD", route("b", `Path("/{x:`+strings.Repeat("a{1000}", 11)+`}")`), true},
		{"SET", route("a", when(1000)), true},
		{"REPLACE", route("old", when(999)), true},
		{"REPLACE", route("old", when(1000)), false},
		{"APPLY", wire.Map{{Key: "ops", Value: wire.List{append(route("b", when(11)), wire.KV{Key: "operation", Value: "ADD"})}}}, true},
	} {
		got := failureOf(t, core, c.operation, c.body)
		if strings.Contains(got, "the limit is 2000") != c.isRefused || (got != "") != c.isRefused {
			t.Errorf("%s %.60v: got %q", c.operation, c.body, got)
		}
	}
}

func TestARequestWithTooManyMapsIsRefused(t *testing.T) {
	ops := make(wire.List, 200_000)
	for i := range ops {
		ops[i] = wire.Map{}
	}
	if got := failureOf(t, newEndpoint().core, "APPLY", wire.Map{{Key: "ops", Value: ops}}); !strings.Contains(got, "more than 200000 maps") {
		t.Errorf("got %q", got)
	}
}
