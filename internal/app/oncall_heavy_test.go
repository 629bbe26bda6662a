//go:build heavy

package app_test

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// A cluster has senders at a and c. One thing breaks for a while, and is then mended.

// habit says what a worker does with its jobs while it is broken.
type habit string

const (
	isGone      habit = "is gone"
	rejectsSome habit = "rejects some"
	rejectsAll  habit = "rejects all"
	hangs       habit = "hangs"
	crashes     habit = "crashes"
	isFull      habit = "is full"
)

// night is a cluster with traffic.
type night struct {
	*testing.T
	members  []*router
	isBroken atomic.Bool
}

// workBadly is a worker that follows its habit while the night is broken.
func (n *night) workBadly(at *router, name string, h habit) {
	url := "amqp://" + at.at["amqp"]
	at.inBackground(func(ctx context.Context) {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			if h != isGone || !n.isBroken.Load() {
				n.workOnce(ctx, url, name, h)
			}
		}
	})
}

func (n *night) workOnce(ctx context.Context, url, name string, h habit) {
	c, err := amqp.Dial(ctx, url, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	if err != nil {
		return
	}
	defer c.Close()
	session, err := c.NewSession(ctx, nil)
	if err != nil {
		return
	}
	r, err := session.NewReceiver(ctx, name, &amqp.ReceiverOptions{Credit: 10, SourceCapabilities: []string{"queue"}})
	for i := 1; err == nil; i++ {
		var m *amqp.Message
		m, err = r.Receive(ctx, nil)
		for h == hangs && n.isBroken.Load() && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond)
		}
		switch isBroken := n.isBroken.Load(); {
		case err != nil, isBroken && h == isGone, isBroken && h == crashes && i%5 == 0:
			return
		case isBroken && (h == rejectsAll || (h == rejectsSome && i%5 < 2)):
			err = r.RejectMessage(ctx, m, &amqp.Error{Condition: "app:bad"})
		case isBroken && h == isFull:
			err = r.RejectMessage(ctx, m, &amqp.Error{Condition: amqp.ErrCondResourceLimitExceeded})
		default:
			err = r.AcceptMessage(ctx, m)
		}
	}
}

// sendSteadily sends 20 messages a second, without waiting for their outcomes.
func (s *router) sendSteadily(name string) {
	sender, err := s.session().NewSender(s.Context(), name, nil)
	s.must(err)
	s.inBackground(func(ctx context.Context) {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			sender.SendWithReceipt(ctx, amqp.NewMessage([]byte("job")), nil)
		}
	})
}

var (
	problemLine = regexp.MustCompile(`(?m)^(error|warning): .*`)
	endedLine   = regexp.MustCompile(`(?m)^ended: .*`)
)

// awaitLines waits until each member prints so many lines of a kind, which all have a text.
func (n *night) awaitLines(members []*router, kind *regexp.Regexp, count int, text string) {
	n.Helper()
	for _, s := range members {
		var status string
		if !poll.Until(2*time.Minute, time.Second, func() bool {
			status = s.ctl("status", "--since", "1h")
			lines := kind.FindAllString(status, -1)
			return len(lines) == count && strings.Contains(strings.Join(lines, ""), text)
		}) {
			n.Fatalf("want %d of %v with %q, got\n%s", count, kind, text, status)
		}
		n.Log(kind.FindAllString(status, -1))
	}
}

// expectAtMost looks at the members for longer than a delivery timeout, so that each effect has time to show.
func (n *night) expectAtMost(members []*router, count int) {
	n.Helper()
	for range 15 {
		time.Sleep(3 * time.Second)
		for _, s := range members {
			if lines := problemLine.FindAllString(s.ctl("status"), -1); len(lines) > count {
				n.Fatalf("want at most %d lines, got\n%s", count, strings.Join(lines, "\n"))
			}
		}
	}
}

func (n *night) startTraffic(name string) {
	n.members[0].sendSteadily(name)
	n.members[2].sendSteadily(name)
	time.Sleep(6 * time.Second) // A router records nothing that ends while it starts.
	n.awaitLines(n.members, problemLine, 0, "")
}

func (n *night) expectOneLine(members []*router, text string) {
	n.Helper()
	n.expectAtMost(members, 1)
	n.awaitLines(members, problemLine, 1, text)
	for _, s := range members {
		if began := s.log.Began(); len(began) > 1 {
			n.Errorf("want at most one beginning in a member's log, got\n%s", strings.Join(began, ""))
		}
	}
}

func (n *night) expectOneEnded(text string) {
	n.Helper()
	for _, s := range n.members {
		poll.Until(2*time.Minute, time.Second, func() bool {
			status := s.ctl("status")
			if strings.Contains(status, "messages outcomes") {
				n.Fatalf("the totals outlast their cause:\n%s", problemLine.FindAllString(status, -1))
			}
			return !problemLine.MatchString(status)
		})
	}
	n.awaitLines(n.members, problemLine, 0, "")
	n.awaitLines(n.members, endedLine, 1, text)
}

func (n *night) breakWorker(text string) {
	n.Helper()
	n.isBroken.Store(true)
	n.expectOneLine(n.members, text)
	n.isBroken.Store(false)
	n.expectOneEnded(text)
}

// openBroker starts a router that stands for the broker of the names pay and ship.
func (n *night) openBroker() *router {
	broker := openRouterAt(n.T, "", ports.Reserve(n.T))
	n.workBadly(broker, "q", isFull)
	for _, name := range []string{"pay", "ship"} {
		n.members[0].ctl("add", name, "amqp://"+broker.at["amqp"]+"/q")
	}
	n.members[1].sendSteadily("ship")
	n.startTraffic("pay")
	return broker
}

// replaceWorkers starts a worker every second. Each serves for two, and settles all its jobs before it closes.
func (n *night) replaceWorkers() {
	n.members[0].inBackground(func(ctx context.Context) {
		var running sync.WaitGroup
		defer running.Wait()
		for i := 0; ctx.Err() == nil; i++ {
			running.Go(func() { serveFor(ctx, n.members[i%3], 2*time.Second) })
			time.Sleep(time.Second)
		}
	})
}

func serveFor(ctx context.Context, at *router, d time.Duration) {
	c, err := amqp.Dial(ctx, "amqp://"+at.at["amqp"], &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	if err != nil {
		return
	}
	defer c.Close()
	session, err := c.NewSession(ctx, nil)
	if err != nil {
		return
	}
	r, err := session.NewReceiver(ctx, "svc", &amqp.ReceiverOptions{Credit: -1, SourceCapabilities: []string{"queue"}})
	for began := time.Now(); err == nil && time.Since(began) < d; {
		r.IssueCredit(1)
		var m *amqp.Message
		if m, err = r.Receive(ctx, nil); err == nil {
			err = r.AcceptMessage(ctx, m)
		}
	}
	if err == nil {
		r.Close(ctx)
	}
}

func TestOneFaultIsOneLineAndOneEndedEntry(t *testing.T) {
	nights := map[string]func(*night){
		"a broker is full": func(n *night) { n.breakWorker(n.openBroker().at["amqp"]) },
		"a broker is down": func(n *night) {
			broker := n.openBroker()
			broker.app.Stop()
			n.expectOneLine(n.members, broker.at["amqp"])
			broker.start()
			n.expectOneEnded(broker.at["amqp"])
		},
		"a member is stopped": func(n *night) {
			a, b, c := n.members[0], n.members[1], n.members[2]
			a.work("svc", false)
			b.work("svc", false)
			n.startTraffic("svc")
			b.app.Stop()
			n.expectOneLine([]*router{a, c}, "member b (shut-down): it was shut down")
			b.start()
			n.expectOneEnded("member b (shut-down)")
		},
		"workers are replaced": func(n *night) {
			n.members[0].ctl("add", "pay", "route:svc")
			n.replaceWorkers()
			n.startTraffic("pay")
			n.expectAtMost(n.members, 0)
			n.awaitLines(n.members, endedLine, 0, "")
		},
	}
	for _, h := range []habit{isGone, rejectsSome, rejectsAll, hangs, crashes} {
		for _, name := range []string{"pay", "svc"} {
			nights[fmt.Sprint("a worker ", h, " with senders to ", name)] = func(n *night) {
				n.members[0].ctl("add", "pay", "route:svc")
				n.workBadly(n.members[1], "svc", h)
				n.startTraffic(name)
				n.breakWorker("svc")
			}
		}
	}
	// The nights mostly wait, so several run at once whatever -parallel says. They start in turn. The test
	// needs an otherwise idle machine, because members that are starved of CPU are reported as silent.
	const atOnce = 7
	slots := make(chan struct{}, atOnce)
	var starting sync.Mutex
	var running sync.WaitGroup
	for name, play := range nights {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(name, func(t *testing.T) {
				open := func() []*router {
					starting.Lock()
					defer starting.Unlock()
					return openMembers(t, "a", "b", "c")
				}
				play(&night{T: t, members: open()})
			})
		})
	}
	running.Wait()
}
