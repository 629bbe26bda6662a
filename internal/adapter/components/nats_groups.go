package components

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// maxAnnouncing limits how long a new replica waits to become reachable from other brokers.
const maxAnnouncing = time.Second

// join records a local replica and its registration. The first replica of a group subscribes to the
// group's events, if NATS is ready. join returns once other brokers can reach the group, unless
// NATS is disconnected or slow.
func (o *others) join(id proto.Component, def *objects.Component) {
	id.ID = ""
	o.mu.Lock()
	g := o.groups[id.Group()]
	if g == nil {
		announced := make(chan struct{})
		g = &group{id: id, announced: announced, announce: sync.OnceFunc(func() { close(announced) })}
		o.groups[id.Group()] = g
	}
	g.replicas++
	if g.def == nil || !sameDefinition(g.def, def) {
		g.def = def
		g.told = time.Time{}
	}
	take := g.replicas == 1 && (o.begun || o.broker.options.Current)
	o.mu.Unlock()
	o.poke()
	if take {
		o.broker.start(func() { o.take(g) })
	}
	if !o.conn.Connected() {
		return
	}
	select {
	case <-g.announced:
	case <-o.broker.ctx.Done():
	case <-time.After(maxAnnouncing):
	}
}

// take subscribes to the group's events. It retries until it succeeds or the group is gone.
func (o *others) take(g *group) {
	if !o.mayTake(g) {
		return
	}
	in := o.broker.newInletOf(natsSource{})
	f := rules.NewFinder()
	mu := &sync.Mutex{}
	handle := func(m *nats.Message) {
		mu.Lock()
		defer mu.Unlock()
		o.handle(in, f, m)
	}
	for {
		sub, err := o.subscribe(g, handle)
		if o.taken(g, sub, err) {
			return
		}
		wake.After(o.broker.ctx.Done(), beat)
	}
}

func (o *others) subscribe(g *group, handle func(*nats.Message)) (*nats.Subscription, error) {
	if o.broker.options.Current {
		return o.conn.Subscribe(o.subject(&g.id), g.id.Group(), handle)
	}
	ctx, cancel := context.WithTimeout(o.broker.ctx, opening)
	defer cancel()
	durable := strings.ReplaceAll(g.id.Group(), ".", "=") // a durable name cannot contain dots
	o.mu.Lock()
	stream := o.stream
	o.mu.Unlock()
	return o.conn.Consume(ctx, stream, durable, o.subject(&g.id), 5*o.broker.options.TTL, handle)
}

// mayTake reports whether the group still needs a subscription. If so, the caller must make it.
func (o *others) mayTake(g *group) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if g.replicas == 0 || o.ending || g.taking || g.sub != nil {
		return false
	}
	g.taking = true
	return true
}

// taken records the result of an attempt to subscribe. done is true if no retry is needed.
func (o *others) taken(g *group, sub *nats.Subscription, err error) (done bool) {
	o.mu.Lock()
	gone := g.replicas == 0 || o.ending || o.broker.ctx.Err() != nil
	done = gone || err == nil
	if done {
		g.taking = false
	}
	if !gone {
		g.sub = sub
		g.served = g.served || err == nil
	}
	o.mu.Unlock()
	switch {
	case gone && sub != nil:
		sub.Stop()
	case !gone && err == nil && o.broker.options.Current:
		g.announce()
	case !gone && err == nil:
		o.poke()
	case !gone:
		o.broker.log.Warn("nats: failed to consume the events of a group", "group", g.id.Group(), "error", err)
	}
	return done
}

// leave records that a replica has disconnected. The last replica of a group unsubscribes it.
func (o *others) leave(id proto.Component) {
	id.ID = ""
	o.mu.Lock()
	g := o.groups[id.Group()]
	var stop *nats.Subscription
	if g != nil {
		g.replicas--
		if g.replicas == 0 {
			delete(o.groups, id.Group())
			stop = g.sub
		}
	}
	o.mu.Unlock()
	if stop != nil {
		stop.Stop()
		o.poke()
	}
}

// stopAll unsubscribes all groups for good.
func (o *others) stopAll() {
	var stop []*nats.Subscription
	o.mu.Lock()
	o.ending = true
	for _, g := range o.groups {
		if g.sub != nil {
			stop = append(stop, g.sub)
		}
	}
	o.mu.Unlock()
	for _, s := range stop {
		s.Stop()
	}
}
