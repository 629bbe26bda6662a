package events

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// retaining is a component whose hello asks to retain its events, and that resumes req/T.
func (w *world) retaining(name, retain string, want ...string) *peer {
	w.t.Helper()
	p := w.dial()
	p.say(fmt.Sprintf(`{"op":"hello","name":%q,"retain":%q}`, name, retain), `{"op":"types","shareable":["T"]}`)
	p.wants("welcome", "ok")
	p.say(subscribe("req/T", `"restart"`))
	p.wants(want...)
	return p
}

// confirm answers the next health check.
func (p *peer) confirm() {
	time.Sleep(p.world.eventRouter.options.HealthEvery)
	p.take()
	check := time.Since(p.world.eventRouter.began) / p.world.eventRouter.options.HealthEvery
	p.say(fmt.Sprintf(`{"op":"health","check":"%d","status":"OK"}`, check))
}

func TestAMailboxOutlastsTheWindowAndOtherTypes(t *testing.T) {
	inWorld(t, Options{WindowBytes: 1 << 20}, func(w *world) {
		sender, a := w.join("S"), w.retaining("A", "mailbox", "subscribed req/T")
		sender.say(request("handled", "T"))
		a.confirm()
		a.cut()
		sender.say(request("1", "T"), answered("other direction", "T"))
		for range 20 {
			sender.say(`{"op":"event","id":"x","type":"U","data":"` + strings.Repeat("x", 200<<10) + `"}`)
		}
		sender.say(request("2", "T"))
		time.Sleep(59 * time.Minute)
		sender.say(request("3", "T"))
		w.retaining("New", "mailbox", "subscribed req/T +1", "3 replay").confirm()
		a = w.retaining("A", "mailbox", "subscribed req/T +3", "1 replay", "2 replay", "3 replay")
		a.confirm()
		time.Sleep(time.Minute)
		if kept := w.eventRouter.Stats().Kept; kept != 0 {
			t.Errorf("%d events are retained after they were confirmed", kept)
		}
	})
}

func TestAMailboxExpires(t *testing.T) {
	for retain, away := range map[string]time.Duration{"mailbox": 6 * time.Minute, "unconfirmed": time.Minute, "": time.Minute} {
		inWorld(t, Options{Mailbox: 5 * time.Minute}, func(w *world) {
			w.retaining("A", retain, "subscribed req/T").cut()
			w.join("S").say(request("1", "T"))
			time.Sleep(away)
			if kept := w.eventRouter.Stats().Kept; kept != 0 {
				t.Errorf("%q: %d events are retained", retain, kept)
			}
			w.retaining("A", retain, "subscribed req/T")
		})
	}
}

func TestUnconfirmedEventsOutlastTheWindow(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		a := w.retaining("A", "unconfirmed", "subscribed req/T")
		w.join("S").say(request("1", "T"))
		time.Sleep(5 * time.Minute)
		for range 2 {
			a.cut()
			time.Sleep(20 * time.Second)
			a = w.retaining("A", "unconfirmed", "subscribed req/T +1", "1 replay")
		}
	})
}

func TestAFullMailboxDropsItsOldestEventsAndSaysSo(t *testing.T) {
	inWorld(t, Options{WindowBytes: 1 << 20}, func(w *world) {
		w.retaining("A", "mailbox", "subscribed req/T").cut()
		sender := w.join("S")
		for range 20 {
			sender.say(`{"op":"event","id":"x","type":"T","data":"` + strings.Repeat("x", 200<<10) + `"}`)
		}
		time.Sleep(time.Minute)
		if s := w.eventRouter.Stats(); s.Kept == 0 || s.KeptBytes > 1<<20 || !strings.Contains(w.log.String(), "mailboxes were dropped") {
			t.Errorf("%d events in %d bytes; log:\n%s", s.Kept, s.KeptBytes, w.log)
		}
	})
}

func TestAMailboxAttractsTheEventsOfALinkedRouter(t *testing.T) {
	inRouters(t, 2, func(x *routers) {
		x.link(1, 2)
		sender := x.worlds[1].shares("S", `"T"`)
		x.worlds[0].retaining("A", "mailbox", "subscribed req/T").cut()
		sender.say(request("1", "T"))
		time.Sleep(10 * time.Minute)
		x.worlds[0].retaining("A", "mailbox", "subscribed req/T +1", "1 replay")
	})
}
