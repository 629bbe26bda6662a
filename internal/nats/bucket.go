package nats

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// Bucket is keys with values, which whoever watches it is told of.
type Bucket struct {
	c    *Conn
	kv   jetstream.KeyValue
	beat heartbeat
}

// Bucket gives a bucket, which it makes where there is none; a value goes when it is ttl old.
func (c *Conn) Bucket(ctx context.Context, name string, ttl time.Duration) (*Bucket, error) {
	const maxBytes = maxMemory / 4
	kv, err := c.js.KeyValue(ctx, name)
	if errors.Is(err, jetstream.ErrBucketNotFound) {
		kv, err = c.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: name, TTL: ttl, Storage: c.storage(), History: 1, MaxBytes: maxBytes, Replicas: c.replicas(ctx)})
	} else if err == nil {
		c.addReplicas(ctx, "KV_"+name)
	}
	if err != nil {
		return nil, explainStorage(err, maxBytes)
	}
	return &Bucket{c: c, kv: kv}, nil
}

// Put sets a value.
func (b *Bucket) Put(ctx context.Context, key string, value []byte) error {
	_, err := b.kv.Put(ctx, key, value)
	return err
}

// Delete takes a key away.
func (b *Bucket) Delete(ctx context.Context, key string) error { return b.kv.Delete(ctx, key) }

// Watch calls changed with each key that is there, then with those that change; value nil is a key that is gone. It returns when ctx ends.
func (b *Bucket) Watch(ctx context.Context, changed func(key string, value []byte)) error {
	w, err := b.kv.WatchAll(ctx)
	if err != nil {
		return err
	}
	defer b.c.end(func() { w.Stop() }) // it asks the server, which may be away
	for {
		select {
		case <-ctx.Done():
			return nil
		case x, ok := <-w.Updates():
			switch {
			case !ok:
				return nil
			case x == nil: // all that is there has come
			case x.Operation() == jetstream.KeyValuePut:
				b.noteStamp(x)
				changed(x.Key(), x.Value())
			default:
				changed(x.Key(), nil)
			}
		}
	}
}
