package ctl

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/ctl/way"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/routetable"
)

// site is one router of a test's network.
type site struct {
	*dataplane.Node
	t     *testing.T
	url   string
	table *routetable.Table
}

func startSite(t *testing.T, o dataplane.Options) *site {
	t.Helper()
	s := &site{t: t, table: routetable.New()}
	var err error
	if s.Node, err = dataplane.NewNode(s.table, o); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.stop)
	s.url = "amqp://" + s.listen(dataplane.ListenOptions{SASL: dataplane.Mechanisms()})
	return s
}

func (s *site) listen(o dataplane.ListenOptions) string {
	o.Address = "127.0.0.1:0"
	address, err := s.ListenWith(o)
	if err != nil {
		s.t.Fatal(err)
	}
	return address.String()
}

func (s *site) stop() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	s.Stop(ctx)
}

func (s *site) load(routes ...string) {
	s.t.Helper()
	f, err := routetable.ParseFile("routes", []byte(strings.Join(routes, "\n")))
	if err == nil {
		_, err = s.table.LoadFile(f, routetable.LoadMerge)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) session() *amqp.Session {
	s.t.Helper()
	conn, session, err := endpoint{addr: s.url}.dial(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { conn.Close() })
	return session
}

// receive attaches a receiver that accepts every message, and counts them.
func (s *site) receive(name string) *atomic.Int32 {
	s.t.Helper()
	receiver := s.attach(name, amqp.ReceiverOptions{Credit: 50})
	count := new(atomic.Int32)
	go func() {
		for {
			m, err := receiver.Receive(s.t.Context(), nil)
			if err != nil {
				return
			}
			count.Add(1)
			receiver.AcceptMessage(s.t.Context(), m)
		}
	}()
	return count
}

// attach attaches a receiver, and waits for its route.
func (s *site) attach(name string, o amqp.ReceiverOptions) *amqp.Receiver {
	s.t.Helper()
	receiver, err := s.session().NewReceiver(s.t.Context(), name, &o)
	if err != nil {
		s.t.Fatal(err)
	}
	poll.Eventually(s.t, "the receiver's route", func() bool { return s.hasReceiver(name) })
	return receiver
}

func (s *site) hasReceiver(name string) bool {
	routes, _ := s.table.Snapshot().RowsOf(name, 10)
	return slices.ContainsFunc(routes, func(r *routetable.Route) bool { return strings.HasPrefix(r.Address, "link:") })
}

// wantSent sends a message on a link to its name, and checks the exit status.
func (s *site) wantSent(status int, name string, flags ...string) {
	s.t.Helper()
	out, errs, got := routectl(s.t, append([]string{"--url", s.url, "send", name, "x", "--link", name}, flags...)...)
	if got != status {
		s.t.Errorf("send %s: exit status %d, want %d: %s%s", name, got, status, out, errs)
	}
}

// meet has the router connect to a hop, and so learn what it is.
func (s *site) meet(url string) {
	s.t.Helper()
	s.load("meet --> " + url)
	routectl(s.t, "--url", s.url, "send", "meet", "x", "--settled")
	poll.Eventually(s.t, "the connection to "+url, func() bool {
		return slices.ContainsFunc(s.Hops(), func(h dataplane.HopState) bool { return h.Hop == url && h.State == "connected" })
	})
}

// wantWay checks the output of explain --follow. parts is as for wantParts.
func wantWay(t *testing.T, status int, parts string, argv ...string) string {
	t.Helper()
	out, errs, got := routectl(t, append([]string{"explain", "--follow"}, argv...)...)
	wantParts(t, strings.Join(argv, " "), out+errs, parts)
	if got != status {
		t.Errorf("%v: exit status %d, want %d:\n%s%s", argv, got, status, out, errs)
	}
	return out + errs
}

func TestFollowPrintsTheWholeWay(t *testing.T) {
	t.Parallel()
	east, hub, west := startSite(t, dataplane.Options{Name: "east"}), startSite(t, dataplane.Options{Name: "hub"}), startSite(t, dataplane.Options{Name: "west"})
	east.load("* --> " + hub.url + " ; fallback")
	west.load("* --> " + hub.url + " ; fallback")
	hub.load("NEWS --> "+east.url, "NEWS --> "+west.url, "old.* --> route:new.$1", "new.* --> "+west.url,
		"FAILOVER --> "+west.url+" ; pick=first", "FAILOVER --> "+west.url+"/IN ; pick=first", "BOTH --> "+west.url, "BOTH --> "+west.url+"/IN")
	west.receive("IN")
	named := []string{"--url", east.url, "--router", hub.url, "--router", west.url}
	got := wantWay(t, exitNo, "", append(named, "NEWS")...)
	got = strings.NewReplacer(east.url, "EAST", hub.url, "HUB", west.url, "WEST").Replace(got)
	const want = `east (EAST): "NEWS"
└─ * --> HUB (fallback)
   hub (HUB): "NEWS"
   ├─ NEWS --> EAST
   │  east (EAST): "NEWS" waits for route:NEWS (no receiver)
   │  └─ * --> HUB (fallback): not taken again
   └─ NEWS --> WEST
      west (WEST): "NEWS" waits for route:NEWS (no receiver)
      └─ * --> HUB (fallback): leads back to hub, which has routed it
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	wantWay(t, exitNo, `old.* --> route:new.$1, then new.* --> | "new.x" waits`, append(named, "old.x")...)
	wantWay(t, exitDone, `(active) | "FAILOVER" waits | (standby) | IN --> link: | the receiver routectl-`, append(named, "FAILOVER")...)
	wantWay(t, exitNo, `"BOTH" waits | IN --> link:`, append(named, "BOTH")...)
	east.load("TAPPED --> route:tap ; optional")
	hub.load("TAPPED --> " + east.url)
	wantWay(t, exitNo, `"TAPPED" waits for route:TAPPED | (fallback, optional): not taken again`, append(named, "TAPPED")...)
	hub.load("RENAMED --> " + west.url + "/renamed.here")
	wantWay(t, exitNo, `"renamed.here", routed by its own address "RENAMED", waits for route:renamed.here`, append(named, "RENAMED")...)
	wantWay(t, exitUsage, "--router: no host", "--url", east.url, "--router", "amqp://", "NEWS")
}

func TestFollowKnowsThatADefaultRoutesCopyMayOnlyLeadBack(t *testing.T) {
	t.Parallel()
	west, hub, east := startSite(t, dataplane.Options{Name: "west"}), startSite(t, dataplane.Options{Name: "hub"}), startSite(t, dataplane.Options{Name: "east"})
	west.load("* --> " + hub.url)
	hub.load("* --> "+east.url+" ; fallback", "OWN --> "+west.url, "FAN --> "+west.url, "FAN --> "+east.url)
	east.load("* --> " + west.url)
	named := []string{"--url", west.url, "--router", hub.url, "--router", east.url}
	wantWay(t, exitNo, `"OWN" waits`, append(named, "OWN")...)
	for _, name := range []string{"OWN", "RING"} {
		west.receive(name)
		wantWay(t, exitDone, "this copy only leads back", append(named, name)...)
		west.wantSent(exitDone, name)
	}
	west.receive("FAN")
	wantWay(t, exitNo, `"FAN" waits`, append(named, "FAN")...)
	west.load("RING --> " + hub.url) // It shares the copy of the default route, which then counts.
	wantWay(t, exitNo, `"RING" waits`, append(named, "RING")...)
}

func TestFollowKnowsThatASiteAcceptsWhatItsSubscriberDeclines(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"", " ; fallback"} {
		west, hub := startSite(t, dataplane.Options{Name: "west"}), startSite(t, dataplane.Options{Name: "hub"})
		west.load("* --> " + hub.url + options)
		hub.load("NEWS --> " + west.url + "/NEWS")
		west.attach("NEWS", amqp.ReceiverOptions{Filters: []amqp.LinkFilter{amqp.NewSelectorFilter("kind = 'a'")}})
		wantWay(t, exitDone, `west (`+west.url+`): "NEWS" is accepted and discarded`, "--url", west.url, "--router", hub.url, "NEWS", "--property", "kind=b")
		west.wantSent(exitDone, "NEWS", "--property", "kind=b")
	}
}

func TestFollowExcusesNoWorkersThatAreAwaited(t *testing.T) {
	t.Parallel()
	west, hub := startSite(t, dataplane.Options{Name: "west"}), startSite(t, dataplane.Options{Name: "hub"})
	west.load("* --> " + hub.url)
	hub.load("JOBS --> " + west.url)
	west.receive("JOBS")
	worker := hub.attach("JOBS", amqp.ReceiverOptions{SourceCapabilities: []string{"queue"}})
	if err := worker.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, "the wait for the worker", func() bool {
		out, _, status := routectl(t, "--url", west.url, "explain", "--follow", "--router", hub.url, "JOBS")
		return status == exitNo && strings.Contains(out, `hub (`+hub.url+`): "JOBS" waits for route:JOBS`)
	})
}

func TestFollowTakesAStandbyUnlessTheFirstRouteIsAnEcho(t *testing.T) {
	t.Parallel()
	hub, west, standby := startSite(t, dataplane.Options{Name: "hub"}), startSite(t, dataplane.Options{Name: "west"}), startSite(t, dataplane.Options{Name: "standby"})
	named := []string{"--url", hub.url, "--router", west.url, "--router", standby.url}
	west.meet(hub.url)

	hub.load("NEWS --> " + west.url)
	west.load("NEWS --> "+hub.url+" ; pick=first", "NEWS --> "+standby.url+" ; pick=first")
	atStandby := standby.receive("NEWS")
	wantWay(t, exitNo, `"NEWS" waits | leads back to hub | not taken, like the first route`, append(named, "NEWS")...)
	west.receive("NEWS")
	wantWay(t, exitDone, "not taken, like the first route", append(named, "NEWS")...)
	hub.wantSent(exitDone, "NEWS")
	if atStandby.Load() > 0 {
		t.Error("the standby has got the message")
	}

	// The hub has only passed this name on, and a fallback does not lead it back there.
	hub.load("JOBS --> " + west.url + " ; fallback")
	west.load("JOBS --> "+hub.url+" ; pick=first ; fallback", "JOBS --> "+standby.url+" ; pick=first ; fallback")
	atStandby = standby.receive("JOBS")
	wantWay(t, exitDone, `leads back to hub | standby (`+standby.url+`): "JOBS" | the receiver`, append(named, "JOBS")...)
	hub.wantSent(exitDone, "JOBS")
	if atStandby.Load() != 1 {
		t.Errorf("the standby has got %d messages", atStandby.Load())
	}
}

func TestFollowBelievesARouterRatherThanItsLastAnswer(t *testing.T) {
	t.Parallel()
	hub, west := startSite(t, dataplane.Options{Name: "hub"}), startSite(t, dataplane.Options{Name: "west"})
	hub.load("JOBS --> " + west.url + " ; pick=first")
	routectl(t, "--url", hub.url, "send", "JOBS", "x")
	out, _, _ := routectl(t, "--url", hub.url, "explain", "JOBS")
	wantParts(t, "explain", out, "no receiver")
	west.receive("JOBS")
	if out := wantWay(t, exitDone, "the receiver", "--url", hub.url, "JOBS"); strings.Contains(out, "down") {
		t.Errorf("the route is still down:\n%s", out)
	}
}

func TestFollowEntersARouterThatOnlyDialsOutByItsSource(t *testing.T) {
	t.Parallel()
	hub, west := startSite(t, dataplane.Options{Name: "hub"}), startSite(t, dataplane.Options{Name: "west\x1b[2J\n"})
	west.receive("LOCAL")
	if err := west.SetSources([]dataplane.Source{{Name: "pull", URL: hub.url + "/SVC", To: "LOCAL"}}); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, "the source", func() bool { return len(hub.table.Snapshot().Explain("SVC", "", nil).Hops) > 0 })
	out := wantWay(t, exitUnreachable, "a source of the router west | give --router with its URL", "--url", hub.url, "SVC")
	out += wantWay(t, exitDone, `"LOCAL" └─ LOCAL --> link:`, "--url", hub.url, "--router", west.url, "SVC")
	if strings.Contains(out, "\x1b") || strings.Count(out, "\n") != 7 {
		t.Errorf("the far router's name is not plain text:\n%q", out)
	}
}

func TestFollowSendsALoginOnlyToNamedRouters(t *testing.T) {
	t.Parallel()
	authority := certs.New(t)
	cert, key := authority.Issue(t, "viewer")
	ca := writeTemporary(t, "ca", string(authority.PEM))
	var certificates atomic.Int32
	// An anonymous client may use the far router, but may not ask it.
	far := startSite(t, dataplane.Options{Name: "far", Access: dataplane.Access{Users: roleUsers(t), DistrustLoopback: true, AnonymousRole: access.RoleNone}})
	farURL := "amqps://" + far.listen(dataplane.ListenOptions{SASL: dataplane.Mechanisms(), TLS: &tls.Config{
		Certificates: []tls.Certificate{authority.Pair(t, "far")}, ClientAuth: tls.RequestClientCert,
		VerifyConnection: func(s tls.ConnectionState) error {
			certificates.Add(int32(len(s.PeerCertificates)))
			return nil
		},
	}})
	first := startSite(t, dataplane.Options{Name: "first", Access: dataplane.Access{Users: roleUsers(t)}, Hops: dataplane.Hops{
		By: map[string]*dataplane.Hop{farURL: {TLS: &tls.Config{RootCAs: authority.Pool}}},
	}})
	first.load("A --> " + farURL)
	first.meet(farURL)
	withLogin := strings.Replace(first.url, "//", "//viewer:secret@", 1)
	for _, login := range [][]string{
		{"--url", withLogin},
		{"--url", first.url, "--user", "viewer", "--password-file", writeTemporary(t, "password", "secret")},
		{"--url", withLogin, "--cert", writeTemporary(t, "cert", string(cert)), "--key", writeTemporary(t, "key", string(key))},
	} {
		login = append(login, "--ca", ca, "A")
		certificates.Store(0)
		wantWay(t, exitUnreachable, farURL+" needs a login: to send it yours, give --router "+farURL, login...)
		if certificates.Load() > 0 {
			t.Errorf("%v: a router that was not named has got the certificate", login)
		}
		wantWay(t, exitNo, `far (`+farURL+`): "A" waits`, append(login, "--router", farURL)...)
	}
	if certificates.Load() == 0 {
		t.Error("the named router has not got the certificate")
	}
}

func TestFollowDialsOnlyWhatIsKnownToBeARouter(t *testing.T) {
	t.Parallel()
	broker, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	first, second := startSite(t, dataplane.Options{Name: "first"}), startSite(t, dataplane.Options{Name: "second"})
	first.load("A --> "+second.url, "B --> amqp://"+broker.Addr().String())
	second.load("A --> null")
	wantWay(t, exitDone, "if it is a router, give --router amqp://"+broker.Addr().String(), "--url", first.url, "B")
	broker.(*net.TCPListener).SetDeadline(time.Now().Add(10 * time.Millisecond))
	if conn, err := broker.Accept(); err == nil {
		conn.Close()
		t.Error("routectl has dialled a hop that nobody knows")
	}
	wantWay(t, exitDone, "if it is a router", "--url", first.url, "A")
	first.meet(second.url)
	wantWay(t, exitDone, `second (`+second.url+`): "A" is accepted and discarded`, "--url", first.url, "A")
}

func TestFollowWaitsOnlyOnceForARouterThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		router := &liveRouter{url: "amqp://west:5672", isNamed: true}
		for range 3 {
			err := router.ask(t.Context(), func(ctx context.Context) error {
				<-ctx.Done()
				return ctx.Err()
			})
			if got := router.describeStop(err); got != "amqp://west:5672: no answer within 5s" {
				t.Errorf("got %q", got)
			}
		}
		if waited := time.Since(began); waited != routerTimeout {
			t.Errorf("waited %v", waited)
		}
	})
}

func TestTheMembersOfAClusterAreOneRouter(t *testing.T) {
	t.Parallel()
	a, b, west := startSite(t, dataplane.Options{Name: "a"}), startSite(t, dataplane.Options{Name: "b"}), startSite(t, dataplane.Options{Name: "west"})
	a.Core().Register(admin.Listing("member", func() []admin.Entity {
		return []admin.Entity{{"name": "a", "nodeId": a.ID()}, {"name": "b", "nodeId": b.ID()}}
	}, "nodeId"))
	a.load("A --> " + west.url)
	west.load("* --> " + b.url + " ; fallback")
	west.meet(b.url)
	wantWay(t, exitNo, "leads back to a, which has routed it", "--url", a.url, "--router", west.url, "A")
}

// collect appends the receivers of a tree, and the ends at which one is missing, as URL/NAME.
func (x *followedRouter) collect(receivers, missing *[]string) {
	if x.Prediction.Fate != "delivered" {
		*missing = append(*missing, x.URL+"/"+x.Name)
	}
	for _, route := range x.Routes {
		if route.Receiver != "" {
			*receivers = append(*receivers, x.URL+"/"+route.Pattern)
		}
		if route.Next != nil {
			route.Next.collect(receivers, missing)
		}
	}
}

func drawRoutes(r *rand.Rand, self *site, sites []*site) (routes []string) {
	other := func() string {
		return sites[(slices.Index(sites, self)+1+r.IntN(len(sites)-1))%len(sites)].url
	}
	for _, name := range []string{"A", "A", "B"} {
		if r.IntN(3) > 0 {
			routes = append(routes, name+" --> "+other()+[]string{"", "", "", "/B", "/C"}[r.IntN(5)])
		}
	}
	if r.IntN(2) == 0 {
		routes = append(routes, "* --> "+other()+" ; fallback")
	}
	return append(slices.Compact(routes), "unused --> null")
}

var walkSeeds = flag.Uint64("walk-seeds", 5, "how many networks TestTheWalkIsTheWayOfARealMessage draws")

// The files say where a network needs receivers. The routers must say the same, and once those receivers
// are attached, a real message must reach exactly those that the routers name.
func TestTheWalkIsTheWayOfARealMessage(t *testing.T) {
	t.Parallel()
	seeds := []uint64{1, 18, 53, 97, 124} // In these a message returns under a new name, or two ways meet in a ring.
	for seed := range *walkSeeds {
		seeds = append(seeds, 200+seed)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			var sites []*site
			for range 3 {
				sites = append(sites, startSite(t, dataplane.Options{Name: fmt.Sprint("R", len(sites))}))
			}
			var files []string
			follow := []string{"--url", sites[0].url, "explain", "A", "--follow", "-o", "json"}
			for _, s := range sites {
				routes := drawRoutes(r, s, sites)
				t.Log(s.url, routes)
				s.load(routes...)
				files = append(files, writeTemporary(t, "routes", strings.Join(routes, "\n"))+"="+s.url)
				follow = append(follow, "--router", s.url)
			}
			ask := func() (receivers, missing []string) {
				out, errs, _ := routectl(t, follow...)
				var tree followedRouter
				if err := json.Unmarshal([]byte(out), &tree); err != nil {
					t.Fatal(err, errs)
				}
				tree.collect(&receivers, &missing)
				return slices.Compact(slices.Sorted(slices.Values(receivers))), slices.Compact(slices.Sorted(slices.Values(missing)))
			}
			n, err := new(run).openNetwork("test", files)
			if err != nil {
				t.Fatal(err)
			}
			var ends []string
			for s := range way.Walk(n.newWalk(nil, nil), n.routers[0], "A").All {
				if s.IsLast() {
					ends = append(ends, s.Router.url+"/"+s.Arrives)
				}
			}
			slices.Sort(ends)
			receivers, missing := ask()
			if !slices.Equal(missing, slices.Compact(ends)) {
				t.Fatalf("the routers lack %v, and the files %v", missing, ends)
			}

			counts := map[string]*atomic.Int32{}
			for ; len(missing) > 0; receivers, missing = ask() {
				url, name, _ := strings.CutLast(missing[0], "/")
				if counts[missing[0]] != nil {
					t.Fatalf("%s has a receiver, and is still missing", missing[0])
				}
				counts[missing[0]] = sites[slices.IndexFunc(sites, func(s *site) bool { return s.url == url })].receive(name)
			}
			if out, errs, status := routectl(t, "--url", sites[0].url, "send", "A", "x", "--timeout", "20s"); status != exitDone {
				tree, _, _ := routectl(t, append(follow, "-o", "table")...)
				t.Fatalf("the message has not arrived: %s%s%s", out, errs, tree)
			}
			for place, count := range counts {
				if got, want := count.Load() > 0, slices.Contains(receivers, place); got != want {
					t.Errorf("%s has got the message: %v, but the way leads to %v", place, got, receivers)
				}
			}
		})
	}
}
