package diagnosis

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// SampleEvery is how often Recent.Sample must be called.
const SampleEvery = time.Second

const samplesInMinute = int(time.Minute / SampleEvery)

// The alerts in deploy/prometheus have the same thresholds.
const (
	toleratedLogins = 6    // failed logins in a minute
	toleratedShare  = 0.05 // the share of messages that are not accepted
)

// toleratedLetters is how many dead letters in a minute are no burst. The alert allows as many in five minutes.
const toleratedLetters = 10

// These name the problems of the router's totals.
const (
	nameOfOutcomes = "outcomes"
	nameOfDrops    = "copies"
	nameOfLetters  = "deadLetters"
)

// CounterRules are the counters whose rise within a minute is a problem.
var CounterRules = []struct {
	Counter           string
	tolerated         uint64
	kind, name, state string
	what, remedy      string
}{
	{"connectionsRefused", 0, problem.TypeClients, "limits.connections", "refused", "connections refused",
		"look for a leak with routectl connections, or raise limits.connections, limits.connectionsPerHost, or the limit of file descriptors (ulimit -n), which also bounds them"},
	{"descriptorShortages", 0, problem.TypeClients, "descriptors", "refused", "times that no file descriptor was free for a new connection",
		"raise the open file limit (ulimit -n, or LimitNOFILE under systemd)"},
	{"loginsFailed", toleratedLogins, problem.TypeClients, "logins", "failing", "failed logins", "the audit log names the users and their addresses"},
	{"logLinesDropped", 0, problem.TypeLog, "stderr", "dropping", "log lines dropped",
		"repair the program that reads the router's standard error, or free the disk that it goes to"},
	{"loops", 0, problem.TypeMessages, "loops", "refused", "messages refused in a routing loop", "follow the circle with routectl explain"},
	{"deadLettersFailed", 0, problem.TypeMessages, "deadLetter", "failing", "dead letters not delivered", "run routectl explain on the dead letter's name"},
	{"preSettledLost", 0, problem.TypeMessages, "pre-settled", "lost", "pre-settled messages lost", "the log says why; a sender that sends unsettled is told of each failure"},
	{"repliesLost", 0, problem.TypeMessages, "replies", "lost", "accepted replies lost", "their callers have left, have refused them, or have not received in time; the log says which"},
	{"eventGaps", 0, problem.TypeMessages, "events", "missed", "linked routers that returned too late for a replay", "they may have missed events; a longer events.window covers longer outages"},
}

type counters = map[string]uint64

// Recent finds the problems that show only in how the router's counters have risen in the last
// minute. The zero value is ready for use.
type Recent struct {
	mu      sync.Mutex                // a leaf
	samples [samplesInMinute]counters // oldest first; nil for a time before the start
}

// Watch samples the counters that read returns, until ctx ends.
func (r *Recent) Watch(ctx context.Context, read func() map[string]uint64) {
	for tick := time.Tick(SampleEvery); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			r.Sample(read())
		}
	}
}

// Sample records the present counters, and keeps the map.
func (r *Recent) Sample(now map[string]uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	copy(r.samples[:], r.samples[1:])
	r.samples[samplesInMinute-1] = now
}

// Problems compares the present counters with the samples.
func (r *Recent) Problems(now map[string]uint64) (all []problem.Problem) {
	r.mu.Lock()
	first := r.samples[0]
	middle := r.samples[samplesInMinute/2]
	r.mu.Unlock()
	warn := func(kind, name, state, what string, n uint64, remedy string) {
		reason := fmt.Sprintf("%s within a minute: %d", what, n)
		all = append(all, problem.Problem{Severity: problem.SeverityWarning, Type: kind, Name: name, State: state, Reason: reason, Advice: remedy, Extent: float64(n)})
	}
	for _, x := range CounterRules {
		if n := now[x.Counter] - first[x.Counter]; n > x.tolerated {
			warn(x.kind, x.name, x.state, x.what, n, x.remedy)
		}
	}
	if n := deadLetters(now) - deadLetters(first); n > toleratedLetters {
		all = append(all, problem.Problem{
			Severity: problem.SeverityWarning, Type: problem.TypeMessages, Name: nameOfLetters, State: "burst", Extent: float64(n),
			Reason: fmt.Sprintf("%d dead letters within a minute", n),
			Advice: "their annotation " + deadletter.ErrorKey + " says why",
		})
	}
	// Single failures and drops are ordinary, so these must show in both halves of the minute.
	if isFailing(first, middle) && isFailing(middle, now) {
		warn(problem.TypeMessages, nameOfOutcomes, "failing", "messages not accepted", failures(first, now), "routectl trace shows why")
	}
	if drops(first) < drops(middle) && drops(middle) < drops(now) {
		warn(problem.TypeMessages, nameOfDrops, "dropping", "pre-settled or optional copies dropped",
			drops(now)-drops(first), "the log says why; send unsettled, or speed the receiver up")
	}
	return all
}

// failures counts the messages that were not accepted between two samples. A copy that only went back to
// its member has not failed. If it does so there, that member counts it.
func failures(before, after counters) uint64 {
	rise := func(name string) uint64 { return after[name] - before[name] }
	givenBack := rise("released") + rise("modified")
	return rise("rejected") + givenBack - min(rise("handedBack"), givenBack)
}

func isFailing(before, after counters) bool {
	failed := failures(before, after)
	accepted := after["accepted"] - before["accepted"]
	return float64(failed) > toleratedShare*float64(failed+accepted)
}

// deadLetters counts the dead letters that were accepted.
func deadLetters(c counters) uint64 {
	return c["deadLettersNoRoute"] + c["deadLettersExpired"] + c["deadLettersRejected"] + c["deadLettersTimeout"]
}

func isOfLetters(p problem.Problem) bool {
	return p.Type == problem.TypeMessages && p.Name == nameOfLetters
}

func drops(c counters) (sum uint64) {
	for name, n := range c {
		if strings.HasPrefix(name, "dropped") {
			sum += n
		}
	}
	return sum
}
