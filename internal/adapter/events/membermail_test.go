package events

import (
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// trio is three members of a cluster, linked in memory.
type trio struct {
	t *testing.T
	w [3]*world
}

func inTrio(t *testing.T, f func(x *trio)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		x := &trio{t: t}
		for i := range x.w {
			x.start(i)
		}
		f(x)
		for i := range x.w {
			x.stop(i)
		}
	})
}

func (x *trio) start(i int) {
	w := &world{t: x.t}
	w.start(Options{ID: fmt.Sprint("R", i), InCluster: true})
	w.eventRouter.SetMembers([]string{fmt.Sprint("R", (i+1)%3), fmt.Sprint("R", (i+2)%3)})
	x.w[i] = w
	for j, other := range x.w {
		if other != nil && j != i {
			x.link(i, j)
		}
	}
}

// link links two members, in place of the link that they have.
func (x *trio) link(i, j int) {
	serve := func(r *Router, nc net.Conn, dialled bool) {
		c := r.newConn(&Account{}, nil)
		c.link = &linkPart{dialled: dialled, isMember: true}
		c.ws = websocket.New(nc, nil, dialled, c.linkOptions())
		r.enter(c)
		defer r.exit(c)
		c.serveLink()
	}
	ours, theirs := net.Pipe()
	go serve(x.w[i].eventRouter, ours, true)
	go serve(x.w[j].eventRouter, theirs, false)
	synctest.Wait()
}

func (x *trio) stop(i int) {
	w := x.w[i]
	w.eventRouter.Close()
	for _, p := range w.peers {
		p.cut()
	}
	w.check()
}

func (x *trio) restart(i int) {
	x.stop(i)
	time.Sleep(time.Second)
	x.start(i)
}

func TestUnconfirmedEventsAreRetainedAtEveryMember(t *testing.T) {
	inTrio(t, func(x *trio) {
		a := x.w[1].retaining("A", "unconfirmed", "subscribed req/T")
		x.w[0].join("S").say(request("1", "T"))
		time.Sleep(5 * time.Minute)
		a.cut()
		time.Sleep(20 * time.Second)
		x.w[2].retaining("A", "unconfirmed", "subscribed req/T +1", "1 replay").cut()
		time.Sleep(time.Minute)
		for i, w := range x.w {
			if kept := w.eventRouter.Stats().Kept; kept != 0 {
				t.Errorf("member %d retains %d events after an absence of more than the window", i, kept)
			}
		}
	})
}

func TestAComponentFindsItsMailboxAtAnotherMember(t *testing.T) {
	inTrio(t, func(x *trio) {
		first, next := x.w[0], x.w[1]
		window := next.eventRouter.options.Window
		first.retaining("A", "mailbox", "subscribed req/T").cut()
		first.join("S").say(request("1", "T"))
		time.Sleep(2 * window)
		if next.eventRouter.Stats().Evicted == 0 {
			t.Error("the event is still in the window")
		}
		a := next.dial()
		a.say(`{"op":"hello","name":"A","retain":"mailbox"}`)
		time.Sleep(window - time.Second) // It has one window to subscribe again.
		a.say(subscribe("req/T", `"restart"`))
		a.wants("welcome", "subscribed req/T +1", "1 replay")
	})
}

func TestAMailboxSurvivesARollingRestart(t *testing.T) {
	for _, pause := range []time.Duration{time.Second, 2 * time.Minute} {
		for at := range 3 {
			inTrio(t, func(x *trio) {
				x.w[1].retaining("A", "mailbox", "subscribed req/T").cut()
				sender := x.w[0].join("S")
				sender.say(request("1", "T"))
				time.Sleep(time.Minute) // 1 is in the mail.
				sender.say(request("2", "T"))
				time.Sleep(20 * time.Second)
				sender.say(request("3", "T"))
				time.Sleep(20 * time.Second) // 2 is past the window, in the chunk of 3.
				for i := range x.w {
					x.restart(i)
					time.Sleep(pause)
				}
				x.w[2].join("S").say(request("4", "T"))
				time.Sleep(10 * time.Minute)
				x.link(at, (at+1)%3)
				x.w[at].join("No mailbox", "req/T").wants()
				x.w[at].retaining("A", "mailbox", "subscribed req/T +4", "1 replay", "2 replay", "3 replay", "4 replay")
			})
		}
	}
}

func TestARestartDoesNotProlongAMailbox(t *testing.T) {
	inTrio(t, func(x *trio) {
		x.w[0].retaining("A", "mailbox", "subscribed req/T").cut()
		x.w[0].join("S").say(request("1", "T"))
		time.Sleep(50 * time.Minute)
		x.restart(1)
		if kept := x.w[1].eventRouter.Stats().Kept; kept != 1 {
			t.Errorf("the restarted member retains %d events of 1", kept)
		}
		time.Sleep(11 * time.Minute)
		x.w[1].retaining("A", "mailbox", "subscribed req/T")
	})
}
