package move

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// ReadQueueList returns the names in a text that has one on each line, or is the output of
// rabbitmqctl list_queues. Further columns are left out.
func ReadQueueList(text string) (names []string) {
	isHead := true
	for line := range strings.Lines(text) {
		name, _, _ := strings.Cut(line, "\t")
		name = strings.TrimSpace(name)
		switch {
		case name == "":
		case isHead && (strings.HasPrefix(name, "Timeout: ") || strings.HasPrefix(name, "Listing queues")):
		case isHead && name == "name":
			isHead = false
		default:
			isHead = false
			names = append(names, name)
		}
	}
	return names
}

// findQueues finds the queues of the carriers, of the survey, of the broker's list and of the operator's.
// The first of those gives a queue the name by which its messages are routed.
func (x *Retirement) findQueues() {
	isFound := map[string]bool{}
	add := func(name, node string, isNamed bool) {
		a := x.newAddress(name, node, survey.Queue)
		if isFound[a.site.queue] {
			return
		}
		isFound[a.site.queue] = true
		a.From.Address = a.site.queue
		if reason := x.whyNoQueue(a); reason == "" {
			x.Queues = append(x.Queues, a)
		} else if isNamed || reason == isTransient {
			x.LeftOut = append(x.LeftOut, Omission{name, reason})
		}
	}
	for _, s := range x.Sources {
		if at := s.Place(); s.IsCarrier && at.Hop == x.Old {
			add(s.To, at.Address, false)
		}
	}
	for _, seen := range x.seen.Addresses {
		if name, node := x.surveyedQueue(seen); node != "" {
			add(name, node, false)
		}
	}
	for _, q := range x.Listings[x.Old].Queues {
		if address := qualify(q.Address, q.Name); !q.IsSubscription && !q.IsTransient {
			add(x.nameOfListed(q), address, false)
		}
	}
	for _, name := range x.asked.Queues {
		name = withoutPrefix(name)
		if x.Features[x.Old].Product == survey.RabbitMQ && !strings.HasPrefix(name, "/queues/") {
			name = survey.RabbitMQAddress(name)
		}
		add(name, name, true)
	}
	slices.SortFunc(x.Queues, func(a, b *Address) int { return cmp.Compare(a.Name, b.Name) })
	for _, a := range x.Queues {
		x.planCarriage(a)
	}
}

// surveyedQueue returns the name and the node of an address that may be a queue at the old broker.
func (x *Retirement) surveyedQueue(seen *survey.Address) (name, node string) {
	e := survey.EndAt(slices.Concat(seen.Receivers, seen.Senders), x.Old)
	mayBeQueue := seen.Kind == survey.Queue || seen.Kind == survey.Stream || seen.Kind == survey.Unknown && len(seen.Subscriptions) == 0
	if e.Hop == "" || !mayBeQueue {
		return "", ""
	}
	node = cmp.Or(e.Node, seen.Address)
	if _, isRouted := x.routeOf(seen.Address); isRouted {
		return seen.Address, node
	}
	return x.siteOf(survey.Place{Hop: x.Old, Address: node}).queue, node
}

// nameOfListed returns the name of a listed queue alone if a route knows it so.
func (x *Retirement) nameOfListed(q survey.ListedQueue) string {
	if _, isRouted := x.routeOf(q.Name); isRouted {
		return q.Name
	}
	return qualify(q.Address, q.Name)
}

// whyNoQueue returns why the old broker has no lasting queue at an address, or "".
func (x *Retirement) whyNoQueue(a *Address) string {
	listed := x.listingAt(x.Old)
	q := listed.queueOf(a.site)
	_, isOfRabbitMQ := survey.RabbitMQQueue(a.site.queue)
	switch {
	case q.IsTransient:
		return isTransient
	case q.IsSubscription && x.carriers()[a.From].Name == "":
		return "it is a subscription of a topic"
	case q.Name != "":
		return ""
	case listed.IsComplete, listed.isMissing[a.site.queue]:
		return "the old broker does not have it"
	case !a.site.isPlain(), x.Features[x.Old].Product == survey.RabbitMQ && !isOfRabbitMQ:
		return "it does not name one queue"
	}
	return ""
}

// routeOf returns where a link route leads the senders of a name, unless that is the old broker.
func (x *Retirement) routeOf(name string) (_ pick.Place, isRouted bool) {
	lead := x.links.Lead(pick.Link{Address: name, Name: name, IsSender: true})
	if len(lead.Places) == 0 || lead.Places[0].Route.Fallback || x.leadsToOld(lead.Places[0].Route) {
		return pick.Place{}, false
	}
	return lead.Places[0], true
}

// planCarriage gives a queue its carriage, or the reason why it has none.
func (x *Retirement) planCarriage(a *Address) {
	c := carriage{from: a.From, to: a.To, name: a.Name, fromKind: survey.Queue, toKind: survey.Queue}
	if at, isRouted := x.routeOf(a.Name); isRouted {
		c.to = survey.PlaceOf(at)
		if survey.KindOfCapabilities(at.Route.Capabilities) == survey.Topic {
			c.toKind = survey.Topic
		}
	}
	q := x.listingAt(x.Old).queueOf(a.site)
	if q.IsSubscription {
		c.fromKind = survey.Topic
	}
	a.isInOtherVirtualHost = false // The queue is the one of the hop's own virtual host.
	a.NoCarrier = x.whyNoCarrier(a, []carriage{c})
	switch {
	case q.IsStream || x.seen.of(a.Name).Kind == survey.Stream:
		a.NoCarrier = "it is a stream"
	case a.patterns == nil:
		a.NoCarrier = "no pattern can spell its name"
	case a.NoCarrier == "":
		a.carriages = []carriage{c}
	}
}

// countedNode returns the node whose count is that of a queue or a topic. Artemis counts all queues of
// an address, unless it is asked for one.
func (x *Retirement) countedNode(a *Address) survey.Node {
	node := survey.Node{Name: string(a.Kind) + " " + a.From.Address, Hop: x.Old, Address: a.From.Address}
	if q := x.listingAt(x.Old).queueOf(a.site); a.Kind == survey.Queue && x.Listings[x.Old].IsComplete {
		node.Address = q.Address + survey.Qualifier + q.Name
	}
	return node
}

// BacklogOf returns what the old broker has said of one of Queues or Topics.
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
	return x.mayHaveMessages(a) || len(x.usersAt(x.Old).byName[a.site.names[0]]) > 0
}

// Trials returns the links that the hops' users must be able to attach.
func (x *Retirement) Trials() (trials []survey.Trial) {
	for _, a := range x.Queues {
		if a.IsCarried() && x.IsToBeCarried(a) {
			trials = append(trials, a.carriages[0].trials()...)
		}
	}
	return trials
}

func (x *Retirement) checkQueue(v *review, a *Address) {
	switch {
	case !x.IsToBeCarried(a):
	case a.NoCarrier != "":
		v.object(NoCarrier, "it cannot be carried: "+a.NoCarrier,
			"give both hops a user that may read and send there, and create the queue at the new broker; or empty it in another way", a.Name)
	case x.countOf(a) == nil && x.seen.of(a.Name).Uses&(survey.Delays|survey.ClassicDelays) != 0:
		v.object(NoCarrier, fmt.Sprintf("clients use delays, and %s gives no count, so scheduled messages could stay there", x.Old),
			"wait until the last of them is due", a.Name)
	}
}
