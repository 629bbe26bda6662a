package addressmap

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// estate has a pipeline a → x → z, and three addresses that move. One of those is done.
func estate() *Map {
	joins := func(from, to string) survey.Transaction {
		return survey.Transaction{Receives: []string{from}, Sends: []string{to}}
	}
	report := &survey.Report{Addresses: []*survey.Address{
		{Address: "(temporary at old)", Kind: survey.Temporary},
		{Address: "a", Transactions: []survey.Transaction{joins("a", "x")}},
		{Address: "b", Senders: []survey.End{{Hop: "old", Links: 2, Messages: 7, Clients: []string{"Billing"}}}, Receivers: []survey.End{{Hop: "old", Links: 1}}},
		{Address: "m", Receivers: []survey.End{{Hop: "old", Links: 1, Refusal: "no such queue"}}},
		{Address: "n"},
		{Address: "x", Transactions: []survey.Transaction{joins("a", "x"), joins("x", "z")}},
		{Address: "z", Transactions: []survey.Transaction{joins("x", "z")}},
	}}
	report.Steerings = make([]survey.Steering, 2)
	report.Steerings[0].Add("m", "new")
	report.Steerings[0].Add("n", "new")
	report.Steerings[1].Add("z", "new") // An earlier move between the same brokers.
	return New(report,
		[]move.Status{{Address: "m", Step: move.Check, From: "old", To: "new"}, {Address: "unseen", Step: move.Empty, From: "old", To: "new"}},
		[]move.Status{
			{Address: "n", Step: move.Done, From: "old", To: "new"}, {Address: "z", Step: move.Done, From: "old", To: "new"},
			{Address: "b", Step: move.Done, From: "older", To: "old"},
		})
}

func TestAddressesAreArrangedAndSelected(t *testing.T) {
	for filter, want := range map[Filter]string{
		{}:                  "m n unseen a:1 x:1 z:1 b (temporary at old)",
		{Address: "z"}:      "z:1 a:1 x:1",
		{Address: "other"}:  "",
		{Hop: "new"}:        "m n unseen",
		{Hop: "old"}:        "m b",
		{Step: move.Done}:   "n",
		{Search: "BILL"}:    "b",
		{Search: "no such"}: "m",
	} {
		m := estate()
		m.Select(filter)
		var got []string
		for _, a := range m.Addresses {
			got = append(got, strings.TrimSuffix(fmt.Sprint(a.name(), ":", a.Joined), ":0"))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v: got %q, want %q", filter, got, want)
		}
	}
}

func TestTheSumsCoverAllAddresses(t *testing.T) {
	m := estate()
	m.Select(Filter{Search: "nothing"})
	got := fmt.Sprint(m.Surveyed, len(m.Moves), *m.Moves[0], *m.Hops[0])
	if want := "8 1 {old new map[check:1 done:1 empty:1] [{no such queue 1}]} {old 2 2 2 7 0}"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
