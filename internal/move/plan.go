package move

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// Request is what the operator has asked for.
type Request struct {
	Patterns []string
	URL      string      // a route's address, which may have captures
	Kind     survey.Kind // the kind of addresses whose kind is otherwise unknown; may be empty
	NoCarry  bool
	Leave    []string // patterns of the queues that get no carrier

	Accept []string // the names of obstacles
	Force  bool     // accepts the obstacles that the plan has

	Observed time.Duration // how long the survey must have been collecting
	// Quiet is how long receivers must be idle before they move, if the count does not reach 0.
	Quiet time.Duration
}

// Check returns an error if a pattern or the URL is malformed.
func (q Request) Check() error {
	if _, err := q.compileLeave(); err != nil {
		return err
	}
	_, err := q.compile()
	return err
}

// compile returns one table for each pattern, with a link route from the pattern to the URL.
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

// hopNameOf returns the name of the broker in a URL.
func hopNameOf(url string) string {
	hop, err := routetable.ParseHop(survey.WithoutPath(url))
	if err != nil {
		return ""
	}
	return survey.HopName(hop)
}

func (q Request) accepts(obstacle string) bool { return q.Force || slices.Contains(q.Accept, obstacle) }

// Plan is the move of some addresses.
type Plan struct {
	Facts
	Addresses []*Address // sorted by name
	LeftOut   []Omission

	request Request
	links   pick.Links // Table, with the router's drains
	seen    observation
	listed  map[string]*listing     // keyed by hop
	targets map[string]*listing     // keyed by hop
	leaves  []func(string) bool     // a test for each pattern of request.Leave
	samples map[string]string       // see describeRefusal
	users   map[string]*users       // keyed by hop
	byQueue map[survey.Place]Source // see carriers
	order   order

	abandoned []*Address // begun moves that only need their standby routes deleted
	obstacles []Obstacle // the obstacles found while selecting addresses
}

// Omission is an address that a pattern matches, and that does not move.
type Omission struct {
	Address string `json:"address"`
	Reason  string `json:"reason"`
}

func newPlan(q Request, facts Facts) *Plan {
	leaves, _ := q.compileLeave() // The request has passed its Check.
	return &Plan{
		leaves: leaves, targets: map[string]*listing{}, samples: map[string]string{},
		Facts: facts, request: q, seen: observe(facts.Survey, facts.Table), listed: map[string]*listing{}, users: map[string]*users{},
		links: pick.Links{Snapshot: facts.Table, Drains: pick.ParseDrains(facts.Survey.Drained)},
	}
}

// NewPlan selects the addresses of a move. It returns an error only for a malformed request;
// [Plan.Obstacles] has all other reasons not to go on.
func NewPlan(q Request, facts Facts) (*Plan, error) {
	selectors, err := q.compile()
	if err != nil {
		return nil, err
	}
	p := newPlan(q, facts)
	begun := readBegun(p.Table)
	unseen := p.findUnseen()
	names := slices.Collect(maps.Keys(begun))
	names = slices.AppendSeq(names, maps.Keys(unseen))
	names = slices.AppendSeq(names, maps.Keys(p.seen.byName))
	slices.Sort(names)
	hasMatched := make([]bool, len(selectors))
	for _, name := range slices.Compact(names) {
		a := p.describe(name, begun[name], unseen[name])
		for i, selector := range selectors {
			hasMatched[i] = p.selectBy(selector, a, unseen[name].spelling) || hasMatched[i]
		}
		if a.url != "" {
			p.add(a, begun[name])
		}
	}
	for i, pattern := range q.Patterns {
		if !hasMatched[i] {
			p.refuseUnmatched(pattern)
		}
	}
	if len(p.Addresses)+len(p.obstacles) == 0 {
		p.refuse("every address that matches is left out", "give other patterns, or move the home with routectl retire")
	}
	p.relate()
	for _, a := range p.Addresses {
		a.Left = p.whyLeft(a)
	}
	p.assignCarriers()
	p.letSendersStay()
	p.order = newOrder(slices.DeleteFunc(slices.Clone(p.Addresses), (*Address).Stays))
	return p, nil
}

// moving returns the addresses that have a step left, and a broker to leave.
func (p *Plan) moving() []*Address {
	return slices.DeleteFunc(slices.Clone(p.Addresses), func(a *Address) bool { return a.stage == finished || a.From.Hop == "" })
}

// fresh returns the addresses whose move has not begun. The other addresses were checked for
// obstacles when their move began, and a router that has restarted since knows less about them.
func (p *Plan) fresh() []*Address {
	return slices.DeleteFunc(p.moving(), func(a *Address) bool { return a.stage != planned })
}

// candidate is an address that the survey lacks.
type candidate struct {
	kind     survey.Kind
	spelling string // another text by which a pattern may select it
}

// findUnseen returns the addresses that the survey lacks. They come from the routes of earlier
// moves and from the brokers' lists of queues. If a broker cannot list its queues, each pattern
// without wildcards counts as an address.
func (p *Plan) findUnseen() map[string]candidate {
	unseen := map[string]candidate{}
	for _, pattern := range p.request.Patterns {
		address, isLiteral := routepattern.LiteralOf(pattern)
		name := withoutPrefix(address)
		hop := p.oldHopOfUnseen(name)
		if slices.ContainsFunc(p.seen.Addresses, func(a *survey.Address) bool { return bareNameOf(a.Address) == name }) {
			continue // Clients use this queue of RabbitMQ under its address.
		}
		isBareName := p.Features[hop].Product == survey.RabbitMQ && !strings.HasPrefix(name, "/")
		if isBareName && p.seen.byName[name] == nil {
			name = survey.RabbitMQAddress(name)
			address = name
		}
		if isLiteral && hop != "" && !p.Listings[hop].IsComplete && p.seen.wholes[name] == "" {
			unseen[name] = candidate{survey.KindOfName(address), address}
		}
	}
	for hop := range p.Listings {
		for _, q := range p.unseenQueuesAt(hop) {
			if slices.Contains(p.placesOfUnseen(q.Name), survey.Place{Hop: hop, Address: q.Name}) {
				unseen[q.Name] = candidate{survey.Queue, q.Address}
			}
		}
	}
	for _, s := range Finished(p.Table) {
		unseen[s.Address] = candidate{kind: s.Kind}
	}
	maps.DeleteFunc(unseen, func(name string, _ candidate) bool { return p.seen.byName[name] != nil })
	return unseen
}

// oldHopOfUnseen returns the broker that has an address which the survey lacks, or "".
func (p *Plan) oldHopOfUnseen(name string) (hop string) {
	for _, at := range p.placesOfUnseen(name) {
		if hop == "" || hop == hopNameOf(p.request.URL) {
			hop = at.Hop
		}
	}
	return hop
}

// describe returns a new Address whose From and To are not set yet. begun may be nil.
func (p *Plan) describe(name string, begun *Address, unseen candidate) *Address {
	seen := p.seen.of(name)
	a := &Address{Name: name, Kind: cmp.Or(unseen.kind, seen.Kind), transactions: p.seen.transactionsOf(name)}
	if begun != nil {
		a.Kind = begun.Kind
		a.patterns = begun.patterns
		a.transactions = joinTransactions(begun.transactions, a.transactions)
		return a
	}
	a.IsUnseen = p.seen.byName[name] == nil
	a.patterns = patternsOf(p.Table, name, a.Kind, seen.Keyless || len(p.seen.parts[name]) > 0)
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

// selectBy reports whether the pattern in selector matches the address. The pattern may also match
// the address with a prefix, with a routing key, with a ::QUEUE part, without RabbitMQ's /queues/, or
// under the spelling other. The first pattern that matches gives the address its destination.
func (p *Plan) selectBy(selector *routetable.Snapshot, a *Address, other string) bool {
	if a.Kind == survey.Temporary {
		return false
	}
	spellings := []string{a.Name}
	if a.Kind == survey.Exchange {
		spellings = append(spellings, a.Name+anyKey)
	}
	seen := p.seen.of(a.Name)
	for _, e := range slices.Concat(seen.Senders, seen.Receivers) {
		spellings = append(spellings, e.Way.Address)
	}
	for _, spelling := range slices.Compact(append(spellings, other, bareNameOf(a.Name))) {
		g, claim := selector.LookupLink(spelling, true)
		if spelling == "" || claim != routetable.ClaimLink {
			continue
		}
		if a.url == "" {
			m := g.Matches[0]
			withScheme := m.Hop.Scheme + "://" + strings.TrimPrefix(m.Result, m.Hop.Scheme+"://") // Hop.Text lacks the login.
			a.leadTo(survey.WithoutPath(withScheme), p.wholeOf(a, placeOf(m.Hop, a.Name)))
		}
		return true
	}
	return false
}

// add adds a selected address to the plan. begun is what the table records of its move, or nil.
func (p *Plan) add(a, begun *Address) {
	switch {
	case a.patterns == nil:
		p.refuse(fmt.Sprintf("no pattern can spell the address %q", a.Name), "leave it out of the move", a.Name)
	case len(a.Name) >= survey.MaxText:
		p.refuse(fmt.Sprintf("the survey has only the first %d bytes of the name", survey.MaxText),
			"leave it out of the move, and take the steps by hand", a.Name)
	case begun == nil:
		p.locate(a)
	case isSameQueue(begun.To, a.To):
		begun.transactions = a.transactions
		a = begun
	case begun.stage == sendersMoved && (!isSameQueue(begun.From, a.To) || a.Kind == survey.Topic):
		// A topic's subscribers would lose what their standbys have collected.
		p.refuse(fmt.Sprintf("the senders of %q have moved to %s, and its receivers have not", a.Name, begun.To.Hop),
			"finish that move first: "+moveCommand([]string{a.patterns[0]}, begun.routeAddress(a.patterns[0])), a.Name)
	default:
		p.locate(a)
		if a.stage == finished && begun.stage == checking {
			p.abandoned = append(p.abandoned, begun)
		}
	}
	if a.From.Hop != "" && a.stage != finished {
		p.askBroker(a)
	}
	if reason := p.whyLeftOut(a); reason != "" {
		p.LeftOut = append(p.LeftOut, Omission{a.Name, reason})
		return
	}
	p.Addresses = append(p.Addresses, a)
}

// locateNode finds the queue behind an address, and whether it is in the router's virtual host.
func (p *Plan) locateNode(a *Address) {
	a.brokerNode = p.resolveNode(a.From)
	hosts := p.seen.virtualHostsOf(a.Name, a.From.Hop, p.Features[a.From.Hop])
	a.isInOtherVirtualHost = slices.ContainsFunc(hosts, func(host string) bool { return host != "" })
}

// askBroker completes an address from its old broker's listing.
func (p *Plan) askBroker(a *Address) {
	p.locateNode(a)
	if a.stage != planned {
		return
	}
	switch q, kind := p.listingAt(a.From.Hop).queueOf(a.brokerNode), p.kindAt(a.From); {
	case q.IsStream:
		a.Kind = survey.Stream
	case a.brokerNode.isBound:
		a.Kind = survey.Queue
		a.capability = kind
		a.From.Address = a.brokerNode.queue
	case kind != "":
		a.Kind = kind
	case a.Kind == survey.Unknown && p.request.Kind != "":
		a.Kind = p.request.Kind
		a.hasGivenKind = true
	}
	p.keepAddressOfQueue(a)
}

// keepAddressOfQueue handles an Artemis queue QUEUE that belongs to an address ADDRESS with another
// name. It makes ADDRESS::QUEUE the destination, because Artemis drops messages that are sent to
// QUEUE alone.
func (p *Plan) keepAddressOfQueue(a *Address) {
	_, queue := survey.CutQueue(a.brokerNode.queue)
	if product := p.Features[a.To.Hop].Product; a.To.Address == queue && (product == survey.Artemis || product == "") {
		a.leadTo(survey.WithoutPath(a.url), survey.Place{Hop: a.To.Hop, Address: a.brokerNode.queue})
	}
}

const transientReason = "it is exclusive or auto-delete, and ends with its clients"

// whyLeftOut returns why an address does not move although a pattern matches it, or "".
func (p *Plan) whyLeftOut(a *Address) string {
	if a.stage != planned || a.From.Hop == "" || a.isInOtherVirtualHost {
		return ""
	}
	listed := p.listingAt(a.From.Hop)
	q := listed.queueOf(a.brokerNode)
	switch {
	case q.IsTransient:
		return transientReason
	case a.IsUnseen && q.Consumers > p.countSourcesAt(a.From.Hop, a.brokerNode):
		return "it has consumers that do not come through the router"
	case listed.isMissing[a.brokerNode.queue] && !a.IsUnseen && p.seen.linksAt(a.Name, a.From.Hop) == 0:
		return "the old broker no longer has it"
	}
	return ""
}

func (p *Plan) refuseUnmatched(pattern string) {
	if name, isLiteral := routepattern.LiteralOf(pattern); isLiteral {
		if _, claim := p.Table.LookupLink(name, true); claim == routetable.ClaimMessages {
			p.refuseMessageRoute(name)
			return
		}
	}
	remedy := "routectl survey lists the addresses that clients have used"
	if near := p.seen.Near(pattern); near != "" {
		remedy = fmt.Sprintf("clients use %q; routectl survey lists all addresses", near)
	}
	if len(p.request.Patterns) > 1 {
		remedy = "correct this pattern, or drop it; " + remedy
	}
	p.refuse(fmt.Sprintf("nothing matches %q", pattern), remedy)
}
