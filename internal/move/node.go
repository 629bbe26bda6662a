package move

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// brokerNode is an address as its broker interprets it. Several spellings may resolve to the same node.
type brokerNode struct {
	names []string // the addresses that it names: several for a composite; may have wildcards
	queue string   // the canonical name of its queue, or of its address if it names no queue

	isQualified bool // the node is one of several queues of an address
	isBound     bool // only a queue is named, and only the broker knows the queue's address
}

// isPlain reports whether the node is a single queue or topic.
func (s brokerNode) isPlain() bool { return len(s.names) == 1 && !survey.HasWildcard(s.names[0]) }

// withoutPrefix removes the prefixes of ActiveMQ Classic.
func withoutPrefix(address string) string {
	return strings.TrimPrefix(strings.TrimPrefix(address, "queue://"), "topic://")
}

func (p *Plan) resolveNode(at survey.Place) (s brokerNode) {
	if p.Features[at.Hop].Product == survey.RabbitMQ || (strings.HasPrefix(at.Address, "/") && p.Features[at.Hop].Product == "") {
		s.queue = at.Address
		if path, isQueue := survey.RabbitMQQueue(at.Address); isQueue {
			s.queue = path
		}
		s.names = []string{s.queue}
		return s
	}
	listed := p.listingAt(at.Hop)
	for _, part := range listed.split(at.Address) {
		parent, queue := survey.CutQueue(withoutPrefix(part))
		if q, isQueue := listed.byName[parent]; isQueue && queue == "" && len(listed.byAddress[parent]) == 0 {
			parent = q.Address
			queue = q.Name
			s.isBound = true
		}
		s.names = append(s.names, parent)
		s.queue = qualify(parent, queue)
		s.isQualified = s.queue != parent
	}
	return s
}

// qualify returns the shortest name of a queue at Artemis.
func qualify(address, queue string) string {
	if queue == "" || queue == address {
		return address
	}
	return address + survey.Qualifier + queue
}

// listing is what a broker has listed, with indexes.
type listing struct {
	survey.Listing
	byName        map[string]survey.ListedQueue
	byAddress     map[string][]survey.ListedQueue
	isMissing     map[string]bool
	isUndescribed map[string]bool
}

// listingAt returns the indexed listing of a broker. The listing is empty if the broker has not
// been asked.
func (p *Plan) listingAt(hop string) *listing {
	if l := p.listed[hop]; l != nil {
		return l
	}
	p.listed[hop] = newListing(p.Listings[hop])
	return p.listed[hop]
}

// targetAt is listingAt for a broker to which messages are carried.
func (p *Plan) targetAt(hop string) *listing {
	if p.targets[hop] == nil {
		p.targets[hop] = newListing(p.Targets[hop])
	}
	return p.targets[hop]
}

func newListing(answer survey.Listing) *listing {
	l := &listing{
		Listing:       answer,
		byName:        map[string]survey.ListedQueue{},
		byAddress:     map[string][]survey.ListedQueue{},
		isMissing:     map[string]bool{},
		isUndescribed: map[string]bool{},
	}
	for _, q := range l.Queues {
		l.byName[q.Name] = q
		l.byAddress[q.Address] = append(l.byAddress[q.Address], q)
	}
	for _, address := range l.Missing {
		l.isMissing[address] = true
	}
	for _, address := range l.Undescribed {
		l.isUndescribed[address] = true
	}
	return l
}

// split returns the names in an address. As in ActiveMQ Classic, commas separate the names, and
// options follow a question mark. An address that the broker has listed as a whole is not split.
func (l *listing) split(address string) []string {
	whole, _ := survey.CutQueue(address)
	if l.byName[whole].Name != "" || len(l.byAddress[whole]) > 0 {
		return []string{address}
	}
	address, _, _ = strings.Cut(address, "?")
	return strings.Split(address, ",")
}

// queueOf returns the listed queue of a node, or the zero value.
func (l *listing) queueOf(s brokerNode) survey.ListedQueue { return l.queueAt(s.queue) }

// queueAt is like queueOf, for a canonical name such as brokerNode.queue.
func (l *listing) queueAt(address string) survey.ListedQueue {
	parent, name := survey.CutQueue(address)
	if q := l.byName[cmp.Or(name, parent)]; q.Address == parent {
		return q
	}
	return survey.ListedQueue{}
}

// divertsOf returns the diverts that apply to messages sent to an address. No divert applies to
// ADDRESS::QUEUE.
func (l *listing) divertsOf(address string) []survey.Divert {
	return slices.DeleteFunc(slices.Clone(l.Diverts), func(d survey.Divert) bool {
		return strings.Contains(address, survey.Qualifier) || !survey.Matches(d.Address, address)
	})
}

// lacksQueue reports whether a node is an Artemis address that has no queue of its own name.
func (l *listing) lacksQueue(s brokerNode) bool {
	exists := l.Kinds[s.queue] != "" || len(l.byAddress[s.queue]) > 0
	return l.IsComplete && exists && l.queueOf(s).Name == ""
}

// countsConsumers reports whether the broker has said how many consumers a node has.
func (l *listing) countsConsumers(s brokerNode) bool {
	return l.IsComplete || l.isMissing[s.queue] || l.queueOf(s).Name != ""
}

// kindAt returns the kind that the broker has reported for a place's address, or "".
func (p *Plan) kindAt(at survey.Place) survey.Kind {
	s := p.resolveNode(at)
	listed := p.listingAt(at.Hop)
	switch q := listed.queueOf(s); {
	case !s.isPlain():
	case s.isQualified && q.IsSubscription:
		return survey.Topic
	case s.isQualified && q.Name != "", !listed.IsComplete && q.Name != "":
		return survey.Queue
	}
	return listed.Kinds[s.names[0]]
}

// unseenQueuesAt returns the queues that a broker has listed and that no client has used. It omits
// subscriptions and transient queues.
func (p *Plan) unseenQueuesAt(hop string) (unseen []survey.ListedQueue) {
	if !p.Listings[hop].IsComplete {
		return nil
	}
	isUsed := map[string]bool{}
	for _, a := range p.seen.Addresses {
		for _, e := range slices.Concat(a.Senders, a.Receivers) {
			if e.Hop == hop {
				isUsed[p.resolveNode(survey.Place{Hop: hop, Address: cmp.Or(e.Node, a.Address)}).queue] = true
			}
		}
	}
	for _, q := range p.Listings[hop].Queues {
		if !q.IsSubscription && !q.IsTransient && !isUsed[qualify(q.Address, q.Name)] {
			unseen = append(unseen, q)
		}
	}
	return unseen
}
