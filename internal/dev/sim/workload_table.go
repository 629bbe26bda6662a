package sim

import (
	"fmt"
	"slices"
	"strings"
)

// routes returns the table of a workload, as the arguments of the verb "route".
//
// WORK leads to so many "pools". Those are a hash group by the key "hash", a failover with "first", or else
// a split, whose first pool has the "weight". The "audit" is a "name" or a broker's "queue". It is beside
// the pools, or "behind" each route of their group. The audit's queue may also be the "standby" of a
// single pool, written as a "hop" or as a "name". The "front" puts a "wildcard" or a "selector" before all that.
// With "noletter", no route has a dead letter.
func (l *workload) routes() []string {
	s := l.step
	routes, entry := l.frontRoutes()
	add := func(format string, args ...any) {
		if s.has("noletter") {
			format = strings.Replace(format, "dead-letter=FAILED", "", 1)
		}
		routes = append(routes, fmt.Sprintf(format, args...))
	}
	add("FAILED amqp://b1/failed capabilities=queue")

	audit := map[string]string{"name": "route:" + auditName, "queue": "amqp://b1/" + auditName + " capabilities=queue"}[s.text("audit")]
	if l.hasStandby() {
		if s.text("standby") == "name" {
			add("ARCHIVE %s", audit)
			audit = "route:ARCHIVE"
		}
		add("%s route:MAIN", entry)
		add("%s %s", entry, audit)
		add("MAIN route:%s dead-letter=FAILED pick=first", poolNames[0])
		add("MAIN %s pick=first", audit)
		return routes
	}
	isBehind := audit != "" && s.has("behind")
	for i, pool := range l.pools() {
		if isBehind {
			add("%s route:SIDE%d %s", entry, i, l.groupColumns(i))
			add("SIDE%d route:%s dead-letter=FAILED", i, pool)
			add("SIDE%d %s", i, audit)
		} else {
			add("%s route:%s dead-letter=FAILED %s", entry, pool, l.groupColumns(i))
		}
	}
	if audit != "" && !isBehind {
		add("%s %s", entry, audit)
	}
	return routes
}

func (l *workload) pools() []string { return poolNames[:l.step.number("pools", 1)] }

// frontRoutes returns the routes that lead from WORK to the pattern entry. They change no job's fate.
func (l *workload) frontRoutes() (routes []string, entry string) {
	switch l.step.text("front") {
	case "wildcard":
		return []string{"WO* route:STAGE.$1"}, "STAGE.*"
	case "selector":
		for key := range keyCount {
			routes = append(routes, fmt.Sprintf("WORK route:KEY%d selector=key%d", key, key))
		}
		for _, pool := range l.pools() { // A route that is spent at the pool's name must decline no job there.
			routes = append(routes, fmt.Sprintf("*%s route:%s selector=none", pool, pool))
		}
		return append(routes, "KEY* route:STAGE"), "STAGE"
	}
	return nil, "WORK"
}

// groupColumns returns the columns of the route to the i-th pool.
func (l *workload) groupColumns(i int) string {
	s := l.step
	columns := "pick=any balance=weighted"
	switch {
	case len(l.pools()) == 1:
		return ""
	case s.has("hash"):
		columns = "pick=any balance=hash hash-key=" + s.text("hash")
	case s.has("first"):
		return "pick=first"
	}
	if i == 0 && s.has("weight") {
		columns += " weight=" + s.text("weight")
	}
	return columns
}

func (l *workload) hasStandby() bool {
	return l.step.has("standby") && l.step.text("audit") == "queue" && len(l.pools()) == 1
}

// noteAbsence records that a name takes no job until now, or that one of its workers gives one back.
func (l *workload) noteAbsence(name string) {
	if name != auditName {
		l.absentAt = l.world.now()
	}
}

// mayBeAtStandby reports whether a job may have left its queue with only the standby's copy. A worker's
// failure is no reason for that.
func (l *workload) mayBeAtStandby(j *job) bool {
	if !l.hasStandby() || !j.isAudited {
		return false
	}
	isRunning := func(x *poolWorker) bool { return x.process != nil && !x.process.isStopping }
	isAbsent := l.isPaused(poolNames[0]) || !slices.ContainsFunc(l.workersOf(poolNames[0]), isRunning)
	return isAbsent || j.queuedAt < l.absentAt+knownAfter
}
