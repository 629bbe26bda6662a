package dataplane

import (
	"errors"
	"fmt"
	"slices"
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
// An alias outlasts its queue. A late reply then still reaches its caller, or is refused at once if that has left.

// maxRetiredAliases bounds the aliases whose queues have ended. Each is kept for at most pathLife.
const maxRetiredAliases = 10_000

// replyAliases maps the names of reply queues to their callers.
type replyAliases struct {
	node   *Node
	count  atomic.Int32
	byName sync.Map // Its values are of the type replyAlias.

	mu      sync.Mutex     // guards retired; a leaf lock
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
	if a, ok := x.byName.Load(address); ok {
		return a.(replyAlias).caller, true
	}
	if x.node.isOwnReplyAddress(address) {
		name := address[len(replyPrefix)+nodeIDLen+1:]
		if a, ok := x.byName.Load(name); ok && a.(replyAlias).member == "" {
			return a.(replyAlias).caller, true
		}
	}
	return address, false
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
	case x.isInUse(name) || !x.store(name, replyAlias{caller: caller}):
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
	_, notUUID := uuid.Parse(name)
	isGenerated := notUUID == nil || survey.KindOfName(name) == survey.Temporary
	return c.account.Receive.Cover(name) || (isGenerated && c.dialled.named.Load())
}

// isInUse reports whether a name is reserved, or has a route of its own.
func (x *replyAliases) isInUse(name string) bool {
	if isReplyPattern(name) { // A Messenger that listens makes such names too.
		return x.node.replyQueues.mayHaveCaller(name)
	}
	groups := x.node.table.Snapshot().LookupInto(nil, name, nil)
	return name == managementAddress || slices.ContainsFunc(groups, func(g routetable.Group) bool { return g.Pattern == name })
}

func (x *replyAliases) store(name string, a replyAlias) (isNew bool) {
	_, exists := x.byName.LoadOrStore(name, a)
	if !exists {
		x.count.Add(1)
	}
	return !exists
}

func (x *replyAliases) delete(name any) {
	if _, existed := x.byName.LoadAndDelete(name); existed {
		x.count.Add(-1)
	}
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
		x.delete(a.name)
		x.node.cluster.local.with(func(s *interestSet) { s.SetAlias(a.name, "") })
	}
}

// learn applies a member's changes of its aliases.
func (x *replyAliases) learn(member string, callers map[string]string) {
	for name, caller := range callers {
		if caller == "" {
			x.delete(name)
		} else {
			x.store(name, replyAlias{caller, member})
		}
	}
}

// forget removes a member's aliases.
func (x *replyAliases) forget(member string) {
	for name, a := range x.byName.Range {
		if a.(replyAlias).member == member {
			x.delete(name)
		}
	}
}
