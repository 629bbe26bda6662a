package linkroute_test

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

var renewalSeeds = flag.Int("renewal-seeds", 2, "how many seeds TestNoRenewalLosesOrRepeats runs")

// consumption is a publisher and a consumer, which meet at a mute broker.
type consumption struct {
	bySource     bool
	capabilities []string
	lasts        time.Duration // 0 is a little more than the life of a token

	burst      int           // is published at once, after a second
	every      time.Duration // between the further messages, a multiple of tick; 0 for none
	together   int           // how many of those are published each time; 0 is 1
	text       func(i int) string
	mayReorder bool // the test of an undeclared queue with equal messages may

	credit   int
	pace     time.Duration // between two outcomes, until the publisher ends
	beginsAt time.Duration // it settles nothing before
	holdsOne bool          // it keeps its first message until the publisher ends
	releases bool          // it releases every seventh delivery, and the one that it has held
	rejects  bool          // it rejects every fifth delivery
}

const tick = 20 * time.Millisecond

func numbered(i int) string { return fmt.Sprintf("%04d", i) }

// run returns what was published, and what the consumer has accepted.
func (c consumption) run(w *world, b *mute) (sent, got []string) {
	type held struct {
		id   uint32
		text string
	}
	var unsettled []held
	var partial []byte
	in := w.receiveFrom(b, c.bySource, c.capabilities...)
	pass(time.Second)
	end := cmp.Or(c.lasts, 9*tokenLife/8)
	var id uint32
	for at, lastAt := time.Duration(0), end; at < lastAt+3*time.Second; at += tick {
		for len(sent) < c.burst || at < end && c.every > 0 && len(sent) <= c.burst+max(c.together, 1)*int(at/c.every) {
			sent = append(sent, c.text(len(sent)))
			b.publish(sent[len(sent)-1])
		}
		for f, ok := in.next(0); ok; f, ok = in.next(0) {
			t, isTransfer := f.body.(*wire.Transfer)
			if _, isFlow := f.body.(*wire.Flow); isFlow {
				continue
			} else if !isTransfer {
				w.Fatalf("got %s after %v", f, at)
			}
			if partial == nil {
				id, in.count = t.DeliveryID, in.count+1
			}
			if partial = append(partial, f.payload...); !t.More {
				var m wire.Message
				w.equal("the error", m.Parse(partial), nil)
				unsettled, partial, lastAt = append(unsettled, held{id, string(m.Data[0])}), nil, max(lastAt, at)
			}
		}
		first := 0
		if c.holdsOne && at < end {
			first = 1
		}
		for len(unsettled) > first && (at >= end || at >= c.beginsAt && at%max(c.pace, tick) == 0) {
			if h := unsettled[first]; c.releases && h.id%7 == 0 {
				in.settle(h.id, released)
			} else if c.rejects && h.id%5 == 0 {
				in.settle(h.id, rejected)
			} else {
				in.settle(h.id, accepted)
				got = append(got, h.text)
			}
			if unsettled = slices.Delete(unsettled, first, first+1); c.pace > 0 && at < end {
				break
			}
		}
		if at >= end {
			c.credit = 1000
		}
		in.grant(uint32(c.credit + first - len(unsettled)))
		pass(tick)
		b.mu.Lock()
		consumed := len(b.consumed)
		b.mu.Unlock()
		if !b.isTopic && consumed > len(got) {
			w.Fatalf("the queue has lost %d messages after %v, and the consumer has accepted %d", consumed, at, len(got))
		}
	}
	return sent, got
}

// check runs a consumption that must be exact.
func (c consumption) check(w *world, b *mute) {
	sent, got := c.run(w, b)
	if c.mayReorder || c.releases || c.holdsOne || slices.ContainsFunc(sent, func(text string) bool { return priorityOf(text) > 0 }) {
		slices.Sort(sent)
		slices.Sort(got)
	}
	for i := range min(len(sent), len(got)) {
		if got[i] != sent[i] {
			w.Fatalf("message %d is %.10q, want %.10q; %d of %d were accepted", i, got[i], sent[i], len(got), len(sent))
		}
	}
	if w.equal("the number of accepted messages", len(got), len(sent)); !b.isTopic {
		w.equal("the number that the queue has been told of", len(b.consumed), len(sent))
	}
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// The broker takes 85 ms to answer an attach, so a message every 40 ms leaves no gap.
func TestNoRenewalLosesOrRepeats(t *testing.T) {
	for seed := range *renewalSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(uint64(seed), 0))
			b := &mute{isTopic: seed%6 < 4, ignoresDrains: r.IntN(4) == 0}
			c := consumption{
				bySource: seed%2 == 1, lasts: 5 * tokenLife / 2, burst: oneOf(r, 0, 70, 70), every: oneOf(r, 0, 2*tick, 2*tick, 35*tick),
				credit: oneOf(r, 1, 5, 1000), pace: oneOf(r, 0, 3*tick, 50*tick), beginsAt: oneOf(r, 0, 0, 5*tokenLife/4),
				holdsOne: r.IntN(3) == 0, releases: r.IntN(3) == 0,
			}
			if c.every > 2*tick {
				c.together = oneOf(r, 1, 2, 8)
			}
			kind := oneOf(r, "numbered", "numbered", "periodic", "priorities", "large", "equal", "recurring")
			c.text = func(i int) string {
				switch {
				case kind == "periodic":
					return numbered(i % 60)
				case kind == "recurring" && !b.isTopic:
					return numbered(i % 3)
				case kind == "priorities":
					return numbered(i) + strings.Repeat("!", i*i/3%3)
				case kind == "large" && i%9 == 0:
					return strings.Repeat("x", 70<<10) + numbered(i)
				case kind == "equal" && (!b.isTopic || c.every == 0 || c.every > 2*tick && !b.ignoresDrains):
					return "same"
				}
				return numbered(i)
			}
			if b.isExclusive = !b.isTopic && r.IntN(2) == 0; r.IntN(2) == 0 {
				c.capabilities = []string{map[bool]string{false: "queue", true: "topic"}[b.isTopic]}
			}
			c.mayReorder = kind == "recurring" && !b.isTopic && c.capabilities == nil
			b.isHasty = !b.ignoresDrains && r.IntN(2) == 0
			t.Logf("%s messages, topic %t, exclusive %t, no drains %t, hasty %t: %+v", kind, b.isTopic, b.isExclusive, b.ignoresDrains, b.isHasty, c)
			scene(t, func(w *world) { c.check(w, b) })
		})
	}
}

func TestARenewalKnowsWhereTheNewLinkBegins(t *testing.T) {
	topic, queue := []string{"topic"}, []string{"queue"}
	cases := map[string]struct {
		b *mute
		consumption
	}{
		"a topic without a gap":              {&mute{isTopic: true}, consumption{every: 2 * tick, credit: 5}},
		"an idle topic with a backlog":       {&mute{isTopic: true}, consumption{burst: 40, credit: 3, pace: time.Second}},
		"an exclusive queue with a backlog":  {&mute{isExclusive: true}, consumption{burst: 40, credit: 3, pace: time.Second}},
		"a topic's message that is released": {&mute{isTopic: true}, consumption{capabilities: topic, burst: 3, credit: 3, holdsOne: true, releases: true}},
		"a queue's message that is held":     {&mute{}, consumption{capabilities: queue, every: 10 * tick, credit: 3, holdsOne: true}},
	}
	for name, c := range cases {
		for _, way := range []string{"passed link", "source"} {
			t.Run(way+"/"+name, func(t *testing.T) {
				c.text, c.bySource = numbered, way == "source"
				scene(t, func(w *world) { c.check(w, &mute{isTopic: c.b.isTopic, isExclusive: c.b.isExclusive}) })
			})
		}
	}
}

// The queue is empty when the probe begins, and its consumer has a message unsettled.
func TestABurstOfEqualMessagesDoesNotMakeAQueueATopic(t *testing.T) {
	for _, way := range []string{"passed link", "source"} {
		t.Run(way, func(t *testing.T) {
			scene(t, func(w *world) {
				c := consumption{bySource: way == "source", burst: 1, every: 12 * time.Second, together: 60, credit: 3, holdsOne: true, pace: 10 * tick}
				c.text = func(int) string { return "same" }
				c.check(w, &mute{})
			})
		})
	}
}

// A sensor has three values. The router's test finds an equal message both in the backlog and among those returned.
func TestMessagesThatRecurDoNotMakeAQueueATopic(t *testing.T) {
	for _, way := range []string{"passed link", "source"} {
		t.Run(way, func(t *testing.T) {
			scene(t, func(w *world) {
				c := consumption{bySource: way == "source", burst: 90, every: 4 * tick, credit: 3, pace: 5 * tick, mayReorder: true}
				c.text = func(i int) string { return numbered(i % 3) }
				b := &mute{isHasty: true}
				c.check(w, b)
				w.equal("the number of expired logins", b.expiredLogins(), 0)
			})
		})
	}
}

func TestEqualMessagesWithoutAGapAreRepeatedAndNotLost(t *testing.T) {
	for _, way := range []string{"passed link", "source"} {
		t.Run(way, func(t *testing.T) {
			var log logText
			scene(t, func(w *world) {
				c := consumption{bySource: way == "source", every: 2 * tick, credit: 5, pace: 3 * tick, text: func(int) string { return "same" }}
				sent, got := c.run(w, &mute{isTopic: true})
				if extra := len(got) - len(sent); extra < 0 || extra > 15 {
					w.Fatalf("%d of %d messages have arrived", len(got), len(sent))
				}
				w.contains("the log", log.String(), "give each a message-id")
			}, log.use)
		})
	}
}

func TestAReceiverIsDetachedIfAnotherConsumerGetsWhatItHolds(t *testing.T) {
	scene(t, func(w *world) {
		b := &mute{hasRival: true}
		in := w.receiveFrom(b, false, "queue")
		b.publish("held")
		in.grant(1)
		in.hear("held")
		w.stall(tokenLife)
		w.contains("the error", in.detached().Error.Description, "the broker has not returned 1 of them")
	})
}

func TestReleasedMessagesKeepTheirPlaceAfterAnExpiry(t *testing.T) {
	holdUntilExpiry := func(w *world, b *mute) (in *end, id uint32) {
		b.returnDelay = 500 * time.Millisecond
		in = w.receiveFrom(b, false, "queue")
		b.publish("held")
		in.grant(1)
		id = in.hear("held").DeliveryID
		for b.expiredLogins() == 0 {
			w.stall(100 * time.Millisecond)
		}
		return in, id
	}
	t.Run("before a later message that waits in the router", func(t *testing.T) {
		scene(t, func(w *world) {
			b := &mute{}
			in, id := holdUntilExpiry(w, b)
			b.publish("later")
			pass(time.Second)
			in.settle(id, released)
			in.grant(2)
			in.hear("held")
			in.hear("later")
		})
	})
	t.Run("behind one that the queue gives first", func(t *testing.T) {
		scene(t, func(w *world) {
			b := &mute{}
			in, id := holdUntilExpiry(w, b)
			in.settle(id, released)
			b.publish("rolled back")
			pass(time.Second)
			in.grant(3)
			in.hear("rolled back")
			in.settle(in.hear("held").DeliveryID, accepted)
			pass(time.Second)
			b.mu.Lock()
			defer b.mu.Unlock()
			w.equal("what the queue has lost, and has left", fmt.Sprint(b.consumed, b.ready), "[held] []")
		})
	})
}

func (l *logText) use(_ *world, o *forwarder.Options, _ *forwarder.ListenOptions) {
	o.Log = slog.New(slog.NewTextHandler(l, nil))
}

func (l *logText) String() string {
	l.Lock()
	defer l.Unlock()
	return l.text.String()
}
