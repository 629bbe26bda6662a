package nats

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// Bucket is a key-value store that can be watched.
type Bucket struct {
	conn *Conn
	kv   jetstream.KeyValue
	beat heartbeat
}

// Bucket opens a bucket, and creates it if necessary. Its values expire after ttl.
func (c *Conn) Bucket(ctx context.Context, name string, ttl time.Duration) (*Bucket, error) {
	const maxBytes = maxMemory / 4
	kv, err := c.jetStream.KeyValue(ctx, name)
	if errors.Is(err, jetstream.ErrBucketNotFound) {
		kv, err = c.jetStream.CreateKeyValue(ctx, jetstream.KeyValueConfig{
			Bucket:   name,
			TTL:      ttl,
			Storage:  c.storage(),
			History:  1,
			MaxBytes: maxBytes,
			Replicas: c.replicas(ctx),
		})
	} else if err == nil {
		c.addReplicas(ctx, "KV_"+name)
	}
	if err != nil {
		return nil, explainStorage(err, maxBytes)
	}
	return &Bucket{conn: c, kv: kv}, nil
}

// Put sets a value.
func (b *Bucket) Put(ctx context.Context, key string, value []byte) error {
	_, err := b.kv.Put(ctx, key, value)
	return err
}

// Delete removes a key.
func (b *Bucket) Delete(ctx context.Context, key string) error { return b.kv.Delete(ctx, key) }

// Watch calls changed with each existing key, and then with each change. A nil value means that the
// key was deleted. Watch returns when ctx ends.
func (b *Bucket) Watch(ctx context.Context, changed func(key string, value []byte)) error {
	w, err := b.kv.WatchAll(ctx)
	if err != nil {
		return err
	}
	defer b.conn.end(func() { w.Stop() }) // Stop asks the server, which may be down.
	for {
		select {
		case <-ctx.Done():
			return nil
		case x, ok := <-w.Updates():
			switch {
			case !ok:
				return nil
			case x == nil: // the end of the existing keys
			case x.Operation() == jetstream.KeyValuePut:
				b.noteStamp(x)
				changed(x.Key(), x.Value())
			default:
				changed(x.Key(), nil)
			}
		}
	}
}
