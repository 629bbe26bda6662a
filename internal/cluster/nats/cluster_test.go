package nats

import (
	"bufio"
	"net"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

func TestTheClusterPortAsksForALogin(t *testing.T) {
	t.Parallel()
	for _, login := range []Login{{Token: "t"}, {User: "u", Password: "p"}} {
		s := open(t, Options{Name: "a", Login: login, Cluster: Cluster{Listen: "127.0.0.1:0", Routes: []string{"nats://" + ports.Reserve(t)}}})
		c, err := net.Dial("tcp", s.server.running().ClusterAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if greeting, err := bufio.NewReader(c).ReadString('\n'); !strings.Contains(greeting, `"auth_required":true`) {
			t.Errorf("%+v: got %s, %v", login, greeting, err)
		}
	}
}

func TestTheOwnRouteIsNoPeer(t *testing.T) {
	for _, c := range []struct {
		listen, routes string
		want           int
	}{
		{"127.0.0.1:1", "127.0.0.1:1 127.0.0.1:2", 1},
		{"127.0.0.1:1", "localhost:1 127.0.0.1:2 127.0.0.1:2", 1},
		{"127.0.0.1:1", "127.0.0.2:1 127.0.0.3:1", 2},
		{"0.0.0.0:1", "127.0.0.1:1 192.0.2.200:1", 1},
		{":1", "u:p@localhost:1 192.0.2.200:1 192.0.2.201:1", 2},
	} {
		cluster := Cluster{Listen: c.listen}
		for route := range strings.FieldsSeq(c.routes) {
			cluster.Routes = append(cluster.Routes, "nats://"+route)
		}
		if got := cluster.countPeers(t.Context()); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
