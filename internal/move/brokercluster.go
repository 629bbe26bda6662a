package move

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// A plan assumes that one hop is one broker: the hop shows all of the broker's messages, and shares
// none with another hop. This file finds the clusters and pairs for which that is false.

// checkThirdBrokers refuses a home whose clients could stay at a broker that is neither the old nor
// the new one. It reports whether there is such a home.
func (x *Retirement) checkThirdBrokers(v *review) (isRefused bool) {
	for _, home := range x.Homes {
		var others, quoted []string
		for _, r := range linkRoutesOf(x.Table, homePattern(home)) {
			if hop := hopNameOf(r.Address); !x.leadsToOld(r) && hop != x.New && !slices.Contains(others, hop) {
				others = append(others, hop)
				quoted = append(quoted, strconv.Quote(strings.Replace(hop, "***@", "", 1))) // A failover URL has no login.
			}
		}
		if len(others) == 0 {
			continue
		}
		hop := fmt.Sprintf("{url: %q, failover: [%s]}", x.Old, strings.Join(quoted, ", "))
		edit := guard.Command("replace-all", homePattern(home), x.Old, "--mode", "link")
		v.addUnacceptable(fmt.Sprintf("the home also leads to %s, where clients and messages would stay", strings.Join(others, " and ")),
			"take an independent broker out of the home, and retire it separately. Only nodes that share all queues can be made one hop: "+
				"extend the entry under hops to "+hop+", reload, and run: "+edit, home)
		isRefused = true
	}
	return isRefused
}

// isUndescribed reports whether RabbitMQ has failed to describe a queue. It may then be a stream or
// a delay queue, so it must get no carrier.
func (p *Plan) isUndescribed(a *Address) bool {
	return !a.isInOtherVirtualHost && p.listingAt(a.From.Hop).isUndescribed[a.brokerNode.queue]
}

const undescribedReason = "the old broker has failed to describe it"

func (v *review) checkDescribed(a *Address) {
	if v.isUndescribed(a) {
		v.addAcceptable(NodeDown, fmt.Sprintf("%s fails to describe it, so its node may be down%s", a.From.Hop, v.whyNoList(a.From.Hop)),
			"start every node of that broker; otherwise the queue gets no carrier, and its messages stay there", a.Name)
	}
}

// downNodes returns the addresses of an old RabbitMQ that do not answer. At other brokers, such an
// address may be the passive backup of a pair.
func (x *Retirement) downNodes() []string {
	if f := x.Features[x.Old]; f.Product == survey.RabbitMQ {
		return f.DownAddresses
	}
	return nil
}

func (x *Retirement) checkNodes(v *review) {
	if down := x.downNodes(); len(down) > 0 {
		v.addAcceptable(NodeDown, fmt.Sprintf("%s does not answer at %s, and rabbitmqctl omits the queues of a crashed node", x.Old, strings.Join(down, " and ")),
			"start every node, and then list the queues again; remove a node that has left the cluster from the hop")
	}
}

// isSameCluster reports whether an old and a new broker are nodes of one Artemis cluster.
func (p *Plan) isSameCluster(oldHop, newHop string) bool {
	isOfNew := func(id string) bool { return slices.Contains(p.Targets[newHop].ClusterNodes, id) }
	return slices.ContainsFunc(p.Listings[oldHop].ClusterNodes, isOfNew)
}

func (p *Plan) isClustered(oldHop string) bool { return len(p.Listings[oldHop].ClusterNodes) > 0 }

func (v *review) checkClustered(oldHop, newHop string) {
	if v.isClustered(oldHop) && !v.isSameCluster(oldHop, newHop) {
		v.addAcceptable(Clustered, fmt.Sprintf("%s is a node of an Artemis cluster, and counts only its own messages, so those at other nodes would stay", oldHop),
			"scale the cluster down to this node first, and accept this once the other nodes have handed their messages over")
	}
}

// whyCircle returns why the new broker would hand a new carrier's messages back, or "".
func (p *Plan) whyCircle(c carrierSpec) string {
	old := p.listingAt(c.from.Hop).queueAt(c.from.Address)
	next := p.targetAt(c.to.Hop).byName[old.Name]
	switch {
	case p.hasCarrier(c):
	case p.isSameCluster(c.from.Hop, c.to.Hop):
		return c.to.Hop + " is a node of the same Artemis cluster"
	case p.Targets[c.to.Hop].HasMirror:
		return c.to.Hop + " has a mirror, which may lead to " + c.from.Hop
	case p.mayBeOneQueue(c) && old.Leader == next.Leader && old.VirtualHost == next.VirtualHost:
		return fmt.Sprintf("both hops have it at the node %s, so it is the same queue of one RabbitMQ cluster", old.Leader)
	}
	return ""
}

// mayBeOneQueue reports whether a carrier connects two RabbitMQ queues of the same name.
func (p *Plan) mayBeOneQueue(c carrierSpec) bool {
	old := p.listingAt(c.from.Hop).queueAt(c.from.Address)
	return old.Leader != "" && p.Features[c.to.Hop].Product == survey.RabbitMQ && p.resolveNode(c.to).queue == old.Name
}

const circleReason = "its messages would come back"

func (v *review) checkCircle(a *Address, remedy string) {
	if a.circle != "" {
		v.addAcceptable(Circle, "carried messages would come back, in a circle: "+a.circle,
			remedy+"; accept this only if the brokers are in fact independent", a.Name)
	}
}

// OtherNodes returns why other nodes of the old broker may have messages after a retirement, or "".
func (x *Retirement) OtherNodes() string {
	switch {
	case x.isClustered(x.Old):
		return "only this node is empty, and the other nodes of its cluster may have messages"
	case len(x.downNodes()) > 0, slices.ContainsFunc(x.Queues, x.isUndescribed):
		return "a node that is down may have messages"
	}
	return ""
}
