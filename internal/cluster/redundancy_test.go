package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/cluster/nats"
)

func copiesAt(replicas int, servers, current, behind string) nats.Copies {
	return nats.Copies{Replicas: replicas, Servers: strings.Fields(servers), Current: strings.Fields(current), Behind: strings.Fields(behind)}
}

func TestShortagesAreDescribedAndRepaired(t *testing.T) {
	for _, c := range []struct {
		name     string
		copies   nats.Copies
		wanted   int
		members  string
		resize   bool
		shortage string
	}{
		{"three of three lack nothing", copiesAt(3, "a b c", "a b c", ""), 3, "a b c", false, ""},
		{"a silent server is named", copiesAt(3, "a b c", "a b", ""), 3, "a b c", false, "2 of 3 replicas, and survives no further failure: c does not answer"},
		{"a server that catches up is named", copiesAt(5, "a b c d e", "a b c d", "e"), 5, "a b c d e", false, "4 of 5 replicas, and survives only one more failure: e is behind"},
		{"two members cannot have three", copiesAt(3, "a b", "a b", ""), 3, "a b", false, "the members have only 2 NATS servers"},
		{"a fifth member raises the number", copiesAt(3, "a b c", "a b c", ""), 5, "a b c d e", true, "3 of 5 replicas"},
		{"the removal of servers lowers it", copiesAt(5, "a b c", "a b c", ""), 3, "a b c", true, ""},
		{"five that another member wants stay", copiesAt(5, "a b c d e", "a b c d e", ""), 3, "a b c d e", false, ""},
		{"a stream without a leader is left alone", copiesAt(3, "", "", ""), 5, "a b c d e", false, "the chunk store is unavailable: it has no leader"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := replication{part: nats.Chunks}
			got := r.describeShortage(c.copies, nil, c.wanted, strings.Fields(c.members))
			if !strings.Contains(got, c.shortage) || (got == "") != (c.shortage == "") {
				t.Errorf("%q; want %q", got, c.shortage)
			}
			if got := needsResize(c.copies, c.wanted); got != c.resize {
				t.Errorf("needsResize = %v", got)
			}
		})
	}
}

func TestAShortageSaysWhyNATSAddsNoReplica(t *testing.T) {
	r := replication{notResized: errors.New("no suitable peers")}
	if got := r.describeShortage(copiesAt(3, "a b c", "a b c", ""), nil, 5, nil); !strings.HasSuffix(got, ": no suitable peers") {
		t.Error(got)
	}
}

func TestAReplicaCountsWhileItLagsBriefly(t *testing.T) {
	r, start := replication{wasCurrent: map[string]time.Time{}}, time.Now()
	all, lagging, silent := copiesAt(3, "a b c", "a b c", ""), copiesAt(3, "a b c", "a b", "c"), copiesAt(3, "a b c", "a b", "")
	for second, c := range []struct {
		copies   nats.Copies
		survives int
	}{{lagging, 0}, {all, 1}, {silent, 0}, {lagging, 0}, {all, 1}, {lagging, 1}, {lagging, 1}, {lagging, 1}, {lagging, 1}, {lagging, 1}, {lagging, 0}} {
		if got := r.forgiveLag(c.copies, start.Add(time.Duration(second)*time.Second)).Survives(); got != c.survives {
			t.Errorf("second %d: it survives %d; want %d", second, got, c.survives)
		}
	}
}
