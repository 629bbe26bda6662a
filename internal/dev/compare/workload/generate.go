package workload

import (
	"math/rand/v2"
	"time"
)

const (
	ms = time.Millisecond
	s  = time.Second

	// slowConfirm is long enough for an event to find many jobs unconfirmed.
	slowConfirm = 400 * ms
)

// Generate returns the workload of a seed. It chooses the ingredients independently, as far as they
// fit together.
func Generate(seed uint64) Workload {
	g := generator{rand.New(rand.NewPCG(seed, 0))}
	w := Workload{
		Path:    oneOf(g, Router, Router, Hops, Home, Queue, Queue),
		Product: oneOf(g, Artemis, RabbitMQ),
		Confirm: oneOf(g, 1*ms, 20*ms, slowConfirm),
		Timeout: oneOf(g, 3*s, 10*s, 30*s),
	}
	switch w.Path {
	case Hops:
		w.Group = oneOf(g, "", "first", "any")
	case Home, Queue:
		w.Group = oneOf(g, "", "first")
	}
	for range oneOf(g, 1, 1, 2, 3, 5) {
		w.Senders = append(w.Senders, g.sender())
	}
	w.Workers = g.workers()
	kinds := map[Path][]Kind{
		Router: {Stop, Stop, Edit},
		Hops:   {Kill, Kill, Restart, Stop, Edit},
		Home:   {Kill, Restart, Stop, Edit},
		Queue:  {Kill, Restart},
	}[w.Path]
	for range oneOf(g, 0, 0, 1, 1, 2) {
		w.Events = append(w.Events, g.event(kinds, oneOf(g, w.Senders...)))
	}
	// Only a router's hops have unconfirmed copies to move, so they meet this more often.
	if w.Group != "" && (g.oneIn(6) || (w.Path == Hops && g.oneIn(2))) {
		w.Confirm = slowConfirm
		w.Events = append(w.Events, g.outageWithoutStandby(oneOf(g, w.Senders...))...)
	}
	if (w.Path == Hops || w.Path == Home) && g.oneIn(6) {
		w.Capacity = oneOf(g, 20, 100)
	}
	if w.Workers.Client == Forward && g.oneIn(3) {
		w.Workers.TargetCapacity = oneOf(g, 5, 20)
	}
	if (w.Path == Router || w.Path == Hops) && g.oneIn(3) {
		// While no worker is attached to a router, a fan-out is accepted with its audit copy alone.
		workersLeave := w.Path == Router && (w.Workers.Restarts > 0 || w.Has(Stop))
		w.Table = Table{Name: g.oneIn(2), Rename: g.oneIn(2), FanOut: g.oneIn(2) && !workersLeave}
		for i := range w.Senders {
			w.Senders[i].NewName = w.Table.Rename && g.oneIn(2)
		}
	}
	return w
}

type generator struct{ *rand.Rand }

func oneOf[T any](g generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// between returns an uneven time, so that few things happen at the same instant.
func (g generator) between(from, to time.Duration) time.Duration {
	return from + time.Duration(g.Int64N(int64(to-from))).Truncate(ms)
}

func (g generator) sender() Sender {
	sender := Sender{
		Start:      g.between(1*s, oneOf(g, 2*s, 10*s, 60*s)),
		Jobs:       oneOf(g, 20, 40, 60, 60, 150, 400),
		Links:      oneOf(g, 1, 1, 2, 3),
		Presettled: g.oneIn(4),
	}
	if g.oneIn(2) {
		sender.Gap = g.between(20*ms, 600*ms)
		sender.Jobs = min(sender.Jobs, 150)
	}
	return sender
}

func (g generator) workers() Workers {
	w := Workers{
		Client: oneOf(g, Plain, Plain, Consume, Consume, Forward),
		Count:  oneOf(g, 1, 1, 1, 2, 3),
		Pace:   oneOf(g, 1*ms, 10*ms, 50*ms, 100*ms, 250*ms),
	}
	switch w.Client {
	case Plain:
		w.Prefetch = oneOf(g, 1, 10, 100)
		w.SendsOn = g.oneIn(2)
	case Forward:
		w.DeadLetter = g.oneIn(2)
	}
	if g.oneIn(3) {
		w.FailEvery = oneOf(g, 1, 1, 5, 20)
		w.FailFrom = g.between(0, 5*s)
		w.FailFor = g.between(2*s, 60*s)
	}
	if g.oneIn(3) {
		w.BadEvery = oneOf(g, 3, 7, 50)
	}
	if g.oneIn(4) {
		w.Restarts = oneOf(g, 1, 3, 12)
		w.RestartEvery = g.between(1*s, 6*s)
	}
	return w
}

// event returns an event that comes shortly before a sender starts, or while its jobs are under way.
func (g generator) event(kinds []Kind, near Sender) Event {
	delay := oneOf(g, -g.between(0, 2*s), g.between(0, 500*ms), g.between(0, 2*s), g.between(0, 10*s))
	e := Event{Kind: oneOf(g, kinds...), At: max(near.Start+delay, 500*ms)}
	switch e.Kind {
	case Kill:
		e.For = g.between(1*s, 60*s)
	case Restart, Stop:
		e.For = g.between(500*ms, 5*s)
	}
	return e
}

// outageWithoutStandby returns a short outage of the first broker while a sender's jobs are under way.
// The second broker is not running yet, or fails at the same time, and it comes back much later.
func (g generator) outageWithoutStandby(near Sender) []Event {
	first := Event{
		Kind: oneOf(g, Kill, Restart),
		At:   near.Start + g.between(1*ms, oneOf(g, slowConfirm, slowConfirm, 2*s)),
		For:  g.between(500*ms, 5*s),
	}
	second := Event{Kind: KillStandby, At: oneOf(g, 0, 0, first.At)}
	second.For = first.At + 60*s - second.At
	return []Event{first, second}
}
