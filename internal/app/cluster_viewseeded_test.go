//go:build heavy

package app_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// One router and a cluster of three get the same workers and senders, and must tell the same story.
// The package dataplane compares the workers' shares and the outcomes, with a simulated clock.

// story is what status and list say, without the figures that depend on time.
func (s *router) story() string {
	var lines []string
	status := decoded[struct{ CurrentProblems, ClusterProblems []problem.ClusterProblem }](s.T, s.ctl("status", "-o", "json"))
	if status.ClusterProblems == nil {
		status.ClusterProblems = status.CurrentProblems
	}
	for _, p := range status.ClusterProblems {
		// The counters' warning comes within a minute, and a crashing worker has others while it is away.
		dependsOnTime := p.Type == problem.TypeMessages || (strings.Contains(p.Name, "crashing") && p.State != problem.StateOutlier)
		if !dependsOnTime {
			name, _, _ := strings.Cut(p.Name, "link:") // Receivers have other numbers at one router.
			lines = append(lines, fmt.Sprint(p.Type, " ", name, " ", p.State))
		}
	}
	slices.Sort(lines)
	for line := range strings.Lines(s.ctl("list", "--origin", "operator", "-o", "wide")) {
		if cells := strings.Fields(line); strings.HasPrefix(cells[1], "route:") {
			i := slices.IndexFunc(cells, func(cell string) bool { return strings.HasSuffix(cell, "/s") || cell == "-" })
			rate, failed := cells[i], cells[i+2]
			if rate != "0/s" && rate != "-" {
				rate = "flows"
			}
			if failed != "0%" && failed != "100%" && failed != "-" {
				failed = "some"
			}
			lines = append(lines, fmt.Sprint(cells[0], " ", cells[1], " ", rate, " ", failed))
		}
	}
	return strings.Join(lines, "\n")
}

// workUnevenly is a competing consumer that is slow, or that disconnects at every third message.
func (s *router) workUnevenly(name string, crashes bool) {
	s.inBackground(func(ctx context.Context) {
		for ctx.Err() == nil {
			c, err := amqp.Dial(ctx, "amqp://"+s.at["amqp"], &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
			if err != nil {
				return
			}
			session, err := c.NewSession(ctx, nil)
			var r *amqp.Receiver
			if err == nil {
				r, err = session.NewReceiver(ctx, name, &amqp.ReceiverOptions{Credit: 1, SourceCapabilities: []string{"queue"}})
			}
			for n := 1; err == nil; n++ {
				var m *amqp.Message
				if m, err = r.Receive(ctx, nil); err != nil || (crashes && n == 3) {
					break
				}
				if !crashes {
					time.Sleep(20 * time.Millisecond)
				}
				err = r.AcceptMessage(ctx, m)
			}
			c.Close()
		}
	})
}

func TestEachMemberTellsWhatOneRouterTells(t *testing.T) {
	const want = `route COLOSSUS --> route:gone down
route jobs --> route:crashing outlier
route pay --> route:rejecting outlier
route rejecting -->  failing
pay route:quick flows 0%
pay route:rejecting flows 100%
jobs route:slow flows 0%
jobs route:crashing flows some
COLOSSUS route:quick 0/s 0%
COLOSSUS route:gone 0/s 0%`
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			for _, routers := range [][]*router{{openRouter(t, "")}, openMembers(t, "a", "b", "c")} {
				random := rand.New(rand.NewPCG(seed, 0))
				somewhere := func() *router { return routers[random.IntN(3)%len(routers)] }
				somewhere().ctl("split", "pay", "route:quick=75", "route:rejecting=25")
				somewhere().ctl("split", "jobs", "route:slow=50", "route:crashing=50")
				somewhere().ctl("add", "COLOSSUS", "route:quick")
				somewhere().ctl("add", "COLOSSUS", "route:gone")
				somewhere().work("quick", false)
				somewhere().work("quick", false)
				somewhere().work("rejecting", true)
				somewhere().workUnevenly("slow", false)
				somewhere().workUnevenly("crashing", true)
				for _, s := range routers {
					s.awaitOutput("route:gone", "list", "COLOSSUS")
				}
				for _, name := range []string{"pay", "pay", "jobs", "jobs", "COLOSSUS"} {
					s := somewhere()
					send := s.sender(name)
					s.inBackground(func(ctx context.Context) {
						for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
							send()
						}
					})
				}
				for _, s := range routers {
					s.await("it tells\n"+want+"\nbut told", func() (string, bool) {
						story := s.story()
						return story, story == want
					})
				}
			}
		})
	}
}
