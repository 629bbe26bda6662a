package nats

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// Part is one of the two streams of a Log. NATS places them independently.
type Part int

// The parts of a Log.
const (
	Entries Part = iota
	Chunks
)

func (p Part) String() string { return [...]string{"the log", "the chunk store"}[p] }

func (l *Log) stream(p Part) *logStream { return [...]*logStream{&l.entries, &l.chunks}[p] }

// Copies says where a stream is stored, as its leader sees it. A stream without a leader has no servers.
type Copies struct {
	Replicas int      // how many servers should hold the stream, by its configuration
	Servers  []string // the servers that it is assigned to; fewer than Replicas after a removal
	Current  []string // the reachable servers that have all of it
	Behind   []string // the reachable servers that lag
}

// majority returns how many servers must store a write.
func (c Copies) majority() int { return len(c.Servers)/2 + 1 }

// Survives returns how many more servers can fail before the stream has no majority.
func (c Copies) Survives() int { return max(0, len(c.Current)-c.majority()) }

// HasExcessReplicas reports whether the stream's replica count exceeds both wanted and its number of servers.
func (c Copies) HasExcessReplicas(wanted int) bool { return c.Replicas > max(wanted, len(c.Servers)) }

// isComplete reports whether the stream has the wanted number of copies, or one at each of the given
// number of servers. A stream that is still to shrink is not complete: a server that stops during the
// change can leave it without a majority.
func (c Copies) isComplete(wanted, servers int) bool {
	isShrinking := c.HasExcessReplicas(wanted) || len(c.Servers) > c.Replicas
	return !isShrinking && len(c.Current) >= min(c.Replicas, servers, wanted)
}

// Copies returns the copies of a part.
func (l *Log) Copies(ctx context.Context, p Part) (Copies, error) {
	if err := l.checkConnection(); err != nil {
		return Copies{}, err
	}
	info, err := l.refresh(ctx, l.stream(p))
	if err != nil {
		return Copies{}, err
	}
	return copiesOf(info), nil
}

// silentReplica is how long a replica may be silent and still count. It hears a heartbeat every second.
const silentReplica = 4 * time.Second

func copiesOf(info *jetstream.StreamInfo) Copies {
	c := Copies{Replicas: info.Config.Replicas}
	group := info.Cluster
	if group == nil { // The server is in no cluster.
		group = &jetstream.ClusterInfo{}
	}
	if group.Leader == "" && c.Replicas > 1 {
		return c
	}
	c.Servers = []string{group.Leader}
	c.Current = []string{group.Leader}
	for _, r := range group.Replicas {
		switch c.Servers = append(c.Servers, r.Name); {
		case r.Offline || r.Active >= silentReplica || (r.Active == 0 && !r.Current): // 0: this leader has never heard of it
		case r.Current:
			c.Current = append(c.Current, r.Name)
		default:
			c.Behind = append(c.Behind, r.Name)
		}
	}
	return c
}

// WantedReplicas returns how many servers should hold the log, given the number of the routers'
// embedded servers. It never returns four, which would survive no more failures than three.
func (l *Log) WantedReplicas(servers int) int {
	switch c := l.conn; {
	case c.fixedReplicas > 0:
		return c.fixedReplicas
	case c.cluster.Listen != "" && servers >= 5:
		return 5
	case c.cluster.Listen != "" || (c.server == nil && c.Connected() && c.client.ConnectedClusterName() != ""):
		return 3
	}
	return 1
}

// SetReplicas changes the number of replicas of a part. It fails if there are too few servers.
func (l *Log) SetReplicas(ctx context.Context, p Part, replicas int) error {
	info, err := l.refresh(ctx, l.stream(p))
	if err != nil {
		return err
	}
	config := info.Config
	config.Replicas = replicas
	if err := l.explain(l.conn.update(ctx, config)); err != nil {
		return fmt.Errorf("change to %d replicas: %w", replicas, err)
	}
	return nil
}
