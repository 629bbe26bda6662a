package move

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Obstacle is a reason not to move.
type Obstacle struct {
	Addresses []string `json:"addresses"` // that it concerns; empty if it concerns all
	Problem   string   `json:"problem"`
	Remedy    string   `json:"remedy"`
	Forceable bool     `json:"forceable"` // Request.Force accepts it
}

// Answers is what the router and the brokers have said about a plan.
type Answers struct {
	Backlogs map[string]survey.HopBacklog // at the old broker, by the address's name
	Features map[string]survey.Features   // by hop

	// Files has the table file of each pattern that has a link route there. It is needed only if
	// Plan.ReplacesRoutes.
	Files map[string]string
}

func (p *Plan) refuse(problem, remedy string, names ...string) {
	p.obstacles = append(p.obstacles, Obstacle{Addresses: names, Problem: problem, Remedy: remedy})
}

// Warnings returns what the operator should know, and what does not stop the move.
func (p *Plan) Warnings(answers Answers) []string {
	warnings := []string{}
	for _, a := range p.Addresses {
		if a.stage == finished || a.From.Hop == "" {
			continue
		}
		if warning := answers.Features[a.To.Hop].Warning; warning != "" {
			warnings = append(warnings, warning)
		}
		if file := answers.Files[a.patterns[0]]; file != "" {
			warnings = append(warnings, fmt.Sprintf("the move replaces link routes of the table file %s: remove them there afterwards", file))
		}
	}
	warnings = append(warnings, p.warnOfQueuesLeft()...)
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// warnOfQueuesLeft warns if exchanges move without the queues beside them. That is no obstacle, since
// it is the first half of moving both, and the messages wait at the new broker.
func (p *Plan) warnOfQueuesLeft() (warnings []string) {
	losesExchange, isSelected := map[string]bool{}, map[string]bool{}
	for _, a := range p.Addresses {
		isSelected[a.Name] = true
		losesExchange[a.From.Hop] = losesExchange[a.From.Hop] || a.Kind == survey.Exchange && a.stage != finished
	}
	for _, seen := range p.seen.Addresses {
		for _, e := range seen.Receivers {
			if losesExchange[e.Hop] && e.Links > 0 && !isSelected[seen.Address] {
				const text = "exchanges leave %s, where receivers such as those of %q stay: a queue that is bound to one gets nothing more until you move it too"
				warnings, losesExchange[e.Hop] = append(warnings, fmt.Sprintf(text, e.Hop, seen.Address)), false
			}
		}
	}
	return warnings
}

// review is the search for obstacles.
type review struct {
	*Plan
	Answers
	found []Obstacle
	index map[string]int // of found, by problem and remedy
}

// add notes an obstacle. Addresses with the same one share an entry.
func (v *review) add(o Obstacle) {
	key := o.Problem + o.Remedy
	i, isKnown := v.index[key]
	if !isKnown {
		i, v.index[key] = len(v.found), len(v.found)
		v.found = append(v.found, Obstacle{Addresses: []string{}, Problem: o.Problem, Remedy: o.Remedy, Forceable: o.Forceable})
	}
	v.found[i].Addresses = append(v.found[i].Addresses, o.Addresses...)
}

func (v *review) refuse(problem, remedy string, names ...string) {
	v.add(Obstacle{Addresses: names, Problem: problem, Remedy: remedy})
}

func (v *review) warn(problem, remedy string, names ...string) {
	v.add(Obstacle{Addresses: names, Problem: problem, Remedy: remedy, Forceable: true})
}

// Obstacles returns what stands in the way, those that cannot be forced first. An address whose move
// has begun was reviewed then, and a router that has restarted since knows less of it.
func (p *Plan) Obstacles(answers Answers) []Obstacle {
	v := &review{Plan: p, Answers: answers, found: []Obstacle{}, index: map[string]int{}}
	for _, o := range p.obstacles {
		v.add(o)
	}
	var fresh []*Address
	for _, a := range p.Addresses {
		if a.stage == planned && a.From.Hop != "" {
			fresh = append(fresh, a)
			v.checkKind(a)
			v.checkUses(a)
			v.checkBacklog(a)
		}
	}
	if len(fresh) > 0 || len(p.Addresses) == 0 {
		v.checkSurvey()
	}
	v.checkTransactions()
	v.checkOutsiders(fresh)
	v.checkNames()
	v.checkRoutes(fresh)
	for i := range v.found {
		slices.Sort(v.found[i].Addresses)
		v.found[i].Addresses = slices.Compact(v.found[i].Addresses)
	}
	firm := slices.DeleteFunc(slices.Clone(v.found), func(o Obstacle) bool { return o.Forceable })
	return append(firm, slices.DeleteFunc(v.found, func(o Obstacle) bool { return !o.Forceable })...)
}

func (v *review) checkSurvey() {
	for _, m := range v.seen.Members {
		if !m.Answered {
			v.refuse(fmt.Sprintf("the member %q does not answer, so its clients are not known", m.Name),
				"start it, or remove it from the cluster")
		}
	}
	if age := v.seen.age(); age < v.request.Observed {
		v.warn(fmt.Sprintf("the survey is %v old, and so younger than --observed %v", age.Round(time.Second), v.request.Observed),
			"wait until every application has been at work, or give a shorter --observed")
	}
	if v.seen.Dropped > 0 {
		v.warn(fmt.Sprintf("the survey is full, and has dropped addresses: %d", v.seen.Dropped),
			"restart the routers, and move before the survey is full again")
	}
}

func (o observation) age() time.Duration { return o.At.Sub(o.Since) }

func (v *review) checkKind(a *Address) {
	switch a.Kind {
	case survey.Unknown:
		v.refuse("the kind is unknown: no client has said whether it is a queue or a topic",
			"give --kind queue or --kind topic, with a pattern for each kind", a.Name)
	case survey.Stream:
		v.refuse("a stream keeps its messages, and its readers' offsets mean nothing at another broker",
			"leave it out of the move", a.Name)
	case survey.Queue:
		if seen := v.seen.of(a.Name); seen.Kind == survey.Unknown && len(seen.Subscriptions) > 0 {
			v.warn("it has durable subscribers, which would compete for the messages of a queue", "give --kind topic", a.Name)
		}
	case survey.Topic:
		for _, x := range absentSubscriptions(a, v.seen.of(a.Name)) {
			v.warn(fmt.Sprintf("the durable subscriber %s is not connected, and would miss messages", describeSubscription(x)),
				"connect it, or have it unsubscribe", a.Name)
		}
	}
}

// absentSubscriptions returns the durable subscriptions at the old broker that have no subscriber.
func absentSubscriptions(a *Address, seen *survey.Address) (absent []survey.Subscription) {
	for _, x := range seen.Subscriptions {
		if x.Hop == a.From.Hop && !x.Attached {
			absent = append(absent, x)
		}
	}
	return absent
}

func describeSubscription(x survey.Subscription) string {
	if x.Client == "" {
		return fmt.Sprintf("%q", x.Name)
	}
	return fmt.Sprintf("%q of the client %q", x.Name, x.Client)
}

// checkUses leaves out what the old broker lacks too, since the applications do without that.
func (v *review) checkUses(a *Address) {
	lacking := v.seen.of(a.Name).Uses & v.Features[a.To.Hop].Lacks &^ v.Features[a.From.Hop].Lacks
	describe := func(uses survey.Uses) string {
		return fmt.Sprintf("clients use %s, which %s lacks", strings.Join(uses.Names(), " and "), a.To.Hop)
	}
	if uses := lacking & (survey.Transactions | survey.Selectors); uses != 0 {
		v.refuse(describe(uses), "their links cannot move there: change the applications, or choose another broker", a.Name)
	}
	if uses := lacking & (survey.Groups | survey.Delays); uses != 0 {
		v.warn(describe(uses), "it would ignore them: change the applications, or choose another broker", a.Name)
	}
}

func (v *review) checkBacklog(a *Address) {
	if !a.HoldsMessages() {
		return
	}
	seen, backlog := v.seen.of(a.Name), v.Backlogs[a.Name]
	count := countOf(a, seen, backlog)
	switch {
	case count == nil:
		v.warn(fmt.Sprintf("%s gives no count: %s", a.From.Hop, backlog.Reason),
			"give its hop a user that may read counts, or let --force go by --quiet", a.Name)
	case *count > 0 && !v.seen.hasReceivers(a, v.request.Quiet):
		v.warn(fmt.Sprintf("a backlog waits at %s, and no receiver is there", a.From.Hop),
			"start a receiver, or fetch the messages with a source after the move", a.Name)
	}
}

// countOf returns the backlog of an address at its old broker, or nil if that is not known. A broker
// may have deleted an idle queue. If links are attached to a missing one, the router's own login has
// looked in another place, such as another virtual host.
func countOf(a *Address, seen *survey.Address, backlog survey.HopBacklog) *uint64 {
	links := survey.EndAt(seen.Senders, a.From.Hop).Links + survey.EndAt(seen.Receivers, a.From.Hop).Links
	if backlog.IsMissing && links == 0 {
		return new(uint64(0))
	}
	return backlog.Backlog
}

// hasReceivers reports whether the old broker has a receiver, or lately had one at work. Some
// clients attach for each message.
func (o observation) hasReceivers(a *Address, lately time.Duration) bool {
	e := survey.EndAt(o.of(a.Name).Receivers, a.From.Hop)
	return e.Links > 0 || !a.hasReceiversAhead && e.LastMessage != nil && o.At.Sub(*e.LastMessage) < lately
}

func (v *review) checkTransactions() {
	byName := map[string]*Address{}
	for _, a := range v.Addresses {
		byName[a.Name] = a
	}
	for _, a := range v.Addresses {
		for _, x := range a.transactions {
			if slices.ContainsFunc(endsOf(x, byName), func(e end) bool { return !e.hasMoved() }) {
				v.checkTransaction(x, byName)
			}
		}
	}
	if names := v.order.cycle(); names != nil {
		v.refuse("transactions form a cycle, so these receivers can move neither before nor after the senders",
			"stop one of the applications, empty the queues, and take the steps by hand", names...)
	}
}

func (v *review) checkTransaction(x survey.Transaction, byName map[string]*Address) {
	for _, name := range slices.Concat(x.Receives, x.Sends) {
		switch {
		case byName[name] != nil:
		case v.seen.of(name).Kind == survey.Temporary:
			v.refuse(x.String()+" would be rolled back: a temporary address stays at its broker",
				"have the application reply outside the transaction, or stop it and move the home")
		default:
			v.refuse(x.String()+" would be rolled back: it touches an address outside the move", "add that to the patterns", name)
		}
	}
}

// checkOutsiders looks for clients that could go on filling an old queue, or reading from it.
func (v *review) checkOutsiders(fresh []*Address) {
	isLeft, hasQueues := map[string]bool{}, map[string]bool{} // by hop
	for _, a := range fresh {
		isLeft[a.From.Hop] = true
		hasQueues[a.From.Hop] = hasQueues[a.From.Hop] || a.Kind == survey.Queue
	}
	for hop, x := range v.seen.OtherProtocols {
		if isLeft[hop] && (x.Connections > 0 || v.seen.At.Sub(x.Last) < v.request.Observed) {
			v.warn(fmt.Sprintf("clients reach %s by otherProtocols, and will not follow", hop),
				"make sure that they use none of these addresses; routectl connections --class other-protocol lists those that are connected, and others count for --observed")
		}
	}
	for _, seen := range v.seen.Addresses {
		isSelected := func(a *Address) bool { return a.Name == seen.Address }
		if seen.Kind != survey.Exchange || slices.ContainsFunc(v.order.exchanges, isSelected) {
			continue
		}
		for _, e := range seen.Senders {
			if hasQueues[e.Hop] && !v.leadsAway(e) {
				v.warn(fmt.Sprintf("clients outside the move send to an exchange at %s, to which a queue of the move may be bound", e.Hop),
					"add the exchange to the patterns", seen.Address)
			}
		}
	}
}

// leadsAway reports whether the senders of an end have left its hop for good.
func (v *review) leadsAway(e survey.End) bool {
	isThere := func(p pick.Place) bool { return survey.HopName(p.Hop) == e.Hop }
	return e.Links == 0 && !slices.ContainsFunc(v.links.Lead(e.Way.Link(true)).Places, isThere)
}

// checkNames refuses to merge queues, as a URL with a fixed name would.
func (v *review) checkNames() {
	first := map[survey.Place]*Address{}
	for _, a := range v.Addresses {
		other := first[a.To]
		switch {
		case other == nil:
			first[a.To] = a
		case other.From != a.From && a.stage == planned:
			v.warn("several addresses would become "+describePlace(a.To),
				"give only the host as URL, or use a capture such as $1", other.Name, a.Name)
		}
	}
}

// checkRoutes looks for routes that would outrank the move's own: those that a cluster cannot delete,
// and those that spell a prefix, such as queue://orders.
func (v *review) checkRoutes(fresh []*Address) {
	for _, a := range fresh {
		if file := v.Files[a.patterns[0]]; file != "" && len(v.seen.Members) > 1 {
			v.refuse(fmt.Sprintf("its link route is in the table file %s, which no edit of the cluster changes", file),
				"remove it from the file, and add it with routectl", a.Name)
		}
		seen := v.seen.of(a.Name)
		for _, e := range slices.Concat(seen.Senders, seen.Receivers) {
			prefix := strings.TrimSuffix(e.Way.Address, e.Way.Name)
			if prefix == "" {
				continue
			}
			g, claim := v.table.LookupLinkAmong(e.Way.Address, true, func(pattern string) bool { return strings.HasPrefix(pattern, prefix) })
			if claim == routetable.ClaimLink || claim == routetable.ClaimMessages {
				v.refuse(fmt.Sprintf("the route %q spells the prefix %s, and would outrank the routes of the move", g.Pattern, prefix),
					"write its pattern without the prefix", a.Name)
			}
		}
	}
}
