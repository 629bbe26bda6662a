package app

import (
	"strings"
	"testing"
)

func TestBadConfigurations(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"hops: [{password_file: x}]", `unknown key "password_file" in hops[0]: did you mean passwordFile?`},
		{"nme: x", `line 1: column 1: unknown key "nme" in the configuration`},
		{"limits: {maxFrame: 1x}", "line 1: column 20"},
		{"limits:\n  linkCredits: 3", `line 2: column 3: unknown key "linkCredits" in limits`},
		{"listeners: [amqp://x]", "line 1: column 13: listeners[0]: expected a map of keys (url, tls, "},
		{"name: a\nname: b", `line 2: column 1: key "name" occurs twice`},
		{"name: &a x\nanonymousRole: *a", "aliases are not supported"},
		{"name: [", "line 1"},
		{"events: {restart: {Mail: [mail]}}", "line 1: column 19: events.restart: expected a list, not a map"},
		{"name: [a]", "line 1: column 7: name: expected a single value, not a list"},
		{"listeners: amqp://127.0.0.1:5672", "line 1: column 12: listeners: expected a list, not one value"},
		{"mesh: {tenants: [a]}", "line 1: column 17: mesh.tenants: expected a map, {name: value}, not a list"},
		{"mesh: {tenants: {a: [b]}}", "line 1: column 21: mesh.tenants.a: expected a single value"},
		{"mesh: {server: maybe}", `line 1: column 16: mesh.server: write true or false`},
		{"events: {topology: [true]}", "line 1: column 20: events.topology: expected a single value"},
		{"limits: {softQueue: 1.5}", `line 1: column 21: limits.softQueue: "1.5": expected a whole number`},
		{"limits: {softQueue: many}", `limits.softQueue: "many": expected a whole number`},
		{"shutdownGrace: {a: 1}", "line 1: column 16: shutdownGrace: expected a single value, not a map"},
		{"nats: [a]", "line 1: column 7: nats: expected a map of keys"},
		{"hops: [{sasl: [[a]]}]", "line 1: column 16: hops[0].sasl[0]: expected a single value, not a list"},
		{"name: a\n---\nname: b", "more than one document"},
		{"limits: {deliveryTimeout: 1x}", "line 1: column 27"},
		{"limits: {maxMessage: 17179869184GiB}", "line 1: column 22"}, // 2⁶⁴, which is not 0
		{"limits: {maxMessage: 1025GiB}", "up to 1024GiB"},
	} {
		_, err := parseConfig([]byte(c.text))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%q: got %v, want %s", c.text, err, c.want)
		}
	}
	for _, c := range []struct{ text, want string }{
		{"listeners: [{url: http://x}]", `scheme "http" is not supported`},
		{"listeners: [{url: ws://127.0.0.1}]", "write ws://HOST:PORT"},
		{"http: {origins: [app.example]}", `line 1: column 18: http.origins[0]: "app.example"`},
		{"listeners: [{url: amqp://x:99999}]", "out of range"},
		{"anonymousRole: king", "no such role"},
		{"http: {listen: nonsense}", "write HOST:PORT"},
		{"http: {listen: '127.0.0.1:65536'}", `http.listen: "127.0.0.1:65536": port "65536" is out of range`},
		{"http: {listen: '127.0.0.1:-1'}", `port "-1" is out of range`},
		{"listeners: [{url: 'amqp://127.0.0.1:-1'}]", "not a URL"},
		{"http: {listen: '127.0.0.1:0', tls: {cert: a}}", "line 1: column 36: http.tls: write tls: {cert: FILE, key: FILE}"},
		{"http: {listen: '127.0.0.1:0', tls: {cert: nowhere.crt, key: nowhere.key}}", "http.tls.cert: open nowhere.crt"},
		{"listeners: [{url: 'amqp://127.0.0.1'}, {url: 'amqp://127.0.0.1:5672'}]", "line 1: column 46: listeners[1].url: amqp://127.0.0.1:5672 is already used, at listeners[0].url"},
		{"listeners: [{url: 'amqp://127.0.0.1:1'}]\nhttp: {listen: '127.0.0.1:1'}", "line 2: column 16: http.listen: 127.0.0.1:1 is already used, at listeners[0].url"},
		{"components: {file: x, grpc: '127.0.0.1:1', genesis: '127.0.0.1:1'}", "components.genesis: 127.0.0.1:1 is already used, at components.grpc"},
		{"components: {tls: {clientCA: x}}", "line 1: column 19: components.tls: write tls: {cert: FILE, key: FILE}"},
		{"components: {genesisTLS: {cert: x}}", "components.genesisTLS: write genesisTLS: {cert: FILE, key: FILE}"},
		{"components: {file: x, genesis: '127.0.0.1:1', genesisTLS: {cert: nowhere, key: y}}", "line 1: column 66: components.genesisTLS.cert: open nowhere"},
		{"components: {file: nowhere}", "components.file: open nowhere"},
		{"nats: {tokenEnv: FINGERPOST_NO_SUCH}\ncomponents: {file: ../../testdata/components/components.yaml}", "line 1: column 18: nats.tokenEnv: the environment variable FINGERPOST_NO_SUCH is not set"},
		{"events: {links: [{url: 'ws://h', tokenFile: nowhere}]}", "line 1: column 45: events.links[0].tokenFile: open nowhere"},
		{"tables: [nowhere.yaml]", "line 1: column 10: tables[0]: nowhere.yaml: no such file"},
		{"tables: ['']", "line 1: column 10: tables[0]: the name of a table file is empty"},
		{"limits: {hardQueue: 799}", "line 1: column 21: limits.hardQueue: softQueue is 800, and hardQueue 799"},
		{"limits: {softQueue: 5001}", "line 1: column 21: limits.softQueue: softQueue is 5001, and hardQueue 5000"},
		{"limits: {softQueue: 9, hardQueue: 8}", "line 1: column 35: limits.hardQueue"},
		{"limits: {softQueueBytes: 65MiB}", "limits.softQueueBytes"},
		{"limits: {memory: 256}", "line 1: column 18: limits.memory: 256 bytes is too small"},
		{"limits: {spool: 15MiB}", "line 1: column 17: limits.spool: 15728640 is too small"},
		{"limits: {maxFrame: 100}", "512 to 16MiB"},
		{"tables: [nowhere.yaml]", "nowhere.yaml"},
		{"http: {tls: {cert: x}}", "line 1: column 13: http.tls: write tls: {cert: FILE, key: FILE}"},
		{"relay: {keys: nowhere.json}", "line 1: column 15: relay.keys: open nowhere.json"},
		{"relay: {busy: -1s}", "relay.busy: it cannot be negative"},
		{"relay: {maxMessage: 1GiB}", "relay.maxMessage: 1073741824 is out of range"},
		{"relay: {maxMessage: 1MiB, maxData: 2MiB}", "relay.maxData: no message can hold that much"},
	} {
		got, err := parseConfig([]byte(c.text))
		if err != nil {
			t.Fatal(err)
		}
		if err := Check(got); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %s", c.text, err, c.want)
		}
	}
}

// What a flag says is told by the flag's name, and not by a key of a file that there may not be.
func TestBadFlagsAreNamed(t *testing.T) {
	for _, c := range []struct {
		name, want string
		set        func(*Config)
	}{
		{"a scheme", `--listen: "foo": scheme "" is not supported`, func(c *Config) { c.Listen([]string{"amqp://127.0.0.1:0", "foo"}) }},
		{"twice", "--listen: amqp://127.0.0.1:1 is already used", func(c *Config) { c.Listen([]string{"amqp://127.0.0.1:1", "amqp://127.0.0.1:1"}) }},
		{"TLS", "--listen: amqps://127.0.0.1:0 needs tls: {cert: FILE, key: FILE}, in a configuration file", func(c *Config) { c.Listen([]string{"amqps://127.0.0.1:0"}) }},
		{"HTTP", `--http: "foo": write HOST:PORT, or off`, func(c *Config) { c.ListenHTTP("foo") }},
		{"another key of HTTP", `line 3: column 18: http.origins[0]: "app"`, func(c *Config) { c.ListenHTTP("127.0.0.1:0") }},
		{"another key", "line 2: column 16: anonymousRole: ", func(c *Config) { c.Listen([]string{"amqp://127.0.0.1:0"}) }},
	} {
		text := "listeners: [{url: 'amqp://127.0.0.1:0'}]\n"
		switch c.name {
		case "another key":
			text += "anonymousRole: king"
		case "another key of HTTP":
			text += "name: a\nhttp: {origins: [app]}"
		}
		got, err := parseConfig([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		c.set(&got)
		switch err := Check(got); {
		case err == nil || !strings.Contains(err.Error(), c.want):
			t.Errorf("%s: got %v, want %s", c.name, err, c.want)
		case strings.HasPrefix(c.want, "--") && !strings.HasPrefix(err.Error(), c.want):
			t.Errorf("%s: got %v, want it to start with %s", c.name, err, c.want)
		}
	}
}

// To the node 0 is the default, and less than a file none.
func TestTheLimitOfTheSpool(t *testing.T) {
	for text, want := range map[string]int64{"{}": 0, "{spool: 0}": 1, "{spool: 16MiB}": 16 << 20, "{spool: 100GiB}": 100 << 30} {
		c, err := parseConfig([]byte("limits: " + text))
		if err == nil {
			err = Check(c)
		}
		if got := c.Limits.spool(); err != nil || got != want {
			t.Errorf("%s: got %d, %v, want %d", text, got, err, want)
		}
	}
}

func FuzzParseConfig(f *testing.F) {
	f.Add("name: x\nlisteners: [{url: amqp://127.0.0.1:1}]\nlimits: {maxFrame: 64KiB, deliveryTimeout: 3s}")
	f.Fuzz(func(t *testing.T, text string) { parseConfig([]byte(text)) })
}

func TestOnlyAnotherSpoolNeedsARestart(t *testing.T) {
	with := func(size string) *Config {
		c, err := parseConfig([]byte("limits: {spool: " + size + "}"))
		if err != nil {
			t.Fatal(err)
		}
		return &c
	}
	for size, want := range map[string]int{"1GiB": 0, "2GiB": 1, "0": 1} {
		if got := needRestart(with("1GiB"), with(size)); len(got) != want {
			t.Errorf("from 1GiB to %s: %q need a restart", size, got)
		}
	}
}

func TestARestartIsNeededByWhatAConfigurationSays(t *testing.T) {
	yes, yesToo, no := true, true, false
	for name, c := range map[string]struct {
		old, now Config
		want     string
	}{
		"two pointers to the same": {Config{Events: Events{Topology: &yes}}, Config{Events: Events{Topology: &yesToo}}, ""},
		"unset and false":          {Config{}, Config{Events: Events{Topology: &no}}, "events.topology"},
		"no list and an empty one": {Config{}, Config{HTTP: HTTP{Origins: []string{}}}, ""},
		"a first components file":  {Config{}, Config{Components: Components{File: "a.yaml"}}, "components.file"},
		"another components file":  {Config{Components: Components{File: "a.yaml"}}, Config{Components: Components{File: "b.yaml"}}, ""},
		"two arguments and one": {
			Config{Events: Events{Restart: []EventRestart{{Command: []string{"a", "b"}}}}},
			Config{Events: Events{Restart: []EventRestart{{Command: []string{"a b"}}}}}, "events.restart[0].command",
		},
		"one key of a listener": {
			Config{Listeners: []Listener{{URL: "a"}, {URL: "b"}}}, Config{Listeners: []Listener{{URL: "a"}, {URL: "b", Home: "MAIN"}}}, "listeners[1].home",
		},
		"one more listener":          {Config{}, Config{Listeners: []Listener{{URL: "a"}}}, "listeners"},
		"a first certificate":        {Config{}, Config{HTTP: HTTP{TLS: TLS{Cert: "a", Key: "b"}}}, "http.tls"},
		"a secret and its older key": {Config{}, Config{NATS: NATS{Password: "a", PasswordFile: "a"}}, "nats.password"},
	} {
		if got := strings.Join(needRestart(&c.old, &c.now), " "); got != c.want {
			t.Errorf("%s: %q needs a restart, want %q", name, got, c.want)
		}
	}
}

func parseConfig(text []byte) (Config, error) { return parseConfigIn(".", text) }
