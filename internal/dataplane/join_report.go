package dataplane

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// These are the classes of the peers of a join.
const (
	peerClassSite = "site"
	peerClassHub  = "hub"
)

// siteReport is what the list of peers says of a site, besides its connection.
type siteReport struct {
	key, name, nodeID string
	conn              *conn // nil while the site is lost
	since             time.Time
	names             int
}

func (x *siteSet) report() (all []siteReport) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range x.byProcess {
		patterns := map[string]bool{}
		for in := range s.subscriptions {
			patterns[in.Pattern] = true
		}
		r := siteReport{key: s.NodeID + "/" + s.Process, name: s.Name, nodeID: s.NodeID, since: wallTime(s.since), names: len(patterns)}
		if s.line != nil {
			r.conn = s.line.conn
		}
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b siteReport) int { return cmp.Or(strings.Compare(a.name, b.name), a.since.Compare(b.since)) })
	return all
}

// peerEntities lists the other routers among the connections, the lost sites, and a hub that is not
// connected.
func (n *Node) peerEntities() (list []admin.Entity) {
	sites := n.sites.report()
	byConnection := map[uint64]*siteReport{}
	for i, s := range sites {
		if s.conn != nil {
			byConnection[s.conn.id] = &sites[i]
		}
	}
	hub, isSite := n.Hub()
	isHubListed := false
	for _, c := range n.Connections() {
		if c.NodeID == "" {
			continue
		}
		e := admin.PeerEntity(strconv.FormatUint(c.ID, 10), c.Container, "router", c.Hop, "connected", c.Remote, c.NodeID, 0)
		if s := byConnection[c.ID]; s != nil {
			s.describe(e)
			e["user"] = c.User
			e["version"] = s.conn.peerVersion()
		} else if isSite && c.Hop == hub.Hop {
			describeHub(e, hub)
			isHubListed = true
		}
		list = append(list, e)
	}
	for _, s := range sites {
		if s.conn == nil {
			e := admin.PeerEntity(peerClassSite+"/"+s.key, s.name, peerClassSite, "", problem.StateLost, "", s.nodeID, 0)
			s.describe(e)
			list = append(list, e)
		}
	}
	if isSite && !isHubListed {
		e := admin.PeerEntity(peerClassHub, hub.Hop, peerClassHub, hub.Hop, "", "", "", 0)
		describeHub(e, hub)
		list = append(list, e)
	}
	return list
}

func (s *siteReport) describe(e admin.Entity) {
	e["class"] = peerClassSite
	e["since"] = s.since.UTC().Format(time.RFC3339)
	e["names"] = uint64(s.names)
}

func describeHub(e admin.Entity, hub HubState) {
	e["class"] = peerClassHub
	e["since"] = hub.Since.UTC().Format(time.RFC3339)
	switch {
	case hub.IsJoined:
		e["state"] = "connected"
	case !hub.IsAlone:
		e["state"] = string(problem.HopAway)
	case hub.Refusal != "":
		e["state"] = problem.StateRefused
	default:
		e["state"] = problem.StateAlone
	}
}

// peerVersion returns the release that the other end gives in its open frame. The caller holds no lock.
func (c *conn) peerVersion() string {
	c.transport.Lock()
	defer c.transport.Mutex().Unlock()
	value, _ := c.transport.Engine.Remote().Properties.Get("version")
	text, _ := value.(string)
	return label(text)
}

// LostSites returns what lets an operator remove a lost site from the list of peers.
func (n *Node) LostSites() admin.Awaiter { return lostSites{&n.sites} }

type lostSites struct{ *siteSet }

// Awaited lists no site, since peerEntities has them, and no acknowledged message waits for one.
func (lostSites) Awaited() []admin.AwaitedRouter { return nil }

// Forget removes the lost sites of a name. One that returns all the same is treated as after a
// crash of the hub.
func (x lostSites) Forget(name string) (discarded int, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	err = admin.ErrNotAwaited
	for _, s := range x.byProcess {
		if s.Name != name || s.line != nil {
			continue
		}
		x.forget(s)
		x.remembered = slices.DeleteFunc(x.remembered, func(other *site) bool { return other == s })
		x.node.log.Info("lost site forgotten", "site", name)
		err = nil
	}
	return 0, err
}
