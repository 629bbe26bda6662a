package admin

import (
	"cmp"
	"slices"
	"time"
)

// Outcomes counts copies by their outcome.
type Outcomes struct {
	Accepted uint64 `json:"accepted"`
	Rejected uint64 `json:"rejected"`
	Released uint64 `json:"released"`
	Modified uint64 `json:"modified"`
}

// Failed returns the number of copies that were not accepted.
func (o Outcomes) Failed() uint64 { return o.Rejected + o.Released + o.Modified }

// Add adds the counts of x.
func (o *Outcomes) Add(x Outcomes) {
	*o = Outcomes{o.Accepted + x.Accepted, o.Rejected + x.Rejected, o.Released + x.Released, o.Modified + x.Modified}
}

func (o Outcomes) attribute() map[string]any {
	return map[string]any{"accepted": o.Accepted, "rejected": o.Rejected, "released": o.Released, "modified": o.Modified}
}

// ReadOutcomes reads the attribute outcomes of a route or a hop.
func ReadOutcomes(value any) Outcomes {
	return Outcomes{
		Accepted: countIn(value, "accepted"),
		Rejected: countIn(value, "rejected"),
		Released: countIn(value, "released"),
		Modified: countIn(value, "modified"),
	}
}

// Traffic holds the outcomes and rates of the copies of a route or a hop. Rates are per second,
// over the last 5 to 10 s.
type Traffic struct {
	Outcomes    Outcomes  `json:"outcomes"`
	Rate        float64   `json:"rate"`
	FailureRate float64   `json:"failureRate"`
	Failing     bool      `json:"failing"`             // most of its recent copies were sent and not accepted
	LastError   string    `json:"lastError,omitempty"` // the outcome of the latest copy that failed, with its error
	LastErrorAt time.Time `json:"lastErrorAt,omitzero"`

	// ReceiveRate is the part of a link route's Rate that brokers have sent to receivers. It is not
	// among the TrafficAttributes.
	ReceiveRate float64 `json:"receiveRate,omitempty"`
}

var trafficAttributes = attributeTable[Traffic]{
	{
		name: "outcomes",
		get:  func(t *Traffic) any { return t.Outcomes.attribute() },
		set:  func(t *Traffic, value any) { t.Outcomes = ReadOutcomes(value) },
	},
	field("rate", func(t *Traffic) *float64 { return &t.Rate }),
	field("failureRate", func(t *Traffic) *float64 { return &t.FailureRate }),
	field("failing", func(t *Traffic) *bool { return &t.Failing }),
	field("lastError", func(t *Traffic) *string { return &t.LastError }),
	{
		name: "lastErrorAt",
		get: func(t *Traffic) any {
			if t.LastErrorAt.IsZero() {
				return nil
			}
			return t.LastErrorAt.UTC().Format(time.RFC3339Nano)
		},
		set: func(t *Traffic, value any) {
			text, _ := value.(string)
			t.LastErrorAt, _ = time.Parse(time.RFC3339, text)
		},
	},
}

// TrafficAttributes returns the names under which an entity has the fields of Traffic.
func TrafficAttributes() []string { return trafficAttributes.names() }

// Attribute returns one of the TrafficAttributes, and nil for any other name.
func (t *Traffic) Attribute(name string) any { return trafficAttributes.get(t, name) }

// SetTrafficAttribute sets one of the TrafficAttributes from its value in an answer. It ignores any
// other name. It is no method, since Traffic is part of the public API.
func SetTrafficAttribute(t *Traffic, name string, value any) { trafficAttributes.set(t, name, value) }

// ActiveRoute is a route that has had messages or failures recently.
type ActiveRoute struct {
	ID                uint64
	Rate, FailureRate float64
	Failed            uint64
	Failing           bool
	ReceiveRate       float64 // see Traffic.ReceiveRate
}

// TrafficSource supplies the traffic of routes. The node implements it.
type TrafficSource interface {
	RouteTraffic(id uint64) Traffic
	ActiveRoutes() []ActiveRoute
}

// RouteOrder says which routes a listing begins with. The others follow in table order.
type RouteOrder string

// The orders. The zero value is table order.
const (
	ByRate     RouteOrder = "rate"     // the highest rate first
	ByFailures RouteOrder = "failures" // the highest rate of failures first, and then the most failures
)

// putsFirst reports whether an order puts some traffic before the rest of a list.
func (o RouteOrder) putsFirst(r ActiveRoute) bool { return o.compare(r, ActiveRoute{}) < 0 }

func (o RouteOrder) compare(a, b ActiveRoute) int {
	switch o {
	case ByRate:
		return cmp.Compare(b.Rate, a.Rate)
	case ByFailures:
		return cmp.Or(cmp.Compare(b.FailureRate, a.FailureRate), cmp.Compare(b.Failed, a.Failed))
	}
	return 0
}

// Rank returns the ids of the routes that an order puts first. It reorders active.
func (o RouteOrder) Rank(active []ActiveRoute) []uint64 {
	active = slices.DeleteFunc(active, func(r ActiveRoute) bool { return !o.putsFirst(r) })
	slices.SortFunc(active, func(a, b ActiveRoute) int { return cmp.Or(o.compare(a, b), cmp.Compare(a.ID, b.ID)) })
	ids := make([]uint64, len(active))
	for i := range active {
		ids[i] = active[i].ID
	}
	return ids
}
