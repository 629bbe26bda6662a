package dataplane_test

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// trouble is something that goes wrong while six jobs are sent.
type trouble struct {
	name   string
	pool   string                      // whom it hits
	play   func(*scene, *crossedTable) // starts the workers, and sends the jobs
	expect func(*crossedTable, *fate)  // changes the table's fate to that of an application's jobs
	within time.Duration               // how long the jobs may take after play
}

var troubles = []*trouble{
	noTrouble, restart, slowWorker,
	handBack("released", isReleased),
	handBack("modified", &wire.State{Kind: wire.Modified}),
	handBack("undeliverable-here", &wire.State{Kind: wire.Modified, UndeliverableHere: true}),
	workerFails, auditFails, hopDown, editFromDeadHop, editFromHungWorker,
}

const (
	// crossedTimeout is the delivery timeout. It is short, because each tick costs CPU.
	crossedTimeout = 3 * time.Second
	// atOnce allows for two ticks of the clock at each of two routers.
	atOnce = 4 * tick
	// soon allows for a retry or a new dial.
	soon = 2 * time.Second
	// absence is how long a worker or a hop stays away. The longest pause that may follow before the
	// next dial still ends within crossedTimeout.
	absence = 2 * tick
)

func changesNothing(*crossedTable, *fate) {}

var noTrouble = &trouble{
	name: "none", pool: "a", within: atOnce, expect: changesNothing,
	play: func(s *scene, table *crossedTable) {
		s.setUp(table, "")
		s.send(sixJobs...)
	},
}

// missedJobs are sent while the worker restarts.
var missedJobs = []int{2, 3}

var restart = &trouble{
	name: "restart", pool: "a", within: soon,
	play: func(s *scene, table *crossedTable) {
		s.setUp(table, "a")
		worker := s.startWorker("a")
		s.send(0, 1)
		pass(tick)
		worker.close()
		s.send(missedJobs...)
		pass(absence)
		s.startWorker("a")
		s.send(4, 5)
	},
	expect: func(table *crossedTable, f *fate) {
		if table.standby != "" {
			f.move("a", table.standby, missedJobs...)
		}
	},
}

// The slow worker answers only after its whole prefetch, and that takes longer than the timeout.
const (
	slowPrefetch = 2
	slowBatch    = crossedTimeout + 2*tick
)

var slowWorker = &trouble{
	name: "slow", pool: "a", within: 3*slowBatch + soon,
	play: func(s *scene, table *crossedTable) {
		s.setUp(table, "a")
		s.startSlowWorker("a")
		s.send(sixJobs...)
	},
	expect: func(table *crossedTable, f *fate) {
		if table.isSplit {
			f.orderKey = noOrder // A job may move to the idle side.
		}
	},
}

// handBack has one of two workers answer each job with a state that is no failure.
func handBack(name string, state *wire.State) *trouble {
	return &trouble{
		name: name, pool: "a", within: soon,
		play: func(s *scene, table *crossedTable) {
			s.setUp(table, "a")
			s.startTroubledWorker("a", func(int) *wire.State { return state })
			s.startWorker("a")
			s.send(sixJobs...)
		},
		expect: func(_ *crossedTable, f *fate) { f.orderKey = noOrder },
	}
}

// failedJob is the one that fails once. Every table gives it to the pool a.
const failedJob = 2

var (
	workerFails = failsOnce("fails-once", "a")
	auditFails  = failsOnce("audit-fails-once", "audit")
)

func failsOnce(name, pool string) *trouble {
	return &trouble{
		name: name, pool: pool, within: soon,
		play: func(s *scene, table *crossedTable) {
			s.setUp(table, pool)
			hasFailed := false
			s.startTroubledWorker(pool, func(job int) *wire.State {
				if job != failedJob || hasFailed {
					return isAccepted
				}
				hasFailed = true
				return isModified
			})
			s.send(sixJobs...)
		},
		expect: func(_ *crossedTable, f *fate) {
			f.drop(pool, failedJob)
			f.told[failedJob] = "modified"
		},
	}
}

var hopDown = &trouble{
	name: "hop-down", pool: "a", within: soon,
	play: func(s *scene, table *crossedTable) {
		comeUp := s.startBehindClosedPort("a")
		s.setUp(table, "a")
		s.send(sixJobs...)
		pass(absence)
		comeUp()
	},
	expect: func(table *crossedTable, f *fate) {
		if table.standby != "" {
			f.move("a", table.standby, sixJobs...)
		}
	},
}

// waitingJobs are sent before an edit.
var waitingJobs = []int{0, 1, 2, 3}

var editFromDeadHop = &trouble{
	name: "edit-from-dead-hop", pool: "a", within: atOnce,
	play: func(s *scene, table *crossedTable) {
		s.ways["a"] = deadHop + "-a"
		if table.standby == "b" { // Otherwise no job would wait.
			s.ways["b"] = deadHop + "-b"
		}
		s.mendWays(table)
	},
	expect: func(table *crossedTable, f *fate) {
		if table.standby == "audit" {
			f.move("a", "audit", waitingJobs...)
		}
	},
}

var editFromHungWorker = &trouble{
	name: "edit-from-hung-worker", pool: "a", within: atOnce,
	play: func(s *scene, table *crossedTable) {
		s.attachWorker("hung", 0, nil)
		s.ways["a"] = s.wayTo("hung")
		s.mendWays(table)
	},
	expect: func(table *crossedTable, f *fate) {
		if table.isSplit {
			f.orderKey = noOrder // A job may move to the other side, which has done later ones.
		}
	},
}

// mendWays sends jobs before and after an edit that leads each pool's routes the usual way.
func (s *scene) mendWays(table *crossedTable) {
	indirect := *table
	indirect.isDirect = false
	s.setUp(&indirect, "")
	s.send(waitingJobs...)
	pass(absence)
	clear(s.ways)
	s.load(table.routes...)
	s.send(4, 5)
}
