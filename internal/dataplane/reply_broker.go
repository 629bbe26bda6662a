package dataplane

import (
	"container/list"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/brokername"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// A caller at a broker names its temporary queue as the reply-to, and the service behind a source replies through the
// router. So a pulled request adds a path (reply_path.go) to that queue:
//
//	the alias   <name> stands for $reply/<node id>/broker/<hash of the name>   at all members
//	the route   that address --> amqp://<the source's broker>/<name>           at the source's member
//
// Like any reply address, it needs no entry in a send list, and no wildcard copies the reply. Only a name of a form that
// brokers generate gets a path. Any other may belong to a receiver that is restarting.

// brokerCallerInfix follows the node id in the address of a caller at a broker. The hash after it has the form of a node id.
const brokerCallerInfix = "/broker/"

// maxCallerName is the longest name of a temporary queue that gets a path, in bytes.
const maxCallerName = 1 << 10

func isBrokerCaller(address string) bool {
	if _, isReply := replyNode(bytesOf(address)); !isReply {
		return false
	}
	hash, ok := strings.CutPrefix(address[len(replyPrefix)+nodeIDLen:], brokerCallerInfix)
	return ok && isNodeID(hash)
}

// learnBrokerPath routes the replies to a pulled request to the source's broker. It is called when the request
// arrives, and again at each attempt to deliver it. The caller holds the lock.
func (s *source) learnBrokerPath(c *conn, replyTo []byte, isArrival bool) {
	at := c.clock()
	if p := c.replies.paths[string(replyTo)]; p != nil && !p.gone.Load() {
		p.noteRequest(at, isArrival)
		return
	}
	if s.config.Carry || !mayReturnTo(view(replyTo)) || s.node.hasOwnRoute(view(replyTo)) {
		return
	}
	name := string(replyTo)
	x := &s.node.replies
	x.mu.Lock()
	defer x.mu.Unlock()
	if p := x.callers[name]; p != nil { // Another connection has learned it.
		p.noteRequest(at, isArrival)
		c.replies.keepPath(p)
		return
	}
	address := replyPrefix + s.node.id + brokerCallerInfix + x.key(brokerCallerInfix + name)[:nodeIDLen]
	if !s.node.replyQueues.aliases.store(name, replyAlias{caller: address}) {
		return // It is one of this router's own reply queues.
	}
	if s.paths == nil {
		s.paths = list.New()
	}
	p := &replyPath{id: name, origin: fmt.Sprintf("link:%d/broker", s.node.nextID.Add(1)), siblings: s.paths}
	p.unanswered.Store(1)
	x.enlist(c, p, at)
	x.callers[name] = p
	s.node.cluster.local.announceAhead(name, address)
	c.editTable(admin.Subscribe{Origin: p.origin, Pattern: address, Address: survey.WithoutPath(s.config.URL) + "/" + name}, nil)
}

func (p *replyPath) noteRequest(at int64, isArrival bool) {
	p.usedAt.Store(at)
	if isArrival {
		p.unanswered.Add(1)
	}
}

// noteReply takes a reply that was sent to a caller's queue. Once that caller has all its replies, its path is the first
// that its source drops. Many callers of one request each would otherwise push out one that waits for a slow job.
func (x *replyRoutes) noteReply(name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if p := x.callers[name]; p != nil && p.unanswered.Load() > 0 && p.unanswered.Add(-1) == 0 {
		p.movedAt = p.usedAt.Load()
		p.siblings.MoveToBack(p.own)
	}
}

// mayReturnTo reports whether a reply-to names one temporary queue of a broker, and nothing else. A name with a dollar
// sign is a router's or a Messenger's.
func mayReturnTo(name string) bool {
	if name == "" || len(name) > maxCallerName || !isGeneratedName(name) {
		return false
	}
	isUnfit := func(r rune) bool { return r == '$' || r == utf8.RuneError || unicode.IsControl(r) }
	return brokername.IsPlain(name) && !strings.ContainsFunc(name, isUnfit)
}

// hasOwnRoute reports whether a name has a receiver or a required route, other than a default route or a fallback.
// That outranks a path to a broker, and so does a receiver that has left, since it may be restarting.
func (n *Node) hasOwnRoute(name string) bool {
	table := n.table.Snapshot()
	if _, hadReceiver := table.Emptied(name); hadReceiver {
		return true
	}
	var found [4]routetable.Group
	return slices.ContainsFunc(table.LookupInto(found[:0], name, nil), func(g routetable.Group) bool {
		return !g.Fallback && g.Pattern != "*" && slices.ContainsFunc(g.Matches, func(m routetable.Match) bool { return !m.Route.Optional })
	})
}

// forgetCaller removes the alias of a path to a broker. The caller holds x.mu.
func (x *replyRoutes) forgetCaller(name string) {
	delete(x.callers, name)
	x.node.replyQueues.aliases.remove(name)
}

// hasLostCaller reports whether the end of a link shows that a caller's queue takes no replies. A temporary queue never
// returns, so they do not wait for it (hop_malformed.go), which would hold up their service. The caller holds the lock.
func (q *sendQueue) hasLostCaller(end linkEnd) bool {
	isRefused := !end.hasCarried && q.mayRefuseTarget(end.why)
	isDeleted := end.why.Condition == wire.CondResourceDeleted
	return q.isForCaller.Load() && q.isOwnEnd(end.session) && (isRefused || isDeleted)
}

// announceAhead announces an alias, which the members then know before they get any later message of this router:
// see member_catchup.go.
func (x *localInterests) announceAhead(name, address string) {
	x.with(func(s *interestSet) {
		s.SkipID()
		s.SetAlias(name, address)
		x.nextID.Store(s.NextID())
	})
}

// mayAnswerAtBroker is mayUse for a message to a caller at a broker. The message must name nothing else that the broker
// could act on with the router's login. The caller holds the lock.
func (c *conn) mayAnswerAtBroker(d *delivery) bool {
	if !c.sendLimit().IsSet() {
		return true
	}
	to, _ := d.To()
	address, _ := c.node.replyQueues.aliases.resolve(view(to))
	isAllowed := address == "" || (allowsNameIn(c.account.Send, address) && c.sendLimit().CheckAddress(address) == nil)
	return isAllowed && d.readHead().IsPlain()
}
