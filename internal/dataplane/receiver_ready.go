package dataplane

import (
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/pick"
)

// readySignal tells large groups how ready a competing consumer is, so that they need not ask it.
type readySignal struct {
	pick.Signal
	hadCredit atomic.Bool
}

// watchConsumers makes a least-busy group read its consumers' loads. If it has many consumers, it reads
// their signals too.
func (g *planGroup) watchConsumers() {
	if !g.rule.ByLoad() || len(g.targets) == 1 {
		return
	}
	g.loads = make([]*pick.Load, len(g.targets))
	consumers := 0
	for i := range g.targets {
		if r := g.targets[i].consumer; r != nil {
			g.loads[i] = &r.load
			consumers++
		}
	}
	if consumers <= pick.MaxSmall {
		return
	}
	g.rule.Watch(func(i int) *pick.Signal {
		if r := g.targets[i].consumer; r != nil {
			return &r.ready.Signal
		}
		return nil
	})
	for i := range g.targets {
		if r := g.targets[i].consumer; r != nil {
			r.signalReadiness()
		}
	}
}

// signalCredit publishes a change of the consumer's credit. The caller holds the lock.
func (r *receiver) signalCredit() {
	if !r.ready.hadCredit.Load() && r.link.Credit() > 0 {
		r.ready.hadCredit.Store(true)
	}
	r.announceWindow()
	r.signalReadiness()
}

// signalReadiness publishes a change of the consumer's load. Any goroutine may call it.
func (r *receiver) signalReadiness() { r.ready.Update(r.readiness) }

func (r *receiver) readiness() pick.Readiness {
	switch {
	case !r.Present() || !r.ready.hadCredit.Load():
		return pick.Unready
	case r.spareCredit.Load() <= 0:
		return pick.HadCredit
	case r.Busy() > 0:
		return pick.HasCredit
	}
	return pick.Idle
}
