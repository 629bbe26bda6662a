package admin

import (
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// PassedLinks is what monitoring reads of the links that are passed to brokers. The caller of its
// methods holds no connection's lock.
type PassedLinks interface {
	Counts() PassedCounts
	Problems() []problem.Problem

	// WatchMoves notes which links are moving. It is called about once a second.
	WatchMoves()

	// Retell reports the open links to the survey again, for the addresses that the survey has
	// forgotten. It is the callback of survey.Survey.Forget.
	Retell(isForgotten func(*survey.Tally) bool)
}

// PassedLinksOf returns the passed links of the core's node, which must have been started.
func PassedLinksOf(c *Core) PassedLinks { return c.node().Passed }

// StandbyInUse is the state in the problem of a hop whose clients stay at a standby.
const StandbyInUse = "standby"

// CertificateWithheld is the state in the problem of a hop that is dialled without its certificate for some clients.
const CertificateWithheld = "certificate-withheld"

// PassedCounts holds the counters of passed links, in a bounded number of series.
type PassedCounts struct {
	Hops              []PassedHop
	Former            PassedHop // the sum of the series that hops have given up
	SplitTransactions uint64    // transactions rolled back because they spanned two brokers
	StuckLinks        int       // links that have been moving for too long
	SplitExchanges    int       // exchanges routed away from a home at which clients declare bindings
	StandbysInUse     int       // standbys that have clients although a preferred broker answers

	Addresses []HopAddress
}

// HopAddress is one address of a hop that has several.
type HopAddress struct {
	Hop, Address string
	IsDown       bool
	IsExpected   bool // status reports a problem while this address is down
	Connections  int  // includes the connections of message routes and sources
}

// PassedHop holds the counters of one broker, or of all brokers that have no series of their own.
type PassedHop struct {
	Hop                string
	ToBroker, ToClient PassedMessages
	Refusals           map[string]uint64 // keyed by reason
	IsUnreachable      bool              // clients wait for it, or are turned away
}

// PassedMessages counts the messages of one direction.
type PassedMessages struct {
	Count uint64
	Outcomes
	NoOutcome uint64 // messages whose link ended before their outcome
}

// PassedTotals sums up the counters of all brokers.
type PassedTotals struct {
	ToBrokers uint64   `json:"toBrokers"`
	ToClients uint64   `json:"toClients"`
	Refusals  uint64   `json:"refusals"`
	Outcomes  Outcomes `json:"outcomes"` // the outcomes that senders have received
}

// Totals returns the sums.
func (c PassedCounts) Totals() (t PassedTotals) {
	for _, h := range append([]PassedHop{c.Former}, c.Hops...) {
		t.ToBrokers += h.ToBroker.Count
		t.ToClients += h.ToClient.Count
		t.Outcomes.Add(h.ToBroker.Outcomes)
		for _, n := range h.Refusals {
			t.Refusals += n
		}
	}
	return t
}
