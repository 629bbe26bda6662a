package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// An optional route, a tap or a route to a closed hop changes no outcome. The checker needs no
// model for that: it runs a scenario again without them, and compares the outcomes that the senders
// got. This requires a scenario in which nothing races, and whose optional routes use no credit
// that a required copy needs.

const (
	// comparisons is how many times a difference must appear. Goroutines may still race within an
	// instant.
	comparisons = 3

	// sameTime allows for the node's clock, which rechecks waiting messages at its own pace.
	sameTime = 500 * time.Millisecond

	// lastWait lets all messages end before the faults do.
	lastWait = "25s"
)

// checkOptional compares the world, which has played sc, with a world that has no optional routes.
func (w *world) checkOptional(sc Scenario) {
	without := slices.DeleteFunc(slices.Clone(sc), func(s Step) bool { return s.has("optional") || s.has("tap") || s[0] == "misroute" })
	for i, with := 1, w; ; i, with = i+1, play(sc) {
		m, difference := with.differenceFrom(play(without))
		if m == nil {
			return
		}
		if i == comparisons {
			w.events = with.events
			w.violate(tapsOnlyWatch, "outcome", m, "%s", difference)
			return
		}
	}
}

// differenceFrom returns the first message whose sender is told something else in another world, or nil.
func (w *world) differenceFrom(other *world) (*message, string) {
	for i, m := range w.messages[:w.scripted] {
		twin := other.messages[i]
		if len(m.attempts) == 0 || len(twin.attempts) == 0 || m.settled {
			continue
		}
		if a, b := m.attempts[0], twin.attempts[0]; a.outcome != b.outcome || a.condition != b.condition || (a.to-b.to).Abs() > sameTime {
			return m, fmt.Sprintf("was %v, but %v without optional routes and taps", a.told(), b.told())
		}
	}
	return nil, ""
}

func (a *attempt) told() string {
	return strings.TrimSpace(fmt.Sprint(a.outcome, " ", a.condition)) + " at " + a.to.String()
}

// watched writes a scenario for checkOptional: one address, whose consumers come and go while optional
// routes and taps watch it.
func (g *generator) watched() {
	g.add("compare")
	routeWait := g.maybe("routeWait", "0s", "1s") // A message waits at the router that has given it to a tap.
	for range oneOf(g, 1, 1, 2) {
		g.add("node", name(&g.nodes, "n"), "timeout=2s", routeWait, g.maybe("deadLetter", "DLQ"))
	}
	first := g.nodes[0]
	last := g.nodes[len(g.nodes)-1]
	address := oneOf(g, "orders", "orders", "topic:news")
	step := func(words ...string) {
		g.add(words...)
		g.add("wait", oneOf(g, "1001us", "1001us", "200001us", "1100001us")) // No two steps meet the same tick or timeout.
	}
	for _, broker := range []string{"b1", "mirror"} {
		g.add("broker", broker)
	}
	step("receiver letters", first, "DLQ")
	if first != last {
		step("route", first, address, "amqp://"+last+"/"+address)
	}
	watch := func() {
		pattern := oneOf(g, address, address, "*")
		if g.IntN(2) == 0 {
			step("receiver", name(&g.receivers, "t"), g.node(), address, "tap", g.maybe("selector", colours[:]...), g.appetite())
		} else {
			step("route", g.node(), pattern, oneOf(g, "amqp://mirror/q1", "amqp://mirror/q2", "null", "route:nowhere"), "optional",
				g.maybe("pick", "any", "first"), g.maybe("fallback"), g.maybe("timeout", "500ms"), g.maybe("dead-letter", "DLQ"))
		}
	}
	watch()
	if g.has("match") {
		step("match", g.node(), "first")
	}
	if g.has("standby") {
		step("route", last, address, "route:spare pick=first")
		step("receiver", name(&g.receivers, "t"), last, "spare tap")
		step("route", last, address, "amqp://b1/q1 pick=first")
	} else if g.has("fallback") {
		step("route", last, address, "amqp://b1/q1 fallback")
	}
	if g.has("closed hop") {
		step("route", last, address, "amqp://b1/q2")
		step("misroute", last, address, g.maybe("pick", "any", "first"))
	}
	isMirrored := g.has("mirrored standby")
	if isMirrored { // An optional route leads to a hop of a required group.
		pick := oneOf(g, "pick=any", "pick=first")
		g.add("broker main")
		g.add("broker reserve")
		g.add("broker standby credit=200")
		// The optional copy may come sooner than a required one would, so the standby always gives the same answer.
		if how := oneOf(g, accept, release, reject); how != accept {
			step("answer standby", string(how), "for=200s")
		}
		step("route", last, address, "amqp://main/q1", pick)
		step("route", last, address, "amqp://standby/q1 order=1", pick)
		step("route", last, address, "amqp://reserve/q1 order=2", pick)
		step("route", last, "*", "amqp://standby/q1 optional", g.maybe("timeout", "500ms"), "retry=0") // A failover would wait for a retry.
	}
	step("receiver r1", last, address, g.maybe("share"), g.maybe("selector", "red"), oneOf(g, "credit=1 delay=400ms", "credit=1", "credit=3 delay=40ms"))
	step("sender s1", first, "target="+address)
	step("sender s2", first)
	send := func() {
		size := g.when("streams", oneOf(g, "n=1 size=1100000", "n=3"), "n=6")
		step("send", oneOf(g, "s1", "s1", "s2 to="+address), size, g.maybe("ttl", "700ms"))
	}
	for range 3 + g.IntN(8) {
		watcher := oneOf(g, "mirror", oneOf(g, append(g.receivers, "mirror")...))
		oneOf(g, send, send, watch,
			func() { step("pause r1", g.lasting()) },
			func() { step("pause r1", g.lasting()); send(); step("kill r1", g.lasting()) },
			func() { step("kill b1") }, // It stays down, since the pause before a redial is random.
			func() { step("answer r1", string(oneOf(g, release, modify, reject)), "n=1") },
			func() { step(oneOf(g, "pause", "kill"), watcher, g.lasting()) },
			func() { step("answer", watcher, string(oneOf(g, release, reject, ignore)), "n=4") },
		)()
		if isMirrored && g.IntN(3) == 0 {
			step("answer main release", g.lasting())
		}
	}
	if g.IntN(2) == 0 { // The only required receiver of an address leaves while messages are queued for it.
		step("receiver r2", last, "jobs credit=1")
		step("receiver", name(&g.receivers, "t"), last, "jobs tap")
		step("sender s3", last, "target=jobs")
		step("pause r2")
		step("send s3 n=3")
		step("kill r2")
	}
	g.add("wait", lastWait)
}
