package nats

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Stream describes a stream that retains a message until it is Done, or is MaxAge old. It drops
// messages of a subject that no group consumes.
type Stream struct {
	Names    []string // candidates in order of preference; another application may use one
	Subject  string
	MaxAge   time.Duration
	MaxBytes int64
}

// maxMemory bounds the bytes of a stream that is in memory.
const maxMemory = 64 << 20

// EnsureStream returns the name of the stream that stores the subject, and creates the stream if
// necessary.
func (c *Conn) EnsureStream(ctx context.Context, s Stream) (name string, err error) {
	if name, err = c.findOrCreate(ctx, s); err == nil && c.server != nil {
		c.server.compactLog(name)
	}
	return name, err
}

func (c *Conn) findOrCreate(ctx context.Context, s Stream) (name string, err error) {
	var free []string
	for _, name := range s.Names {
		found, err := c.jetStream.Stream(ctx, name)
		switch {
		case errors.Is(err, nats.ErrNoResponders):
			return "", fmt.Errorf("%w: does the server run with JetStream (nats-server -js)?", err)
		case errors.Is(err, jetstream.ErrStreamNotFound):
			free = append(free, name)
		case err != nil:
			return "", err
		case slices.ContainsFunc(found.CachedInfo().Config.Subjects, func(x string) bool { return server.SubjectsCollide(x, s.Subject) }):
			c.limitRetention(ctx, found.CachedInfo().Config, s)
			c.addReplicas(ctx, name)
			return name, nil
		}
	}
	if len(free) == 0 {
		return "", fmt.Errorf("the streams %q exist, and none takes %s: give the routers a NATS account of their own", s.Names, s.Subject)
	}
	if c.memory {
		s.MaxBytes = min(s.MaxBytes, maxMemory)
	}
	_, err = c.jetStream.CreateStream(ctx, jetstream.StreamConfig{
		Name: free[0], Subjects: []string{s.Subject}, Storage: c.storage(), Retention: jetstream.InterestPolicy, Discard: jetstream.DiscardOld,
		MaxAge: s.MaxAge, MaxBytes: s.MaxBytes, Replicas: c.replicas(ctx), Duplicates: min(s.MaxAge, 100*time.Millisecond),
	})
	return free[0], explainStorage(err, s.MaxBytes)
}

func (c *Conn) storage() jetstream.StorageType {
	if c.memory {
		return jetstream.MemoryStorage
	}
	return jetstream.FileStorage
}

// explainStorage adds advice to the error of a server that cannot reserve the given number of
// bytes.
func explainStorage(err error, bytes int64) error {
	if e, ok := errors.AsType[*jetstream.APIError](err); ok && server.ErrorIdentifier(e.ErrorCode) == server.JSStorageResourcesExceededErr {
		return fmt.Errorf("%w: it reserves %d MiB: raise max_file_store of the server or its account", err, bytes>>20)
	}
	return err
}

// limitRetention gives an existing stream the retention of a new one, and leaves its other
// settings alone. The stream works without that, so a failure is only logged.
func (c *Conn) limitRetention(ctx context.Context, have jetstream.StreamConfig, s Stream) {
	want := have
	want.Retention = jetstream.InterestPolicy
	want.MaxAge = s.MaxAge
	if have.Retention == want.Retention && !c.isOnlyClient() {
		want.MaxAge = max(have.MaxAge, s.MaxAge) // Another client may need the longer age.
	}
	if want.Retention == have.Retention && want.MaxAge == have.MaxAge {
		return
	}
	if !slices.Equal(have.Subjects, []string{s.Subject}) {
		c.log.Warn("nats: the stream has other subjects too, so its retention is left as it is",
			"stream", have.Name, "retention", have.Retention, "maxAge", have.MaxAge)
		return
	}
	want.Duplicates = min(want.Duplicates, want.MaxAge)
	err := c.update(ctx, want)
	if err != nil && want.Retention != have.Retention { // Servers before 2.10 can change only the age.
		want.Retention = have.Retention
		if c.update(ctx, want) == nil {
			have.MaxAge = want.MaxAge
		}
	}
	if err != nil {
		c.log.Warn("nats: the retention of the stream cannot be changed: delete the stream, and the router creates it again",
			"stream", have.Name, "retention", have.Retention, "maxAge", have.MaxAge, "error", err)
	}
}

// isOnlyClient reports whether the server is in this process, in no cluster, and serves nobody else.
func (c *Conn) isOnlyClient() bool {
	return c.server != nil && c.cluster.Listen == "" && c.server.running().NumClients() <= 1
}

// updateTimeout bounds an update: a server does not answer a client that lacks the permission.
const updateTimeout = time.Second

func (c *Conn) update(ctx context.Context, config jetstream.StreamConfig) error {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	_, err := c.jetStream.UpdateStream(ctx, config)
	return err
}

// Consume calls handle with each new message of a subject of a stream. One member of the group gets
// each message, and another gets it if it is not Done in time. A connection may be in only one group
// of a subject. The server deletes a group that has been empty for idle.
func (c *Conn) Consume(ctx context.Context, stream, group, subject string, idle time.Duration, handle func(*Message)) (*Subscription, error) {
	consumer, err := c.jetStream.CreateOrUpdateConsumer(ctx, stream, jetstream.ConsumerConfig{
		Durable: group, FilterSubject: subject, DeliverPolicy: jetstream.DeliverNewPolicy, AckPolicy: jetstream.AckExplicitPolicy,
		AckWait: 10 * time.Second, MaxDeliver: 5, InactiveThreshold: idle,
	})
	if err != nil {
		return nil, err
	}
	x, err := consumer.Consume(func(m jetstream.Msg) {
		if msg := c.recent.take(m); msg != nil {
			handle(msg)
		}
	}, jetstream.PullMaxMessages(100), jetstream.PullExpiry(5*time.Second), jetstream.ConsumeErrHandler(c.consumeFailed))
	if err != nil {
		return nil, err
	}
	return &Subscription{x.Drain}, nil
}

// consumeFailed signals a consumer that may be gone. The client library does not create it again.
func (c *Conn) consumeFailed(_ jetstream.ConsumeContext, err error) {
	if errors.Is(err, jetstream.ErrConsumerDeleted) || errors.Is(err, jetstream.ErrNoHeartbeat) || errors.Is(err, nats.ErrNoResponders) {
		c.upset()
	}
}
