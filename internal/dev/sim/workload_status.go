package sim

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/diagnosis"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// An operator watches each router of a workload. Slow jobs, orderly stops and replacements are ordinary work,
// so no problem may be an error until a worker has crashed, or has failed or rejected a job.

// readProblemsEvery does not divide the jobs' durations, so the readings meet every phase of a job. They miss
// the instants at which nodes are still dialling.
const readProblemsEvery = 1700*time.Millisecond + 7*time.Microsecond

// startRouter starts a node with the router's list of problems.
func (l *workload) startRouter(n *node) *dataplane.Node {
	core := admin.New(n.table, admin.Options{Name: n.options.Name, NodeID: n.options.ID})
	router := dataplane.New(core, n.options)
	diagnosis.Register(core, router)
	l.cores[n.name] = core
	l.readProblems(n, core)
	return router
}

func (l *workload) readProblems(n *node, core *admin.Core) {
	l.world.after(readProblemsEvery, func() {
		if l.hasFault || l.isOver {
			return
		}
		for _, p := range must(admin.Problems(core, admin.Caller{Role: access.RoleViewer})) {
			if p.Severity == problem.SeverityError {
				l.world.violate(asAtABroker, "status", nil, "%s reports an error: %s %s (%s): %s", n.name, p.Type, p.Name, p.State, p.Reason)
				return
			}
		}
		l.readProblems(n, core)
	})
}
