package move

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// The names of the obstacles that can be accepted.
const (
	Young            = "young"
	Full             = "full"
	AbsentSubscriber = "absent-subscriber"
	NoCount          = "no-count"
	NoReceiver       = "no-receiver"
	Lacks            = "lacks"
	Outsiders        = "outsiders"
	OtherProtocols   = "other-protocols"
	Bindings         = "bindings"
	VirtualHost      = "virtual-host"
	Merged           = "merged"
	WrongKind        = "kind"
	Altered          = "altered"
	Unlisted         = "unlisted"
	NodeDown         = "node-down"
	Circle           = "circle"
	Clustered        = "clustered"
)

// ObstacleNames returns the names of the obstacles of a move that can be accepted.
func ObstacleNames() []string {
	return []string{
		Young, Full, AbsentSubscriber, NoCount, NoReceiver, Lacks, Outsiders, OtherProtocols, Bindings, VirtualHost, Merged, WrongKind,
		Altered, Unlisted, NodeDown, Circle, Clustered,
	}
}

// Obstacle is a reason not to move.
type Obstacle struct {
	Name       string   `json:"name,omitempty"` // the name for --accept; empty if not forceable
	Addresses  []string `json:"addresses"`      // the addresses affected; empty means all
	Problem    string   `json:"problem"`
	Remedy     string   `json:"remedy"`
	Forceable  bool     `json:"forceable"`            // the obstacle has a name
	AcceptedBy string   `json:"acceptedBy,omitempty"` // the flag that has accepted the obstacle
}

func (p *Plan) refuse(problem, remedy string, addresses ...string) {
	p.obstacles = append(p.obstacles, Obstacle{Addresses: addresses, Problem: problem, Remedy: remedy})
}

// review collects the obstacles of a plan.
type review struct {
	*Plan
	found []Obstacle
	index map[string]int // indexes into found, keyed by problem and remedy
}

func (p *Plan) newReview() *review {
	v := &review{Plan: p, found: []Obstacle{}, index: map[string]int{}}
	for _, o := range p.obstacles {
		v.addUnacceptable(o.Problem, o.Remedy, o.Addresses...)
	}
	return v
}

// addAcceptable records an obstacle that the user can accept by its name. Addresses with the same
// obstacle share an entry.
func (v *review) addAcceptable(name, problem, remedy string, addresses ...string) {
	key := problem + remedy
	i, isKnown := v.index[key]
	if !isKnown {
		i = len(v.found)
		v.index[key] = i
		v.found = append(v.found, Obstacle{Name: name, Addresses: []string{}, Problem: problem, Remedy: remedy, Forceable: name != ""})
	}
	v.found[i].Addresses = append(v.found[i].Addresses, addresses...)
}

// addUnacceptable records an obstacle that cannot be accepted.
func (v *review) addUnacceptable(problem, remedy string, addresses ...string) {
	v.addAcceptable("", problem, remedy, addresses...)
}

// result returns the obstacles. Obstacles that cannot be accepted come first.
func (v *review) result() []Obstacle {
	for i := range v.found {
		o := &v.found[i]
		slices.Sort(o.Addresses)
		o.Addresses = slices.Compact(o.Addresses)
		switch {
		case slices.Contains(v.request.Accept, o.Name):
			o.AcceptedBy = "--accept " + o.Name
		case o.Forceable && v.request.Force:
			o.AcceptedBy = "--force"
		}
	}
	firm := slices.DeleteFunc(slices.Clone(v.found), func(o Obstacle) bool { return o.Forceable })
	return append(firm, slices.DeleteFunc(v.found, func(o Obstacle) bool { return !o.Forceable })...)
}

// Blocking returns the obstacles that are not accepted. --force accepts only obstacles whose names
// are in shown, because the operator has not seen the obstacles that the check finds later.
func Blocking(obstacles, shown []Obstacle) (blocking []Obstacle) {
	for _, o := range obstacles {
		if o.AcceptedBy == "--force" && !slices.ContainsFunc(shown, func(x Obstacle) bool { return x.Name == o.Name }) {
			o.AcceptedBy = ""
		}
		if o.AcceptedBy == "" {
			blocking = append(blocking, o)
		}
	}
	return blocking
}

// Obstacles returns the reasons not to move, including accepted ones.
func (p *Plan) Obstacles() []Obstacle {
	v := p.newReview()
	fresh := p.fresh()
	for _, a := range p.moving() {
		if p.Features[a.From.Hop].IsUnlisted {
			v.addUnacceptable(fmt.Sprintf("a route's note says that it comes from %s, which no route leads to", a.From.Hop),
				"list that broker under hops in the configuration, or delete the route", a.Name)
		}
		if a.Stays() {
			v.checkSubscribers(a)
		}
	}
	for _, a := range fresh {
		v.checkKind(a)
		v.checkUses(a)
		v.checkWildcards(a)
		v.checkVirtualHosts(a)
		v.checkBacklog(a)
		v.checkConsumers(a)
		v.checkReaders(a)
		v.checkNewQueues(a)
		v.checkMixedAddress(a)
		v.checkAltered(a, "name it with --leave, and let its consumers empty it")
		v.checkDescribed(a)
		v.checkCircle(a, "give --no-carry, or name it with --leave, and pause its senders if the old queue does not stay empty")
		v.checkClustered(a.From.Hop, a.To.Hop)
	}
	if len(fresh) > 0 || len(p.Addresses) == 0 {
		v.checkMembers()
		v.checkAge()
	}
	v.checkListings()
	v.checkTargets()
	v.checkTransactions()
	v.checkOutsiders(slices.DeleteFunc(slices.Clone(fresh), func(a *Address) bool { return a.Left == Delay }))
	v.checkNames()
	v.checkRoutes(fresh)
	return v.result()
}

func (v *review) checkMembers() {
	for _, name := range v.seen.Silent() {
		v.addUnacceptable(fmt.Sprintf("the member %q does not answer, so its clients are not known", name),
			"start it, or remove it from the cluster")
	}
}

// checkAge reports an obstacle if the survey may have missed clients, because it began too recently
// or has dropped addresses.
func (v *review) checkAge() {
	if age := v.seen.age(); age < v.request.Observed {
		v.addAcceptable(Young, fmt.Sprintf("the survey is %v old, and so younger than --observed %v", age.Round(time.Second), v.request.Observed),
			"wait until every application has been at work, or give a shorter --observed")
	}
	if v.seen.Dropped > 0 {
		v.addAcceptable(Full, fmt.Sprintf("the survey is full, and has dropped addresses: %d", v.seen.Dropped),
			"restart the routers, and move before the survey is full again")
	}
}

func (v *review) checkKind(a *Address) {
	switch a.Kind {
	case survey.Unknown:
		v.addUnacceptable("the kind is unknown: no client has said whether it is a queue or a topic",
			"give --kind queue or --kind topic, with a pattern for each kind", a.Name)
	case survey.Stream:
		v.addUnacceptable("a stream keeps its messages, and its readers' offsets mean nothing at another broker",
			"leave it out of the move; when its readers go to the new broker, reset their stored offsets, or they skip messages", a.Name)
	case survey.Queue:
		if a.hasGivenKind && len(v.seen.of(a.Name).Subscriptions) > 0 {
			v.addAcceptable(WrongKind, "it has durable subscribers, which would compete for the messages of a queue",
				"give --kind topic", a.Name)
		}
	case survey.Topic:
		v.checkSubscribers(a)
	}
	if a.hasBindings && !slices.Contains(v.request.Accept, Bindings) {
		v.addAcceptable(Bindings, fmt.Sprintf("only %s knows who gets its messages, and its senders cannot stay there: %s", a.From.Hop, v.whyCannotStay(a)),
			fmt.Sprintf("make sure that %s delivers them to the same receivers", a.To.Hop), a.Name)
	}
}

func (v *review) checkSubscribers(a *Address) {
	for _, subscriber := range slices.Concat(v.seen.absentSubscribers(a), v.unseenSubscribers(a)) {
		v.addAcceptable(AbsentSubscriber, fmt.Sprintf("the durable subscriber %s is not connected, and would miss messages", subscriber),
			"connect it, or have it unsubscribe", a.Name)
	}
}

// unseenSubscribers returns the durable subscriptions that have no subscriber, and that only the
// broker knows of. Artemis names a subscription CLIENT.NAME.
func (p *Plan) unseenSubscribers(a *Address) (absent []string) {
	for _, q := range p.listingAt(a.From.Hop).byAddress[a.brokerNode.queue] {
		isSeen := func(x survey.Subscription) bool {
			return x.Hop == a.From.Hop && !x.Attached && strings.HasPrefix(strings.TrimPrefix(q.Name, x.Client+"."), x.Name)
		}
		if q.IsSubscription && !q.IsTransient && q.Consumers == 0 && !slices.ContainsFunc(p.seen.of(a.Name).Subscriptions, isSeen) {
			absent = append(absent, strconv.Quote(q.Name))
		}
	}
	return absent
}

func (v *review) checkUses(a *Address) {
	lacking := v.Features[a.To.Hop].Missing(v.seen.of(a.Name).Needs(a.Kind), v.Features[a.From.Hop])
	describe := func(uses survey.Uses) string {
		return fmt.Sprintf("clients use %s, which %s lacks", strings.Join(uses.Names(), " and "), a.To.Hop)
	}
	const vital = survey.Transactions | survey.Selectors
	if uses := lacking & vital; uses != 0 {
		v.addUnacceptable(describe(uses),
			"their links cannot move there: change the applications and run routectl survey --forget, or choose another broker", a.Name)
	}
	if uses := lacking &^ vital; uses != 0 {
		v.addAcceptable(Lacks, describe(uses), "it would ignore them: change the applications, or choose another broker", a.Name)
	}
}

// checkWildcards reports an obstacle if the address has a multi-word wildcard that the new broker
// would read as a plain word.
func (v *review) checkWildcards(a *Address) {
	anyWords := map[survey.Product]string{survey.Artemis: "#", survey.Classic: ">"}
	old := anyWords[v.Features[a.From.Hop].Product]
	next := anyWords[v.Features[a.To.Hop].Product]
	if old != "" && next != "" && old != next && slices.Contains(strings.Split(a.To.Address, "."), old) {
		v.addAcceptable(Lacks, fmt.Sprintf("clients use the wildcard %q, which %s writes as %q", old, a.To.Hop, next),
			"their receivers would get nothing: change the applications, or that broker's wildcards", a.Name)
	}
}

func (v *review) checkVirtualHosts(a *Address) {
	hosts := v.seen.virtualHostsOf(a.Name, a.From.Hop, v.Features[a.From.Hop])
	to := v.Features[a.To.Hop]
	keepsThemApart := to.KeepsVirtualHost && (to.Product == survey.RabbitMQ || to.Product == "")
	switch {
	case len(hosts) > 1 && !keepsThemApart:
		v.addUnacceptable(fmt.Sprintf("it is used in several virtual hosts of %s, whose messages would mix at %s", a.From.Hop, a.To.Hop),
			"move to a hop with login: client and without forceVirtualHost", a.Name)
	case a.isInOtherVirtualHost:
		v.addAcceptable(VirtualHost, fmt.Sprintf("clients use it in the virtual host %q, where the router can neither count nor carry it", hosts[len(hosts)-1]),
			fmt.Sprintf("set that as the virtualHost of the hop %s", a.From.Hop), a.Name)
	}
}

// checkBacklog checks an address without a carrier, whose move depends on the broker's count.
func (v *review) checkBacklog(a *Address) {
	if !a.HoldsMessages() || a.IsCarried() || a.Left == Delay || a.isInOtherVirtualHost {
		return
	}
	backlog := v.Backlogs[a.Name]
	count := v.seen.countOf(a, backlog)
	switch {
	case v.isUndescribed(a): // That is the obstacle NodeDown.
	case count == nil:
		remedy := "give its hop a user that may read counts, or go by --quiet"
		if backlog.IsLate {
			remedy = "try again, or go by --quiet"
		} else if product := v.Features[a.From.Hop].Product; product == survey.Classic {
			remedy = "go by --quiet"
		}
		v.addAcceptable(NoCount, fmt.Sprintf("%s gives no count: %s", a.From.Hop, backlog.Reason), remedy, a.Name)
	case *count > 0 && !v.seen.hasReceivers(a, v.request.Quiet):
		remedy := "start a receiver, or fetch the messages with a source after the move"
		if a.Left != "" || a.lacksSpace {
			remedy = "start a receiver"
		}
		v.addAcceptable(NoReceiver, fmt.Sprintf("a backlog waits at %s, and no receiver is there", a.From.Hop), remedy, a.Name)
	}
}

// checkNewQueues refuses a queue that the new broker does not have. The standbys would not reveal
// that if no client is attached.
func (v *review) checkNewQueues(a *Address) {
	if a.Kind != survey.Queue {
		return
	}
	for _, c := range v.carrierSpecsOf(a) {
		v.checkNewAddress(a, c.to)
		if v.mayBeMistyped(a) && v.targetAt(c.to.Hop).isMissing[v.resolveNode(c.to).queue] {
			v.addUnacceptable(fmt.Sprintf("no such queue at %s, nor at %s", a.From.Hop, c.to.Hop),
				"correct the name; routectl survey lists the addresses that clients have used", a.Name)
			continue
		}
		if refusal := v.Refusals[c.trials()[1]]; refusal.IsMissing {
			v.addUnacceptable(fmt.Sprintf("%s refuses a link: %s", a.To.Hop, conditionIn(refusal.Reason)),
				"create the queue there, or leave it out of the move", a.Name)
		}
	}
}

// mayBeMistyped reports whether only the operator has named a queue, and its old broker lacks it.
func (p *Plan) mayBeMistyped(a *Address) bool {
	return a.IsUnseen && p.listingAt(a.From.Hop).isMissing[a.brokerNode.queue]
}

// checkMixedAddress refuses an Artemis address that is both a queue and a topic. The broker counts
// the messages of both together, and a route can ask the new broker for only one kind.
func (v *review) checkMixedAddress(a *Address) {
	queues := v.listingAt(a.From.Hop).byAddress[a.brokerNode.queue]
	isSubscription := func(q survey.ListedQueue) bool { return q.IsSubscription }
	if !a.IsUnseen && slices.ContainsFunc(queues, isLastingQueue) && slices.ContainsFunc(queues, isSubscription) {
		v.addUnacceptable(fmt.Sprintf("it has both an anycast queue and a subscription at %s, so its move could not end", a.From.Hop),
			"leave it out of the move, and let routectl retire move it; or remove one of the two", a.Name)
	}
}

// checkListings reports an obstacle if an Artemis should have listed its queues, and has not.
func (v *review) checkListings() {
	for _, hop := range slices.Sorted(maps.Keys(v.Listings)) {
		if f := v.Features[hop]; f.Product == survey.Artemis && f.HasUser && v.Listings[hop].Reason != "" {
			v.addAcceptable(Unlisted, fmt.Sprintf("%s cannot list its queues%s, so one could be missed, or be carried though that alters it",
				hop, v.whyNoList(hop)), remedyForList)
		}
	}
}

func (v *review) checkTransactions() {
	byName := map[string]*Address{}
	for _, a := range v.Addresses {
		if !a.Stays() {
			byName[a.Name] = a
		}
	}
	for _, a := range v.Addresses {
		for _, x := range a.transactions {
			if slices.ContainsFunc(endsOf(x, byName), func(e end) bool { return !e.hasMoved() }) {
				v.checkTransaction(x, byName)
			}
		}
	}
	if names := v.order.cycle(); names != nil {
		v.addUnacceptable("transactions form a cycle, so these receivers can move neither before nor after the senders",
			"move them with the home, by routectl retire", names...)
	}
}

func (v *review) checkTransaction(x survey.Transaction, byName map[string]*Address) {
	for _, name := range slices.Concat(x.Receives, x.Sends) {
		switch {
		case byName[name] != nil:
		case v.seen.of(name).Kind == survey.Temporary:
			v.addUnacceptable(x.String()+" would be rolled back: a temporary address stays at its broker",
				"move it with the home, by routectl retire; or have the application reply outside the transaction, and run routectl survey --forget")
		default:
			v.addUnacceptable(x.String()+" would be rolled back: it touches an address outside the move", "add that to the patterns", name)
		}
	}
}

// checkNames refuses to merge queues, as a URL with a fixed name would.
func (v *review) checkNames() {
	first := map[survey.Place]*Address{}
	for _, a := range v.Addresses {
		other := first[a.To]
		switch {
		case a.Stays():
		case other == nil:
			first[a.To] = a
		case a.stage == planned && (other.From.Hop != a.From.Hop || other.brokerNode.queue != a.brokerNode.queue):
			v.addAcceptable(Merged, "several addresses would become "+describePlace(a.To),
				"give only the host as URL, or use a capture such as $1", other.Name, a.Name)
		}
	}
}

// checkRoutes refuses routes that would outrank the move's own: routes that a cluster cannot
// delete, and routes whose pattern has a prefix, such as queue://orders.
func (v *review) checkRoutes(fresh []*Address) {
	for _, a := range fresh {
		if file := v.Files[a.patterns[0]]; file != "" && len(v.seen.Members) > 1 {
			v.addUnacceptable(fmt.Sprintf("its link route is in the table file %s, which no edit of the cluster changes", file),
				"remove it from the file, and add it with routectl", a.Name)
		}
		seen := v.seen.of(a.Name)
		for _, e := range slices.Concat(seen.Senders, seen.Receivers) {
			if g, _, matched := v.links.ClaimOf(e.Way.Link(true)); matched != e.Way.Name {
				prefix := strings.TrimSuffix(e.Way.Address, e.Way.Name)
				v.addUnacceptable(fmt.Sprintf("the route %q spells the prefix %s, and would outrank the routes of the move", g.Pattern, prefix),
					"write its pattern without the prefix", a.Name)
			}
		}
	}
}
