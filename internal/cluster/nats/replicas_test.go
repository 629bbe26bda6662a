package nats

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

func TestAMajorityIsOfTheServersThatRemain(t *testing.T) {
	heard := time.Millisecond
	c := copiesOf(&jetstream.StreamInfo{Config: jetstream.StreamConfig{Replicas: 5}, Cluster: &jetstream.ClusterInfo{
		Leader: "a", Replicas: []*jetstream.PeerInfo{{Name: "b", Current: true, Active: heard}, {Name: "never heard"}},
	}})
	if c.majority() != 2 || c.Survives() != 0 {
		t.Errorf("the majority is %d and it survives %d losses, want 2 and 0", c.majority(), c.Survives())
	}
	if len(c.Current) != 2 || len(c.Behind) != 0 {
		t.Errorf("%v are current and %v behind, want two and none", c.Current, c.Behind)
	}
}

func TestAStreamIsCompleteOnlyOnceItHasShrunk(t *testing.T) {
	all := []string{"a", "b", "c", "d", "e"}
	for name, c := range map[string]struct {
		replicas, assigned, current int
		wanted, servers             int
		want                        bool
	}{
		"before five become three":   {5, 4, 4, 3, 4, false},
		"while five become three":    {3, 4, 3, 3, 4, false},
		"after five became three":    {3, 3, 3, 3, 4, true},
		"a replacement lags":         {3, 3, 2, 3, 3, false},
		"two servers are left":       {3, 2, 2, 3, 2, true},
		"five are set, and one left": {5, 4, 4, 5, 4, true},
		"more copies than are set":   {5, 5, 5, 3, 5, true},
	} {
		copies := Copies{Replicas: c.replicas, Servers: all[:c.assigned], Current: all[:c.current]}
		if got := copies.isComplete(c.wanted, c.servers); got != c.want {
			t.Errorf("%s: complete is %v", name, got)
		}
	}
}
