package backlog_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/move/backlog"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

func TestAnAddressHasTheSumOfItsHopsIfAllHaveAnswered(t *testing.T) {
	at := func(hop, node string) []survey.End { return []survey.End{{Hop: hop, Node: node}} }
	addresses := []*survey.Address{
		{Address: "same", Senders: at("rabbit", "q"), Receivers: at("rabbit", "q")},
		{Address: "renamed", Senders: at("rabbit", "r"), Receivers: at("rabbit", "q")},
		{Address: "bound", Senders: at("rabbit", "/exchanges/x"), Receivers: at("rabbit", "q")},
		{Address: "moved", Senders: at("rabbit", "q"), Receivers: at("closed", "q")},
		{Address: "(temporary)", Kind: survey.Temporary, Senders: at("rabbit", "")},
	}
	requests := 0
	b := rabbitMQ(func(string) (uint64, bool) { requests++; return 3, true })
	b.serve(t, func(t *testing.T, ways []amqp.DialOptions) {
		backlog.Brokers{Context: t.Context(), Dial: func(hop string) ([]amqp.DialOptions, error) {
			if hop == "closed" {
				return nil, errors.New("no user")
			}
			return ways, nil
		}}.Fill(addresses)
	})

	var got []string
	for _, a := range addresses {
		text, _ := json.Marshal([]any{a.Backlog, a.BacklogReason, a.Backlogs})
		got = append(got, string(text))
	}
	wantParts(t, got, `[3,"",[{"hop":"rabbit","backlog":3,"scheduled":null}]]`, `[6,""`, `[3,""`,
		`[null,"closed: no user",[{"hop":"closed","backlog":null,"scheduled":null,"reason":"no user"},{"hop":"rabbit","backlog":3,`,
		`[null,"temporary addresses are not counted"`)
	if requests != 2 {
		t.Errorf("two queues took %d requests", requests)
	}
}
