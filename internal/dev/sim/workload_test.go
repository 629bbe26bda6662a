package sim

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A timed TestSeeds plays one workload and one join after so many of its own seeds.
const workloadEvery = 4

var logsAll = flag.Bool("log", false, "print all events of each workload, unshrunk, with all that the routers log")

// quickWorkloads are the seeds that run if no flag asks for others. They are cheap, and differ in kind.
var quickWorkloads = []uint64{
	11, // a hash group in a cluster
	15, // one worker and no fault
	18, // a pause that outlasts every timeout
	26, // a slow worker in a cluster
	31, // a deadly job, among workers that answer late or have threads
	42, // workers release their prefetch as they stop, beside an audit
	43, // a job that outlasts the fan-out timeout, beside an audit
	44, // an outage
	63, // the keys of a hash group, while its workers restart
}

func TestWorkloads(t *testing.T) {
	s := newSearch(t)
	if asksForSeeds() {
		s.eachSeed(s.playWorkload)
		return
	}
	for i := 0; i < len(quickWorkloads); i += keptStep {
		s.playWorkload(quickWorkloads[i])
	}
}

func (s *search) playWorkload(seed uint64) {
	sc := GenerateWorkload(seed)
	if *logsAll {
		sc[0] = append(sc[0], "log")
	}
	s.play(fmt.Sprint("w", seed), sc)
}

var jobID = regexp.MustCompile(`\bm\d+\b`)

// eventsOfJobs returns the events up to a violation, without those of the jobs that it does not name.
func eventsOfJobs(events []string, v Violation) (kept []string) {
	named := jobID.FindAllString(v.String(), -1)
	for _, event := range events {
		if id := jobID.FindString(event); id == "" || slices.Contains(named, id) {
			kept = append(kept, event)
		}
		if strings.HasSuffix(event, " "+v.Message+" breaks the promise") {
			break
		}
	}
	return kept
}
