//go:build heavy

package interop

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// TestColossusBesideAnAudit runs the COLOSSUS example at three routers. The hub copies each job to an audit, and cannot
// dial west, which pulls its names. The workers restart, and reject the jobs that say so.
func TestColossusBesideAnAudit(t *testing.T) {
	released := buildReleasedRouter(t, lastRelease)
	for _, old := range []string{"", "hub", "east", "west"} {
		t.Run(cmp.Or(old, "none")+" is of the last release", func(t *testing.T) {
			needsACore(t)
			n := startAuditedNetwork(t, old, released)
			for _, c := range []struct {
				name, entry string
				sites       []string // the last one's worker restarts
			}{
				{"COLOSSUS", "hub", []string{"east", "west"}},
				{"COLOSSUS", "hub", []string{"west", "east"}},
				{"GUARDIAN", "east", []string{"west"}},
				{"GUARDIAN", "west", []string{"west"}},
				{"SKYNET", "west", []string{"east"}},
				{"SKYNET", "east", []string{"east"}},
				{"HAL9000", "east", nil},
			} {
				// The last release takes its own site's jobs for served, and its sources keep a rejected job.
				if c.entry == old && len(c.sites) == 1 && c.sites[0] == "east" {
					continue
				}
				pullsWithOldRouter := (old == "hub" || old == "west") && c.name != "SKYNET"
				n.play(c.name, c.entry, c.sites, !pullsWithOldRouter && c.sites != nil)
			}
			for name, r := range n.routers {
				if sources := r.ctl(t, "source", "list"); strings.Contains(sources, "paused") {
					t.Errorf("at %s:\n%s", name, sources)
				}
			}
		})
	}
}

type auditedNetwork struct {
	t       *testing.T
	routers map[string]*router
	workers map[string]func() // stops the worker "NAME@site"
	jobs    int

	mu   sync.Mutex     // guards seen
	seen map[string]int // how often "NAME@site" has got a job, by both
}

// startAuditedNetwork runs the program released for the router old.
func startAuditedNetwork(t *testing.T, old, released string) *auditedNetwork {
	n := &auditedNetwork{t: t, routers: map[string]*router{}, workers: map[string]func(){}, seen: map[string]int{}}
	for _, name := range []string{"hub", "east", "west"} {
		n.routers[name] = &router{addr: steadyAddr()}
	}
	hub, east := n.routers["hub"].url(), n.routers["east"].url()
	site := rows("*", hub+" ; fallback")
	tables := map[string]string{
		"east": site, "west": site,
		"hub": rows("COLOSSUS", east+"/COLOSSUS") + rows("SKYNET", east+"/SKYNET") + rows("HAL9000", "null") +
			rows("COLOSSUS", "route:audit") + rows("GUARDIAN", "route:audit") + rows("SKYNET", "route:audit"),
	}
	for name, r := range n.routers {
		program := routerProgram
		if name == old {
			program = released
		}
		dir := t.TempDir()
		writeTexts(t, dir, map[string]string{"table.routes": tables[name]})
		r.process = start(t, "router "+name, program, "--name", name, "--listen", r.url(), "--http", "off",
			"--state", filepath.Join(dir, "state"), "--table", filepath.Join(dir, "table.routes"))
		r.line() // It is ready.
	}
	for _, worker := range []string{"audit@hub", "COLOSSUS@east", "COLOSSUS@west", "GUARDIAN@west", "SKYNET@east"} {
		n.startWorker(worker)
	}
	for _, name := range []string{"COLOSSUS", "GUARDIAN"} {
		n.routers["west"].ctl(t, "source", "add", name, hub+"/"+name, "--to", name, "--detach-when-idle", "--capabilities", "queue")
	}
	eventually(t, "west pulls both names", func() bool { return strings.Count(n.routers["hub"].ctl(t, "list"), " any ") == 2 })
	return n
}

func (n *auditedNetwork) startWorker(worker string) {
	t := n.t
	name, site, _ := strings.Cut(worker, "@")
	options := &amqp.ReceiverOptions{SourceCapabilities: []string{"queue"}, Credit: 10}
	if name == "audit" {
		options = nil
	}
	receiver, err := dialGo(t, n.routers[site].url()).NewReceiver(within(t), name, options)
	if err != nil {
		t.Fatal(err)
	}
	var working sync.WaitGroup
	working.Go(func() {
		for {
			m, err := receiver.Receive(t.Context(), nil)
			if err != nil {
				return
			}
			job := string(m.GetData())
			n.mu.Lock()
			n.seen[worker+" "+job]++
			n.mu.Unlock()
			if strings.HasPrefix(job, "bad") && name != "audit" {
				receiver.RejectMessage(t.Context(), m, &amqp.Error{Condition: "app:bad"})
			} else {
				receiver.AcceptMessage(t.Context(), m)
			}
		}
	})
	n.workers[worker] = func() {
		receiver.Close(within(t))
		working.Wait()
	}
	t.Cleanup(working.Wait)
}

// play sends jobs before and during the restart of a worker, and counts each at the name's sites and at the audit.
func (n *auditedNetwork) play(name, entry string, sites []string, hasBadJobs bool) {
	t := n.t
	sender := attachSender(t, dialGo(t, n.routers[entry].url()), name)
	send := func() map[string]amqp.SendReceipt {
		receipts := map[string]amqp.SendReceipt{}
		for i := range 10 {
			n.jobs++
			job := fmt.Sprint("job ", n.jobs)
			if hasBadJobs && i == 3 {
				job = "bad " + job
			}
			receipt, err := sender.SendWithReceipt(within(t), amqp.NewMessage([]byte(job)), nil)
			if err != nil {
				t.Fatalf("send to %s at %s: %v", name, entry, err)
			}
			receipts[job] = receipt
		}
		return receipts
	}
	n.count(name, entry, sites, send())
	if sites == nil {
		return
	}
	restarting := name + "@" + sites[len(sites)-1]
	n.workers[restarting]()
	waiting := send()
	time.Sleep(3 * time.Second) // A source detaches after 2 s without a worker.
	n.startWorker(restarting)
	n.count(name, entry, sites, waiting)
}

func (n *auditedNetwork) count(name, entry string, sites []string, receipts map[string]amqp.SendReceipt) {
	t := n.t
	for job, receipt := range receipts {
		state, err := receipt.Wait(within(t))
		rejected, isRejected := state.(*amqp.StateRejected)
		if err != nil || isRejected != strings.HasPrefix(job, "bad") || (isRejected && rejected.Error.Condition != "app:bad") {
			t.Fatalf("%s at %s: %s has the outcome %s, and the error %v", name, entry, job, stateInWords(state), err)
		}
		n.mu.Lock()
		for _, site := range sites {
			mayMiss := isRejected && len(sites) > 1 // One rejection ends a fan-out's message.
			if got := n.seen[name+"@"+site+" "+job]; got > 1 || (got == 0 && !mayMiss) {
				t.Errorf("%s at %s: the worker at %s got %s %d times", name, entry, site, job, got)
			}
		}
		// A job passes the hub unless its own site has a worker.
		mayMissAudit := sites == nil || sites[0] == entry
		if got := n.seen["audit@hub "+job]; got > 1 || (got == 0 && !mayMissAudit) {
			t.Errorf("%s at %s: the audit got %s %d times", name, entry, job, got)
		}
		n.mu.Unlock()
	}
}
