package survey

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Report is the survey as operators see it. Fields without a JSON name travel only between members.
type Report struct {
	Since time.Time `json:"since"`
	// when the report was made, by the same clock as the other times
	At        time.Time  `json:"at,omitzero"`
	Dropped   uint64     `json:"dropped"` // how often an address was left out for lack of space
	Members   []Member   `json:"members"`
	Addresses []*Address `json:"addresses"` // sorted

	OtherProtocols map[string]Relayed `json:"otherProtocols,omitempty"` // keyed by hop
	// the homes of the listeners that relay other protocols
	OtherProtocolHomes []string `json:"otherProtocolHomes,omitempty"`

	Homes   []string `json:"homes,omitempty"`   // the homes of the listeners
	Drained []string `json:"drained,omitempty"` // the addresses of the hops that the table has drained

	DeadLetter string `json:"deadLetter,omitempty"` // the name of the router's dead letters

	Backlogs     []KnownBacklog `json:"-"`
	Unsubscribed []Subscription `json:"-"` // ended subscriptions of any address; Merge applies them
	Steerings    []Steering     `json:"-"` // Merge sorts the latest first

	Forgotten []string `json:"-"` // the addresses that Query.Forgets has selected
}

// Relayed describes the connections of other protocols to one hop. Their addresses are not known.
type Relayed struct {
	Connections int       `json:"connections"`
	Last        time.Time `json:"last"` // when the latest one began
}

// Silent returns the names of the members that have not answered.
func (r *Report) Silent() (names []string) {
	for _, m := range r.Members {
		if !m.Answered {
			names = append(names, m.Name)
		}
	}
	return names
}

// Member is a router that was asked.
type Member struct {
	Name     string `json:"name"`
	Answered bool   `json:"answered"`
	ShutDown bool   `json:"shutDown,omitempty"` // it has not answered, because it was shut down
	// Revision is the revision of the member's table, or the last known one if it has not answered.
	Revision uint64 `json:"revision"`
}

// Address is what is known of one address.
type Address struct {
	Address       string         `json:"address"`
	Kind          Kind           `json:"kind"`
	Keyless       bool           `json:"keyless,omitempty"` // an exchange was also used without a routing key
	Uses          Uses           `json:"uses"`
	Senders       []End          `json:"senders"`
	Receivers     []End          `json:"receivers"`
	Subscriptions []Subscription `json:"subscriptions"`
	Transactions  []Transaction  `json:"transactions"`

	RouteNeeds

	Backlog       *uint64 `json:"backlog"`                 // nil unless a broker was asked, and has answered
	BacklogReason string  `json:"backlogReason,omitempty"` // why Backlog is nil

	Backlogs []HopBacklog `json:"backlogs,omitempty"` // the parts of Backlog
}

// RouteNeeds says whether any client so far has relied on more than its home gives it.
type RouteNeeds struct {
	HasHomeless bool `json:"homeless,omitempty"` // a client's listener has no home
	HasKindless bool `json:"kindless,omitempty"` // a client has not said whether it means a queue or a topic
}

func (n RouteNeeds) or(other RouteNeeds) RouteNeeds {
	return RouteNeeds{n.HasHomeless || other.HasHomeless, n.HasKindless || other.HasKindless}
}

// Needs returns the features that a broker must have to serve the address as the given kind.
func (a *Address) Needs(kind Kind) Uses {
	if kind == Topic {
		return a.Uses | Topics
	}
	return a.Uses
}

// End describes the senders or the receivers of an address at one hop, in one virtual host.
type End struct {
	Hop              string     `json:"hop"`
	VirtualHost      string     `json:"virtualHost,omitempty"`
	Links            int        `json:"links"`
	Messages         uint64     `json:"messages"`
	Unsettled        int        `json:"unsettled"`
	OpenTransactions int        `json:"openTransactions"`
	FirstMessage     *time.Time `json:"firstMessage,omitempty"`
	LastMessage      *time.Time `json:"lastMessage"`
	Clients          []string   `json:"clients"` // container ids, also of links that have ended

	Holdup
	Demand

	Way    Way       `json:"way,omitzero"`   // how the latest link was routed
	Node   string    `json:"node,omitempty"` // the address's name at the broker
	UsedAt time.Time `json:"-"`              // the time of the latest link or message
}

// Holdup says what keeps the links of an end from switching to the broker that the table names.
type Holdup struct {
	Preparing int    `json:"preparing,omitempty"` // links whose standby is not ready
	Refusal   string `json:"refusal,omitempty"`   // why a broker has refused one of the standbys
	Moving    string `json:"moving,omitempty"`    // what one of the moving links waits for

	IsMoveRefused bool `json:"moveRefused,omitempty"` // that wait does not end by itself
}

// Plus returns the sum of two holdups.
func (h Holdup) Plus(other Holdup) Holdup {
	h.Preparing += other.Preparing
	h.Refusal = max(h.Refusal, other.Refusal)
	if other.Moving > h.Moving {
		h.Moving = other.Moving
		h.IsMoveRefused = other.IsMoveRefused
	}
	return h
}

// Demand describes how the receivers of an end ask for messages.
type Demand struct {
	// links that only browse; not counted in Messages
	Browsers      int `json:"browsers,omitempty"`
	WithoutCredit int `json:"withoutCredit,omitempty"` // the other links that have no credit
	// how often receivers have given credit only briefly
	Polls   uint64   `json:"polls,omitempty"`
	Holders []Holder `json:"holders,omitempty"` // some connections with unsettled messages
}

// Holder identifies a client's connection.
type Holder struct {
	Member     string `json:"member"`
	Connection uint64 `json:"connection"`
}

// With returns the sum of two demands.
func (d Demand) With(other Demand) Demand {
	d.Browsers += other.Browsers
	d.WithoutCredit += other.WithoutCredit
	d.Polls += other.Polls
	for _, h := range other.Holders {
		if len(d.Holders) < maxClients && !slices.Contains(d.Holders, h) {
			d.Holders = append(slices.Clip(d.Holders), h)
		}
	}
	return d
}

// Consumers returns how many links of an end of receivers take messages.
func (e End) Consumers() int { return e.Links - e.Browsers }

// Consumed returns how many messages an end of receivers has settled.
func (e End) Consumed() uint64 { return e.Messages - min(e.Messages, uint64(e.Unsettled)) }

// minPaceSpan is how long an end must have had messages for its pace to mean anything.
const minPaceSpan = 2 * time.Second

// Pace returns how many messages a second an end of receivers has settled since its first, or 0 if
// that is not known.
func (e End) Pace() float64 {
	if e.FirstMessage == nil || e.LastMessage == nil || e.LastMessage.Sub(*e.FirstMessage) < minPaceSpan {
		return 0
	}
	return float64(e.Consumed()) / e.LastMessage.Sub(*e.FirstMessage).Seconds()
}

// EndAt returns the sum of the ends at a hop, which is zero if there is none.
func EndAt(ends []End, hop string) (sum End) {
	for _, e := range ends {
		switch {
		case e.Hop != hop:
		case sum.Hop == "":
			sum = e
		default:
			sum.add(e)
		}
	}
	return sum
}

// SubscriptionID identifies a durable subscription.
type SubscriptionID struct {
	Name   string `json:"name"`
	Client string `json:"client"` // empty if all clients share it
	Hop    string `json:"hop"`
}

// Subscription is a durable subscription.
type Subscription struct {
	SubscriptionID
	Attached bool `json:"attached"`

	SeenAt time.Time `json:"-"`
}

// Transaction lists the addresses that one transaction has touched. The lists are never changed.
type Transaction struct {
	Receives []string `json:"receives"`
	Sends    []string `json:"sends"`
}

func (t Transaction) compare(other Transaction) int {
	return cmp.Or(slices.Compare(t.Receives, other.Receives), slices.Compare(t.Sends, other.Sends))
}

// Census is what links and transactions are doing at one moment.
type Census struct {
	Links, Unsettled   map[*Tally]int
	Holdups            map[*Tally]Holdup
	Demands            map[*Tally]Demand
	Homes              []string
	OtherProtocolHomes []string
	DeadLetter         string
	OtherProtocols     map[string]int          // connections, by hop
	Subscriptions      map[SubscriptionID]bool // the subscriptions that are attached
	Transactions       [][]*Tally              // the distinct tallies that each open transaction has touched
}

// NewCensus returns an empty census.
func NewCensus() *Census {
	return &Census{
		Links: map[*Tally]int{}, Unsettled: map[*Tally]int{}, Holdups: map[*Tally]Holdup{}, Demands: map[*Tally]Demand{},
		OtherProtocols: map[string]int{}, Subscriptions: map[SubscriptionID]bool{},
	}
}

// Query selects addresses.
type Query struct {
	Pattern string // a route's pattern; empty selects all
	After   string // only addresses that sort after this one
	Backlog bool   // the brokers are asked for backlogs
	Forgets bool   // what was seen of these addresses is dropped first
}

// Report returns this router's part of a report, which Merge completes. It has the addresses that
// sort after the argument after, and for which matches returns true.
func (s *Survey) Report(now *Census, after string, matches func(string) bool) *Report {
	s.forgetting.RLock()
	defer s.forgetting.RUnlock()
	open := map[*Tally]int{}
	for _, touched := range now.Transactions {
		for _, t := range touched {
			open[t]++
		}
	}
	report := &Report{Since: s.since, Homes: now.Homes, OtherProtocolHomes: now.OtherProtocolHomes, DeadLetter: now.DeadLetter}
	byName := map[string]*Address{}
	for _, r := range s.listRecords() { // Lock for each record, so that links need not wait long.
		s.mu.Lock()
		if r.name > after && r.isMatchedBy(matches) {
			byName[r.name] = r.describe(now, open)
			report.Addresses = append(report.Addresses, byName[r.name])
		}
		s.mu.Unlock()
	}
	for _, touched := range now.Transactions {
		x := transactionOf(touched)
		for _, t := range touched {
			if a := byName[t.record.name]; a != nil {
				a.Uses |= Transactions
				a.Transactions = withTransaction(a.Transactions, x)
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, x := range s.subscriptions {
		seen := Subscription{SubscriptionID: id, Attached: now.Subscriptions[id], SeenAt: x.at}
		if x.hasEnded && !seen.Attached { // A shared subscription lasts while another link has it.
			report.Unsubscribed = append(report.Unsubscribed, seen)
		} else if a := byName[x.address]; a != nil {
			a.Subscriptions = append(a.Subscriptions, seen)
		}
	}
	report.Backlogs = slices.AppendSeq(report.Backlogs, maps.Values(s.backlogs))
	report.OtherProtocols = map[string]Relayed{}
	for hop, last := range s.relayedAt {
		report.OtherProtocols[hop] = Relayed{now.OtherProtocols[hop], last.UTC().Truncate(time.Millisecond)}
	}
	report.Dropped = s.dropped
	return report
}

// Has reports whether the survey has an address.
func (s *Survey) Has(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.records[address] != nil
}

// HasAny reports whether the survey has an address that matches selects.
func (s *Survey) HasAny(matches func(string) bool) bool {
	return slices.ContainsFunc(s.listRecords(), func(r *record) bool { return matches(r.name) })
}

func (s *Survey) listRecords() []*record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.AppendSeq(make([]*record, 0, len(s.records)), maps.Values(s.records))
}

// isMatchedBy reports whether a pattern selects the address, also by a prefix or a routing key.
func (r *record) isMatchedBy(matches func(string) bool) bool {
	return matches(r.name) || slices.ContainsFunc(r.tallies, func(t *Tally) bool {
		return t.way.Address != "" && t.way.Address != r.name && matches(t.way.Address)
	})
}

func (r *record) describe(now *Census, openTransactions map[*Tally]int) *Address {
	a := &Address{Address: r.name, Kind: r.Kind, Keyless: r.isKeyless, Uses: r.Uses, Transactions: r.transactions, RouteNeeds: r.needs}
	for _, t := range r.tallies {
		e := End{
			Hop: t.hop, Links: now.Links[t], Messages: t.messages.Load(), Unsettled: now.Unsettled[t],
			OpenTransactions: openTransactions[t], Clients: slices.Clone(t.clients), Holdup: now.Holdups[t],
			VirtualHost: t.virtualHost, Demand: now.Demands[t], Way: t.way, Node: t.node, UsedAt: time.Unix(0, t.lastUse()),
		}
		if last := t.last.Load(); last != 0 {
			e.FirstMessage = new(time.Unix(0, cmp.Or(t.first.Load(), last)).UTC().Truncate(time.Millisecond))
			e.LastMessage = new(time.Unix(0, last).UTC().Truncate(time.Millisecond))
		}
		if t.isSender {
			a.Senders = append(a.Senders, e)
		} else {
			a.Receivers = append(a.Receivers, e)
		}
	}
	return a
}

// Mask applies a function to the texts of a merged report that clients have chosen freely.
// Addresses need no masking, since reply addresses are merged into one entry for each hop.
func (r *Report) Mask(mask func(string) string) {
	for i := range r.Steerings {
		x := &r.Steerings[i]
		x.Command = mask(x.Command)
		if x.Retirement != nil {
			x.Retirement = new(*x.Retirement) // The survey shares it.
			x.Retirement.WaitsFor = mask(x.Retirement.WaitsFor)
		}
	}
	for _, a := range r.Addresses {
		maskEnds(a.Senders, mask)
		maskEnds(a.Receivers, mask)
		for i := range a.Subscriptions {
			x := &a.Subscriptions[i]
			x.Name = mask(x.Name)
			x.Client = mask(x.Client)
		}
	}
}

func maskEnds(ends []End, mask func(string) string) {
	for i := range ends {
		e := &ends[i]
		e.Refusal = mask(e.Refusal)
		e.Moving = mask(e.Moving)
		e.VirtualHost = mask(e.VirtualHost)
		for i, client := range e.Clients {
			e.Clients[i] = mask(client)
		}
	}
}
