package move

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A retirement moves everything that remains at a broker at once, by pointing the homes at the new
// broker. Then it carries the stored messages over. Like a move it stores only routes and sources,
// so each poll makes a new plan. retire_plan.go finds what depends on the old broker,
// retire_queues.go finds its queues, retire_list.go reads the operator's list of queues,
// retire_run.go has the steps, and retire_tidy.go finds the routes that are no longer needed.

// The names of the obstacles that only a retirement has.
const (
	NoCarrier = "no-carrier"
	Topics    = "topics"
)

// RetireObstacleNames returns the names of the obstacles of a retirement that can be accepted.
func RetireObstacleNames() []string {
	return []string{NoCarrier, Topics, Unlisted, Bindings, Young, Full, Lacks, Outsiders, VirtualHost, Altered, NodeDown, Circle, Clustered}
}

// RetireRequest is what the operator has asked for. Request.URL is the new broker, and
// Request.Patterns is empty.
type RetireRequest struct {
	Request
	Old string

	List *QueueList // nil if the operator has given none
}

// Check returns an error unless the URLs name two brokers.
func (q RetireRequest) Check() error {
	var names []string
	for _, url := range []string{q.Old, q.URL} {
		hop, err := routetable.ParseHop(url)
		switch {
		case err != nil:
			return err
		case !strings.Contains(url, "://") || !hop.IsDialled() || hop.Name != "":
			return fmt.Errorf("%q: write a broker as amqp://HOST:PORT or amqps://HOST:PORT, without a queue", routetable.MaskUserinfo(url))
		}
		names = append(names, survey.HopName(hop))
	}
	if names[0] == names[1] {
		return fmt.Errorf("both URLs name %s: give the old broker, and then the new one", names[0])
	}
	_, err := q.compileLeave()
	return err
}

// Retirement is the plan to leave a broker. Addresses holds the addresses that clients still use
// there.
type Retirement struct {
	*Plan
	Old, New string     // the hops' names
	Homes    []string   // the homes that lead to Old
	Queues   []*Address // sorted by name
	Topics   []*Address // the topics with subscribers or subscriptions at Old

	asked RetireRequest
}

// NewRetirement finds what depends on the old broker. The request must have passed its Check.
func NewRetirement(q RetireRequest, facts Facts) *Retirement {
	x := &Retirement{Plan: newPlan(q.Request, facts), Old: hopNameOf(q.Old), New: hopNameOf(q.URL), asked: q}
	for _, home := range x.seen.Homes {
		if slices.ContainsFunc(linkRoutesOf(x.Table, homePattern(home)), x.leadsToOld) {
			x.Homes = append(x.Homes, home)
		}
	}
	x.findAddresses()
	x.findQueues()
	x.findTopics()
	return x
}

func homePattern(home string) string {
	pattern, _ := routetable.QuotePattern(home)
	return pattern
}

// leadsToOld reports whether a route of any mode names the old broker, with whatever login.
func (x *Retirement) leadsToOld(r *routetable.Route) bool {
	at, isDialled := pick.ParseEndpoint(survey.WithoutPath(r.Address))
	old, _ := pick.ParseEndpoint(x.Old)
	return isDialled && at.Endpoint == old.Endpoint
}

// note returns the note that marks the retirement's temporary routes.
func (x *Retirement) note() string { return retirePrefix + x.Old }

// newAddress returns an Address that moves from node at the old broker to name at the new broker.
func (x *Retirement) newAddress(name, node string, kind survey.Kind) *Address {
	a := &Address{Name: name, Kind: kind, From: survey.Place{Hop: x.Old, Address: node}, fixedNote: x.note()}
	a.patterns = patternsOf(x.Table, name, kind, x.seen.of(name).Keyless || len(x.seen.parts[name]) > 0)
	a.leadTo(survey.WithoutPath(x.asked.URL), survey.Place{Hop: x.New, Address: name})
	x.locateNode(a)
	return a
}

// findAddresses finds the addresses whose clients are at the old broker, or would return to it.
func (x *Retirement) findAddresses() {
	for _, u := range x.usersAt(x.Old).all {
		a := x.newAddress(u.name, u.name, u.kind)
		a.hasBindings = (u.hasSenders && u.kind == survey.Exchange) || x.needsBindings(x.Old, u)
		x.Addresses = append(x.Addresses, a)
	}
}

// findTopics finds the topics that have subscribers or subscriptions, according to the survey or
// the broker.
func (x *Retirement) findTopics() {
	names := map[string]bool{}
	for _, a := range x.Addresses {
		names[a.Name] = a.Kind == survey.Topic && x.seen.receiversOf(a).Links > 0
	}
	for name, seen := range x.seen.byName {
		isThere := func(s survey.Subscription) bool { return s.Hop == x.Old }
		names[name] = names[name] || (!x.Listings[x.Old].IsComplete && slices.ContainsFunc(seen.Subscriptions, isThere))
	}
	for _, q := range x.Listings[x.Old].Queues {
		isCarried := x.carriers()[survey.Place{Hop: x.Old, Address: qualify(q.Address, q.Name)}].Name != ""
		names[q.Address] = names[q.Address] || (q.IsSubscription && !q.IsTransient && !isCarried)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if names[name] {
			x.Topics = append(x.Topics, x.newAddress(name, name, survey.Topic))
		}
	}
	if x.Listings[x.Old].IsComplete { // The broker has listed the subscriptions, so the receivers are known.
		for _, a := range x.Addresses {
			a.hasBindings = a.hasBindings && !names[a.Name]
		}
	}
}

// Exchanges returns the exchanges, and the other addresses whose receivers only the old broker knows.
func (x *Retirement) Exchanges() []string {
	return namesOf(x.Addresses, func(a *Address) bool { return a.hasBindings })
}

// Questions returns what the facts of the plan lack.
func (x *Retirement) Questions() (q Questions) {
	for _, hop := range []string{x.Old, x.New} {
		if _, isKnown := x.Features[hop]; !isKnown {
			q.Features = append(q.Features, survey.Node{Hop: hop, IsNoted: hop == x.Old && !x.isOldInUse()})
		}
	}
	if !q.IsEmpty() || x.Features[x.Old].IsUnlisted {
		return q
	}
	if _, isKnown := x.Listings[x.Old]; !isKnown {
		nodes := []survey.Node{{Hop: x.Old}}
		for _, a := range x.Queues {
			nodes = append(nodes, a.Old())
		}
		return Questions{Listings: [][]survey.Node{nodes}}
	}
	q = x.questionsOfTargets(x.Queues)
	for _, a := range slices.Concat(x.Queues, x.Topics) {
		if node := x.countedNode(a); x.Backlogs[node.Name].Hop == "" {
			q.Backlogs = append(q.Backlogs, node)
		}
	}
	q.Files = x.Files == nil
	return q
}

// isOldInUse reports whether a route, a source or the survey uses the operator's name for the old
// broker.
func (x *Retirement) isOldInUse() bool {
	for r := range x.Table.Routes() {
		if x.leadsToOld(r) {
			return true
		}
	}
	return len(x.Addresses) > 0 || slices.ContainsFunc(x.Sources, func(s Source) bool { return s.Place().Hop == x.Old })
}

// Recount is like [Plan.Recount], for the retirement's queues. No recount is needed while clients
// of other protocols are present, because the router cannot count their consumers.
func (x *Retirement) Recount() (_ Facts, isNeeded bool) { return x.recount(x.comparedQueues()) }

func (x *Retirement) comparedQueues() []*Address {
	if x.hasOtherProtocols(x.Old) {
		return nil
	}
	return x.Queues
}

// Obstacles returns the reasons not to retire the broker, including accepted ones.
func (x *Retirement) Obstacles() []Obstacle {
	v := x.newReview()
	if x.Features[x.Old].IsUnlisted {
		v.addUnacceptable(fmt.Sprintf("the router knows no broker by the name %s, and may use it under another", x.Old),
			"write it as routectl list does, or list it under hops in the configuration")
		return v.result()
	}
	x.checkDependants(v)
	if x.checkThirdBrokers(v) { // The other checks would take a part of a broker for the whole.
		return v.result()
	}
	x.checkNodes(v)
	v.checkClustered(x.Old, x.New)
	v.checkMembers()
	if len(x.Homes) > 0 { // Otherwise no client can come, and waiting would show nothing.
		v.checkAge()
	}
	if f := x.Features[x.New]; f.IsUnreachable {
		v.addUnacceptable(f.Warning, "start it, or correct its URL")
	}
	if !x.Listings[x.Old].IsComplete && x.asked.List == nil {
		v.addAcceptable(Unlisted, fmt.Sprintf("%s cannot list its queues%s, so messages could stay in one that no client has used",
			x.Old, x.whyNoList(x.Old)), x.remedyForNoList())
	}
	if x.asked.List != nil {
		x.checkList(v, x.asked.List)
	}
	v.checkTargets()
	for _, a := range x.Addresses {
		v.checkUses(a)
		v.checkVirtualHosts(a)
	}
	if names := x.Exchanges(); len(names) > 0 {
		v.addAcceptable(Bindings, fmt.Sprintf("only %s knows who gets these messages", x.Old),
			fmt.Sprintf("make sure that %s has the same bindings", x.New), names...)
	}
	for _, a := range x.Topics {
		x.checkTopic(v, a)
	}
	for _, a := range x.Queues {
		x.checkQueue(v, a)
	}
	for _, a := range x.comparedQueues() {
		v.checkConsumers(a)
	}
	if old, to := x.Features[x.Old], x.Features[x.New]; x.hasOtherProtocols(x.Old) && !old.HasVirtualHostOf(to) {
		v.addAcceptable(Outsiders, fmt.Sprintf("clients of otherProtocols name their own virtual host, and would not reach that of %s", x.New),
			"give those applications the new virtual host")
	}
	return v.result()
}

func (x *Retirement) remedyForNoList() string {
	switch f := x.Features[x.Old]; {
	case f.IsUnreachable:
		return "start it, since it cannot be reached"
	case f.Product == survey.RabbitMQ:
		return "give --queues FILE with the output of " + shellword.Join("rabbitmqctl", "list_queues", "-p", f.VirtualHostName(), "name")
	case f.Product == survey.Artemis && f.HasUser:
		return remedyForList
	}
	return "give --queues FILE with their names, one on each line"
}

// checkDependants refuses the moves, routes and sources that a retirement would neither redirect
// nor delete.
func (x *Retirement) checkDependants(v *review) {
	if begun := readBegun(x.Table); len(begun) > 0 {
		v.addUnacceptable("a move is under way", "finish it, or take it back", slices.Collect(maps.Keys(begun))...)
	}
	for r := range x.Table.Routes() {
		isHome := r.Mode != routetable.ModeMessage && slices.ContainsFunc(x.Homes, func(home string) bool { return homePattern(home) == r.Pattern })
		switch file := x.Files[r.Pattern]; {
		case !x.leadsToOld(r):
		case !isHome:
			v.addUnacceptable(fmt.Sprintf("a route that is not a home's leads to %s", x.Old),
				"move the address, or replace or delete the route", r.Pattern)
		case file != "" && len(x.seen.Members) > 1:
			v.addUnacceptable(fmt.Sprintf("the home's route is in the table file %s, which no edit of the cluster changes", file),
				"remove it from the file, and add it with routectl", r.Pattern)
		}
	}
	for _, s := range x.Sources {
		if s.Place().Hop == x.Old && !(s.IsCarrier && s.IsStored) {
			v.addUnacceptable(fmt.Sprintf("the source %s pulls from %s", s.Name, x.Old), "delete it, or let it pull from the new broker")
		}
	}
}

func (x *Retirement) checkTopic(v *review, a *Address) {
	if !x.hasSubscribersLeft(a) {
		return
	}
	const saveMessages = "save their messages with the broker's own tools, such as artemis transfer or artemis data exp"
	var names []string
	for _, q := range x.listingAt(x.Old).byAddress[a.brokerNode.queue] {
		if q.IsSubscription && !q.IsTransient {
			names = append(names, strconv.Quote(qualify(q.Address, q.Name)))
		}
	}
	problem := fmt.Sprintf("subscribers or subscriptions are at %s, and cannot be carried", x.Old)
	remedy := "connect the subscribers through the router and run routectl move for the topic, or delete their subscriptions"
	if count := x.countOf(a); count != nil && *count > 0 {
		remedy = saveMessages + ", since they may be dead letters; or " + remedy
	}
	if _, isRouted := x.routeOf(a.Name); isRouted && x.seen.receiversOf(a).Links == 0 {
		problem = fmt.Sprintf("the topic has moved, and messages wait in its subscriptions at %s", x.Old)
		remedy = "let the subscribers fetch them from that broker directly; or " + saveMessages + ", and then delete the subscriptions there"
	}
	if len(names) > 0 {
		remedy += ": " + strings.Join(names[:min(len(names), 5)], ", ")
	}
	v.addAcceptable(Topics, problem, remedy, a.Name)
}

// hasSubscribersLeft reports whether a topic has anything at the old broker other than the empty
// subscriptions that remain from its move. Without a count, a subscription is considered empty if
// its subscriber has subscribed at another broker.
func (x *Retirement) hasSubscribersLeft(a *Address) bool {
	_, isRouted := x.routeOf(a.Name)
	hasLeft := isRouted || len(x.Homes) == 0 // An earlier run may have deleted its route.
	if !hasLeft || x.seen.receiversOf(a).Links > 0 {
		return true
	}
	if count := x.countOf(a); count != nil {
		return *count > 0
	}
	all := x.seen.of(a.Name).Subscriptions
	return slices.ContainsFunc(all, func(s survey.Subscription) bool {
		isTwin := func(t survey.Subscription) bool { return t.Hop != x.Old && t.Name == s.Name && t.Client == s.Client }
		return s.Hop == x.Old && !slices.ContainsFunc(all, isTwin)
	})
}

// Warnings returns what the operator should know.
func (x *Retirement) Warnings() []string {
	warnings := append(x.warnOfState(), x.unmatchedLeaves(x.Queues)...)
	warnings = append(warnings, x.warnOfDiverts(x.Listings[x.Old].Diverts, x.Old, x.New)...)
	for _, reason := range x.OtherUses() {
		warnings = append(warnings, "retire empties only this virtual host, and "+reason)
	}
	if f := x.Features[x.New]; f.Warning != "" && !f.IsUnreachable {
		warnings = append(warnings, f.Warning)
	}
	if len(x.Homes) > 0 && x.Features[x.Old].Product == survey.Classic {
		warnings = append(warnings, fmt.Sprintf("JMS clients keep Classic's prefixes, so the home gets the note %q: "+
			"a table file needs that note too, or their messages go to queues named queue://NAME", guard.PrefixesClause))
	}
	for _, home := range x.Homes {
		if file := x.Files[homePattern(home)]; file != "" {
			warnings = append(warnings, fmt.Sprintf("the home %s is in the table file %s: change it there afterwards", home, file))
		}
	}
	if len(x.Queues) == 0 {
		return warnings
	}
	losesConsumers := func(a *Address) bool { return a.Left == Left && x.seen.receiversOf(a).Consumers() > 0 }
	if names := namesOf(x.Queues, losesConsumers); len(names) > 0 {
		warnings = append(warnings, ListNames(names)+": its consumers follow the home at once, and will not empty the left queue: "+
			"to let them, move it first with routectl move --leave")
	}
	if slices.ContainsFunc(x.Queues, func(a *Address) bool { return a.IsCarried() && x.IsToBeCarried(a) }) {
		warnings = append(warnings, "order is not kept in a queue that is carried: its old messages arrive after newer ones; "+
			"routectl move keeps the order if the queue's receivers run until it is empty")
	}
	if !x.listingAt(x.Old).countsConsumers(x.Queues[0].brokerNode) {
		warnings = append(warnings, describeUncountedConsumers(x.Old))
	}
	return warnings
}

// CommandToGoOn returns the command line that resumes this retirement, with the given flags added.
func (x *Retirement) CommandToGoOn(flags ...string) string {
	return guard.Command(slices.Concat([]string{"retire", routetable.MaskUserinfo(x.asked.Old), routetable.MaskUserinfo(x.asked.URL)}, flags)...)
}
