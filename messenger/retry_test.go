package messenger_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/messenger"
)

func TestGroupsWorkAsInARouter(t *testing.T) {
	const names = "q --> route:a ; pick=first\nq --> route:b ; pick=first\na --> @A/q\nb --> @B/q\n"
	// A step that is an outcome sends 12 messages, and says where they are stored.
	for _, x := range []struct{ name, routes, steps string }{
		{"first", pairOf("pick=first"), "accepted A=12, stop A, accepted B=12, start A, accepted A=12"},
		{"first, down at the start", pairOf("pick=first"), "stop A, accepted B=12, start A, accepted A=12"},
		{"a rolling restart", pairOf("pick=first"), "stop A, accepted B=12, start A, stop B, accepted A=12, start B, stop A, accepted B=12"},
		{"all down", pairOf("pick=first"), "stop A, stop B, released, start B, accepted B=12"},
		{"least busy", pairOf("pick=any"), "stop A, accepted B=12, start A, stop B, accepted A=12"},
		{"round robin", pairOf("pick=any ; balance=round-robin"), "accepted A=6 B=6, stop A, accepted B=12, start A, accepted A=6 B=6"},
		{"weighted", "q --> @A/q ; pick=any ; balance=weighted ; weight=2\nq --> @B/q ; pick=any ; balance=weighted", "stop A, accepted B=12, start A, accepted A=8 B=4"},
		{"hash", pairOf("pick=any ; balance=hash"), "stop A, accepted B=12, start A, stop B, accepted A=12"},
		{"order", "q --> @A/q ; pick=any\nq --> @B/q ; pick=any ; order=1", "stop A, accepted B=12, start A, accepted A=12"},
		{"all", pairOf("pick=all"), "accepted A=12 B=12, stop A, modified B=12, start A, accepted A=12 B=12"},
		{"optional", "q --> @A/q ; optional=true\nq --> @B/q", "accepted A=12 B=12, stop A, accepted B=12"},
		{"names", names, "stop A, accepted B=12, start A, accepted A=12"},
		{"a name that leads to null", "q --> route:a ; pick=first\nq --> @B/q ; pick=first\na --> null", "accepted"},
		{"two routes to one split", "q --> route:s\nq* --> route:s\ns --> route:a ; pick=any ; balance=round-robin\n" +
			"s --> route:b ; pick=any ; balance=round-robin\na --> @A/q\nb --> @B/q", "accepted A=6 B=6"},
		{"a standby that fans out", names + "b --> @C/q", "stop A, accepted B=12 C=12"},
		{"beside another group", pairOf("pick=first") + "q* --> @C/q", "stop A, accepted B=12 C=12"},
		{"a standby that has a copy", pairOf("pick=first") + "q* --> @B/q", "stop A, accepted B=12"},
		{"null as a standby", "q --> @A/q ; pick=first\nq --> null ; pick=first", "stop A, accepted, start A, accepted A=12"},
		{"a refused link", pairOf("pick=first"), "refuse A, accepted B=12"},
		{"retry in a group", pairOf("pick=first ; retry=3"), "release A, accepted B=12, release B, released"},
		{"retry behind an optional route", "q* --> @A/q ; optional=true\n" + pairOf("pick=first ; retry=3"), "release A, accepted B=12"},
		{"enough retries", "q --> @A/q ; retry=3", "release A, accepted A=12"},
		{"too few retries", "q --> @A/q ; retry=2", "release A, released"},
		{"a power loss", pairOf("pick=first ; retry=3"), "accepted A=12, cut A, accepted B=12"},
	} {
		for kind, sender := range map[string]func(*world, string) *messenger.Messenger{"messenger": (*world).messenger, "router": (*world).router} {
			inWorld(t, x.name+"/"+kind, func(t *testing.T, w *world) {
				m := sender(w, x.routes)
				for step := range strings.SplitSeq(x.steps, ", ") {
					t.Log(step)
					w.playStep(m, step)
				}
			})
		}
	}
}

func (w *world) playStep(m *messenger.Messenger, step string) {
	switch verb, object, _ := strings.Cut(step, " "); verb {
	case "stop":
		w.stop(object)
	case "start":
		w.start(object)
		w.pass(6 * time.Second)
	case "cut":
		w.t.Cleanup(w.network.Cut(brokerAddresses[object]))
	case "release":
		w.at(object, func(b *broker) { b.releases = 3 * 12 })
	case "refuse":
		w.at(object, func(b *broker) { b.refuse["q"] = &engine.LinkError{Condition: wire.CondNotFound} })
	default:
		var trackers []*messenger.Tracker
		for range 12 {
			trackers = append(trackers, putTo(w.t, m, "q"))
		}
		for _, tr := range trackers {
			if o, _ := wait(w.t, tr); o.State.String() != verb {
				w.t.Fatalf("got %v, want %s", o, verb)
			}
		}
		w.takeMessages(object)
	}
}

func TestSending(t *testing.T) {
	inWorld(t, "without retry the tracker reports a release", func(t *testing.T, w *world) {
		m := w.messenger(pairOf("pick=first ; dead-letter=dlq"))
		w.playStep(m, "release A")
		w.playStep(m, "released")
		if n := w.log.count("dead-letter"); n != 1 {
			t.Errorf("the ignored column was logged %d times", n)
		}
	})
	inWorld(t, "the delivery timeout begins when Put stops blocking", func(t *testing.T, w *world) {
		m := w.messengerWith(messenger.Options{MaxOutgoing: 1}, "down --> @A/q\nq --> @B/q")
		w.stop("A")
		putTo(t, m, "down")
		wantState(t, putTo(t, m, "q"), messenger.Accepted)
	})
	inWorld(t, "an optional route does not shorten a required copy's timeout", func(t *testing.T, w *world) {
		m := w.messenger("q* --> @A/q ; optional=true ; timeout=100ms\nq --> @A/q")
		w.stop("A")
		tr := putTo(t, m, "q")
		w.pass(2 * time.Second)
		w.start("A")
		wantState(t, tr, messenger.Accepted)
	})
	inWorld(t, "a waiting copy follows an edit", func(t *testing.T, w *world) {
		m := w.messenger("q --> @A/q")
		w.stop("A")
		tr := putTo(t, m, "q")
		w.pass(time.Second)
		w.load(m.Routes(), "q --> @B/q")
		wantState(t, tr, messenger.Accepted)
		w.takeMessages("B=1")
	})
	inWorld(t, "a name is left when its whole fan-out is down", func(t *testing.T, w *world) {
		m := w.messenger("q --> route:x ; pick=first\nq --> @C/q ; pick=first\nx --> @A/q\nx --> @B/q")
		w.stop("A")
		w.stop("B")
		w.playStep(m, "accepted C=12")
	})
	inWorld(t, "optional copies are dropped at a limit", func(t *testing.T, w *world) {
		m := newMessenger(t, messenger.Options{MaxOutgoing: 10})
		m.SetDial(w.network.Dial)
		w.load(m.Routes(), "q --> @A/q ; optional=true\nq --> null")
		w.stop("A")
		for range 5100 {
			putTo(t, m, "q")
		}
		w.playStep(m, "start A")
		w.takeMessages("A=5000")
	})
	inWorld(t, "an idle hop stays down until it answers", func(t *testing.T, w *world) {
		m := w.messenger(pairOf("pick=first ; timeout=5s"))
		restore := w.network.Cut(brokerAddresses["A"])
		putTo(t, m, "q")
		for range 3 {
			w.pass(45 * time.Second)
			wantState(t, putTo(t, m, "q"), messenger.Accepted)
		}
		w.pass(90 * time.Second)
		restore()
		w.pass(90 * time.Second)
		w.want("B=1", connections)
		putTo(t, m, "q")
		w.pass(45 * time.Second)
		w.tally(emptyQueue)
		w.playStep(m, "accepted A=12")
	})
	inWorld(t, "a hop that restarts while it is idle gets the next message", func(t *testing.T, w *world) {
		m := w.messenger(pairOf("pick=first"))
		w.playStep(m, "accepted A=12")
		w.pass(45 * time.Second)
		w.stop("A")
		w.playStep(m, "start A")
		w.playStep(m, "accepted A=12")
	})
	inWorld(t, "Close drops optional copies that do not move", func(t *testing.T, w *world) {
		m := w.messenger("q --> @A/q\nq --> @B/q ; optional=true\nq --> @C/q ; optional=true")
		defer w.network.Freeze(brokerAddresses["C"])()
		putTo(t, m, "q")
		began := time.Now()
		must(t, m.Close(within(t)))
		if took := time.Since(began); took > 4*time.Second {
			t.Errorf("Close took %v", took)
		}
		w.takeMessages("A=1 B=1")
	})
	inWorld(t, "Close reports a lost copy", func(t *testing.T, w *world) {
		m := w.messenger("q --> @A/q")
		w.stop("A")
		putTo(t, m, "q")
		if err := m.Close(within(t)); !errors.Is(err, messenger.ErrNotSent) {
			t.Errorf("got %v, want %v", err, messenger.ErrNotSent)
		}
	})
	inWorld(t, "only an unused connection without routes is closed", func(t *testing.T, w *world) {
		m := w.messenger(pairOf("pick=all") + "r --> @C/q")
		putTo(t, m, "q")
		put(t, m, &messenger.Message{Address: "r", ReplyTo: "~"})
		w.load(m.Routes(), "* --> @B/$1")
		w.pass(59 * time.Second)
		w.want("B=1 C=1", connections)
		wantState(t, putTo(t, m, "@A/q"), messenger.Accepted)
	})
}

func TestAFrozenHop(t *testing.T) {
	for _, x := range []struct {
		name, routes  string
		isApplication bool
		want          messenger.State
	}{
		{"is replaced", pairOf("pick=first ; retry=1"), false, messenger.Accepted},
		{"leaves copies in doubt without retry", pairOf("pick=first"), false, messenger.Modified},
		{"is waited for if it is alone", "q --> @A/q ; retry=1", false, messenger.Pending},
		{"is waited for if it is an application", pairOf("pick=first ; retry=1"), true, messenger.Pending},
	} {
		inWorld(t, x.name, func(t *testing.T, w *world) {
			if x.isApplication {
				w.stop("A")
				w.startAs("A", engine.Config{})
			}
			m := w.messenger(x.routes)
			w.playStep(m, "accepted A=12")
			subscribe(t, m, "q", nil)
			defer w.network.Freeze(brokerAddresses["A"])()
			tr := putTo(t, m, "q")
			w.pass(25 * time.Second)
			if got := tr.Outcome(); got.State != x.want {
				t.Fatalf("got %v, want %v", got, x.want)
			}
			if x.want == messenger.Accepted && get(t, m).Message.DeliveryCount != 1 {
				t.Error("the delivery count was not raised")
			}
			if x.isApplication {
				wantState(t, putTo(t, m, "q"), messenger.Accepted)
			}
		})
	}
}

func TestPutsEditsAndRestartsLoseNothing(t *testing.T) {
	tables := []string{
		pairOf("pick=first"), pairOf("pick=first ; retry=2"), pairOf("pick=all ; retry=1"), "q --> @C/q",
		"q --> @C/q ; pick=any\nq --> @A/q ; pick=any ; order=1",
		"q --> route:x ; pick=first\nq --> @A/q ; pick=first\nx --> @B/q\nx --> @C/q",
	}
	for seed := range uint64(restartSeeds) {
		inWorld(t, fmt.Sprint(seed), func(t *testing.T, w *world) {
			random := rand.New(rand.NewPCG(seed, 0))
			producer := w.messenger(tables[0])
			consumer := w.messenger(tables[0])
			subscribe(t, consumer, "q", nil)
			var received logBuffer
			go serve(consumer, func(d *messenger.Delivery) {
				received.Write(d.Message.Body)
				d.Accept()
			})
			trackers := map[string]*messenger.Tracker{}
			isStopped := map[string]bool{}
			for step := range 150 {
				name := string(rune('A' + random.IntN(3)))
				switch n := random.IntN(12); {
				case n == 0:
					routes := tables[random.IntN(len(tables))]
					w.load(producer.Routes(), routes)
					w.load(consumer.Routes(), routes)
				case n == 1:
					w.pass(time.Duration(random.IntN(8)) * time.Second)
				case n < 5 && isStopped[name]:
					w.start(name)
					delete(isStopped, name)
				case n == 2:
					w.brokers[name].cut()
					w.stop(name)
					isStopped[name] = true
				default:
					body := fmt.Sprint("<", step, ">")
					trackers[body] = put(t, producer, &messenger.Message{Address: "q", Body: []byte(body)})
				}
			}
			for name := range isStopped {
				w.start(name)
			}
			w.pass(20 * time.Second)
			for body, tr := range trackers {
				if _, err := wait(t, tr); err == nil && w.tally(func(b *broker) int { return b.stored.count(body) }) == "" {
					t.Errorf("%s was accepted, and has not arrived", body)
				}
			}
			wantState(t, put(t, producer, &messenger.Message{Address: "q", Body: []byte("last")}), messenger.Accepted)
			w.pass(time.Second)
			if received.count("last") == 0 {
				t.Error("producer and consumer do not meet")
			}
		})
	}
}
