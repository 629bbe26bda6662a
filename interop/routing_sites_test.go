//go:build heavy

package interop

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/routetable"
)

// TestColossusAcrossSites runs the COLOSSUS example at a hub with two sites, with default timeouts.
// The senders are at east, which has the example's sender's table. The hub is embedded in the test.
//
//	go-amqp, Qpid JMS --> east <--> hub <--> west
func TestColossusAcrossSites(t *testing.T) {
	needsACore(t)
	for name, options := range map[string]networkOptions{
		"plain":                       {},
		"with TLS and logins":         {isSecure: true},
		"west is of the last release": {hasOldWest: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := startHubNetwork(t, options)
			colossusEast := startService(t, n.east, "COLOSSUS")
			colossusWest := startService(t, n.west, "COLOSSUS")
			guardian := startService(t, n.west, "GUARDIAN")
			skynet := startService(t, n.east, "SKYNET")
			n.send("COLOSSUS").wantAt(colossusEast, colossusWest)
			n.send("GUARDIAN").wantAt(guardian)
			n.send("SKYNET").wantAt(skynet)
			n.send("HAL9000").wantAt()

			t.Log("one receiver of the fan-out restarts")
			colossusWest.stop()
			waiting := n.send("COLOSSUS")
			n.awaitLack(n.west, "COLOSSUS")
			colossusWest = startService(t, n.west, "COLOSSUS")
			waiting.wantAt(colossusEast, colossusWest)

			t.Log("GUARDIAN moves to the senders' site")
			guardian.stop()
			waiting = n.send("GUARDIAN")
			n.awaitLack(n.west, "GUARDIAN")
			guardian = startService(t, n.east, "GUARDIAN")
			n.lead("GUARDIAN", n.east)
			waiting.wantAt(guardian)

			t.Log("SKYNET moves away from the senders' site")
			skynet.stop()
			waiting = n.send("SKYNET")
			n.awaitLack(n.east, "SKYNET")
			skynet = startService(t, n.west, "SKYNET")
			n.lead("SKYNET", n.west)
			waiting.wantAt(skynet)

			// A late second copy would arrive before these.
			n.send("COLOSSUS").wantAt(colossusEast, colossusWest)
			n.send("GUARDIAN").wantAt(guardian)
			n.send("SKYNET").wantAt(skynet)
		})
	}
}

type networkOptions struct {
	isSecure   bool // the routers dial each other with TLS, and log in
	hasOldWest bool
}

// networkSite is one router of a hubNetwork. Clients and routectl use its plain listener.
type networkSite struct {
	*router
	hop string // the URL at which the other routers dial it
}

// hubNetwork is a hub with two sites, and the senders at east.
type hubNetwork struct {
	t               *testing.T
	options         networkOptions
	hub, east, west networkSite
	hubTable        *routetable.Table

	goSession *amqp.Session
	jms       *process
	next      int // the number of the senders' next messages
}

const siteUser, sitePassword = "site", "s3cret"

func startHubNetwork(t *testing.T, options networkOptions) *hubNetwork {
	n := &hubNetwork{t: t, options: options, hubTable: routetable.New()}
	scheme := "amqp://"
	if options.isSecure {
		scheme = "amqps://"
	}
	for _, s := range []*networkSite{&n.hub, &n.east, &n.west} {
		s.router = &router{addr: steadyAddr()}
		s.hop = scheme + steadyAddr()
	}
	ca := certs.New(t)
	n.startHub(ca)
	for _, route := range [][2]string{
		{"COLOSSUS", n.east.hop},
		{"COLOSSUS", n.west.hop},
		{"GUARDIAN", n.west.hop},
		{"HAL9000", "null"},
		{"SKYNET", n.east.hop},
	} {
		if _, err := n.hubTable.Add(route[0], route[1]); err != nil {
			t.Fatal(err)
		}
	}

	// The hub also gets what east's own receiver of COLOSSUS gets. For the other names, a receiver at east suffices.
	upToHub := rows("*", n.hub.hop+" ; fallback")
	n.startSite(n.east, "east", routerProgram, rows("COLOSSUS", n.hub.hop)+upToHub, ca)
	westProgram := routerProgram
	if options.hasOldWest {
		westProgram = buildReleasedRouter(t, lastRelease)
	}
	n.startSite(n.west, "west", westProgram, upToHub, ca)
	n.goSession = dialGo(t, n.east.url())
	n.jms = startCommand(t, "Qpid JMS", append(compileJMS(t), "Batches", n.east.url()))
	return n
}

// siteUsers has the one user as which the sites log in at the hub.
type siteUsers struct{ logins *forwarder.Logins }

func (u siteUsers) Logins() *forwarder.Logins { return u.logins }

func (siteUsers) Account(name string) *forwarder.Account { return &forwarder.Account{Name: name} }

func (n *hubNetwork) startHub(ca *certs.Authority) {
	t := n.t
	options := forwarder.Options{Name: "hub"}
	_, addr, _ := strings.Cut(n.hub.hop, "://")
	forSites := forwarder.ListenOptions{Address: addr}
	if n.options.isSecure {
		verifiers, err := forwarder.MakeVerifiers(siteUser, sitePassword, 4096)
		if err != nil {
			t.Fatal(err)
		}
		options.Access.Users = siteUsers{forwarder.NewLogins(nil, map[string][]forwarder.Verifier{siteUser: verifiers})}
		login := &forwarder.Hop{User: siteUser, Password: sitePassword, HasPassword: true, TLS: &tls.Config{RootCAs: ca.Pool}}
		options.Hops.By = map[string]*forwarder.Hop{n.east.hop: login, n.west.hop: login}
		forSites.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Pair(t, "hub")}}
	}
	node, err := forwarder.NewNode(n.hubTable, options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Stop(within(t)) })
	for _, listener := range []forwarder.ListenOptions{forSites, {Address: n.hub.addr, SASL: []string{"ANONYMOUS"}}} {
		if _, err := node.ListenWith(listener); err != nil {
			t.Fatal(err)
		}
	}
}

func (n *hubNetwork) startSite(s networkSite, name, program, table string, ca *certs.Authority) {
	t := n.t
	f := &fortress{dir: t.TempDir()}
	config := fmt.Sprintf("listeners: [{url: %q}, {url: %q}]", s.url(), s.hop)
	if n.options.isSecure {
		cert, key := ca.Issue(t, name)
		writeTexts(t, f.dir, map[string]string{"ca.crt": string(ca.PEM), "site.crt": string(cert), "site.key": string(key), "password": sitePassword})
		f.userAdd(t, sitePassword, siteUser)
		config = fmt.Sprintf(`
listeners: [{url: %q, sasl: [ANONYMOUS]}, {url: %q, tls: {cert: site.crt, key: site.key}}]
users: users.yaml
hops: [{url: %q, user: %s, passwordFile: password, ca: ca.crt}]`, s.url(), s.hop, n.hub.hop, siteUser)
	}
	writeTexts(t, f.dir, map[string]string{"router.yaml": config, "site.routes": table})
	s.process = start(t, "router "+name, program, "--name", name, "--config", f.path("router.yaml"), "--table", f.path("site.routes"))
	s.line() // It is ready.
}

// lead replaces the hub's route of a name.
func (n *hubNetwork) lead(name string, to networkSite) {
	n.t.Helper()
	if _, err := n.hubTable.Replace(name, to.hop); err != nil {
		n.t.Fatal(err)
	}
}

// awaitLack waits until a router has had a message for which it has no receiver.
func (n *hubNetwork) awaitLack(s networkSite, name string) {
	n.t.Helper()
	eventually(n.t, name+" lacks its receiver", func() bool {
		return strings.Contains(s.ctl(n.t, "unrouted"), name)
	})
}

// siteBatchSize is how many messages each sender sends in one step.
const siteBatchSize = 50

// siteBatch is what both senders have begun to send to one name.
type siteBatch struct {
	network  *hubNetwork
	name     string
	first    int
	receipts []amqp.SendReceipt // of go-amqp
}

// send does not wait for outcomes. go-amqp has its whole batch in flight, and JMS one message at a time.
func (n *hubNetwork) send(name string) *siteBatch {
	t := n.t
	t.Helper()
	b := &siteBatch{network: n, name: name, first: n.next}
	n.next += siteBatchSize
	fmt.Fprintln(n.jms.stdin, name, b.first, siteBatchSize)
	sender := attachSender(t, n.goSession, name)
	for i := range siteBatchSize {
		receipt, err := sender.SendWithReceipt(within(t), amqp.NewMessage(fmt.Append(nil, "go ", b.first+i)), nil)
		if err != nil {
			t.Fatalf("send to %s: %v", name, err)
		}
		b.receipts = append(b.receipts, receipt)
	}
	return b
}

// wantAt checks that the batch is accepted, and is what each service gets next, in each sender's order.
func (b *siteBatch) wantAt(services ...*siteService) {
	t := b.network.t
	t.Helper()
	for i, receipt := range b.receipts {
		state, err := receipt.Wait(within(t))
		if err != nil || stateInWords(state) != "accepted" {
			t.Fatalf("%s: message %d of go-amqp has the outcome %v, and the error %v", b.name, b.first+i, state, err)
		}
	}
	if answer := b.network.jms.line(); answer != "delivered" {
		t.Fatalf("%s: JMS has %s", b.name, answer)
	}
	for _, s := range services {
		next := map[string]int{"go": b.first, "jms": b.first}
		for range 2 * siteBatchSize {
			// A service records a message before it accepts it, so all are there.
			if len(s.bodies) == 0 {
				t.Fatalf("%s lacks accepted messages, from %v on", s.name, next)
			}
			body := <-s.bodies
			sender, _, _ := strings.Cut(body, " ")
			if want := fmt.Sprint(sender, " ", next[sender]); body != want {
				t.Fatalf("%s got %q, want %q", s.name, body, want)
			}
			next[sender]++
		}
		s.wantNoMore()
	}
}

// siteService accepts the messages of one name.
type siteService struct {
	t      *testing.T
	name   string
	bodies chan string // of the messages that no batch has claimed yet
	stop   func()
}

func startService(t *testing.T, at networkSite, name string) *siteService {
	t.Helper()
	s := &siteService{t: t, name: name + " at " + at.name, bodies: make(chan string, 100*siteBatchSize)}
	receiver := attachReceiver(t, dialGo(t, at.url()), name)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			m, err := receiver.Receive(t.Context(), nil)
			if err != nil {
				return
			}
			s.bodies <- string(m.GetData())
			receiver.AcceptMessage(t.Context(), m)
		}
	}()
	s.stop = func() {
		receiver.Close(within(t))
		<-ended
		s.wantNoMore()
	}
	t.Cleanup(s.stop)
	return s
}

func (s *siteService) wantNoMore() {
	s.t.Helper()
	if len(s.bodies) > 0 {
		s.t.Errorf("%s also got %q", s.name, <-s.bodies)
	}
}
