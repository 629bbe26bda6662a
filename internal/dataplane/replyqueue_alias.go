package dataplane

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"uuid"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// A service may read its queue at the broker, and send everything through a router. So the name of a reply queue
// is an alias of its caller's address, at each router that the request has passed, and at their members. It is replaced
// before anything else looks at it, so it needs no route and no permission, and no wildcard copies the reply.
//
// Other members have no way to a caller at an earlier router. For them the name stands for $reply/<node id>/<name>,
// which leads to the member that has.
//
// The name of a caller's own queue at a source's broker is an alias too (reply_broker.go). Each member that has
// pulled a request of that caller announces one, and any of them will do.
//
// An alias outlasts its queue. A late reply then still reaches its caller, or is refused at once if that has left.

// maxRetiredAliases bounds the aliases whose queues have ended. Each is kept for at most pathLife.
const maxRetiredAliases = 10_000

// replyAliases maps the names of reply queues to their callers.
type replyAliases struct {
	node   *Node
	count  atomic.Int32
	byName sync.Map // Its values are of the type []replyAlias, oldest first, and immutable.

	mu      sync.Mutex     // guards retired and the changes of byName; a leaf lock
	retired []retiredAlias // oldest first
}

type replyAlias struct {
	caller string
	member string // the member that has the queue, or "" for this router
}

type retiredAlias struct {
	name string
	at   int64
}

// resolve returns the caller that an address stands for, or else the address.
func (x *replyAliases) resolve(address string) (_ string, isAlias bool) {
	if all := x.of(address); len(all) > 0 {
		a := all[0]
		if len(all) > 1 {
			a = all[max(slices.IndexFunc(all, x.isReachable), 0)]
		}
		if isBrokerCaller(a.caller) && x.node.hasOwnRoute(address) {
			return address, false
		}
		return a.caller, true
	}
	if x.node.isOwnReplyAddress(address) {
		for _, a := range x.of(address[len(replyPrefix)+nodeIDLen+1:]) {
			if a.member == "" {
				return a.caller, true
			}
		}
	}
	return address, false
}

// of returns the aliases of a name. It has at most one of each member.
func (x *replyAliases) of(name string) []replyAlias {
	value, _ := x.byName.Load(name)
	all, _ := value.([]replyAlias)
	return all
}

func (x *replyAliases) isReachable(a replyAlias) bool {
	return a.member == "" || x.node.replies.linkTo(a.caller) != nil
}

// resolveAlias lets a message for the name of a reply queue be routed by its caller's address.
func (l *inboundLink) resolveAlias(d *delivery) {
	if to, ok := d.routedTo(); ok {
		if caller, isAlias := l.conn.node.replyQueues.aliases.resolve(view(to)); isAlias {
			l.giveName(d, caller)
		}
	}
}

// add takes the name that the hop of c has given a new queue, and returns the number for hasSpread.
func (x *replyAliases) add(c *conn, name, caller string) (change uint64, err error) {
	switch {
	case name == "":
		return 0, errors.New("the answer has no address")
	case !c.mayChooseAlias(name):
		return 0, fmt.Errorf("the hop may not receive from %.100q, so that cannot be a reply's address", name)
	case x.isInUse(name) || x.of(name) != nil || !x.store(name, replyAlias{caller: caller}):
		return 0, fmt.Errorf("the address %.100q is in use at this router", name)
	}
	announced := caller
	if !x.node.isOwnReplyAddress(caller) {
		announced = replyPrefix + x.node.id + "/" + name
	}
	x.node.cluster.local.with(func(s *interestSet) { change = s.SetAlias(name, announced) })
	return change, nil
}

// mayChooseAlias reports whether a hop may take the messages for a name. It may if it could receive from that name
// anyway. Otherwise a route must name the hop, and the name must be of a form that brokers generate.
func (c *conn) mayChooseAlias(name string) bool {
	return c.account.Receive.Cover(name) || (isGeneratedName(name) && c.dialled.named.Load())
}

// isGeneratedName reports whether a name has a form that brokers, or their clients, give temporary queues.
func isGeneratedName(name string) bool {
	queue := strings.TrimPrefix(name, "/queues/") // RabbitMQ 4 writes a reply-to of AMQP 0-9-1 so.
	_, notUUID := uuid.Parse(queue)
	return notUUID == nil || strings.HasPrefix(queue, "spring.gen-") || survey.KindOfName(name) == survey.Temporary
}

// isInUse reports whether a name is reserved, or has a route of its own.
func (x *replyAliases) isInUse(name string) bool {
	if isReplyPattern(name) { // A Messenger that listens makes such names too.
		return x.node.replyQueues.mayHaveCaller(name)
	}
	groups := x.node.table.Snapshot().LookupInto(nil, name, nil)
	return name == managementAddress || slices.ContainsFunc(groups, func(g routetable.Group) bool { return g.Pattern == name })
}

// store adds an alias, unless its member has one of that name.
func (x *replyAliases) store(name string, a replyAlias) (isNew bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	all := x.of(name)
	if slices.ContainsFunc(all, func(old replyAlias) bool { return old.member == a.member }) {
		return false
	}
	x.byName.Store(name, append(slices.Clip(all), a))
	x.count.Add(1)
	return true
}

// delete removes a member's alias of a name.
func (x *replyAliases) delete(name, member string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	all := x.of(name)
	i := slices.IndexFunc(all, func(a replyAlias) bool { return a.member == member })
	if i < 0 {
		return
	}
	rest := slices.Concat(all[:i], all[i+1:])
	x.count.Add(-1)
	if len(rest) == 0 {
		x.byName.Delete(name)
	} else {
		x.byName.Store(name, rest)
	}
}

// remove deletes an alias of this router, also at the other members.
func (x *replyAliases) remove(name string) {
	x.delete(name, "")
	x.node.cluster.local.with(func(s *interestSet) { s.SetAlias(name, "") })
}

// hasSpread reports whether all members know an alias. Outside a cluster, its number is 0.
func (x *replyAliases) hasSpread(change uint64) (has bool) {
	x.node.cluster.local.with(func(s *interestSet) { has = s.HasSpread(change) })
	return has || change == 0
}

// retire notes that the queue of an alias has ended.
func (x *replyAliases) retire(name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.retired = append(x.retired, retiredAlias{name, now()})
}

// sweep removes the oldest retired aliases. The node's clock calls it.
func (x *replyAliases) sweep(at int64) {
	x.mu.Lock()
	old := 0
	for old < len(x.retired) && (len(x.retired)-old > maxRetiredAliases || at-x.retired[old].at >= int64(pathLife)) {
		old++
	}
	over := x.retired[:old]
	x.retired = x.retired[old:]
	x.mu.Unlock()
	for _, a := range over {
		x.remove(a.name)
	}
}

// learn applies a member's changes of its aliases.
func (x *replyAliases) learn(member string, callers map[string]string) {
	for name, caller := range callers {
		if caller == "" {
			x.delete(name, member)
		} else {
			x.store(name, replyAlias{caller, member})
		}
	}
}

// forget removes a member's aliases.
func (x *replyAliases) forget(member string) {
	for name := range x.byName.Range {
		x.delete(name.(string), member)
	}
}
