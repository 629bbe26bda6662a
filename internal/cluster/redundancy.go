package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/problem"
)

const (
	// shortageGrace is how long replicas may be missing without a warning. It covers an election, and the
	// copying of a small log to a new server.
	shortageGrace = 8 * time.Second

	// behindGrace is how long a replica may lag and still count as current. Under load a replica is
	// often one entry behind.
	behindGrace = 5 * time.Second

	// repairInterval separates attempts to change the number of replicas, or to restart the server.
	repairInterval = 5 * time.Second
)

// everySecond calls step until the member is closed.
func (m *Member) everySecond(step func()) {
	for range wake.Every(m.ctx.Done(), pollInterval) {
		step()
	}
}

// replication is what a member remembers of the replicas of the log, or of the chunk store.
type replication struct {
	part       nats.Part
	wasCurrent map[string]time.Time // when each server was last current, within behindGrace
	shortSince time.Time            // zero while no replica is missing
	resized    time.Time            // the last attempt to change the number of replicas
	notResized error                // the error of that attempt
}

// watchCopies keeps the log or the chunk store at the right number of replicas, and reports the
// replicas in the status. It has its own goroutine, because an unresponsive chunk store must not
// delay edits.
func (m *Member) watchCopies(part nats.Part, survives *int) {
	r := replication{part: part, wasCurrent: map[string]time.Time{}}
	m.everySecond(func() {
		ctx, cancel := m.requestContext()
		defer cancel()
		copies, err := m.log.Copies(ctx, part)
		now := time.Now()
		copies = r.forgiveLag(copies, now)
		m.mu.Lock()
		*survives = copies.Survives()
		isOK := m.status.State == StateOK
		servers := m.roster.servers()
		barred := maps.Clone(m.barred)
		m.mu.Unlock()
		wanted := m.log.WantedReplicas(len(servers))
		if !needsResize(copies, wanted) {
			r.notResized = nil
		} else if isOK && now.Sub(r.resized) >= repairInterval {
			r.resized = now
			r.notResized = m.log.SetReplicas(ctx, part, wanted)
		}
		shortage := r.describeShortage(copies, err, wanted, servers)
		// In any other state, the state's own reason is more informative than this warning.
		if shortage == "" || !isOK {
			r.shortSince = time.Time{}
			m.setWarning(warningReplicas+warningKind(part), problem.Finding{})
			return
		}
		if r.shortSince.IsZero() {
			r.shortSince = now
		}
		if now.Sub(r.shortSince) >= shortageGrace {
			m.setWarning(warningReplicas+warningKind(part), problem.Finding{Reason: shortage + describeBars(copies, servers, barred, now)})
		}
	})
}

// forgiveLag counts a lagging replica as current if it was current a moment ago and still answers.
func (r *replication) forgiveLag(c nats.Copies, now time.Time) nats.Copies {
	maps.DeleteFunc(r.wasCurrent, func(server string, at time.Time) bool {
		return now.Sub(at) > behindGrace || !slices.Contains(c.Behind, server)
	})
	lagging := slices.Collect(maps.Keys(r.wasCurrent))
	for _, server := range c.Current {
		r.wasCurrent[server] = now
	}
	c.Current = append(c.Current, lagging...)
	return c
}

// needsResize reports whether a stream should be given the wanted number of replicas. It is reduced only
// when it has lost servers, so that members whose nats.replicas differ do not undo each other's work.
func needsResize(c nats.Copies, wanted int) bool {
	return len(c.Servers) > 0 && (c.Replicas < wanted || c.HasExcessReplicas(wanted))
}

// describeShortage says which replicas are missing, or returns "". servers lists the members' NATS
// servers.
func (r *replication) describeShortage(c nats.Copies, err error, wanted int, servers []string) string {
	if err == nil && len(c.Servers) == 0 {
		err = errors.New("it has no leader")
	}
	if err != nil {
		return fmt.Sprintf("%v is unavailable: %v", r.part, err)
	}
	wanted = max(wanted, len(c.Servers))
	if len(c.Current) >= wanted {
		return ""
	}
	var causes []string
	for _, server := range c.Servers {
		switch {
		case slices.Contains(c.Current, server):
		case slices.Contains(c.Behind, server):
			causes = append(causes, server+" is behind")
		default:
			causes = append(causes, server+" does not answer")
		}
	}
	switch {
	case len(c.Servers) == wanted:
	case len(servers) > 0 && len(servers) < wanted:
		causes = append(causes, fmt.Sprintf("the members have only %d NATS servers", len(servers)))
	case r.notResized != nil:
		causes = append(causes, r.notResized.Error())
	default:
		causes = append(causes, "NATS has no further server for it")
	}
	survives := "no further failure"
	if c.Survives() > 0 { // Fewer than five replicas survive at most one failure.
		survives = "only one more failure"
	}
	return fmt.Sprintf("%v has %d of %d replicas, and survives %s: %s",
		r.part, len(c.Current), wanted, survives, strings.Join(causes, ", "))
}

// barTime is how long NATS refuses a server after a server with the same name was removed.
const barTime = 5*time.Minute + removalTimeout

// noteRemovals records the servers that have left the roster. The caller holds mu.
func (m *Member) noteRemovals(before, after roster) {
	now := time.Now()
	maps.DeleteFunc(m.barred, func(_ string, until time.Time) bool { return now.After(until) })
	for _, server := range before.servers() {
		if !slices.Contains(after.servers(), server) {
			m.barred[server] = now.Add(barTime)
		}
	}
}

// describeBars says when NATS will let the servers of rejoined members hold replicas again: see
// barTime.
func describeBars(c nats.Copies, servers []string, barred map[string]time.Time, now time.Time) (text string) {
	for _, server := range servers {
		if until := barred[server]; now.Before(until) && len(c.Servers) > 0 && !slices.Contains(c.Servers, server) {
			text += fmt.Sprintf(" (NATS bars a removed server for five minutes, and admits %s by %s)",
				server, until.UTC().Format("15:04:05 MST"))
		}
	}
	return text
}
