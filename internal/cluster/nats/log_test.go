package nats

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

func TestOnlyALogThatWasNeverSeenAsksForAllServers(t *testing.T) {
	t.Parallel()
	own := ports.Reserve(t)
	cluster := Cluster{Listen: own, Routes: []string{"nats://" + own, "nats://" + ports.Reserve(t)}}
	log := open(t, Options{Dir: t.TempDir(), Name: "a", Cluster: cluster, Replicas: 1, Login: Login{User: "u", Password: "p"}}).Log("test")
	for _, seen := range []bool{false, true} {
		if seen {
			log.entries.handle.Store(new(jetstream.Stream))
		}
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		_, err := log.State(ctx)
		if cancel(); !errors.Is(err, ErrNoMajority) || strings.Contains(err.Error(), "all must run") == seen {
			t.Errorf("seen %v: %v", seen, err)
		}
	}
}
