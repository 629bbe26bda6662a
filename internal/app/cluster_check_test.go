package app

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/journal"
)

const (
	joinsNATS    = "nats: {tokenFile: t, cluster: '10.0.0.1:6222', routes: ['nats://10.0.0.1:6222', 'nats://10.0.0.2:6222']}\n"
	externalNATS = "nats: nats://n1:4222\n"
)

func memberConfig(t *testing.T, advertise, more string) Config {
	t.Helper()
	c, err := parseConfig([]byte("state: s\ncluster: {name: east, advertise: '" + advertise + "'}\n" + more))
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Listeners) == 0 {
		c.ListenByDefault()
	}
	if _, err := c.validate(); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestTheMistakesOfAMemberAreNamed(t *testing.T) {
	t.Parallel()
	const (
		at        = "amqp://10.0.0.1:5672"
		deaf      = "nothing listens at the advertised address"
		anonymous = "takes anonymous clients"
		alone     = "no other server to join"
		topic     = "sources: [{name: in, url: 'amqp://broker/t', capabilities: [topic]"

		requiresCert = "listeners: [{url: 'amqps://10.0.0.1', tls: {cert: c, key: k, clientCA: ca, requireCert: true}}]\n"
	)
	listens := func(url string) string { return joinsNATS + "listeners: [{url: '" + url + "'}]" }
	for _, x := range []struct{ name, advertise, more, want string }{
		{"the default listeners", at, joinsNATS, ""},
		{"the default address", "", listens(at), ""},
		{"a free port by default", "", externalNATS + "listeners: [{url: 'amqp://127.0.0.1:0'}]", ""},
		{"a listener on all addresses", "amqp://a.example", listens("amqp://0.0.0.0:5672"), ""},
		{"a listener on all of IPv6 takes IPv4", at, listens("amqp://[::]"), ""},
		{"a name may stand for the listener's address", "amqp://a.example", listens(at), ""},
		{"a name may stand for loopback on one host", "amqp://a.example", "nats: {cluster: '127.0.0.2:6222', routes: ['nats://b.example']}\nlisteners: [{url: 'amqp://127.0.0.2'}]", ""},
		{"localhost is loopback", "amqp://localhost", externalNATS + "listeners: [{url: 'amqp://127.0.0.1'}]", ""},
		{"amqps has no default listener", "amqps://a.example:5671", joinsNATS, deaf},
		{"another scheme", "amqps://10.0.0.1:5672", listens(at), deaf},
		{"a WebSocket", at, listens("ws://10.0.0.1:5672"), deaf},
		{"another port", at, listens("amqp://0.0.0.0:5673"), deaf},
		{"a free port", at, listens("amqp://0.0.0.0:0"), deaf},
		{"another address", at, listens("amqp://10.0.0.2"), deaf},
		{"only loopback", "amqp://a.example", listens("amqp://127.0.0.1"), deaf},
		{"only IPv4", "amqp://[2001:db8::1]", listens("amqp://0.0.0.0"), deaf},
		{"loopback is advertised to other hosts", "", listens("amqp://127.0.0.1"), "is on loopback"},

		{"users alone", at, joinsNATS + "users: u", ""},
		{"ANONYMOUS is listed", at, joinsNATS + "users: u\nlisteners: [{url: 'amqp://0.0.0.0', sasl: [SCRAM-SHA-256, ANONYMOUS]}]", anonymous},
		{"a home's broker checks the logins", at, joinsNATS + "users: u\nlisteners: [{url: 'amqp://0.0.0.0', home: MAIN, sasl: [ANONYMOUS]}]\nhops: [{url: 'amqps://b', login: client}]", ""},
		{"no broker checks them", at, joinsNATS + "users: u\nlisteners: [{url: 'amqp://0.0.0.0', home: MAIN, sasl: [ANONYMOUS]}]", anonymous},
		{"only another port is open", at, joinsNATS + "users: u\nlisteners: [{url: 'amqp://127.0.0.1', sasl: [ANONYMOUS]}, {url: '" + at + "', sasl: [SCRAM-SHA-256]}]", ""},

		{"members have no certificate", "amqps://10.0.0.1", joinsNATS + requiresCert, "members that show no certificate"},
		{"members have one", "amqps://10.0.0.1", joinsNATS + requiresCert + "hops: [{url: 'amqps://10.0.0.2', cert: c, key: k}]", ""},

		{"no nats", at, "", alone},
		{"a login alone", at, "nats: {user: u, passwordFile: pw}", alone},
		{"only the router's own route", at, "nats: {tokenFile: t, cluster: '10.0.0.1:6222', routes: ['nats://10.0.0.1:6222']}", alone},
		{"external servers", at, externalNATS, ""},
		{"the others use this server", at, "nats: {url: 'embedded://10.0.0.1:4222', tokenFile: t}", ""},

		{"a source on a topic", at, joinsNATS + topic + "}]", ""},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := memberConfig(t, x.advertise, x.more)
			got := c.clusterMistakes()
			if len(got) != min(len(x.want), 1) || x.want != "" && !strings.Contains(got[0].text, x.want) {
				t.Errorf("got %q, want %q", got, x.want)
			}
			var log journal.Journal
			if Warn(c, slog.New(slog.NewTextHandler(&log, nil))); x.want != "" && !log.Has(x.want) {
				t.Errorf("the log lacks %q: %s", x.want, log.String())
			}
		})
	}
}

func TestTheProtocolsThatDoNotSpanMembersAreNamed(t *testing.T) {
	t.Parallel()
	const rembus, http = "listeners: [{url: 'amqp://10.0.0.1'}, {url: 'rembus+ws://10.0.0.1'}]\n", "http: {listen: ':8080'}\n"
	for more, want := range map[string][]string{
		http: nil,
		rembus + http + "relay: {keys: k}\nevents: {tokens: t}":      {"relay"},
		rembus + "mesh: {peers: [{url: 'ws://b:8338'}]}":             nil,
		http + "events: {links: [{url: 'ws://b:8080/router/link'}]}": nil,
	} {
		c := memberConfig(t, "amqp://10.0.0.1", joinsNATS+more)
		got := c.localProtocols()
		if len(got) != len(want) {
			t.Fatalf("%s\ngot %q, want %q", more, got, want)
		}
		for i := range want {
			if !strings.Contains(got[i], want[i]) {
				t.Errorf("%s\ngot %q, want %q", more, got, want)
			}
		}
		c.Cluster = Cluster{}
		if got := c.localProtocols(); got != nil {
			t.Errorf("a single router names %q", got)
		}
	}
}
