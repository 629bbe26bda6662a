//go:build heavy

package interop

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"
)

// recoveryPatience bounds each wait for a cluster. It allows for several elections on a busy machine.
const recoveryPatience = 3 * time.Minute

// faultRun is a cluster of three under load.
type faultRun struct {
	t       *testing.T
	random  *rand.Rand
	sites   []*site
	network *siteNetwork
	load    *clusterLoad
}

// siteFault harms a site, and returns what heals it.
type siteFault struct {
	name   string
	inject func(r *faultRun, s *site) (heal func())
}

var siteFaults = []siteFault{
	{"kill -9", func(_ *faultRun, s *site) func() {
		s.each((*process).kill)
		return s.start
	}},
	{"a pause", func(r *faultRun, s *site) func() {
		s.signal(syscall.SIGSTOP)
		resume := func() { s.signal(syscall.SIGCONT) }
		r.t.Cleanup(resume)
		return resume
	}},
	{"a partition", func(r *faultRun, s *site) func() {
		r.network.isolate(s.name)
		return func() {
			r.awaitIsolation(s)
			r.network.isolate("")
		}
	}},
	{"a truncated JetStream directory", func(r *faultRun, s *site) func() {
		s.each((*process).kill)
		s.truncateJetStream(r.random)
		return s.start
	}},
	{"a deleted JetStream directory", func(r *faultRun, s *site) func() {
		s.each((*process).kill)
		if err := os.RemoveAll(s.jetStreamDir()); err != nil {
			r.t.Fatal(err)
		}
		return s.start
	}},
}

// One site after the other suffers a fault, while all three take edits and messages. The other two go
// on meanwhile. The edits are linearizable, and nothing that was acknowledged or accepted is lost.
func TestClusterUnderFaults(t *testing.T) {
	eachNATS(t, func(r *faultRun) {
		for _, i := range r.random.Perm(len(siteFaults)) {
			r.suffer(siteFaults[i], r.sites[r.random.IntN(len(r.sites))])
		}
	})
}

// The manual's procedure for an upgrade: restart one member, wait until all are well, and go on.
func TestClusterIsRestartedOneByOneUnderLoad(t *testing.T) {
	runFaults(t, false, func(r *faultRun) {
		for _, s := range r.sites {
			r.suffer(siteFault{"a restart", func(*faultRun, *site) func() {
				s.each((*process).stop)
				return s.start
			}}, s)
		}
	})
}

func eachNATS(t *testing.T, faults func(*faultRun)) {
	for name, external := range map[string]bool{"embedded": false, "external": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runFaults(t, external, faults)
		})
	}
}

func runFaults(t *testing.T, external bool, faults func(*faultRun)) {
	r := &faultRun{t: t, random: rand.New(rand.NewPCG(rand.Uint64(), 0)), network: newSiteNetwork(t)}
	r.sites = startSites(t, r.network, external)
	r.awaitHealth()
	first := r.awaitAgreement()
	r.load = startClusterLoad(t, r.sites)
	r.awaitProgress(r.sites, true)
	faults(r)
	r.load.finish()
	last := r.awaitAgreement()
	r.load.checkMessages()
	r.load.checkEdits(first, last, r.readTable())
}

func (r *faultRun) suffer(f siteFault, victim *site) {
	began := time.Now()
	r.t.Logf("%s: %s at %s", began.Format(time.TimeOnly), f.name, victim.name)
	heal := f.inject(r, victim)
	r.awaitProgress(slices.DeleteFunc(slices.Clone(r.sites), func(s *site) bool { return s == victim }), true)
	tolerated := time.Since(began)
	heal()
	r.awaitProgress(r.sites, true)
	r.awaitHealth()
	r.t.Logf("the others went on after %.1f s, and all after %.1f s", tolerated.Seconds(), time.Since(began).Seconds())
}

// await waits until a condition holds. The condition also returns what it saw.
func (r *faultRun) await(what string, holds func() (bool, any)) {
	r.t.Helper()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(recoveryPatience); ; <-tick.C {
		ok, seen := holds()
		if ok {
			return
		}
		if time.Now().After(deadline) {
			r.t.Fatalf("not within %v: %s: %+v", recoveryPatience, what, seen)
		}
	}
}

// awaitProgress waits until new messages have passed between all the sites, and each has made an edit.
func (r *faultRun) awaitProgress(sites []*site, edits bool) {
	r.t.Helper()
	since := time.Now()
	r.await("requests succeed", func() (bool, any) {
		missing := r.load.lacks(since, sites, edits)
		return len(missing) == 0, missing
	})
}

// awaitIsolation waits until a site knows that it has no majority, and still routes.
func (r *faultRun) awaitIsolation(s *site) {
	r.await("the isolated site has no quorum", func() (bool, any) {
		members := s.members()
		return slices.ContainsFunc(members, func(m siteStatus) bool { return m.Self && m.State == "no-quorum" }), members
	})
	r.awaitProgress([]*site{s}, false)
}

// awaitHealth waits until all sites take edits, and all three servers hold the log.
func (r *faultRun) awaitHealth() (members []siteStatus) {
	r.t.Helper()
	r.await("all members are well", func() (bool, any) {
		members = r.sites[0].members()
		return len(members) == 3 && !slices.ContainsFunc(members, func(m siteStatus) bool { return m.State != "ok" || m.Replicas != 3 }), members
	})
	return members
}

// awaitAgreement returns the revision once all sites have the same. Their checksums must then agree.
func (r *faultRun) awaitAgreement() (revision uint64) {
	r.t.Helper()
	// The first time, this adds the routes of the messages. Later it changes nothing, but passes through
	// the log, and so settles the edits that are in doubt.
	for _, s := range r.sites {
		r.await("the log takes an entry", func() (bool, any) {
			_, stderr, status := s.tryCtl(r.t, "replace-all", "to/"+s.name, "route:inbox/"+s.name)
			return status == 0, stderr
		})
	}
	var m []siteStatus
	r.await("the revisions agree", func() (bool, any) {
		m = r.awaitHealth()
		return m[0].Revision == m[1].Revision && m[1].Revision == m[2].Revision, m
	})
	if m[0].Checksum == "" || m[0].Checksum != m[1].Checksum || m[1].Checksum != m[2].Checksum {
		r.t.Errorf("the checksums differ: %+v", m)
	}
	return m[0].Revision
}

// readTable returns the address of each of the cluster's patterns. All sites must route by the same.
func (r *faultRun) readTable() (table map[string]string) {
	for _, s := range r.sites {
		var routes []struct{ Pattern, Address string }
		if err := json.Unmarshal([]byte(s.ctl(r.t, "list", "--origin", "operator", "-o", "json")), &routes); err != nil {
			r.t.Fatal(err)
		}
		own := map[string]string{}
		for _, route := range routes {
			own[route.Pattern] += route.Address
		}
		if table != nil && !maps.Equal(own, table) {
			r.t.Errorf("%s routes by another table than the site before it", s.name)
		}
		table = own
	}
	return table
}
