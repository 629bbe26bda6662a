package linkroute

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/linkroute/passthrough"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// ClientsAt returns the clients that have a connection to a hop, including clients of other
// protocols. It closes the clients that closing selects, but none while the hop is a home, because
// they would reconnect there. hop may also name a drain. The caller holds no lock.
func (r *Router) ClientsAt(hop string, closing survey.Closing, others *passthrough.Server) (all survey.Clients) {
	if r.isAHome(hop) {
		closing = survey.CloseNone
	}
	drain, _ := pick.ParseEndpoint(hop)
	isDrained := r.view().Drains[drain]
	isHop := func(name string) bool {
		if name == hop || !isDrained {
			return name == hop
		}
		at, _ := pick.ParseEndpoint(name)
		return at.Endpoint == drain.Endpoint
	}
	farewell := "the broker is being retired: connect again"
	if isDrained {
		farewell = "the broker is being drained: connect again"
	}
	r.eachClient(func(c *Client) {
		isThere := func(b *broker) bool { return isHop(b.Name) }
		if !slices.ContainsFunc(c.brokers, isThere) {
			return
		}
		reason := c.whyBound(isDrained, func(far *farEnd) bool {
			return isHop(far.destination.broker.Name) && (drain.Target == "" || drain.Target == far.address)
		})
		if reason == "" {
			all.Count++
		} else {
			holder := survey.Holder{Member: r.Name, Connection: c.host.ID()}
			all.AddBound(survey.BoundClient{Holder: holder, Client: clip(c.conn.Engine.Remote().ContainerID), Reason: reason})
		}
		isInUse := func(b *broker) bool { return isThere(b) && !b.isClosing }
		isSelected := closing == survey.CloseAll || (closing == survey.CloseBound && reason != "")
		if isSelected && slices.ContainsFunc(c.brokers, isInUse) {
			c.closeFor(newError(wire.CondConnectionForced, "%s", farewell))
		}
	})
	for _, c := range others.Connections() {
		if !isHop(c.Hop) || drain.Target != "" {
			continue
		}
		all.AddBound(survey.BoundClient{
			Holder: survey.Holder{Member: r.Name, Connection: c.ID},
			Client: c.Remote,
			Reason: "another protocol",
		})
		all.Relayed++
		if closing != survey.CloseNone {
			others.CloseConnection(c.ID)
		}
	}
	return all
}

func (r *Router) isAHome(hop string) bool {
	r.mu.Lock()
	homes := slices.Clone(r.homes)
	r.mu.Unlock()
	isThere := func(p pick.Place) bool { return survey.HopName(p.Hop) == hop }
	return slices.ContainsFunc(homes, func(home string) bool { return slices.ContainsFunc(r.view().LeadHome(home, "").Places, isThere) })
}

// whyBound describes what keeps the client's links at the far ends that isThere selects. It returns
// "" if there is nothing. A retirement gives subscriptions a standby, but a drain does not.
func (c *Client) whyBound(isDrained bool, isThere func(*farEnd) bool) string {
	var reasons []string
	for l := range c.allLinks() {
		switch {
		case l.far == nil || !l.staysAtBroker() || !isThere(l.far):
		case l.readsStream:
			reasons = append(reasons, "a stream")
		case l.isDynamic || c.temporary[l.address] != nil:
			reasons = append(reasons, "a temporary queue")
		case l.belongsToConnection():
			reasons = append(reasons, "a management link")
		case !isDrained || l.hasDueStandby():
		case l.isDurable():
			reasons = append(reasons, "a durable subscription")
		default:
			reasons = append(reasons, "a temporary queue")
		}
	}
	slices.Sort(reasons)
	return strings.Join(slices.Compact(reasons), ", ")
}
