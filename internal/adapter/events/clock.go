package events

import "time"

// loop is the router's clock.
func (r *Router) loop() {
	t := time.NewTicker(max(min(time.Second, r.options.Window/2, r.options.HealthEvery), time.Millisecond))
	defer t.Stop()
	check := r.now() + int64(r.options.HealthEvery)
	info := r.now() + int64(r.options.InfoEvery)
	var told window
	for n := uint64(1); ; {
		select {
		case <-r.stop:
			r.saveTakers()
			return
		case <-r.demandsDue:
			r.tellAllDemands()
			r.saveTakers()
			continue
		case <-t.C:
		}
		now := r.now()
		r.sweep(now)
		r.sweepTakers(time.Now())
		r.saveTakers()
		r.trim()
		if now >= check {
			check += int64(r.options.HealthEvery)
			r.checkHealth(n)
			n++
		}
		if now >= info {
			info += int64(r.options.InfoEvery)
			told = r.logWindow(told)
		}
	}
}

// sweep drops what is older than the window, and re-evaluates the health of all components.
func (r *Router) sweep(now int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.countAll()
	r.sweepDemanders(now)
	r.ring.evict(now)
	r.sweepMail(now)
	r.restartPoints.forget(now)
	r.clearUnrouted()
	r.recheckFull()
	for _, s := range r.seen[1:] {
		s.forget(now - 2*r.ring.window) // longer than any event can be replayed
	}
	for _, rec := range r.records {
		r.logHealthChange(rec, now)
	}
}

// window holds the ring's statistics as they are logged.
type window struct {
	count, bytes     int
	evicted, dropped uint64
}

// logWindow logs the ring's statistics if they differ from told, and returns them. An idle router
// therefore logs nothing.
func (r *Router) logWindow(told window) window {
	r.mu.Lock()
	w := window{r.ring.count, r.ring.bytes, r.ring.evicted, r.ring.dropped}
	r.mu.Unlock()
	if w != told {
		r.log.Info("events are retained for replay",
			"events", w.count, "bytes", w.bytes, "evicted", w.evicted, "dropped because memory is low", w.dropped)
	}
	return w
}
