package move

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Request is what the operator has asked for.
type Request struct {
	Patterns []string
	URL      string      // a route's address, which may have captures
	Kind     survey.Kind // of the addresses whose kind the survey does not know; may be empty
	Force    bool

	Observed time.Duration // how long the survey must have watched
	Quiet    time.Duration // how long receivers must be idle where a broker gives no count
}

// Check returns an error if a pattern or the URL is malformed.
func (q Request) Check() error {
	_, err := q.compile()
	return err
}

// compile returns a table for each pattern, which leads it to the URL.
func (q Request) compile() (tables []*routetable.Snapshot, err error) {
	for _, pattern := range q.Patterns {
		route := routetable.NewRoute(pattern, q.URL)
		route.Mode = routetable.ModeLink
		table, err := routetable.New().Snapshot().After(routetable.Op{Verb: routetable.VerbAdd, Route: route})
		if err != nil {
			return nil, err
		}
		tables = append(tables, table)
	}
	return tables, nil
}

// Plan is the move of some addresses.
type Plan struct {
	Addresses []*Address // sorted by name

	request Request
	table   *routetable.Snapshot
	links   pick.Links // table, with the router's drains
	seen    observation
	order   order

	abandoned []*Address // begun moves that need only their standby routes deleted
	obstacles []Obstacle // those that the table and the survey show
}

// observation is a survey whose addresses can be found by name.
type observation struct {
	*survey.Report
	byName map[string]*survey.Address
}

func observe(report *survey.Report) observation {
	o := observation{report, make(map[string]*survey.Address, len(report.Addresses))}
	for _, a := range report.Addresses {
		o.byName[a.Address] = a
	}
	return o
}

// of returns what the survey has of an address, which is nothing after a restart of the router.
func (o observation) of(name string) *survey.Address {
	if a := o.byName[name]; a != nil {
		return a
	}
	return &survey.Address{Address: name, Kind: survey.Unknown}
}

// NewPlan selects the addresses of a move among those of the survey and those whose move has begun.
// It returns an error only for a malformed request; [Plan.Obstacles] has all other reasons not to go on.
func NewPlan(q Request, report *survey.Report, table *routetable.Snapshot) (*Plan, error) {
	selectors, err := q.compile()
	if err != nil {
		return nil, err
	}
	p := &Plan{request: q, table: table, seen: observe(report)}
	p.links = pick.Links{Snapshot: table, Drains: pick.ParseDrains(report.Drained)}
	begun := readBegun(table)
	names := slices.AppendSeq(slices.Collect(maps.Keys(begun)), maps.Keys(p.seen.byName))
	slices.Sort(names)
	hasMatched := make([]bool, len(selectors))
	for _, name := range slices.Compact(names) {
		a := p.describe(name, begun[name])
		for i, selector := range selectors {
			hasMatched[i] = p.selectBy(selector, a) || hasMatched[i]
		}
		if a.url != "" {
			p.add(a, begun[name])
		}
	}
	for i, pattern := range q.Patterns {
		if !hasMatched[i] {
			p.refuseUnmatched(pattern, selectors[i])
		}
	}
	p.order = newOrder(p.Addresses)
	return p, nil
}

// describe returns an address without its places. begun may be nil.
func (p *Plan) describe(name string, begun *Address) *Address {
	seen := p.seen.of(name)
	a := &Address{Name: name, Kind: seen.Kind}
	for _, x := range seen.Transactions {
		if len(x.Receives)+len(x.Sends) > 1 {
			a.transactions = append(a.transactions, x)
		}
	}
	if begun != nil {
		a.Kind, a.patterns = begun.Kind, begun.patterns
		a.transactions = joinTransactions(begun.transactions, a.transactions)
		return a
	}
	if a.Kind == survey.Unknown && p.request.Kind != "" {
		a.Kind = p.request.Kind
	}
	a.patterns = patternsOf(name, a.Kind, seen.Keyless)
	return a
}

func joinTransactions(known, more []survey.Transaction) []survey.Transaction {
	for _, x := range more {
		isSame := func(y survey.Transaction) bool {
			return slices.Equal(x.Receives, y.Receives) && slices.Equal(x.Sends, y.Sends)
		}
		if !slices.ContainsFunc(known, isSame) {
			known = append(slices.Clip(known), x)
		}
	}
	return known
}

// selectBy reports whether a pattern matches the address, also by a prefix or a routing key. The
// first pattern that does gives the address its destination.
func (p *Plan) selectBy(selector *routetable.Snapshot, a *Address) bool {
	if a.Kind == survey.Temporary {
		return false
	}
	spellings := []string{a.Name}
	if a.Kind == survey.Exchange {
		spellings = append(spellings, a.Name+anyKey)
	}
	seen := p.seen.of(a.Name)
	for _, e := range slices.Concat(seen.Senders, seen.Receivers) {
		if e.Way.Address != "" && !slices.Contains(spellings, e.Way.Address) {
			spellings = append(spellings, e.Way.Address)
		}
	}
	for _, spelling := range spellings {
		g, claim := selector.LookupLink(spelling, true)
		if claim != routetable.ClaimLink {
			continue
		}
		if a.url == "" {
			m := g.Matches[0]
			a.To = a.withoutKey(placeOf(m.Hop, a.Name))
			withScheme := m.Hop.Scheme + "://" + strings.TrimPrefix(m.Result, m.Hop.Scheme+"://") // Hop.Text lacks the login.
			a.url = survey.Node{Hop: survey.WithoutPath(withScheme), Address: a.To.Address}.URL()
		}
		return true
	}
	return false
}

// withoutKey returns a place of the address without an exchange's routing key.
func (a *Address) withoutKey(at survey.Place) survey.Place {
	if a.Kind == survey.Exchange {
		at.Address = survey.WithoutRoutingKey(at.Address)
	}
	return at
}

// add takes a selected address into the plan. begun is what the table records of it, or nil.
func (p *Plan) add(a, begun *Address) {
	p.Addresses = append(p.Addresses, a)
	switch {
	case a.patterns == nil:
		p.refuse(fmt.Sprintf("no pattern can spell the address %q", a.Name), "leave it out of the move", a.Name)
	case begun == nil:
		p.locate(a)
	case begun.To == a.To:
		a.From, a.stage = begun.From, begun.stage
	case begun.stage == sendersMoved && (begun.From != a.To || a.Kind == survey.Topic):
		// A topic's subscribers would lose what their standbys have collected.
		p.refuse(fmt.Sprintf("the senders of %q have moved to %s, and its receivers have not", a.Name, begun.To.Hop),
			"finish that move first: "+moveCommand([]string{a.patterns[0]}, begun.routeAddress(a.patterns[0])), a.Name)
	default:
		p.locate(a)
		if a.stage == finished && begun.stage == checking {
			p.abandoned = append(p.abandoned, begun)
		}
	}
}

// locate finds the broker that an address leaves.
func (p *Plan) locate(a *Address) {
	seen := p.seen.of(a.Name)
	senders, receivers := p.placesOf(a, seen, true), p.placesOf(a, seen, false)
	isNew := func(at survey.Place) bool { return at.Hop == a.To.Hop }
	old := slices.DeleteFunc(slices.Concat(receivers, senders), isNew)
	old = slices.Compact(old)
	switch {
	case len(old) > 1:
		p.refuse(fmt.Sprintf("%q is at several places: %s and %s", a.Name, describePlace(old[0]), describePlace(old[1])),
			"give it one link route first", a.Name)
	case len(old) == 1:
		a.From = old[0]
		a.hasReceiversAhead = len(receivers) > 0 && !slices.Contains(receivers, a.From)
	case len(senders) > 0 && senders[0].Address != a.To.Address && a.To.Address != a.Name:
		p.refuse(fmt.Sprintf("%q is at %s already, where it is called %q", a.Name, a.To.Hop, senders[0].Address),
			"move changes brokers and not names: take the steps by hand", a.Name)
	default:
		a.From, a.stage = a.To, finished
		// After an edit by hand, links may be stuck where they were.
		for _, e := range slices.Concat(seen.Senders, seen.Receivers) {
			if e.Hop != a.To.Hop && e.Links > 0 {
				a.From, a.stage = survey.Place{Hop: e.Hop, Address: a.Name}, receiversMoved
			}
		}
	}
}

// placesOf returns where the table leads the senders or the receivers of an address: one place for
// each way by which clients have come.
func (p *Plan) placesOf(a *Address, seen *survey.Address, isSender bool) (places []survey.Place) {
	ends := slices.Concat(seen.Senders, seen.Receivers)
	if len(ends) == 0 {
		ends = []survey.End{{}}
	}
	for _, e := range ends {
		at, ok := p.placeFor(a, e.Way.Home, isSender)
		if !ok {
			at = survey.Place{Hop: e.Hop, Address: a.Name} // Its links stay where they are.
		}
		if at.Hop != "" && !slices.Contains(places, at) {
			places = append(places, at)
		}
	}
	return places
}

// placeFor returns where the table leads a link of a client that has a home, or none.
func (p *Plan) placeFor(a *Address, home string, isSender bool) (_ survey.Place, ok bool) {
	name := a.sampleFor(a.patterns[0])
	lead := p.links.Lead(pick.Link{Address: name, Name: name, Home: home, IsSender: isSender})
	if _, claim := p.table.LookupLink(name, isSender); claim == routetable.ClaimMessages {
		p.refuseMessageRoute(a.Name)
	}
	if len(lead.Places) == 0 {
		return survey.Place{}, false
	}
	if len(lead.Places) > 1 {
		p.refuse(fmt.Sprintf("the group of %q leads the address to several brokers", lead.Group.Pattern),
			"give the address one link route, to the broker that has its messages", a.Name)
	}
	return a.withoutKey(survey.PlaceOf(lead.Places[0])), true
}

func describePlace(at survey.Place) string { return fmt.Sprintf("%q at %s", at.Address, at.Hop) }

func (p *Plan) refuseMessageRoute(name string) {
	p.refuse("a message route leads the senders, so the router cannot tell when they have left",
		"replace it by a link route, or move the queue with a source", name)
}

func (p *Plan) refuseUnmatched(pattern string, selector *routetable.Snapshot) {
	if name, isLiteral := routetable.LiteralOf(pattern); isLiteral {
		if _, claim := p.table.LookupLink(name, true); claim == routetable.ClaimMessages {
			p.refuseMessageRoute(name)
			return
		}
	}
	if p.addFinished(selector) {
		return
	}
	remedy := "routectl survey lists the addresses that clients have used"
	if near := p.seen.Near(pattern); near != "" {
		remedy = fmt.Sprintf("clients use %q; %s", near, "routectl survey lists all addresses")
	}
	p.refuse(fmt.Sprintf("nothing matches %q", pattern), remedy)
}

// addFinished adds the addresses that a finished move has led where a pattern asks, and reports
// whether there are any. A router that has restarted since may not have seen them again.
func (p *Plan) addFinished(selector *routetable.Snapshot) (hasAny bool) {
	for _, s := range Finished(p.table) {
		a := &Address{Name: s.Address, Kind: s.Kind, patterns: patternsOf(s.Address, s.Kind, false), stage: finished}
		a.From, _ = p.placeFor(a, "", false)
		if p.selectBy(selector, a) && a.From == a.To {
			p.Addresses, hasAny = append(p.Addresses, a), true
		}
	}
	return hasAny
}
