package app

import (
	"strings"
	"testing"
)

func TestAMemberWithoutListenersListensWhereItAdvertises(t *testing.T) {
	t.Parallel()
	for advertise, want := range map[string]string{
		"":                      "amqp://127.0.0.1:5672",
		"amqp://a.example:5672": "amqp://127.0.0.1:5672 amqp://a.example:5672",
		"amqp://127.0.0.1:5701": "amqp://127.0.0.1:5701",
		"amqps://a.example":     "amqp://127.0.0.1:5672",
		"amqp://0.0.0.0:5672":   "amqp://127.0.0.1:5672",
	} {
		c := Config{Cluster: Cluster{Name: "east", Advertise: advertise}}
		c.ListenByDefault()
		if got := strings.Join(c.listenerURLs(), " "); got != want {
			t.Errorf("with %q the listeners are %s, want %s", advertise, got, want)
		}
	}
}
