//go:build heavy

package interop

import (
	"context"
	"crypto/tls"
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/routetable"
)

// joinNetwork is a hub and its sites. Every listener has TLS, and every client and router logs in.
type joinNetwork struct {
	t     *testing.T
	ca    *certs.Authority
	names []string // that each site lists
	hub   *joinRouter
}

// joinRouter is a router of a joinNetwork. It keeps its address and its state across restarts.
type joinRouter struct {
	*fortress // has no process if the router is embedded
	network   *joinNetwork
	name      string
	hops      []string // the entries of the key hops
}

// The applications and routectl log in as appUser. A router's user has the router's name. All have
// the password sitePassword.
const appUser = "app"

func newJoinNetwork(t *testing.T, names ...string) *joinNetwork {
	n := &joinNetwork{t: t, ca: certs.New(t), names: names}
	n.hub = n.newRouter("hub")
	return n
}

func (n *joinNetwork) newRouter(name string) *joinRouter {
	t := n.t
	r := &joinRouter{network: n, name: name}
	r.fortress = &fortress{router: &router{addr: steadyAddr()}, dir: t.TempDir(), ca: n.ca}
	cert, key := n.ca.Issue(t, name)
	writeTexts(t, r.dir, map[string]string{
		"ca.crt": string(n.ca.PEM), "router.crt": string(cert), "router.key": string(key), "password": sitePassword,
	})
	r.userAdd(t, sitePassword, appUser, "--role", "admin")
	return r
}

// newSite makes a site, and gives it the login at the hub that the guide advises. pulled are the
// unlisted names that the site may pull.
func (n *joinNetwork) newSite(name string, pulled ...string) *joinRouter {
	site := n.newRouter(name)
	lists := []string{name, "--receive", "$reply/*"}
	for _, listed := range n.names {
		lists = append(lists, "--send", listed, "--receive", listed)
	}
	for _, unlisted := range pulled {
		lists = append(lists, "--receive", unlisted)
	}
	n.hub.userAdd(n.t, sitePassword, lists...)
	site.logInAt(n.hub)
	return site
}

func (r *joinRouter) url() string { return "amqps://" + r.addr }

func (r *joinRouter) logInAt(other *joinRouter) {
	r.hops = append(r.hops, fmt.Sprintf("{url: %q, ca: ca.crt, user: %s, passwordFile: password}", other.url(), r.name))
}

// run starts the router without a join.
func (r *joinRouter) run(program string) { r.runWith(program, "") }

// join starts the router as a site.
func (r *joinRouter) join() {
	n := r.network
	r.runWith(routerProgram, fmt.Sprintf("join: {url: %q, names: [%s]}", n.hub.url(), strings.Join(n.names, ", ")))
}

func (r *joinRouter) runWith(program, more string) {
	t := r.network.t
	t.Helper()
	r.write(t, "router.yaml", fmt.Appendf(nil, `
name: %s
state: state
users: users.yaml
listeners: [{url: %q, tls: {cert: router.crt, key: router.key}}]
hops: [%s]
%s`, r.name, r.url(), strings.Join(r.hops, ", "), more))
	r.process = start(t, "router "+r.name, program, "--config", r.path("router.yaml"))
	r.line() // It is ready.
}

// embed starts the router as a site within the test's process.
func (r *joinRouter) embed() {
	n := r.network
	t := n.t
	verifiers, err := forwarder.MakeVerifiers(appUser, sitePassword, 4096)
	if err != nil {
		t.Fatal(err)
	}
	options := forwarder.Options{Name: r.name}
	options.Access.Users = siteUsers{forwarder.NewLogins(nil, map[string][]forwarder.Verifier{appUser: verifiers})}
	node, err := forwarder.NewNode(routetable.New(), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Stop(within(t)) })
	node.SetHops(forwarder.Hops{By: map[string]*forwarder.Hop{
		n.hub.url(): {User: r.name, Password: sitePassword, HasPassword: true, TLS: &tls.Config{RootCAs: n.ca.Pool}},
	}})
	if err := node.Join(n.hub.url(), n.names...); err != nil {
		t.Fatal(err)
	}
	certificate := &tls.Config{Certificates: []tls.Certificate{n.ca.Pair(t, r.name)}}
	if _, err := node.ListenWith(forwarder.ListenOptions{Address: r.addr, TLS: certificate}); err != nil {
		t.Fatal(err)
	}
}

// login returns a command of routectl with the flags that reach the router. The later --url wins.
func (r *joinRouter) login(command ...string) []string {
	return append([]string{
		"--url", r.url(), "--ca", r.path("ca.crt"), "--user", appUser, "--password-file", r.path("password"),
	}, command...)
}

func (r *joinRouter) do(command ...string) string {
	r.network.t.Helper()
	return r.ctl(r.network.t, r.login(command...)...)
}

// status returns what routectl status prints, also if the router has problems.
func (r *joinRouter) status() string {
	out, _, _ := r.tryCtl(r.network.t, r.login("status")...)
	return out
}

// lists reports whether the router has a route of a name whose line in the list has a text.
func (r *joinRouter) lists(name, text string) bool {
	for line := range strings.Lines(r.do("list")) {
		if strings.HasPrefix(line, name+" ") && strings.Contains(line, text) {
			return true
		}
	}
	return false
}

// awaitAtHub waits until the hub knows that a site has a receiver of a name.
func (n *joinNetwork) awaitAtHub(name string, site *joinRouter) {
	n.t.Helper()
	eventually(n.t, "the hub knows "+name+" at "+site.name, func() bool { return n.hub.lists(name, "site "+site.name) })
}

// dial connects go-amqp as an application.
func (r *joinRouter) dial(ctx context.Context) (*amqp.Conn, error) {
	return amqp.Dial(ctx, r.url(), &amqp.ConnOptions{
		SASLType: amqp.SASLTypePlain(appUser, sitePassword), TLSConfig: &tls.Config{RootCAs: r.ca.Pool},
	})
}

// startSpring starts testdata/jms/Sites.java, with the options of the guide to JMS that apply.
func (r *joinRouter) startSpring(queue ...string) *process {
	t := r.network.t
	url := r.url() + "?jms.prefetchPolicy.all=0"
	command := append(compileJMS(t), "Sites", url, r.path("ca.crt"), appUser, sitePassword)
	return startCommand(t, "Spring at "+r.name, append(command, queue...))
}
