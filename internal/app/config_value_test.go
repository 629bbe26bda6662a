package app

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
)

func (d *tableDir) readConfig(text string) (Config, error) {
	return ReadConfig(d.write("router.yaml", text))
}

func TestValuesAreReadAsPeopleWriteThem(t *testing.T) {
	d := newTableDir(t)
	for name, value := range map[string]string{
		"HOME": d.path("home"), "USERPROFILE": d.path("home"), "DIR": d.path("data"), "PORT": "5000", "ODD": "a: #${PORT}", "PIN": "1234",
	} {
		t.Setenv(name, value)
	}
	d.write("pin", "5678\n")
	state, name := func(c Config) any { return c.State }, func(c Config) any { return c.Name }
	memory := func(c Config) any { return c.Limits.Memory }
	for _, c := range []struct {
		text string
		get  func(Config) any
		want any
	}{
		{"state: ${DIR}/fp", state, d.path("data") + "/fp"},
		{"state: ~/fp", state, filepath.Join(d.path("home"), "fp")},
		{"state: $${DIR}", state, d.path("${DIR}")},
		{"name: r-${PORT}", name, "r-5000"},
		{"name: $PORT", name, "$PORT"},
		{"name: ${ODD}", name, "a: #${PORT}"},
		{"name: r # ${UNSET_NAME}", name, "r"},
		{"name: \"a\tb\"", name, "a\tb"},
		{`name: "“r”"`, name, "“r”"},
		{"listeners: [{url: amqp://127.0.0.1:${PORT}}]", func(c Config) any { return c.Listeners[0].URL }, "amqp://127.0.0.1:5000"},
		{"listeners: [{url: amqp://h, sasl: [anonymous]}]", func(c Config) any { return c.Listeners[0].SASL }, "[ANONYMOUS]"},
		{"tables: a.routes", func(c Config) any { return c.Tables }, []string{d.path("a.routes")}},
		{"limits: {connections: ${PORT}}", func(c Config) any { return c.Limits.Connections }, 5000},
		{"limits: {memory: 256Mi}", memory, 256 << 20},
		{"limits: {memory: 256MB}", memory, 256_000_000},
		{"limits: {memory: 1.5GiB}", memory, 3 << 29},
		{"limits: {deliveryTimeout: 1d}", func(c Config) any { return time.Duration(c.Limits.DeliveryTimeout) }, 24 * time.Hour},
		{"sources: [{selector: \"a = '${X}'\"}]", func(c Config) any { return c.Sources[0].Selector }, "a = '${X}'"},
		{"mesh: {tenants: {a: {env: PIN}, b: {file: pin}, c: '${9}'}}", func(c Config) any { return c.Mesh.Tenants }, "map[a:1234 b:5678 c:${9}]"},
	} {
		config, err := d.readConfig(c.text)
		if err != nil {
			t.Errorf("%s: %v", c.text, err)
		} else if got := c.get(config); fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%s: got %v, want %v", c.text, got, c.want)
		}
	}
}

func TestMistakesInValuesAreNamed(t *testing.T) {
	d := newTableDir(t)
	t.Setenv("EMPTY", "")
	const oauth = "tokenURL: https://i/token, clientID: c, clientSecret: {env: PATH}"
	for text, want := range map[string]string{
		"state: ${UNSET_NAME}":        "line 1: column 8: state: the environment variable UNSET_NAME is not set",
		"state: ${EMPTY}":             "EMPTY is empty",
		"state: ${DIR:-x}":            "begins no variable",
		"deadLetter: “DLQ”":           "line 1: column 13: deadLetter: the value is in curly quotes",
		"deadLetter: D\u200bLQ":       "deadLetter: found the invisible character U+200B",
		"sources: [{to: 'a\u00a0'}]":  "sources[0].to: found the invisible character U+00A0",
		"name: “a: b”":                "curly quotes",
		"name: r\nlimits:\n\tmemory:": "line 3: column 1: YAML does not allow a tab",
		"hops: [{send: [*]}]":         "line 1: column 16: YAML takes an unquoted *",
		"limits: {linkCredit: '1.5'}": "expected a whole number",
		"limits: {memory: 256m}":      "is not a size",

		"hops: [{url: amqp://h, user: u, password: hunter2}]":                        "hops[0].password: a secret is not written out",
		"hops: [{url: amqp://h, user: u, password: {env: UNSET_NAME}}]":              "hops[0].password: the environment variable UNSET_NAME",
		"hops: [{url: amqp://h, user: u, password: {env: PATH}, passwordFile: p}]":   "passwordFile is set too",
		"hops: [{url: wss://h/ws}]":                                                  "the WebSocket's URL in dial",
		"hops: [{url: amqp://h, dial: 'wss://u:hunter2@b/ws'}]":                      "hops[0].dial: the URL has a login",
		"hops: [{dial: 'amqp://b'}]":                                                 "hops[0].url: it is missing",
		"hops: [{url: amqp://h, oauth: {}}]":                                         "hops[0].oauth: it is empty: set tokenURL",
		"http: {proxyProtocol: {}}":                                                  "http.proxyProtocol: it is empty: set from",
		"oauth: {}":                                                                  "oauth: it is empty: set issuer",
		"hops: [{url: amqp://h, dial: 'http://b'}]":                                  "hops[0].dial: write amqp://",
		"hops: [{url: amqps://h, dial: 'ws://b', insecureSkipVerify: true}]":         "hops[0].dial: ws://b has no TLS",
		"hops: [{url: amqp://h, proxy: 'socks5://u:hunter2@p:1080'}]":                "hops[0].proxy: write http://",
		"hops: [{url: amqp://h, oauth: {tokenURL: 'http://i/token'}}]":               "allowed on loopback only",
		"hops: [{url: amqp://h, oauth: {tokenURL: 'https://i/token', clientID: c}}]": "the secret is missing",
		"hops: [{url: amqp://h, password: {env: PATH}, oauth: {" + oauth + "}}]":     "the token is the password",
	} {
		config, err := d.readConfig(text)
		if err == nil {
			err = Check(config)
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestARefusedURLIsShownWithoutItsQuery(t *testing.T) {
	for _, text := range []string{
		"mesh: {peers: [{url: 'ws://h:1?token=SECRET'}]}",
		"mesh: {peers: [{url: 'ws://h:1', failovers: ['ws://h:2?token=SECRET']}]}",
		"listeners: [{url: 'amqp://h:1?token=SECRET'}]",
	} {
		c, err := parseConfigIn(".", []byte(text))
		if err == nil {
			err = Check(c)
		}
		if err == nil || strings.Contains(err.Error(), "SECRET") || !strings.Contains(err.Error(), "://h:") {
			t.Errorf("%s: got %v, want a refusal that names the URL without its query", text, err)
		}
	}
}

func TestEverySecretComesFromAVariableOrAFile(t *testing.T) {
	d := newTableDir(t)
	cert, key := certs.New(t).Issue(t, "router")
	d.keep("cert.pem", cert)
	d.write("objects.yaml", "platform: main")
	for config, secret := range map[string]string{
		"listeners: [{url: amqps://h:1, tls: {cert: cert.pem, key: SECRET}}]":                       string(key),
		"hops: [{url: amqps://h, cert: cert.pem, key: SECRET}]":                                     string(key),
		"hops: [{url: amqps://h, user: u, password: SECRET}]":                                       strings.Repeat("x", 16<<10) + "\r\n",
		"hops: [{url: amqps://h, proxy: 'http://u@p:1', proxyPassword: SECRET}]":                    "s",
		"hops: [{url: amqps://h, oauth: {tokenURL: https://i, clientID: c, clientSecret: SECRET}}]": "s",
		"mesh: {peers: [{url: 'ws://h:1', secret: SECRET}]}":                                        "s",
		"mesh: {peers: [{url: 'ws://h:1', keyFile: SECRET}]}":                                       string(key),
		"http: {listen: '127.0.0.1:0'}\nevents: {tokens: SECRET}":                                   "[{token: 0123456789abcdef0123456789abcdef}]",
		"http: {listen: '127.0.0.1:0'}\nrelay: {keys: SECRET}":                                      `{"keys": {"k": {"token": "0123456789abcdef0123456789abcdef", "domain": "d", "relay": true}}}`,
		"components: {file: objects.yaml}\nnats: {url: 'nats://h', user: u, password: SECRET}":      "s",
		"components: {file: objects.yaml}\nnats: {url: 'nats://h', token: SECRET}":                  "s",
	} {
		t.Setenv("THE_SECRET", secret)
		d.write("secret", secret)
		for form, isThere := range map[string]bool{"{env: THE_SECRET}": true, "{file: secret}": true, "{env: UNSET_NAME}": false, "{file: none}": false} {
			text := strings.Replace(config, "SECRET", form, 1)
			c, err := d.readConfig(text)
			if err == nil {
				err = Check(c)
			}
			if (err == nil) != isThere {
				t.Errorf("%s: got %v", text, err)
			}
		}
	}
}

func TestAPathThatOnlyAShellWouldExpandIsWarnedOf(t *testing.T) {
	d := newTableDir(t)
	t.Setenv("SD", "state")
	for text, want := range map[string]bool{
		"state: $SD": true, "state: ~root/x": true, "tables: [a/$SD/b]": true,
		"state: ${SD}": false, "state: ~/x": false, "state: ./~x": false, "state: $${SD}": false, "relay: {keys: {env: SD}}": false,
	} {
		c, err := d.readConfig(text)
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		if c.warnOfMistakes(slog.New(slog.NewTextHandler(&log, nil))); strings.Contains(log.String(), "as it is written") != want {
			t.Errorf("%s: the log has %q", text, &log)
		}
	}
}

func TestQuotedValuesAreRead(t *testing.T) {
	c, err := parseConfig([]byte(`{limits: {linkCredit: "1500"}, trustLoopback: 'false', anonymousRole: Viewer}`))
	if err != nil || c.Limits.LinkCredit != 1500 || !isOff(c.TrustLoopback) {
		t.Fatalf("got %+v, %v", c, err)
	}
	if _, err := c.validate(); err != nil {
		t.Error(err)
	}
}

func TestAVirtualHostWithoutItsPrefixGivesAWarning(t *testing.T) {
	for name, warns := range map[string]bool{"prod": true, "/": true, "vhost:prod": false, "bus.example": false, "": false} {
		var out strings.Builder
		c := Config{Hops: []Hop{{URL: "amqp://h", VirtualHost: name}}}
		c.warnOfMistakes(slog.New(slog.NewTextHandler(&out, nil)))
		if strings.Contains(out.String(), "write vhost:"+name) != warns {
			t.Errorf("%q: got %q", name, out.String())
		}
	}
}
