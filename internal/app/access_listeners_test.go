package app

import (
	"cmp"
	"crypto/tls"
	"net/http"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// waysToLogIn are the settings with which somebody can log in: a key of the router, a further
// listener, or a key of http.
var waysToLogIn = map[string]struct{ key, listener, http string }{
	"none":                 {},
	"users":                {key: "users: users.yaml\n"},
	"oauth":                {key: "oauth: {issuer: 'http://127.0.0.1:1', audience: fingerpost}\n"},
	"a clientCA of AMQP":   {listener: ", {url: 'amqps://127.0.0.1:0', " + withClientCA + "}"},
	"a clientCA of wss://": {listener: ", {url: 'wss://127.0.0.1:0', " + withClientCA + "}"},
	"a clientCA of HTTP":   {http: ", " + withClientCA},
}

const withClientCA = "tls: {cert: cert.pem, key: key.pem, clientCA: ca.pem}"

// strangers try each kind of listener from this machine, without any credentials.
var strangers = []struct {
	kind     string
	openedBy string // the key that opens it; "" if it always needs credentials
	getsIn   func(*site) bool
}{
	{"AMQP", "amqp", func(s *site) bool { return s.receive("a", "amqp", "") == nil }},
	{"AMQP over WebSocket", "ws", func(s *site) bool { return s.receive("a", "ws", "") == nil }},
	{"/amqp", "http", func(s *site) bool { return s.receive("a", "http", "") == nil }},
	{"the console", "http", answers(200, "/health")},
	{"the API", "http", answers(200, "/api/v1/routes")},
	{"EDRI", "http", answers(101, "/router/manager", asUpgrade)},
	{"a link of EDRI", "http", answers(101, "/router/link", asUpgrade)},
	{"Rembus", "mesh", (*site).servesRembus},
	{"the gateway of Rembus", "mesh", answers(200, "POST /topic")},
	{"the relay", "", answers(101, "/api/d/relay/connect", asUpgrade)},
	{"KubeFox", "", func(s *site) bool { return admits(s.T, s.app, "") }},
}

func answers(status int, target string, headers ...string) func(*site) bool {
	return func(s *site) bool {
		w, _ := s.request("http", target, headers...)
		return w.StatusCode == status
	}
}

// servesRembus reports whether a component that proves no name gets the answer to a request.
func (s *site) servesRembus() bool {
	ws, err := websocket.Dial(s.Context(), "ws://"+s.at["rembus+ws"]+"/", websocket.DialOptions{})
	if err != nil {
		s.Fatal(err)
	}
	defer ws.End(0, "")
	ws.Lock()
	ws.Append(false, wire.AppendFrame(nil, &wire.Frame{Type: wire.Request, ID: wire.NewID(), HasID: true, Name: []byte("version"), Data: wire.NoArguments}))
	ws.Flush()
	ws.Unlock()
	for {
		m, _, err := ws.Next()
		var f wire.Frame
		if err != nil || wire.ParseFrame(m.Data, &f) != nil {
			return false
		}
		if f.Status != wire.StatusChallenge {
			return f.Status == wire.StatusOK
		}
	}
}

func TestAnyLoginClosesEachListenerUnlessItsOwnKeyOpensIt(t *testing.T) {
	t.Parallel()
	ca := certs.New(t)
	cert, key := ca.Issue(t, "router")
	for way, login := range waysToLogIn {
		for _, opened := range []string{"nothing", "amqp", "ws", "http", "mesh"} {
			t.Run(way+"/"+opened+" is opened", func(t *testing.T) {
				t.Parallel()
				d := newTableDir(t)
				d.keep("cert.pem", cert)
				d.keep("key.pem", key)
				d.keep("ca.pem", ca.PEM)
				d.write("jwks.json", issuer(1).jwks())
				d.write("keys.json", `{"keys": {"a": {"token": "relay-secret", "domain": "d", "relay": true}}}`)
				d.write("components.yaml", strings.ReplaceAll(componentsFile, "'", "`"))
				opens := map[string]string{opened: ", sasl: [ANONYMOUS]"}
				config := login.key +
					"listeners: [{url: 'amqp://127.0.0.1:0'" + opens["amqp"] + "}, {url: 'ws://127.0.0.1:0'" + opens["ws"] + "}, " +
					"{url: 'rembus+ws://127.0.0.1:0'}" + login.listener + "]\n" +
					"http: {listen: '127.0.0.1:0'" + opens["http"] + login.http + "}\n" +
					"relay: {keys: keys.json}\nnats: off\n" +
					"components: {file: components.yaml, grpc: '127.0.0.1:0', jwks: {file: jwks.json, namespace: lab}}\n"
				if opened == "mesh" {
					config += "mesh: {authenticated: false}\n"
				}
				s := d.open(config)
				if login.http != "" {
					s.at["http"] = s.at["https"]
					s.httpTLS = &tls.Config{RootCAs: ca.Pool, ServerName: "localhost"}
				}
				s.want(http.StatusOK, "/healthz")
				for _, x := range strangers {
					want := x.openedBy == opened || (way == "none" && x.openedBy != "")
					if got := x.getsIn(s); got != want {
						t.Errorf("%s admits a stranger: %v, want %v", x.kind, got, want)
					}
				}
			})
		}
	}
}

func TestTheEmbeddedNATSIsOpenOnlyToThoseWhoWouldBeAdmins(t *testing.T) {
	t.Parallel()
	const tokenOfNATS = ", tokenFile: t"
	check := func(config string) error {
		c, err := parseConfig([]byte(config))
		if err == nil {
			_, err = c.validate()
		}
		return err
	}
	for way, login := range waysToLogIn {
		for _, user := range []string{"state: s\ncluster: {name: east}\n", "components: {file: c}\n"} {
			for key, scheme := range map[string]string{"url": "embedded://", "listen": "", "cluster": ""} {
				for _, x := range []struct{ host, trust string }{{"127.0.0.1", ""}, {"127.0.0.1", "false"}, {"0.0.0.0", ""}} {
					config := login.key + user + "trustLoopback: " + cmp.Or(x.trust, "true") + "\n" +
						"listeners: [{url: 'amqp://127.0.0.1:1'}" + login.listener + "]\n" +
						"http: {listen: '127.0.0.1:2'" + login.http + "}\n" +
						"nats: {" + key + ": '" + scheme + x.host + ":3'"
					mayBeOpen := way == "none" && x.host == "127.0.0.1" && x.trust == ""
					if err := check(config + "}"); (err == nil) != mayBeOpen || err != nil && !strings.Contains(err.Error(), "nats."+key+": "+x.host+":3 needs a login") {
						t.Errorf("%s}\ngot %v", config, err)
					}
					if err := check(config + tokenOfNATS + "}"); err != nil {
						t.Errorf("%s%s}\ngot %v", config, tokenOfNATS, err)
					}
				}
			}
		}
	}
}
