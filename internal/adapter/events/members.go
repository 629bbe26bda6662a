package events

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// Every member of a cluster gets every event, so that each can replay the whole window. They use
// the ordinary link, which between members is not limited to shareable or demanded types.
//
// Each member serves its own subscribers. All other routes are applied by only one member. That is
// the member which the event reached first or, for an event from outside the cluster, the member
// with the lowest id.

// members is the router's part in a cluster. Router.mu guards it.
type members struct {
	ids   []string // ids of the other members
	links []*conn  // links to the members that have sent their markers

	subscribed []typeKey // the types that this member's routes name, unless Router.hasNewTypes is set
}

// SetMembers sets the ids of the other members of the cluster.
func (r *Router) SetMembers(ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members.ids = ids
}

// isOfCluster reports whether an id belongs to this router or to another member of its cluster.
func (r *Router) isOfCluster(id string) bool {
	return id == r.options.ID || slices.Contains(r.members.ids, id)
}

// isRoutedElsewhere reports whether another member applies the routes to an event that came by a link.
func (r *Router) isRoutedElsewhere(origin string) bool {
	return r.isOfCluster(origin) || slices.ContainsFunc(r.members.ids, func(id string) bool { return id < r.options.ID })
}

// ownSubscribers is the dataplane.RouteFilter for an event that another member routes. Competing
// consumers are left out, because that member chooses among the consumers of the whole cluster.
type ownSubscribers struct{}

func (ownSubscribers) Follows(r *routetable.Route, hop *routetable.Hop) bool {
	switch hop.Scheme {
	case "event-conn", "replay", "event", "route":
		return true
	case "link":
		return strings.HasPrefix(r.Pattern, "event:") && r.Pick == routetable.PickAll
	}
	return false
}

// ServeMember serves the link to another member until the stream ends.
func (r *Router) ServeMember(s dataplane.MemberStream) error {
	c := r.newConn(&Account{}, s.Conn.RemoteAddr())
	c.link = &linkPart{dialled: s.Dial != nil, isMember: true}
	c.ws = websocket.New(s.Conn, nil, c.link.dialled, c.linkOptions())
	if !r.enter(c) {
		c.ws.End(closeGoingAway, errStopping.Error())
		return errStopping
	}
	defer r.exit(c)
	return c.serveLink()
}

var errStopping = errors.New("the router is shutting down")

// IsLinked reports whether the router has a link to the router with an id.
func (r *Router) IsLinked(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.conns[linkPrefix+keyOf(id)]
	return c != nil && c.link.isLive()
}

func (c *conn) isMember() bool { return c.link != nil && c.link.isMember }

// updateMemberLinks rebuilds r.members.links after a link has changed. The caller holds r.mu.
func (r *Router) updateMemberLinks() {
	r.members.links = slices.DeleteFunc(r.list(), func(c *conn) bool { return !c.isMember() || !c.link.isLive() })
}

// tellShareable sends a member the types that a component has declared shareable. The list precedes
// the events of those types, which that member may have to forward. The caller holds r.mu.
func (c *conn) tellShareable(types []string, d *dirty) {
	list, _ := json.Marshal(types)
	c.say(d, func(b []byte) []byte { return append(append(append(b, `{"op":"types","shareable":`...), list...), '}') })
}

func (r *Router) tellMembersShareable(types []string, d *dirty) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.members.links {
		c.tellShareable(types, d)
	}
}

func (c *conn) handleMemberTypes() error {
	var types []string
	if !c.isMember() || json.Unmarshal(c.frame.shareable, &types) != nil {
		return errors.New("types: expected a list, from a member of the cluster")
	}
	c.router.share(types)
	return nil
}

// addSubscribed adds the types that are wanted here but are not shareable. Only members are sent
// these types, so that their tables show where an event goes. The caller holds r.mu.
func (r *Router) addSubscribed(wanted routersByType) {
	hasNewTypes := r.hasNewTypes.Swap(false)
	s := r.table.Snapshot()
	if hasNewTypes {
		r.members.subscribed = subscribedTypes(s)
	}
	for _, key := range r.members.subscribed {
		if !r.shareable[key.typ] && r.isWanted(s, addressOf(key.typ, key.response)) {
			wanted[direction(key.response)][key.typ] = []string{r.options.ID}
		}
	}
}

// subscribedTypes returns the types that routes name, up to the number that a link may demand.
func subscribedTypes(s *routetable.Snapshot) []typeKey {
	types := map[typeKey]bool{}
	_, routes := s.Where(func(pattern, origin string) bool {
		return strings.HasPrefix(pattern, "event:") && !strings.HasPrefix(origin, "event:"+linkPrefix)
	})
	for route := range routes(0) {
		name, isLiteral := routepattern.LiteralOf(route.Pattern)
		typ, response, ok := parseName(strings.TrimPrefix(name, "event:"))
		if isLiteral && ok && len(types) < maxLinkTypes-maxShareable {
			types[typeKey{typ, response}] = true
		}
	}
	return slices.Collect(maps.Keys(types))
}

// sharedDemands returns the types that a link demands and that may leave the cluster. The caller holds r.mu.
func (c *conn) sharedDemands() routersByType {
	all := c.link.demands.wanted
	for dir := 0; c.isMember() && dir < directions; dir++ {
		all[dir] = maps.Clone(all[dir])
		maps.DeleteFunc(all[dir], func(typ string, _ []string) bool { return !c.router.shareable[typ] })
	}
	return all
}

// drainWait limits how long a stopping router spends sending its accepted events to the other
// members.
const drainWait = 2 * time.Second

// awaitSent waits until the connection has written its queue, or the deadline has passed.
func (c *conn) awaitSent(deadline time.Time) {
	for ; time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		c.mu.Lock()
		c.ws.Flush()
		isDone := c.over || c.out.empty()
		c.release()
		if isDone {
			return
		}
	}
}
