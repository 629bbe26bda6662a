package app

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// A check says all that is wrong, each thing once, and nothing that only follows from it.
func TestACheckSaysAllThatIsWrong(t *testing.T) {
	for _, c := range []struct {
		name  string
		text  string
		wants []string
	}{
		{"keys", "nam: x\nlisteners: [{url: 'amqp://h', sals: []}]\nlimits: {softQueue: x}", []string{
			`unknown key "nam"`, `unknown key "sals"`, `limits.softQueue: "x"`,
		}},
		{"values and files", `
anonymousRole: king
users: nobody.yaml
listeners: [{url: 'amqps://127.0.0.1:0', tls: {cert: no.crt, key: no.key}}, {url: 'amqps://127.0.0.1:1'}, {url: 'foo://h'}, {url: 'foo://i'}]
hops: [{url: 'amqps://h', ca: no.pem}, {url: 'amqps://g', cert: half.crt}]
limits: {maxFrame: 3}
tables: [bad.yaml, unexpected.yaml, nowhere.yaml]`, []string{
			"anonymousRole: no such role", "listeners[1].tls: ", "listeners[2].url: ", "listeners[3].url: ", "hops[1].cert: cert and key must be set together", "limits.maxFrame: ",
			"users: open ", "listeners[0].tls.cert: open ", "hops[0].ca: open ",
			`bad.yaml: line 1, column 23: unknown key "addres"`, "unexpected.yaml: line 2: a: ", "unexpected.yaml: line 2: b: ", "tables[2]: ",
		}},
		{"tables that do not go together", "tables: [unexpected.yaml, a/unexpected.yaml]", []string{"line 2: a: ", "line 2: b: ", "tables[1]: "}},
	} {
		d := newTableDir(t)
		d.keep("bad.yaml", []byte("routes: [{pattern: a, addres: b}]\n"))
		d.keep("unexpected.yaml", []byte("routes: [{pattern: a, address: b}]\nexpect: [{address: a, hops: [c]}, {address: b, hops: [c]}]\n"))
		config, err := ReadConfig(d.keep("router.yaml", []byte(c.text)))
		if err == nil {
			err = Check(config)
		}
		var got []string
		for _, e := range Each(err) {
			got = append(got, e.Error())
		}
		if len(got) != len(c.wants) {
			t.Errorf("%s: got %d faults, want %d:\n%s", c.name, len(got), len(c.wants), strings.Join(got, "\n"))
			continue
		}
		for i, want := range c.wants {
			if !strings.Contains(got[i], want) {
				t.Errorf("%s: got %s, want %s", c.name, got[i], want)
			}
		}
	}
	words := fmt.Errorf("%w and %w", errors.New("a"), errors.New("b"))
	if got := Each(words); len(got) != 1 || got[0] != words {
		t.Errorf("an error with words of its own is taken apart: %v", got)
	}
}

func TestSettingsWithoutEffectAreNamed(t *testing.T) {
	var c Config
	c.Relay.Keys, c.NATS.URL = "keys.json", "embedded://127.0.0.1:4222"
	c.Components.JWKS.File = "keys.json"
	if got := c.unused(); len(got) != 3 {
		t.Errorf("got %q, want the relay, NATS and the namespace", got)
	}
	c.Components.JWKS.Namespace = "lab"
	c.HTTP.Listen, c.Components.File = "127.0.0.1:8080", "components.yaml"
	if got := c.unused(); got != nil {
		t.Errorf("with a listener and components: got %q, want nothing", got)
	}
}
