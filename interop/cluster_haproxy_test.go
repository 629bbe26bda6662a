//go:build heavy

package interop

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/issuer"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// balancerIP is where HAProxy connects from. Members dial each other from 127.0.0.1, and send no header.
const balancerIP = "127.0.0.9"

// eventToken is the one entry of the members' events.tokens.
const eventToken = "token-of-the-shop"

// meshHop matches the line of a member's mesh link in routectl hops.
var meshHop = regexp.MustCompile(`.*peer:member:.*`)

// balancedCluster is three members that take tokens, behind the HAProxy of deploy/.
type balancedCluster struct {
	*testing.T
	issuer      *issuer.Issuer
	members     []*router // at their listeners for each other, where the test is a local admin
	amqps, http string    // HAProxy's addresses
	rembus      string
	caFile      string
	tls         *tls.Config
}

// startBalancedCluster has HAProxy send the PROXY header by an option of its servers, such as send-proxy.
func startBalancedCluster(t *testing.T, sendOption string) *balancedCluster {
	ca := certs.New(t)
	x := &balancedCluster{
		T: t, issuer: issuer.New(t), amqps: ports.Reserve(t), http: ports.Reserve(t), rembus: ports.Reserve(t),
		caFile: scratchFile(t, "ca.pem", string(ca.PEM)), tls: &tls.Config{RootCAs: ca.Pool, ServerName: "localhost"},
	}
	cert, key := ca.Issue(t, "router")
	balanced := fmt.Sprintf("tls: {cert: %q, key: %q}, proxyProtocol: {from: [%s/32]}",
		scratchFile(t, "cert.pem", string(cert)), scratchFile(t, "key.pem", string(key)), balancerIP)
	nats, natsToken := []string{ports.Reserve(t), ports.Reserve(t), ports.Reserve(t)}, scratchFile(t, "token", "s3cret")
	eventTokens := scratchFile(t, "tokens.yaml", "[{name: shop, token: "+eventToken+"}]")
	moves := []string{
		"10.0.0.9", balancerIP, "/etc/haproxy/fingerpost-ca.pem", x.caFile, "send-proxy-v2", sendOption,
		"bind :5671", "bind " + x.amqps, "bind :8443", "bind " + x.http, "bind :8338", "bind " + x.rembus,
	}
	for i, name := range []string{"a", "b", "c"} {
		direct, amqps, web, rembus := ports.Reserve(t), ports.Reserve(t), ports.Reserve(t), ports.Reserve(t)
		config := scratchFile(t, "router.yaml", fmt.Sprintf(`
name: %s
state: state
listeners: [{url: 'amqp://%s', sasl: [PLAIN, ANONYMOUS]}, {url: 'amqps://%s', %s, sasl: [PLAIN]}, {url: 'rembus+wss://%[10]s', %[4]s}]
http: {listen: '%[5]s', %[4]s, sasl: [PLAIN]}
events: {tokens: %[11]q}
oauth: {issuer: %[6]q, audience: fingerpost}
mesh: {authenticated: false}
cluster: {name: east}
nats: {cluster: %q, routes: ['nats://%s'], tokenFile: %q}
`, name, direct, amqps, balanced, web, x.issuer.URL, nats[i], strings.Join(nats, "', 'nats://"), natsToken, rembus, eventTokens))
		x.members = append(x.members, &router{process: start(t, "router "+name, routerProgram, "--config", config), addr: direct})
		moves = append(moves, name+".example:5671 port 8443", amqps+" port "+portOf(web), name+".example:8443", web,
			name+".example:8338 port 8443", rembus+" port "+portOf(web))
	}
	for _, m := range x.members {
		m.line()
	}
	for _, m := range x.members {
		eventually(t, "a member is connected to the others", func() bool {
			return strings.Count(meshHop.ReplaceAllString(m.ctl(t, "hops"), ""), " connected ") == 2
		})
		eventually(t, "all members are ok", func() bool {
			out, _, _ := m.tryCtl(t, "cluster", "status")
			return strings.Count(out, " ok ") == 3
		})
	}

	startShippedHAProxy(t, moves)
	eventually(t, "HAProxy passes a request", func() bool {
		status, _ := x.get("127.0.0.1", "/readyz", "")
		return status == http.StatusOK
	})
	return x
}

// startShippedHAProxy runs the haproxy.cfg of deploy/, in which it replaces the texts in pairs.
func startShippedHAProxy(t *testing.T, pairs []string) *process {
	return startHAProxy(t, strings.NewReplacer(pairs...).Replace(outputIn(t, deployDir, "cat", filepath.Join("haproxy", "haproxy.cfg"))))
}

func startHAProxy(t *testing.T, config string) *process {
	program, err := exec.LookPath("haproxy")
	if err != nil {
		program = "/usr/sbin/haproxy"
	}
	return start(t, "haproxy", program, "-db", "-f", scratchFile(t, "haproxy.cfg", "global\n    maxconn 1000\n"+config))
}

func (x *balancedCluster) token(subject string, scopes ...string) string {
	return x.issuer.Token(subject, "fingerpost", time.Hour, scopes...)
}

func dialerFrom(ip string) *net.Dialer {
	return &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
}

// get requests a path through HAProxy, from an IP address. The status is 0 if there is no response.
func (x *balancedCluster) get(from, path, token string) (status int, body string) {
	request, _ := http.NewRequestWithContext(within(x), http.MethodGet, "https://"+x.http+path, nil)
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := (&http.Transport{DialContext: dialerFrom(from).DialContext, TLSClientConfig: x.tls, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(text)
}

// connect logs go-amqp in through HAProxy, from an IP address.
func (x *balancedCluster) connect(from, token string) (*amqp.Conn, error) {
	nc, err := (&tls.Dialer{NetDialer: dialerFrom(from), Config: x.tls}).DialContext(within(x), "tcp", x.amqps)
	if err != nil {
		return nil, err
	}
	x.Cleanup(func() { nc.Close() })
	c, err := amqp.NewConn(within(x), nc, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("", token)})
	if err == nil {
		x.Cleanup(func() { c.Close() })
	}
	return c, err
}

// tryCtl runs routectl through HAProxy.
func (x *balancedCluster) tryCtl(token string, args ...string) (output string, status int) {
	login := []string{"--url", "amqps://" + x.amqps, "--ca", x.caFile, "--password-file", scratchFile(x.T, "token", token+"\n")}
	stdout, stderr, status := x.members[0].tryCtl(x, append(login, args...)...) // The later --url wins.
	return stdout + stderr, status
}

func (x *balancedCluster) logs() (all string) {
	for _, m := range x.members {
		all += m.log.String()
	}
	return all
}

func TestHAProxyInFrontOfACluster(t *testing.T) {
	for _, sendOption := range []string{"send-proxy-v2", "send-proxy"} {
		t.Run(sendOption, func(t *testing.T) {
			x := startBalancedCluster(t, sendOption)
			x.checkClientAddresses()
			x.checkForeignClients()
			x.checkEdits()
			x.checkExpiry()
			if strings.Contains(x.logs(), "PROXY header") || strings.Contains(x.logs(), balancerIP) {
				t.Error("HAProxy's health checks are in a log")
			}
			x.members[0].stop()
			for range 3 {
				if _, err := x.connect("127.0.0.2", x.token("ann", "fingerpost.role:viewer")); err != nil {
					t.Errorf("with a member down: %v", err)
				}
			}
		})
	}
}

// upgrade asks for a WebSocket at one of HAProxy's ports. It returns the connection and the status.
func (x *balancedCluster) upgrade(address, path, token string) (net.Conn, int) {
	x.Helper()
	nc, err := (&tls.Dialer{Config: x.tls}).DialContext(within(x), "tcp", address)
	if err != nil {
		x.Fatal(err)
	}
	x.Cleanup(func() { nc.Close() })
	nc.SetDeadline(time.Now().Add(patience))
	fmt.Fprintf(nc, "GET %s HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"+
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: edri.v1\r\nAuthorization: Bearer %s\r\n\r\n", path, token)
	response, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if err != nil {
		x.Fatal(err)
	}
	return nc, response.StatusCode
}

// All members freeze, so that only HAProxy can end a connection.
func TestHAProxyClosesTheSessionsOfFrozenMembers(t *testing.T) {
	t.Parallel()
	x := startBalancedCluster(t, "send-proxy-v2")
	if _, status := x.upgrade(x.http, "/router/manager", "another-token"); status != http.StatusUnauthorized {
		t.Errorf("an EDRI application with a wrong token gets %d", status)
	}
	rembus, rembusStatus := x.upgrade(x.rembus, "/", "")
	edri, edriStatus := x.upgrade(x.http, "/router/manager", eventToken)
	if rembusStatus != http.StatusSwitchingProtocols || edriStatus != http.StatusSwitchingProtocols {
		t.Fatalf("Rembus gets %d, and EDRI %d", rembusStatus, edriStatus)
	}
	amqps, err := (&tls.Dialer{Config: x.tls}).DialContext(within(t), "tcp", x.amqps)
	if err != nil {
		t.Fatal(err)
	}
	defer amqps.Close()
	for _, m := range x.members {
		m.freeze()
		defer m.thaw()
	}
	for protocol, nc := range map[string]net.Conn{"AMQP": amqps, "Rembus": rembus, "EDRI": edri} {
		nc.SetDeadline(time.Now().Add(patience))
		if _, err := io.Copy(io.Discard, nc); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the %s connection stays open", protocol)
		}
	}
}

func (x *balancedCluster) checkClientAddresses() {
	viewer := x.token("ann", "fingerpost.role:viewer")
	for range x.members { // leastconn gives each member one.
		if _, err := x.connect("127.0.0.2", viewer); err != nil {
			x.Fatal(err)
		}
	}
	for _, m := range x.members {
		if out := m.ctl(x, "connections"); !strings.Contains(out, "127.0.0.2:") || !strings.Contains(out, "ann") || strings.Contains(out, balancerIP) {
			x.Errorf("the connections of %s are\n%s", m.name, out)
		}
	}
	for token, want := range map[string]int{viewer: http.StatusOK, "": http.StatusUnauthorized} {
		if status, body := x.get("127.0.0.1", "/api/v1/routes", token); status != want {
			x.Errorf("the API answers %d, want %d: %s", status, want, body)
		}
	}
	wrong := x.issuer.Token("ann", "another", time.Hour, "fingerpost.role:admin")
	if _, err := x.connect("127.0.0.3", wrong); err == nil {
		x.Error("a token for another audience logs in")
	}
	if status, _ := x.get("127.0.0.4", "/api/v1/routes", wrong); status != http.StatusUnauthorized {
		x.Errorf("the API answers %d to a token for another audience", status)
	}
	eventually(x, "the failed logins are logged with their clients' addresses", func() bool {
		return strings.Contains(x.logs(), "127.0.0.3:") && strings.Contains(x.logs(), "127.0.0.4:")
	})
}

// checkForeignClients sends from one member to a receiver at another, with tokens that fill more than a small frame.
func (x *balancedCluster) checkForeignClients() {
	x.Setenv("INTEROP_CA", x.caFile)
	at := func(scope string) string {
		claims := x.issuer.Claims("app", "fingerpost", time.Hour, scope)
		claims["groups"] = strings.Repeat("x", 8000)
		return "amqps://any:" + x.issuer.Sign(claims) + "@" + x.amqps
	}
	for receiver, sender := range map[string]string{rhea: proton, proton: rhea} {
		b := batchOf{address: "orders/" + sender, to: "orders/" + sender, id: sender, count: 3, sizes: []int{10, 100_000}}
		wait := receiveBy(x, receiver, at("fingerpost.receive:orders/*"), b.address, b.count+1) // It stays, so the sender gets another member.
		for _, m := range x.members {
			eventually(x, "every member knows the receiver", func() bool { return strings.Contains(m.ctl(x, "list"), b.address) })
		}
		wantAllOutcomes(x, sender, sendBy(x, sender, at("fingerpost.send:orders/*"), b), "accepted")
		if out, status := x.tryCtl(x.token("app", "fingerpost.send:orders/*"), "send", b.address, "last"); status != 0 {
			x.Fatal(out)
		}
		sameMessages(x, receiver, wait()[:b.count], b.want())
		refusedSend(x, sender, at("fingerpost.receive:orders/*"), b.address, "amqp:unauthorized-access")
	}
}

func (x *balancedCluster) checkEdits() {
	if out, status := x.tryCtl(x.token("ann", "fingerpost.role:viewer"), "add", "team-a/in", "null"); status == 0 || !strings.Contains(out, "operator") {
		x.Errorf("a viewer's edit exits with %d: %s", status, out)
	}
	team := x.token("team-a", "fingerpost.role:operator", "fingerpost.edit:team-a/*")
	if out, status := x.tryCtl(team, "add", "team-a/in", "null"); status != 0 {
		x.Fatal(out)
	}
	if out, status := x.tryCtl(team, "add", "team-b/in", "null"); status == 0 || !strings.Contains(out, "team-b/in") {
		x.Errorf("an edit outside the token's list exits with %d: %s", status, out)
	}
	eventually(x, "the audit log has the edit", func() bool {
		return regexp.MustCompile(`audit event=edit user=team-a from=127.0.0.1:.* token=true`).MatchString(x.logs())
	})
	for _, m := range x.members {
		eventually(x, "every member's history has the token's subject and the client's address", func() bool {
			out := m.ctl(x, "history")
			return strings.Contains(out, " team-a ") && strings.Contains(out, "127.0.0.1:")
		})
	}
}

func (x *balancedCluster) checkExpiry() {
	var c *amqp.Conn
	eventually(x, "a login before its token expires", func() bool {
		var err error
		c, err = x.connect("127.0.0.5", x.issuer.Token("ann", "fingerpost", 3*time.Second, "fingerpost.role:viewer"))
		return err == nil
	})
	select {
	case <-c.Done():
		if !strings.Contains(fmt.Sprint(c.Err()), "the token has expired") {
			x.Errorf("the connection ended with %v", c.Err())
		}
	case <-within(x).Done():
		x.Error("the connection outlasts its token")
	}
}
