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
	if c.majority() != 2 || len(c.Current) != 2 || len(c.Behind) != 0 || c.Survives() != 0 {
		t.Errorf("%+v", c)
	}
}
