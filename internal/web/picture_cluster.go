package web

import (
	"encoding/json"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// Each member knows only its own clients and hops. The picture of a cluster joins those of all members,
// and leaves out the connections between them, so that it shows what one router would.

const subjectPicture = "picture"

const (
	sentWithin   = time.Minute // how long after its last message an address stays in the picture
	maxSentNames = 200         // for each member
)

// picture is the view of a router or of a cluster, with what only a viewer may see.
type picture struct {
	view
	Members []pictureMember `json:"members"` // empty outside a cluster
	Sent    []sentName      `json:"sent"`

	// DrawnAs maps each name that gets no box of its own to the pattern that is drawn for it.
	DrawnAs map[string]string `json:"drawnAs"`

	// IsCut is set if a member's list of links or of sent names is full.
	IsCut bool `json:"isCut,omitempty"`

	memberHops []string // the addresses of the mesh's routes to the members that have answered
}

// pictureQuestion asks a member for its part.
type pictureQuestion struct {
	MaxAge time.Duration
	Focus  focus
}

type pictureMember struct {
	Name    string        `json:"name"`
	IsSelf  bool          `json:"isSelf,omitempty"`
	Absence admin.Absence `json:"absence,omitempty"`
}

// sentName is the address of a recent message.
type sentName struct {
	Name   string `json:"name"`
	Member string `json:"member,omitempty"`
	Target string `json:"target,omitempty"` // see admin.SeenAddress
}

// AnswerMembers lets the other members draw this router's clients, even if it has no HTTP listener.
func (t *Topology) AnswerMembers() {
	admin.AnswerMembers(t.Core, subjectPicture, func(q pictureQuestion) []byte {
		p := t.ownPicture(q.Focus)
		p.readRoutes(t)
		p.findUnreadRoutes(t.Node, p.Routes)
		p.Routes = slices.DeleteFunc(p.Routes, func(r routeView) bool { // The asker has these too.
			return r.Origin == routetable.OriginCluster || strings.HasPrefix(r.Origin, routetable.OriginMember)
		})
		text, _ := json.Marshal(p) // It holds nothing that fails to encode.
		return text
	})
}

// ownPicture returns this router's part of the picture, without routes.
func (t *Topology) ownPicture(f focus) *picture {
	self := admin.MemberName(t.Core)
	p := &picture{view: *t.viewOfClients(f), Members: []pictureMember{}, Sent: t.sentNames(self, f)}
	p.IsCut = len(p.AMQP) == maxShownLinks || len(p.Sent) >= maxSentNames
	hopNames := map[string]string{}
	connections := map[uint64]dataplane.Connection{}
	for _, c := range t.Node.Connections() {
		if c.Class == "hop" {
			hopNames[c.Hop] = c.Container
		}
		connections[c.ID] = c
	}
	for i := range p.AMQP {
		l := &p.AMQP[i]
		l.Member = self
		l.Route = l.route
		l.NodeID = connections[l.connection].NodeID
		l.Host, _, _ = net.SplitHostPort(connections[l.connection].Remote) // It is empty if there is none.
	}
	for i := range p.Peers {
		p.Peers[i].Member = self
	}
	for i := range p.Hops {
		p.Hops[i].PeerName = hopNames[p.Hops[i].Hop]
	}
	return p
}

func (t *Topology) sentNames(member string, f focus) []sentName {
	all := []sentName{}
	for _, seen := range admin.NodeOf(t.Core).Recent() {
		isName := !strings.HasPrefix(seen.Address, "$") && !strings.Contains(seen.Address+seen.Target, "://") // A URL may have a login.
		if isName && time.Since(seen.At) < sentWithin {
			all = append(all, sentName{Name: seen.Address, Member: member, Target: seen.Target})
		}
	}
	slices.SortFunc(all, func(a, b sentName) int { return strings.Compare(a.Name, b.Name) })
	kept := all[:min(len(all), maxSentNames)]
	for _, sent := range all[len(kept):] {
		if f.Addresses[sent.Name] {
			kept = append(kept, sent)
		}
	}
	return kept
}

// gatherPicture implements api.Picture. The console computes rates from the counters and the time of a
// picture, so all parts of one are read at the same moment, and are reused together. A picture that is
// cut may lack the links of a name, so the page of a name then gathers its own.
func (t *Topology) gatherPicture(name, pattern string) func() json.RawMessage {
	var maxAge time.Duration
	if admin.MemberName(t.Core) != "" {
		maxAge = admin.ConsolePause
	}
	figures := make(chan *admin.GatheredRoutes, 1) // A silent member delays the two questions only once.
	go func() { figures <- admin.GatherRoutes(t.Core, admin.Gathering{MaxAge: maxAge}) }()
	hasFocus := name != "" || pattern != ""
	var p *picture
	if !hasFocus || !t.wasCut.Load() {
		p = t.gathered.Get(maxAge, func() *picture { return t.joinMembers(focus{}) })
	}
	if hasFocus && (p == nil || p.IsCut) {
		p = t.joinMembers(t.focusOn(name, pattern))
	}
	t.wasCut.Store(p.IsCut)
	routes := <-figures
	return func() json.RawMessage {
		text, _ := json.Marshal(t.withRoutes(*p, routes, name, pattern)) // It holds nothing that fails to encode.
		return json.RawMessage(routetable.MaskSecrets(string(text)))
	}
}

// joinMembers returns the picture of the cluster. Its routes are those that only other members have.
func (t *Topology) joinMembers(f focus) *picture {
	p := t.ownPicture(f)
	self := admin.MemberName(t.Core)
	if self == "" {
		return p
	}
	p.Members = append(p.Members, pictureMember{Name: self, IsSelf: true})
	names := map[string]string{t.ID: self} // by node id
	for _, x := range admin.AskMembers[pictureQuestion, []byte](t.Core, subjectPicture, pictureQuestion{Focus: f}) {
		var other picture
		if x.Absence == "" && json.Unmarshal(x.Answer, &other) != nil {
			x.Absence = admin.AbsenceSilent
		}
		if x.Absence == "" {
			p.add(x.Member, &other)
		}
		p.Members = append(p.Members, pictureMember{Name: x.Member, Absence: x.Absence})
		names[x.NodeID] = x.Member
	}
	slices.SortFunc(p.Members, func(a, b pictureMember) int { return strings.Compare(a.Name, b.Name) })
	p.removeMemberLinks(names)
	return p
}

// add adds the part of another member.
func (p *picture) add(member string, other *picture) {
	p.IsCut = p.IsCut || other.IsCut
	p.AMQP = append(p.AMQP, other.AMQP...)
	p.Peers = append(p.Peers, other.Peers...)
	p.Components = append(p.Components, other.Components...)
	p.Links = append(p.Links, other.Links...)
	p.Unrouted = append(p.Unrouted, other.Unrouted...)
	p.Missed = append(p.Missed, other.Missed...)
	p.Sent = append(p.Sent, other.Sent...)
	p.Unread = sorted(append(p.Unread, other.Unread...))
	for _, r := range other.Routes {
		if routetable.Learned(r.Origin) {
			r.Member = member
		}
		p.Routes = append(p.Routes, r)
	}
	for _, hop := range other.Hops {
		p.addHop(hop)
	}
	for _, lost := range other.Lost {
		if i := slices.IndexFunc(p.Lost, func(x lostView) bool { return x.Address == lost.Address }); i >= 0 {
			p.Lost[i].Drops += lost.Drops
			p.Lost[i].LastDrop = max(p.Lost[i].LastDrop, lost.LastDrop)
		} else {
			p.Lost = append(p.Lost, lost)
		}
	}
}

// addHop keeps the most telling description of a hop: that of a fault, or else that of a connection.
func (p *picture) addHop(hop hopView) {
	i := slices.IndexFunc(p.Hops, func(h hopView) bool { return h.Hop == hop.Hop })
	if i < 0 {
		p.Hops = append(p.Hops, hop)
	} else if problem.HopState(hop.Health).IsError() || problem.HopState(p.Hops[i].Health) == problem.HopIdle {
		p.Hops[i] = hop
	}
}

// hasAnswered reports whether the picture has the clients of a member.
func (p *picture) hasAnswered(member string) bool {
	return slices.ContainsFunc(p.Members, func(m pictureMember) bool { return m.Name == member && m.Absence == "" })
}

// removeMemberLinks removes the connections between members, and the routes over them. One to a member that
// has not answered stands for its clients, so it stays, under the member's name.
func (p *picture) removeMemberLinks(names map[string]string) {
	for i, peer := range p.Peers {
		if name, isMember := names[peer.Name]; isMember && !p.hasAnswered(name) {
			p.Peers[i].Name = name
		}
	}
	for i, link := range p.Links {
		if name, isMember := names[link.Router]; isMember && !p.hasAnswered(name) {
			p.Links[i].Router = name
		}
	}
	p.Peers = slices.DeleteFunc(p.Peers, func(peer peerView) bool {
		if names[peer.Name] != "" {
			p.memberHops = append(p.memberHops, peer.Hop)
		}
		return names[peer.Name] != ""
	})
	p.AMQP = slices.DeleteFunc(p.AMQP, func(link linkView) bool { return p.hasAnswered(names[link.NodeID]) })
	p.Links = slices.DeleteFunc(p.Links, func(link events.LinkState) bool { return names[link.Router] != "" })
	p.Hops = slices.DeleteFunc(p.Hops, func(h hopView) bool { return strings.HasPrefix(h.Hop, routetable.OriginMember) })
}
