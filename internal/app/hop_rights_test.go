package app

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
)

func warningsOfHops(c Config) string {
	var text bytes.Buffer
	log := slog.New(slog.NewTextHandler(&text, nil))
	c.warnOfTeamsHops(log)
	c.warnOfLoopbackLogins(log)
	return text.String()
}

func TestAHopWithoutListsThatATeamCanReachIsWarnedOf(t *testing.T) {
	for editTo, want := range map[string]bool{
		"amqp://own/*": true, "amqp://OWN:5672/a/q": true, "amqp://own": true, "amqp://o*": true, "*": true, "own/a.*": true,
		"amqp://own:5673/*": false, "amqps://own/*": false, "amqp://owner/*": false, "route:own": false, "null": false,
	} {
		c := Config{Users: filepath.Join(t.TempDir(), "users.yaml"), Hops: []Hop{{URL: "amqp://own", Send: []string{}}}}
		text := "users:\n  - {name: team, role: " + access.RoleOperator.String() + ", edit: [a], edit-to: ['" + editTo + "']}\n"
		if err := os.WriteFile(c.Users, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := users.Read(c.Users); err != nil {
			t.Fatal(err)
		}
		if got := warningsOfHops(c); strings.Contains(got, "edit-to list of team") != want {
			t.Errorf("%s: got %q", editTo, got)
		}
		c.Hops[0].Receive = []string{"a"}
		if got := warningsOfHops(c); got != "" {
			t.Errorf("%s, with both lists: got %q", editTo, got)
		}
	}
}

func TestRemoteClientsOfABrokerOnLoopbackAreWarnedOf(t *testing.T) {
	public, private := Listener{URL: "amqp://0.0.0.0:5673"}, Listener{URL: "amqp://127.0.0.1:5673"}
	for name, c := range map[string]struct {
		listener Listener
		hop      Hop
		want     bool
	}{
		"a public listener":   {public, Hop{URL: "amqp://localhost", Login: loginClient}, true},
		"a dialled address":   {public, Hop{URL: "amqp://rabbit", Dial: "amqp://[::1]", Login: loginClient}, true},
		"only local clients":  {private, Hop{URL: "amqp://localhost", Login: loginClient}, false},
		"a broker elsewhere":  {public, Hop{URL: "amqp://localhost", Dial: "amqp://rabbit", Login: loginClient}, false},
		"the hop's own login": {public, Hop{URL: "amqp://localhost"}, false},
	} {
		got := warningsOfHops(Config{Listeners: []Listener{c.listener}, Hops: []Hop{c.hop}})
		if strings.Contains(got, "guest") != c.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestTheListsOfAHopAreChecked(t *testing.T) {
	h := Hop{URL: "amqp://own", Receive: []string{"a", "glob:["}}
	if key, err := h.check(); key != ".receive[1]" || err == nil {
		t.Errorf("got %q and %v", key, err)
	}
}
