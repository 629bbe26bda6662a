package web

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/adapter/components"
	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh"
	"github.com/fingerpost/fingerpost/internal/adapter/relay"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/recent"
	"github.com/fingerpost/fingerpost/internal/cluster"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/internal/web/api"
	"github.com/fingerpost/fingerpost/internal/web/console"
	"github.com/fingerpost/fingerpost/routetable"
)

// Topology holds the parts of the router that the pages /topology and /health report on.
type Topology struct {
	Name, ID, Version string

	Table  *routetable.Table
	Node   *dataplane.Node
	Events *events.Router
	Relay  *relay.Broker // nil if there is no relay
	Mesh   *mesh.Mesh    // nil if there is no mesh
	Broker *components.Broker
	Core   *admin.Core // the source of problems; if nil, /health lists none
	Hidden bool        // /topology is not served

	gathered recent.Value[*picture] // see gatherPicture
	wasCut   atomic.Bool            // the latest picture has left clients out
}

// view is the response body of /topology.
type view struct {
	Router     routerView         `json:"router"`
	Components []events.Component `json:"components"`
	Connector  connector          `json:"connector"`
	Links      []events.LinkState `json:"links"`
	Unrouted   []events.Unrouted  `json:"unrouted"`
	Shared     []sharedType       `json:"shared"` // types with more than one handler
	// Unread names the destinations that do not read their messages: unhealthy or stalled
	// subscribers, hops that are down or stalled, and route addresses without a reader.
	Unread []string   `json:"unread"`
	AMQP   []linkView `json:"amqp"` // the links of clients
	// Peers lists the connections of the relay, of Rembus, and of gRPC components.
	Peers  []peerView   `json:"peers"`
	Hops   []hopView    `json:"hops"`   // the peers that routes name
	Missed []missedView `json:"missed"` // hops that did not get all events
	Lost   []lostView   `json:"unroutedAddresses"`
	// Routes lists at most maxShownRoutes routes. It omits the routes that components and client
	// links create.
	Routes   []routeView       `json:"routes"`
	Counters map[string]uint64 `json:"counters"`
}

type routerView struct {
	Name    string `json:"name"`
	ID      string `json:"id"`
	Version string `json:"version"`
	Time    string `json:"time"`
	Rows    int    `json:"rows"`
	Kept    int    `json:"eventsKept"`
	Bytes   int    `json:"eventBytes"`
}

// connector describes the connection to other routers, and the event types that cross it.
type connector struct {
	Connected bool     `json:"connected"`
	Requests  []string `json:"requests"`
	Responses []string `json:"responses"`
	Shareable []string `json:"shareable"`
}

type sharedType struct {
	Type      string   `json:"type"`
	Direction string   `json:"direction"`
	Handlers  []string `json:"handlers"`
}

type linkView struct {
	Link      string `json:"link"`
	Container string `json:"container"`
	Class     string `json:"class"`
	Address   string `json:"address"`
	Credit    uint32 `json:"credit"`
	InFlight  int    `json:"inFlight"`
	Messages  uint64 `json:"messages"`

	Outbound *events.Outbound `json:"outbound,omitempty"` // set only for a receiver

	// These fields describe where a passed link leads.
	State    string `json:"state,omitempty"`
	Hop      string `json:"hop,omitempty"`
	Remote   string `json:"remote,omitempty"`
	MovingTo string `json:"movingTo,omitempty"`
	Reason   string `json:"reason,omitempty"`

	// Failing is true for a receiver that refuses most copies.
	Failing bool   `json:"failing,omitempty"`
	origin  string // the origin of a receiver's route
	route   string // its address

	connection uint64

	admin.Standing // the standing of a receiver's route

	// Only the console's picture has these.
	Member string `json:"member,omitempty"`
	Route  string `json:"route,omitempty"`
	NodeID string `json:"nodeId,omitempty"` // set if the client is a router
	Host   string `json:"host,omitempty"`   // the host that the client connects from
}

type peerView struct {
	Hop       string `json:"hop"` // the name that routes use for the peer
	Class     string `json:"class"`
	Name      string `json:"name"`
	Remote    string `json:"remote,omitempty"`
	Connected bool   `json:"connected"`
	// Waiting counts the messages queued for the peer and the requests that it has not answered.
	Waiting int  `json:"waiting"`
	Slow    bool `json:"slow"`

	Member string `json:"member,omitempty"` // only the console's picture has it
}

type hopView struct {
	Hop    string `json:"hop"`
	State  string `json:"state"`
	Health string `json:"health"`
	// Reason says why the hop is unreachable or has failed, or why one of its links is refused or
	// blocked.
	Reason  string `json:"reason,omitempty"`
	Blocked bool   `json:"blocked"`
	Failing bool   `json:"failing"`
	Waiting int    `json:"waiting"`
	Copies  uint64 `json:"copies"`

	Outbound events.Outbound `json:"outbound"`

	PeerName string `json:"peerName,omitempty"` // the name that the hop gives; only the console's picture has it

	ownReason string // Reason without the hop's error
}

type missedView struct {
	Hop   string `json:"hop"`
	Count uint64 `json:"count"`
	Last  string `json:"last"`
}

type lostView struct {
	Address  string `json:"address"`
	State    string `json:"state"`
	Drops    uint64 `json:"drops"`
	LastDrop string `json:"lastDrop"`

	LacksReceiver bool `json:"lacksReceiver,omitempty"` // see dataplane.Lost
}

// These constants limit how many entries one response lists.
const (
	maxShownLinks  = 500
	maxShownRoutes = 300
)

// view collects the current state of the router for /topology.
func (t *Topology) view() *view {
	v := t.viewOfClients(focus{})
	v.readRoutes(t)
	v.findShared()
	v.findUnreadRoutes(t.Node, v.Routes)
	return v
}

// viewOfClients returns a view without the routes, and without what follows from them.
func (t *Topology) viewOfClients(f focus) *view {
	v := &view{
		Components: t.Events.Components(), Links: t.Events.Links(), Unrouted: t.Events.Unrouted(),
		Shared: []sharedType{}, Unread: []string{}, AMQP: []linkView{}, Peers: []peerView{}, Hops: []hopView{}, Missed: t.missed(), Lost: []lostView{}, Routes: []routeView{},
		Counters: t.Node.Counters(),
	}
	kept, bytes := t.Events.Window()
	v.Router = routerView{t.Name, t.ID, t.Version, stampOf(time.Now()), t.Table.Snapshot().Len(), kept, bytes}
	v.Connector = connector{len(v.Links) > 0, []string{}, []string{}, t.Events.Shareable()}
	for _, l := range v.Links {
		v.Connector.Requests = append(v.Connector.Requests, l.Requests...)
		v.Connector.Responses = append(v.Connector.Responses, l.Responses...)
	}
	v.Connector.Requests = sorted(v.Connector.Requests)
	v.Connector.Responses = sorted(v.Connector.Responses)
	if v.Connector.Shareable == nil {
		v.Connector.Shareable = []string{}
	}
	v.readNode(t, f)
	v.readPeers(t)
	v.readReceivers(t)
	v.findUnread()
	return v
}

func sorted(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}

func stampOf(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

func linkName(l *dataplane.Link) string { return strconv.FormatUint(l.Connection, 10) + "/" + l.Name }

// outbound converts the backlog of a hop or a receiver to the form that is reported for components.
func (t *Topology) outbound(b dataplane.Backlog, sent uint64) events.Outbound {
	o := events.Outbound{Depth: b.Depth, Bytes: b.Bytes, Slow: b.Slow, Sent: sent}
	if b.Stalled >= t.Events.Stall() {
		seconds := b.Stalled.Seconds()
		o.StalledSeconds = &seconds
	}
	return o
}

func (t *Topology) missed() []missedView {
	all := []missedView{}
	for _, x := range t.Node.Missed() {
		all = append(all, missedView{x.Hop, x.Count, stampOf(x.Last)})
	}
	return all
}

// stuckFor returns how long a link's messages have not moved on, or zero.
func stuckFor(l *dataplane.Link) time.Duration {
	return max(l.AwaitsRoute, l.Silent, l.Stalled, l.Paused, l.Unanswered)
}

func (v *view) readNode(t *Topology, f focus) {
	n := t.Node
	links := n.Links()
	if len(links) > maxShownLinks {
		slices.SortStableFunc(links, func(a, b dataplane.Link) int {
			return cmp.Or(cmp.Compare(stuckFor(&b), stuckFor(&a)), cmp.Compare(b.Messages, a.Messages))
		})
		links = f.linksFirst(t.Table.Snapshot(), links)
	}
	for _, l := range links {
		isInternal := l.Class == problem.LinkHop || l.Class == problem.LinkManagement || strings.HasPrefix(l.Address, "$")
		if isInternal || len(v.AMQP) == maxShownLinks {
			continue
		}
		x := linkView{
			Link: linkName(&l), Container: l.Container, Class: l.Class, Address: routetable.MaskUserinfo(l.Address),
			Credit: l.Credit, InFlight: l.InFlight, Messages: l.Messages,
			State: l.State, Hop: l.Hop, Remote: l.Remote, MovingTo: l.MovingTo, Reason: l.Reason, origin: l.Origin, connection: l.Connection,
		}
		if l.Class == problem.LinkReceiver {
			o := t.outbound(l.Backlog, l.Messages)
			x.Outbound = &o
		}
		v.AMQP = append(v.AMQP, x)
	}
	for _, h := range n.Hops() {
		o := t.outbound(h.Backlog, h.Copies)
		health := dataplane.HealthOf(&h)
		// A failed hop is not reported, because no route needs it any more.
		o.Failed = health.IsDown() && health != problem.HopFailed
		v.Hops = append(v.Hops, hopView{
			Hop: h.Hop, State: h.State, Health: string(health), Reason: h.Reason, Blocked: h.Blocked, Failing: h.Failing,
			Waiting: h.Waiting, Copies: h.Copies, Outbound: o, ownReason: dataplane.FindingOf(&h).Reason,
		})
	}
	for _, x := range n.Unrouted() {
		v.Lost = append(v.Lost, lostView{routetable.MaskUserinfo(x.Address), strings.ToUpper(x.Reason), x.Count, stampOf(x.Last), x.LacksReceiver})
	}
}

func (v *view) readPeers(t *Topology) {
	add := func(hop, class, name, remote string, connected bool, waiting int) {
		v.Peers = append(v.Peers, peerView{
			Hop: hop, Class: class, Name: name, Remote: remote, Connected: connected, Waiting: waiting, Slow: waiting >= dataplane.DefaultSoftQueue,
		})
	}
	if t.Relay != nil {
		all := t.Relay.Connections()
		for _, c := range all[:min(len(all), maxShownLinks)] {
			add("relay-conn:"+c.Name, "relay", c.Domain, c.Remote, true, c.Waiting)
		}
	}
	if t.Mesh != nil {
		for _, p := range t.Mesh.Peers(maxShownLinks) {
			class := "rembus"
			if p.Router {
				class = "rembus-router"
			}
			add(p.Hop, class, p.Name, p.Remote, p.Connected, p.Waiting+p.Asked)
		}
	}
	if t.Broker != nil {
		for _, s := range t.Broker.Streams(maxShownLinks) {
			add(s.Hop, "grpc", s.Name, s.Remote, true, s.Waiting)
		}
	}
}

// findShared lists the event types that have more than one handler. A handler is a component, an
// AMQP receiver or a configured route.
func (v *view) findShared() {
	handlers := map[[2]string][]string{}
	for i := range v.Components {
		c := &v.Components[i]
		for _, t := range c.Requests {
			handlers[[2]string{t, "request"}] = append(handlers[[2]string{t, "request"}], c.Name)
		}
		for _, t := range c.Responses {
			handlers[[2]string{t, "response"}] = append(handlers[[2]string{t, "response"}], c.Name)
		}
	}
	add := func(address, handler string) {
		if k, ok := kindOf(address); ok {
			handlers[k] = append(handlers[k], handler)
		}
	}
	for _, l := range v.AMQP {
		if l.Class == problem.LinkReceiver {
			add(l.Address, cmp.Or(l.Container, l.Link))
		}
	}
	for _, r := range v.Routes {
		if name, ok := pattern.LiteralOf(r.Pattern); ok && r.Address != routetable.NullAddress {
			add(name, r.Address)
		}
	}
	v.Shared = []sharedType{}
	for k, names := range handlers {
		if len(names) > 1 {
			v.Shared = append(v.Shared, sharedType{k[0], k[1], names})
		}
	}
	slices.SortFunc(v.Shared, func(a, b sharedType) int { return strings.Compare(a.Type+a.Direction, b.Type+b.Direction) })
}

// kindOf splits the address of an event into its type and its direction.
func kindOf(address string) (kind [2]string, ok bool) {
	if t, ok := strings.CutPrefix(address, "event:req/"); ok {
		return [2]string{t, "request"}, true
	}
	t, ok := strings.CutPrefix(address, "event:res/")
	return [2]string{t, "response"}, ok
}

// findUnread lists the destinations that events and messages are routed to, but that do not read
// them.
func (v *view) findUnread() {
	for i := range v.Components {
		c := &v.Components[i]
		if len(c.Requests)+len(c.Responses) > 0 && (c.Health == "ERROR" || c.Outbound.StalledSeconds != nil) {
			v.Unread = append(v.Unread, c.Name)
		}
	}
	for i := range v.AMQP {
		if l := &v.AMQP[i]; l.Outbound != nil && l.Outbound.StalledSeconds != nil {
			v.Unread = append(v.Unread, l.Link)
		}
	}
	for _, h := range v.Hops {
		if h.Outbound.Failed || h.Outbound.StalledSeconds != nil {
			v.Unread = append(v.Unread, h.Hop)
		}
	}
}

// findUnreadRoutes lists the addresses of routes that have no reader.
func (v *view) findUnreadRoutes(n *dataplane.Node, routes []routeView) {
	for _, r := range routes {
		if n.Unread(r.Address) && !slices.Contains(v.Unread, r.Address) {
			v.Unread = append(v.Unread, r.Address)
		}
	}
}

// register adds the pages. They quote a peer's error only in the answer to a request that has a login.
func (t *Topology) register(handle func(pattern, name string, page http.HandlerFunc), hasLogin func(*http.Request) bool) {
	for path, name := range map[string]string{"/{$}": "console", "/topology": "topology", "/edri/topology": "topology"} {
		handle("GET "+path, name, func(w http.ResponseWriter, r *http.Request) {
			if t.Hidden {
				http.Error(w, "The console and /topology are turned off. Set events.topology to true; its default is false if ENVIRONMENT is production.",
					http.StatusNotFound)
				return
			}
			answer(w, r, name, func() any {
				v := t.view()
				if !hasLogin(r) {
					v.hideErrors()
				}
				return v
			})
		})
	}
	for _, path := range []string{"/health", "/edri/health", "/edri/health-check-status"} {
		handle("GET "+path, "health", func(w http.ResponseWriter, r *http.Request) {
			// Listing the problems waits for the other members. That wait must not count toward
			// Server-Timing.
			var problems []problem.Problem
			if !wantsHTML(r.Header.Get("Accept")) {
				problems = t.problems()
			}
			answer(w, r, "health", func() any {
				v := t.health(problems...)
				if !hasLogin(r) {
					v.hideErrors()
				}
				return v
			})
		})
	}
}

func (v *view) hideErrors() {
	for i := range v.AMQP {
		v.AMQP[i].Reason = ""
	}
	for i, h := range v.Hops {
		v.Hops[i].Reason = h.ownReason
	}
}

func (v *healthView) hideErrors() {
	for i, s := range v.Data.Statuses {
		v.Data.Statuses[i].Reason = s.ownReason
	}
	for i := range v.Problems {
		v.Problems[i].Error = ""
	}
}

// healthView is the response body of /health, in EDRI's format.
type healthView struct {
	Data struct {
		Statuses []healthStatus `json:"statuses"`
		Missed   []missedView   `json:"missed"`
	} `json:"data"`
	Status string `json:"status"` // the status of the request itself
	Health string `json:"health"` // the worst of Statuses and Problems

	Problems []problem.Problem `json:"problems"`
}

type healthStatus struct {
	Name string `json:"name"`
	// Class is component, receiver (of events over AMQP), grpc, hop or route. Only components are
	// asked for their health.
	Class  string `json:"class"`
	Status string `json:"status"`
	// State is set for a hop or a route. It uses the same words as the list of problems.
	State          string            `json:"state,omitempty"`
	Reason         string            `json:"reason,omitempty"` // set for a hop or a route
	Connected      bool              `json:"connected"`
	LastReply      *string           `json:"lastReply"`
	ExceptionCount uint64            `json:"exceptionCount"`
	Exceptions     []json.RawMessage `json:"exceptions"`
	Vitals         json.RawMessage   `json:"vitals"`
	Outbound       events.Outbound   `json:"outbound"`

	ownReason string // Reason without the peer's error
}

// problems returns the problems for a page that may be open to anybody. Some reasons may quote
// files and the configuration, or name a user. They are hidden here, and only the API shows them.
func (t *Topology) problems() []problem.Problem {
	if t.Core == nil {
		return nil
	}
	all, _ := admin.Problems(t.Core, admin.Caller{Role: access.RoleViewer}) // A viewer is not refused.
	private := []string{problem.TypeCertificate, problem.TypeDisk, problem.TypeFile, problem.TypeSource, problem.TypeConfiguration, problem.TypeCredentials, problem.TypeHome}
	for i, p := range all {
		all[i].Client = ""
		all[i].Also = "" // It may have the reasons of other problems, and so may the advice and the details.
		all[i].Advice = ""
		all[i].Details = nil
		if slices.Contains(private, p.Type) || (p.Type == problem.TypeMember && !cluster.State(p.State).IsAbsent()) {
			all[i].Reason = "a viewer can read the reason at /api/v1/problems"
			all[i].Error = ""
			all[i].Summary = ""
		}
	}
	return all
}

func (t *Topology) health(problems ...problem.Problem) *healthView {
	v := &healthView{Status: "OK", Health: problem.HealthOf(problems), Problems: append([]problem.Problem{}, problems...)}
	v.Data.Statuses = []healthStatus{}
	for _, c := range t.Events.Statuses() {
		s := healthStatus{c.Name, "component", c.Health, "", "", c.Connected, nil, c.Raised, c.Exceptions, c.Vitals, c.Outbound, ""}
		if c.LastReply != "" {
			s.LastReply = &c.LastReply
		}
		v.Data.Statuses = append(v.Data.Statuses, s)
	}
	t.addOthers(v)
	t.addDownHops(v)
	t.addFailingRoutes(v)
	v.Data.Missed = t.missed()
	for _, s := range v.Data.Statuses {
		if s.Status == "ERROR" || v.Health == "OK" {
			v.Health = s.Status
		}
	}
	return v
}

// addDownHops adds the dialled hops that are unreachable, refuse a link, accept no messages, or
// fail most copies.
func (t *Topology) addDownHops(v *healthView) {
	for _, h := range t.Node.Hops() {
		o := t.outbound(h.Backlog, h.Copies)
		state := problem.HopState(h.State)
		isStalled := state == problem.HopConnected && !h.Failing && o.StalledSeconds != nil // This page has its own limit for a stall.
		health := dataplane.HealthOf(&h).Health(false, isStalled, false)
		// A blocked hop is always listed, because it also holds up a drain.
		if !health.IsError() && !h.Blocked {
			continue
		}
		o.Failed = health.IsDown()
		v.Data.Statuses = append(v.Data.Statuses, healthStatus{
			Name: h.Hop, Class: "hop", Status: "ERROR", State: string(health), Reason: h.Reason, ownReason: dataplane.FindingOf(&h).Reason,
			Connected: state == problem.HopConnected || state == problem.HopRefused, Exceptions: []json.RawMessage{}, Outbound: o,
		})
	}
}

func (t *Topology) addFailingRoutes(v *healthView) {
	for _, r := range t.Node.FailingRoutes() {
		s := healthStatus{
			Name:       r.Name,
			Class:      "route",
			Status:     "ERROR",
			State:      "failing",
			Reason:     r.Reason,
			Connected:  true,
			Exceptions: []json.RawMessage{},
			ownReason:  "most of its copies fail",
		}
		if r.Optional {
			s.Status = "WARNING"
		}
		v.Data.Statuses = append(v.Data.Statuses, s)
	}
}

// addOthers adds the AMQP receivers of events and the gRPC components. They are not asked for their
// health, and count as healthy while they keep up with their messages.
func (t *Topology) addOthers(v *healthView) {
	add := func(name, class string, o events.Outbound) {
		s := healthStatus{Name: name, Class: class, Status: "OK", Connected: true, Exceptions: []json.RawMessage{}, Outbound: o}
		switch {
		case o.StalledSeconds != nil:
			s.Status = "ERROR"
		case o.Slow:
			s.Status = "WARNING"
		}
		v.Data.Statuses = append(v.Data.Statuses, s)
	}
	n := 0
	for _, l := range t.Node.Links() {
		if _, ok := kindOf(l.Address); ok && l.Class == problem.LinkReceiver && n < maxShownLinks {
			n++
			add(l.Container+" "+linkName(&l), "receiver", t.outbound(l.Backlog, l.Messages))
		}
	}
	if t.Broker == nil {
		return
	}
	for _, s := range t.Broker.Streams(maxShownLinks) {
		add(s.Name, "grpc", events.Outbound{Depth: s.Waiting, Slow: s.Full || s.Waiting >= dataplane.DefaultSoftQueue})
	}
}

// answer serves the named page of the console to a browser, and JSON to every other client.
func answer(w http.ResponseWriter, r *http.Request, page string, data func() any) {
	h := w.Header()
	h.Set("Vary", "Accept")
	if wantsHTML(r.Header.Get("Accept")) {
		console.ServePage(w, http.StatusOK, page)
		return
	}
	began := time.Now()
	v := data()
	api.SetServerTiming(w, began)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Type", "application/json")
	text, _ := json.Marshal(v)                                   // The views hold nothing that fails to encode.
	io.WriteString(w, routetable.MaskSecrets(string(text))+"\n") // These pages may be open to anybody.
}

// wantsHTML reports whether an Accept header prefers HTML to JSON. Browsers ask for text/html, and
// other clients do not.
func wantsHTML(accept string) bool {
	var html, other float64
	for part := range strings.SplitSeq(accept, ",") {
		kind, parameters, _ := strings.Cut(strings.TrimSpace(part), ";")
		q := 1.0
		for p := range strings.SplitSeq(parameters, ";") {
			if v, ok := strings.CutPrefix(strings.TrimSpace(p), "q="); ok {
				q, _ = strconv.ParseFloat(v, 64)
			}
		}
		switch strings.ToLower(strings.TrimSpace(kind)) {
		case "text/html", "application/xhtml+xml":
			html = max(html, q)
		case "application/json":
			other = max(other, q)
		}
	}
	return html > other
}
