package nats

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"
)

// Copies says where a stream is stored, as its leader sees it.
type Copies struct {
	Servers []string // that the stream is assigned to
	Current []string // those of them that are reachable and have all of it
}

// Survives returns how many more servers can fail before the stream has no majority.
func (c Copies) Survives() int { return max(0, len(c.Current)-(len(c.Servers)/2+1)) }

// Copies returns the copies of the log's entries and of its chunks. A stream without a leader has
// no current copy.
func (l *Log) Copies(ctx context.Context) (entries, chunks Copies) {
	return l.entries.copies(ctx, l.c), l.chunks.copies(ctx, l.c)
}

func (s *logStream) copies(ctx context.Context, c *Conn) Copies {
	if !c.Connected() {
		return Copies{}
	}
	info, err := s.refresh(ctx, c)
	if err != nil {
		return Copies{}
	}
	return copiesOf(info)
}

func copiesOf(info *jetstream.StreamInfo) (c Copies) {
	if info.Cluster == nil { // The server is in no cluster.
		return Copies{Servers: []string{""}, Current: []string{""}}
	}
	leader := info.Cluster.Leader
	if leader == "" {
		return c
	}
	c.Servers, c.Current = []string{leader}, []string{leader}
	for _, r := range info.Cluster.Replicas {
		if c.Servers = append(c.Servers, r.Name); isReachable(r) && r.Current {
			c.Current = append(c.Current, r.Name)
		}
	}
	return c
}
