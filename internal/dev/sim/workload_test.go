package sim

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A timed TestSeeds plays one workload after so many of its own seeds.
const workloadEvery = 4

var logsAll = flag.Bool("log", false, "print all events of each workload, unshrunk, with all that the routers log")

func TestWorkloads(t *testing.T) {
	s := newSearch(t)
	s.eachSeed(s.playWorkload)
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
