package tokenlogin

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/jwks"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

const (
	// The router stops using a withdrawn key within defaultRefresh + loadTimeout, which is less
	// than 30 s.
	defaultRefresh = 20 * time.Second
	loadTimeout    = 8 * time.Second

	// askEvery is the least time between two loads that logins cause, so that bad tokens cannot flood the issuer.
	askEvery = 5 * time.Second

	// maxWait is how long a login waits for a load. An AMQP handshake has twice as long.
	maxWait = 5 * time.Second
)

// keyCache holds the keys that were last loaded. They stay in use for as long as loading fails.
type keyCache struct {
	load      func(context.Context) (*jwks.Set, error)
	every     time.Duration
	log       *slog.Logger
	keys      atomic.Pointer[jwks.Set]
	isFailing atomic.Bool // the latest load has failed
	wake      chan struct{}
	cancel    context.CancelFunc
	stopped   chan struct{}

	mu       sync.Mutex    // guards the fields below
	nextDone chan struct{} // closed when the next load to begin has ended
	asked    chan struct{} // the value of nextDone at askedAt
	askedAt  time.Time
}

func startKeyCache(load func(context.Context) (*jwks.Set, error), every time.Duration, log *slog.Logger) *keyCache {
	ctx, cancel := context.WithCancel(context.Background())
	c := &keyCache{
		load:     load,
		every:    every,
		log:      log,
		wake:     make(chan struct{}, 1),
		cancel:   cancel,
		stopped:  make(chan struct{}),
		nextDone: make(chan struct{}),
	}
	c.keys.Store(&jwks.Set{})
	go c.run(ctx)
	return c
}

func (c *keyCache) close() {
	c.cancel()
	<-c.stopped
}

func (c *keyCache) current() *jwks.Set { return c.keys.Load() }

// refresh requests a load, unless one was requested within askEvery. It then waits for the latest
// requested load.
func (c *keyCache) refresh(ctx context.Context) {
	c.mu.Lock()
	if time.Since(c.askedAt) >= askEvery {
		c.asked = c.nextDone
		c.askedAt = time.Now()
		wake.Signal(c.wake)
	}
	done := c.asked
	c.mu.Unlock()
	select {
	case <-done:
	case <-time.After(maxWait):
	case <-ctx.Done():
	case <-c.stopped:
	}
}

func (c *keyCache) run(ctx context.Context) {
	defer close(c.stopped)
	for {
		began := time.Now()
		switch err := c.loadOnce(ctx); {
		case ctx.Err() != nil:
			return
		case err != nil && !c.isFailing.Swap(true):
			c.log.Warn("cannot load the keys for tokens: tokens with an unknown key are refused", "error", err)
		case err == nil && c.isFailing.Swap(false):
			c.log.Info("loaded the keys for tokens again")
		}
		pause := c.every
		if c.isFailing.Load() { // A failed load must not double the time for which a withdrawn key works.
			pause = min(pause, defaultRefresh)
		}
		select {
		case <-time.After(pause - time.Since(began)):
		case <-c.wake:
		case <-ctx.Done():
			return
		}
	}
}

func (c *keyCache) loadOnce(ctx context.Context) error {
	c.mu.Lock()
	defer close(c.nextDone)
	c.nextDone = make(chan struct{})
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	keys, err := c.load(ctx)
	switch {
	case err == nil:
		c.keys.Store(keys)
	case errors.Is(err, jwks.ErrEmpty): // The issuer has withdrawn them all.
		c.keys.Store(&jwks.Set{})
	}
	return err
}
