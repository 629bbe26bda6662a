package messenger

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// The pause between the attempts of an outage doubles between these.
const (
	firstErrorPause = 100 * time.Millisecond
	lastErrorPause  = 5 * time.Second
)

// maxJobPause bounds a job's own pause, and so the delay after an outage. The ten attempts that
// Artemis allows then last for 100 s.
const maxJobPause = time.Minute

// failedJobs returns the deliveries whose handlers have failed, while the workers go on with others.
// Each return uses up one of the attempts that a broker allows, so a delivery waits for two things:
//
//   - its own pause, which doubles with its delivery count, and is longer if jobs fail slowly;
//   - its turn, unless another message succeeds. An outage thus costs few attempts in all.
type failedJobs struct {
	workers int
	outage  atomic.Pointer[outage] // nil if no handler has failed since the last success
	count   atomic.Int64           // the deliveries that wait
	waiting sync.WaitGroup         // has a goroutine for each delivery; the prefetch bounds them
}

// outage is a run of failures.
type outage struct {
	turns chan time.Duration // holds a turn for each worker, as the length of its next pause
	ended chan struct{}
}

func (f *failedJobs) noteSuccess() {
	if o := f.outage.Load(); o != nil && f.outage.CompareAndSwap(o, nil) {
		close(o.ended)
	}
}

// ensureOutage returns the current outage, and begins one if necessary.
func (f *failedJobs) ensureOutage() *outage {
	for {
		if o := f.outage.Load(); o != nil {
			return o
		}
		o := &outage{turns: make(chan time.Duration, f.workers), ended: make(chan struct{})}
		for range f.workers {
			o.turns <- firstErrorPause
		}
		f.outage.CompareAndSwap(nil, o)
	}
}

// add returns a delivery to its sender as a failed attempt, after its pauses. If ctx ends first, the
// delivery is released, since a stop must not use up an attempt of every job. took is how long its
// handler ran.
func (f *failedJobs) add(ctx context.Context, d *Delivery, took time.Duration) {
	o := f.ensureOutage()
	ownPause := min(firstErrorPause<<min(d.decoded.DeliveryCount, 10), maxJobPause)
	// A returned job comes again before the good ones. Twice the time that the failed jobs need
	// leaves the workers about half of their time for those.
	failed := f.count.Add(1)
	slowPause := min(2*took*time.Duration(failed)/time.Duration(f.workers), maxJobPause)
	due := time.Now().Add(max(ownPause, slowPause))
	f.waiting.Go(func() {
		defer f.count.Add(-1)
		o.awaitTurn(ctx, d)
		wake.After(ctx.Done(), time.Until(due))
		if ctx.Err() != nil {
			d.Release()
			return
		}
		d.Modify(Modification{DeliveryFailed: true})
	})
}

// awaitTurn takes a turn and waits for its pause. Once the outage or ctx has ended, turns take no time.
func (o *outage) awaitTurn(ctx context.Context, d *Delivery) {
	pause := <-o.turns
	if d.needsOutcome() {
		select {
		case <-time.After(pause):
		case <-o.ended:
		case <-ctx.Done():
		}
		pause = min(2*pause, lastErrorPause)
	}
	o.turns <- pause
}
