package move

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// verdict records what a retirement decided about a queue before it closed any client. The decision
// is kept because a work queue without its consumers may look like a delay queue, and because a
// queue whose carrier is deleted may not be found again.
type verdict struct {
	name      string // the address by which the queue's messages are routed
	left      Leaving
	noCarrier string
}

// queuePresence says whether the old broker has a lasting queue at an address, or why it has none.
type queuePresence uint8

const (
	lastingQueue queuePresence = iota
	transientQueue
	subscriptionQueue
	missingQueue
	ambiguousQueue
)

// reason returns why such an address is left out. A lasting queue has no reason.
func (p queuePresence) reason() string {
	return [...]string{
		transientQueue:    transientReason,
		subscriptionQueue: "it is a subscription of a topic",
		missingQueue:      "the old broker does not have it",
		ambiguousQueue:    "it does not name one queue",
	}[p]
}

// namedBy says who has named a queue. A plan explains each omission of a queue that the operator has
// named.
type namedBy uint8

const (
	byRouter namedBy = iota
	byOperator
)

// findQueues collects the old broker's queues from the carriers, the run's first plan, the survey,
// the broker's list and the operator's list, in that order. The first of these that mentions a
// queue decides the name by which its messages are routed.
func (x *Retirement) findQueues() {
	isFound := map[string]bool{}
	add := func(name, node string, by namedBy) {
		a := x.newAddress(name, node, survey.Queue)
		if isFound[a.brokerNode.queue] {
			return
		}
		isFound[a.brokerNode.queue] = true
		a.From.Address = a.brokerNode.queue
		switch presence := x.queuePresenceAt(a); {
		case presence == lastingQueue:
			x.Queues = append(x.Queues, a)
		case presence == transientQueue, by == byOperator:
			x.LeftOut = append(x.LeftOut, Omission{name, presence.reason()})
		}
	}
	for _, s := range x.Sources {
		if at := s.Place(); s.IsCarrier && at.Hop == x.Old {
			add(s.To, at.Address, byRouter)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(x.verdicts)) {
		add(x.verdicts[node].name, node, byRouter)
	}
	for _, seen := range x.seen.Addresses {
		if name, node := x.surveyedQueue(seen); node != "" {
			add(name, node, byRouter)
		}
	}
	for _, q := range x.Listings[x.Old].Queues {
		if address := qualify(q.Address, q.Name); isLastingQueue(q) || q.IsOutgoing {
			add(x.nameOfListed(q), address, byRouter)
		}
	}
	if x.asked.List != nil {
		for _, q := range x.asked.List.Queues {
			address := x.addressOfNamed(q.Name)
			add(address, address, byOperator)
		}
	}
	slices.SortFunc(x.Queues, func(a, b *Address) int { return cmp.Compare(a.Name, b.Name) })
	for _, a := range x.Queues {
		x.planCarrier(a)
	}
}

// surveyedQueue returns the name and the node of an address that may be a queue at the old broker.
func (x *Retirement) surveyedQueue(seen *survey.Address) (name, node string) {
	e := survey.EndAt(slices.Concat(seen.Receivers, seen.Senders), x.Old)
	mayBeQueue := seen.Kind == survey.Queue || seen.Kind == survey.Stream || (seen.Kind == survey.Unknown && len(seen.Subscriptions) == 0)
	if e.Hop == "" || !mayBeQueue {
		return "", ""
	}
	node = cmp.Or(e.Node, seen.Address)
	if _, isRouted := x.routeOf(seen.Address); isRouted {
		return seen.Address, node
	}
	return x.resolveNode(survey.Place{Hop: x.Old, Address: node}).queue, node
}

// nameOfListed returns a listed queue's bare name if a route matches it, and otherwise
// ADDRESS::QUEUE.
func (x *Retirement) nameOfListed(q survey.ListedQueue) string {
	if _, isRouted := x.routeOf(q.Name); isRouted {
		return q.Name
	}
	return qualify(q.Address, q.Name)
}

func (x *Retirement) queuePresenceAt(a *Address) queuePresence {
	listed := x.listingAt(x.Old)
	q := listed.queueOf(a.brokerNode)
	_, isOfRabbitMQ := survey.RabbitMQQueue(a.brokerNode.queue)
	switch {
	case q.IsTransient && !q.IsOutgoing:
		return transientQueue
	case q.IsSubscription && x.carriers()[a.From].Name == "":
		return subscriptionQueue
	case q.Name != "":
		return lastingQueue
	case listed.IsComplete, listed.isMissing[a.brokerNode.queue]:
		return missingQueue
	case !a.brokerNode.isPlain(), x.Features[x.Old].Product == survey.RabbitMQ && !isOfRabbitMQ:
		return ambiguousQueue
	}
	return lastingQueue
}

// routeOf returns where a link route sends the senders of a name. isRouted is false if there is no
// such route, or if it is a fallback or leads to the old broker.
func (x *Retirement) routeOf(name string) (_ pick.Place, isRouted bool) {
	lead := x.links.Lead(pick.Link{Address: name, Name: name, IsSender: true})
	if len(lead.Places) == 0 || lead.Places[0].Route.Fallback || x.leadsToOld(lead.Places[0].Route) {
		return pick.Place{}, false
	}
	return lead.Places[0], true
}

// planCarrier plans a queue's carrier, or records why the queue gets none.
func (x *Retirement) planCarrier(a *Address) {
	c := carrierSpec{from: a.From, to: a.To, name: a.Name, fromKind: survey.Queue, toKind: survey.Queue}
	if at, isRouted := x.routeOf(a.Name); isRouted {
		c.to = survey.PlaceOf(at)
		if survey.KindOfCapabilities(at.Route.Capabilities) == survey.Topic {
			c.toKind = survey.Topic
		}
	}
	q := x.listingAt(x.Old).queueOf(a.brokerNode)
	if q.IsSubscription {
		c.fromKind = survey.Topic
	}
	// A retirement handles only the queue in the hop's own virtual host.
	a.isInOtherVirtualHost = false
	decided, isDecided := x.verdicts[a.From.Address]
	if decided.left != "" || (decided.noCarrier != "" && x.isUndescribed(a)) {
		a.Left = decided.left
		a.NoCarrier = decided.noCarrier
		return
	}
	if !isDecided {
		a.Left = x.whyLeft(a)
	}
	switch {
	case a.Left == Delay:
		return
	case q.IsOutgoing:
		a.leave("its messages are on their way to another node of the cluster")
	case x.isStream(a):
		a.NoCarrier = "it is a stream"
	case !isDecided && x.isUndescribed(a):
		a.leave(undescribedReason)
	case a.patterns == nil && a.Left == "":
		a.NoCarrier = "no pattern can spell its name"
	default:
		a.NoCarrier = x.whyNoCarrier(a, []carrierSpec{c})
	}
	if a.NoCarrier == "" && !isDecided && !x.hasCarrier(c) {
		x.judgeHarmOfQueue(a, c)
		x.judgeCircle(a, c)
	}
	if a.NoCarrier == "" {
		a.carrierSpecs = []carrierSpec{c}
	}
}

// judgeHarmOfQueue marks a queue as left if a new carrier would alter its messages, unless the
// operator has accepted that. The plan shows this obstacle only for a queue that is in use, so
// --force applies only to such a queue.
func (x *Retirement) judgeHarmOfQueue(a *Address, c carrierSpec) {
	harm := x.whyAltered(c)
	hasWork := x.hasMessagesOrConsumers(a, x.countOf(a)) || (harm != "" && x.IsToBeCarried(a))
	if harm == "" {
		harm = strings.Join(x.lossesAtRabbitMQ(a), "; and ")
	}
	if harm == "" {
		return
	}
	if hasWork {
		a.harm = harm
	}
	if !x.acceptsForQueue(Altered, hasWork) {
		a.leave(alteredReason)
	}
}

// judgeCircle is like judgeHarmOfQueue, for a carrier whose messages would come back.
func (x *Retirement) judgeCircle(a *Address, c carrierSpec) {
	circle := x.whyCircle(c)
	if circle == "" {
		return
	}
	hasWork := x.hasMessagesOrConsumers(a, x.countOf(a)) || x.IsToBeCarried(a)
	if hasWork {
		a.circle = circle
	}
	if !x.acceptsForQueue(Circle, hasWork) {
		a.leave(circleReason)
	}
}

// acceptsForQueue reports whether an obstacle is accepted by its name, or by --force in a first plan
// that shows it.
func (x *Retirement) acceptsForQueue(obstacle string, isShown bool) bool {
	isForced := x.request.Force && isShown && x.verdicts == nil
	return isForced || slices.Contains(x.request.Accept, obstacle)
}

// countedNode returns the node to ask for the count of a queue or a topic. Artemis counts all
// queues of an address, unless the node names one queue.
func (x *Retirement) countedNode(a *Address) survey.Node {
	node := survey.Node{Name: string(a.Kind) + " " + a.From.Address, Hop: x.Old, Address: a.From.Address}
	if q := x.listingAt(x.Old).queueOf(a.brokerNode); a.Kind == survey.Queue && x.Listings[x.Old].IsComplete {
		node.Address = q.Address + survey.Qualifier + q.Name
	}
	return node
}

// BacklogOf returns the old broker's count for an element of Queues or Topics.
func (x *Retirement) BacklogOf(a *Address) survey.HopBacklog {
	return x.Backlogs[x.countedNode(a).Name]
}

func (x *Retirement) countOf(a *Address) *uint64 {
	if x.BacklogOf(a).IsMissing {
		return new(uint64(0))
	}
	return x.BacklogOf(a).Backlog
}

// mayHaveMessages reports whether a queue has messages, or its count is not known.
func (x *Retirement) mayHaveMessages(a *Address) bool {
	count := x.countOf(a)
	return count == nil || *count > 0
}

// IsToBeCarried reports whether a queue may have messages when its clients have left.
func (x *Retirement) IsToBeCarried(a *Address) bool {
	return x.mayHaveMessages(a) || len(x.usersAt(x.Old).byName[a.brokerNode.names[0]]) > 0
}

// Trials returns the links that the hops' users must be able to attach.
func (x *Retirement) Trials() (trials []survey.Trial) {
	for _, a := range x.Queues {
		if a.IsCarried() && x.IsToBeCarried(a) {
			trials = append(trials, a.carrierSpecs[0].trials()...)
		}
	}
	return trials
}

func (x *Retirement) checkQueue(v *review, a *Address) {
	v.checkAltered(a, "move it first with routectl move --leave, while its consumers run; or name it with --leave here, and empty it with the broker's own tools")
	v.checkDescribed(a)
	v.checkCircle(a, "name it with --leave, after routectl move --no-carry has let its consumers empty it")
	if x.IsToBeCarried(a) && a.IsCarried() {
		v.checkNewAddress(a, a.carrierSpecs[0].to)
	}
	switch {
	case !x.IsToBeCarried(a):
	case a.Left != "":
		if x.countOf(a) == nil && a.harm == "" && !x.isUndescribed(a) {
			v.addAcceptable(NoCarrier, fmt.Sprintf("it is left, and %s gives no count, so the router cannot tell when it is empty", x.Old),
				"let it be carried, or make sure by the broker's own means that it is empty", a.Name)
		}
	case x.isStream(a):
		v.addAcceptable(NoCarrier, "it cannot be carried: "+a.NoCarrier,
			"let its readers finish it, and reset their stored offsets, or they skip messages at the new broker", a.Name)
	case a.NoCarrier != "":
		v.addAcceptable(NoCarrier, "it cannot be carried: "+a.NoCarrier,
			"give both hops a user that may read and send there, and create the queue at the new broker; or empty it in another way", a.Name)
	case x.countOf(a) == nil && x.seen.of(a.Name).Uses&(survey.Delays|survey.ClassicDelays) != 0:
		v.addAcceptable(NoCarrier, fmt.Sprintf("clients use delays, and %s gives no count, so scheduled messages could stay there", x.Old),
			"wait until the last of them is due", a.Name)
	}
}
