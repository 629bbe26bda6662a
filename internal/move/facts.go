package move

import (
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// Planning does no I/O, and what it must ask a broker depends on earlier answers. So the caller makes
// a plan from the facts that it has, fetches what Plan.Questions lists, and plans again, until no
// question is left. A move of the queue orders from broker A to B takes these rounds:
//
//	1  Features   which products A and B are
//	2  Listings   A's queues
//	3  Targets, Backlogs, Files   B's queues, the messages in orders, and the file that has its route
//
// Each answer is stored under its question, so that it is not asked for again.

// Facts holds the inputs of a plan. [Plan.Questions] says which of them are still missing.
type Facts struct {
	Table   *routetable.Snapshot
	Survey  *survey.Report
	Sources []Source

	Member   string // the cluster member that routectl has reached; empty for a single router
	IsScoped bool   // the operator has an edit list, and may therefore not change sources

	IsStateless bool // the router has no state directory

	Features map[string]survey.Features // keyed by hop
	Listings map[string]survey.Listing  // keyed by hop
	// Targets holds the listings of the brokers that carriers would send to, keyed by hop.
	Targets  map[string]survey.Listing
	Backlogs map[string]survey.HopBacklog // the old broker's counts, by address name
	// Files maps a pattern to the table file that has its link route. It is nil until the router
	// has been asked.
	Files map[string]string

	Refusals map[survey.Trial]survey.Refusal // results of [Plan.Trials], once the check has begun

	verdicts map[string]verdict // the verdict on each queue, by address, once a retirement has begun
	// agreed holds the addresses for which the router and the broker have counted the same number
	// of consumers at least once.
	agreed map[string]bool
}

// Source is a source of the router.
type Source struct {
	Name, URL, To, Member, Capabilities string

	RunsAt string // the member that runs it, if the members have chosen among themselves

	IsCarrier bool
	IsStored  bool // an operator has added it, and may delete it

	IsRunning           bool   // the source is attached to its queue, and receives messages
	State               string // the router's name for the source's state, for display
	Trouble             string // why it does not run
	Received, Unsettled uint64
}

// Place returns the queue that the source reads.
func (s Source) Place() survey.Place {
	hop, err := routetable.ParseHop(s.URL)
	if err != nil {
		return survey.Place{}
	}
	return placeOf(hop, "")
}

// Questions lists the facts to fetch next. The answers may lead to further questions.
type Questions struct {
	Features []survey.Node   // one node for each hop
	Listings [][]survey.Node // one list of nodes for each hop
	Targets  []string        // hops
	Backlogs []survey.Node
	Files    bool

	// TargetQueues has the queues to ask for, at each of Targets that cannot list its own.
	TargetQueues map[string][]survey.Node
}

// IsEmpty reports whether the plan is complete.
func (q Questions) IsEmpty() bool {
	return len(q.Features)+len(q.Listings)+len(q.Targets)+len(q.Backlogs) == 0 && !q.Files
}

// Questions returns the first round of questions that the facts of the plan do not answer.
func (p *Plan) Questions() Questions {
	old, sample := p.nodesByHop()
	if nodes := p.missingFeatures(sample); len(nodes) > 0 {
		return Questions{Features: nodes}
	}
	if lists := p.missingListings(old); len(lists) > 0 {
		return Questions{Listings: lists}
	}
	q := p.questionsOfTargets(p.Addresses)
	for _, a := range p.moving() {
		if _, isKnown := p.Backlogs[a.Name]; !isKnown && a.HoldsMessages() && !p.Features[a.From.Hop].IsUnlisted {
			q.Backlogs = append(q.Backlogs, a.Old())
		}
	}
	q.Files = p.Files == nil && p.replacesRoutes()
	return q
}

// nodesByHop returns the nodes at each broker that the plan moves from or searches. sample has one
// node at each broker that it involves at all, by which the router can reach that broker.
func (p *Plan) nodesByHop() (old map[string][]survey.Node, sample map[string]survey.Node) {
	old = map[string][]survey.Node{}
	sample = map[string]survey.Node{}
	for _, hop := range p.searchedHops() {
		old[hop] = []survey.Node{{Hop: hop}}
		sample[hop] = old[hop][0]
	}
	linked := survey.LinkedHops(p.Table)
	for _, a := range p.moving() {
		node := a.Old()
		// Once a move has changed the routes, only its note may still name the old broker.
		node.IsNoted = a.HasBegun() && !linked[node.Hop]
		old[node.Hop] = append(old[node.Hop], node)
		sample[node.Hop] = node
		sample[a.To.Hop] = a.New()
	}
	return old, sample
}

func (p *Plan) missingFeatures(sample map[string]survey.Node) (nodes []survey.Node) {
	for _, hop := range slices.Sorted(maps.Keys(sample)) {
		if _, isKnown := p.Features[hop]; !isKnown {
			nodes = append(nodes, sample[hop])
		}
	}
	return nodes
}

func (p *Plan) missingListings(old map[string][]survey.Node) (lists [][]survey.Node) {
	for _, hop := range slices.Sorted(maps.Keys(old)) {
		if _, isKnown := p.Listings[hop]; !isKnown && !p.Features[hop].IsUnlisted {
			lists = append(lists, old[hop])
		}
	}
	return lists
}

// searchedHops returns the brokers that may have unseen queues which match a pattern.
func (p *Plan) searchedHops() (hops []string) {
	for _, pattern := range p.request.Patterns {
		for _, at := range p.placesOfUnseen(pattern) {
			if at.Hop != hopNameOf(p.request.URL) {
				hops = append(hops, at.Hop)
			}
		}
	}
	return hops
}

// Recount returns the facts for a new plan that counts consumers again. A consumer that attaches
// between the router's count and the broker's would otherwise look like one that bypasses the router.
// The facts have no listings, and the caller must give them a new survey.
//
// isNeeded is false if the router and the brokers have counted the same number of consumers for
// every address.
func (p *Plan) Recount() (_ Facts, isNeeded bool) { return p.recount(p.fresh()) }

func (p *Plan) recount(addresses []*Address) (_ Facts, isNeeded bool) {
	f := p.Facts
	f.Listings = map[string]survey.Listing{}
	f.agreed = map[string]bool{}
	for _, a := range addresses {
		_, differs := p.compareConsumers(a)
		f.agreed[a.Name] = !differs
		isNeeded = isNeeded || differs
	}
	return f, isNeeded
}
