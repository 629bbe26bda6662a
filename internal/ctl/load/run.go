package load

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// Run puts load on the peer and returns the measurements. If o has a RelayCommand, it then measures
// a relay in the same way. When ctx ends, the measurement ends with the data so far. An error
// together with a result says why the run ended early.
func Run(ctx context.Context, o Options) (*Result, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	x := &Result{
		Senders: o.Senders, Receivers: o.Receivers, Addresses: o.Addresses, Size: o.Size, Settled: o.Settled, Anonymous: o.Anonymous,
		Window: o.Window, Rate: o.Rate,
	}
	if x.Peer, err = measure(ctx, o, direct(o.Dial)); err != nil {
		return x, err
	}
	if len(o.RelayCommand) > 0 && ctx.Err() == nil {
		if x.Relay, err = runRelay(ctx, o); err != nil {
			return x, fmt.Errorf("relay: %w", err)
		}
		x.compare()
	}
	return x, nil
}

// runner is one measurement.
type runner struct {
	// Set at construction, never changed.
	options Options
	id      uint32
	name    string
	filler  []byte // the rest of every body
	began   time.Time

	wanted int           // the number of links to wait for
	up     atomic.Int64  // the number of attached links
	upped  chan struct{} // signals that up has changed
	first  int64         // when the first message is due
	from   atomic.Int64  // the measurement covers the messages that are due from this time
	until  atomic.Int64  // the end of the measurement, exclusive

	finished atomic.Int64  // senders that have sent Options.Messages
	allSent  chan struct{} // closed when all senders have finished

	ending atomic.Bool
	cancel context.CancelCauseFunc

	senders   []*sender
	receivers []*receiver
	conns     []*amqp.Conn
}

// ErrLost says that a connection or a link ended before the run did.
var ErrLost = errors.New("the peer ended it")

func newRunner(o Options) *runner {
	r := &runner{
		options: o,
		began:   time.Now(),
		upped:   make(chan struct{}, 1),
		allSent: make(chan struct{}),
		filler:  make([]byte, o.Size-min(o.Size, stampSize)),
	}
	var id [4]byte
	rand.Read(id[:])
	r.id = binary.BigEndian.Uint32(id[:])
	r.name = o.Address
	if r.name == "" {
		r.name = "bench-" + hex.EncodeToString(id[:])
	}
	if o.Routed != nil {
		r.name = o.Routed.To
	}
	r.from.Store(math.MaxInt64)
	r.until.Store(math.MaxInt64)
	return r
}

func randomName() string {
	var b [6]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// clock returns the monotonic time since the run began, in nanoseconds.
func (r *runner) clock() int64 { return int64(time.Since(r.began)) }

// due returns when a sender's n-th message should be sent. The schedule is fixed, so a peer that
// stalls is charged with the latency of all messages that were due meanwhile.
func (r *runner) due(sender uint32, n uint64) int64 {
	place := float64(n)*float64(r.options.Senders) + float64(sender)
	return r.first + int64(place*1e9/r.options.Rate)
}

func (r *runner) address(k int) string {
	if r.options.Addresses == 1 {
		return r.name
	}
	return fmt.Sprintf("%s/%d", r.name, k)
}

func (r *runner) linkName(end string, index uint32, k int) string {
	return fmt.Sprintf("%s%d-%d-%08x", end, index, k, r.id)
}

func (r *runner) linkUp() {
	r.up.Add(1)
	wake.Signal(r.upped)
}

// lost ends the run with an error, unless it is already ending.
func (r *runner) lost(what string, err error) {
	if r.ending.Load() {
		return
	}
	if err == nil || errors.Is(err, io.EOF) {
		r.cancel(fmt.Errorf("%s: %w", what, ErrLost))
		return
	}
	r.cancel(fmt.Errorf("%s: %w: %w", what, ErrLost, err))
}

func measure(parent context.Context, o Options, dial connect) (*Figures, error) {
	r := newRunner(o)
	var ctx context.Context
	ctx, r.cancel = context.WithCancelCause(parent)
	defer r.cancel(nil)
	defer r.close()
	if err := r.open(ctx, dial); err != nil {
		return nil, r.why(ctx, parent, err)
	}
	var running sync.WaitGroup
	defer running.Wait()
	defer r.ending.Store(true)
	r.start(ctx, &running)
	if o.dialled { // A router dials a hop when it has a message for it.
		if err := r.openReceivers(ctx, dial); err != nil {
			return nil, r.why(ctx, parent, err)
		}
	}
	f, err := r.watch(ctx)
	if err != nil {
		return nil, err
	}
	r.stop()
	r.drain(ctx)
	r.ending.Store(true)
	r.count(f)
	if parent.Err() == nil && ctx.Err() != nil {
		return f, context.Cause(ctx)
	}
	return f, nil
}

// why returns the cause that ended the run, if there is one, in place of the error that followed
// from it.
func (r *runner) why(ctx, parent context.Context, err error) error {
	if parent.Err() == nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// open opens the connections and their links. Receivers come first, so that every message has a
// route.
func (r *runner) open(ctx context.Context, dial connect) error {
	if !r.options.dialled {
		if err := r.openReceivers(ctx, dial); err != nil {
			return err
		}
	}
	return r.openSenders(ctx, dial)
}

func (r *runner) openReceivers(ctx context.Context, dial connect) error {
	for i := range r.options.Receivers {
		var x *receiver
		c, err := dial(ctx, true, i, func(c *amqp.Conn) amqp.Owner { x = r.newReceiver(i, c); return x })
		if err != nil {
			return err
		}
		r.conns = append(r.conns, c)
		r.receivers = append(r.receivers, x)
		if r.options.dialled {
			r.wanted++
		} else if !r.options.relayed {
			if err := r.attach(c, x.plan); err != nil {
				return err
			}
		}
	}
	return r.wait(ctx)
}

func (r *runner) openSenders(ctx context.Context, dial connect) error {
	for i := range r.options.Senders {
		var s *sender
		c, err := dial(ctx, false, i, func(c *amqp.Conn) amqp.Owner { s = r.newSender(i, c); return s })
		if err != nil {
			return err
		}
		r.conns = append(r.conns, c)
		r.senders = append(r.senders, s)
		select {
		case <-c.Ready():
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if r.options.pulled {
			r.wanted++
		} else if err := r.attach(c, s.plan); err != nil {
			return err
		}
	}
	if r.options.relayed {
		r.wanted *= 2 // Count the receiving ends too.
	}
	return r.wait(ctx)
}

// attach opens a session and lets plan attach links to it.
func (r *runner) attach(c *amqp.Conn, plan func(*engine.Session, func(engine.AttachOptions, *engine.Session) (*engine.Link, error)) error) error {
	c.Lock()
	defer c.Release()
	session, err := c.Engine.Begin()
	if err != nil {
		return err
	}
	return plan(session, func(o engine.AttachOptions, s *engine.Session) (*engine.Link, error) {
		r.wanted++
		return s.Attach(o)
	})
}

// wait waits until all requested links are attached.
func (r *runner) wait(ctx context.Context) error {
	for r.up.Load() < int64(r.wanted) {
		select {
		case <-r.upped:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// start starts the senders and, if there is a rate, the pacer.
func (r *runner) start(ctx context.Context, running *sync.WaitGroup) {
	r.first = r.clock()
	for _, s := range r.senders {
		s.conn.Do(func() { s.going = true })
	}
	if r.options.Rate > 0 {
		running.Go(func() { r.pace(ctx) })
	}
}

// paceGrain is the longest that the pacer sleeps, so that it notices the end of the run.
const paceGrain = 10 * time.Millisecond

// pace wakes each sender when its next message is due.
func (r *runner) pace(ctx context.Context) {
	p := newPacer()
	defer p.done()
	for ctx.Err() == nil && !r.ending.Load() {
		next := int64(math.MaxInt64)
		for _, s := range r.senders {
			s.conn.Lock()
			if r.due(s.index, s.scheduled) <= r.clock() {
				s.pump()
			}
			next = min(next, r.due(s.index, s.scheduled))
			s.conn.Release()
		}
		wait := time.Duration(next - r.clock())
		if wait <= 0 { // A sender is behind for lack of credit. Its outcomes will wake it.
			wait = time.Duration(1e9 / r.options.Rate)
		}
		p.sleep(max(min(wait, paceGrain), time.Microsecond))
	}
}

// watch lets the load run and measures it from the end of the warm-up on.
func (r *runner) watch(ctx context.Context) (*Figures, error) {
	wake.After(ctx.Done(), r.options.Warmup)
	r.from.Store(r.clock())
	a, err := r.sample()
	if err != nil {
		return nil, err
	}
	select {
	case <-time.After(r.options.Duration):
	case <-r.allSent:
	case <-ctx.Done():
	}
	b, err := r.sample()
	for end := b.at + int64(r.options.Patience); r.options.awaitCopy && b.copies == a.copies && b.at < end && cmp.Or(err, ctx.Err()) == nil; {
		wake.After(ctx.Done(), drainLook)
		b, err = r.sample()
	}
	if err != nil {
		return nil, err
	}
	r.until.Store(b.at)
	return figures(a, b, &r.options), nil
}

// sample holds the counters of a run at one moment.
type sample struct {
	at             int64
	sent, answered uint64
	refused        uint64 // answered, and not accepted
	copies, fresh  uint64
	nextCPU        time.Duration // the part of CPU that is Options.nextPID's
	Usage
}

func (r *runner) sample() (x sample, err error) {
	if x.Usage, err = UsageOf(r.options.PID); err != nil {
		return x, err
	}
	next, err := UsageOf(r.options.nextPID)
	if err != nil {
		return x, err
	}
	x.CPU, x.nextCPU = x.CPU+next.CPU, next.CPU
	for _, s := range r.senders {
		s.conn.Lock()
		x.sent += s.scheduled
		x.answered += s.answered()
		x.refused += s.answered() - s.accepted
		s.conn.Mutex().Unlock()
	}
	for _, y := range r.receivers {
		y.conn.Lock()
		x.copies += y.copies
		x.fresh += y.fresh
		y.conn.Mutex().Unlock()
	}
	x.at = r.clock()
	return x, nil
}

func (r *runner) stop() {
	for _, s := range r.senders {
		s.conn.Do(func() { s.going = false })
	}
}

const (
	// the polling interval while a run waits for the peer
	drainLook           = 5 * time.Millisecond
	interruptedPatience = 250 * time.Millisecond // replaces Options.Patience after an interrupt
)

// drain waits until everything that was sent has arrived and has its outcome, or nothing more comes.
func (r *runner) drain(ctx context.Context) {
	var last sample
	moved := time.Now()
	for time.Since(moved) < r.options.Patience && (ctx.Err() == nil || time.Since(moved) < interruptedPatience) {
		x, err := r.sample()
		if err != nil {
			return
		}
		if x.fresh >= (x.sent-x.refused)*r.options.fan() && (r.options.Settled || x.answered == x.sent) {
			return
		}
		if x.fresh != last.fresh || x.answered != last.answered {
			last = x
			moved = time.Now()
		}
		time.Sleep(drainLook)
	}
}

// count adds the outcomes, losses and latencies of the whole run to the figures.
func (r *runner) count(f *Figures) {
	var hist Histogram
	var fresh uint64
	for _, s := range r.senders {
		s.conn.Lock()
		f.Sent += s.scheduled
		f.Accepted += s.accepted
		f.Rejected += s.rejected
		f.Released += s.released
		f.Modified += s.modified
		s.conn.Mutex().Unlock()
	}
	for _, x := range r.receivers {
		x.conn.Lock()
		fresh += x.fresh
		f.Duplicates += x.duplicates
		f.Unexpected += x.unexpected
		hist.Merge(&x.hist)
		x.conn.Mutex().Unlock()
	}
	if want := (f.Sent - f.Rejected - f.Released - f.Modified) * r.options.fan(); want > fresh {
		f.Lost = want - fresh
	}
	if !r.options.Settled {
		f.Unanswered = f.Sent - f.Accepted - f.Rejected - f.Released - f.Modified
	}
	f.Latency = hist.latency()
}

// close ends the connections in order.
func (r *runner) close() {
	r.ending.Store(true)
	for _, c := range r.conns {
		c.Close(nil)
	}
	for _, c := range r.conns {
		<-c.Done()
	}
}
