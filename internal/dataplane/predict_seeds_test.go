package dataplane_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	choice "github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable"
)

var predictedSeeds = flag.Int("prediction-seeds", predictionSeeds, "how many seeds TestPredictions plays")

// TestPredictions draws a table, receivers and outages. In each round it predicts a message with an edit or a
// drain that is only supposed, makes that change, and sends the message. -run TestPredictions/^7$ plays one seed.
func TestPredictions(t *testing.T) {
	fates := map[choice.Fate]int{}
	for seed := range *predictedSeeds {
		runSimulated(t, fmt.Sprint(seed), func(t *testing.T) {
			w := drawWorld(t, uint64(seed))
			for round := range 8 {
				w.drawEvent()
				fates[w.playRound(round)]++
			}
		})
	}
	t.Log(fates)
	isOneSeed := strings.Contains(flag.Lookup("test.run").Value.String(), "/")
	if len(fates) < 4 && !isOneSeed {
		t.Errorf("the seeds lack a fate: %v", fates)
	}
}

// drawnNames are ordered so that a route leads only to a later one.
var drawnNames = []string{"n0", "n1", "n2", "w3", "w4", "topic:t"}

const (
	drawnRouteWait = 6 * time.Second
	refusedTarget  = "refused"
)

// drawnWorld is the routers, brokers and receivers of one seed. Messages enter at the first router.
type drawnWorld struct {
	t       *testing.T
	rng     *rand.Rand
	members cluster
	brokers []*broker
	dead    *manualClient
	history []string

	// hasOptional allows optional routes, whose copies and dead letters no prediction lists.
	hasOptional bool

	receivers []drawnReceiver
	drains    map[string]bool
}

type drawnReceiver struct {
	name string
	*manualClient
}

func drawWorld(t *testing.T, seed uint64) *drawnWorld {
	w := &drawnWorld{t: t, rng: rand.New(rand.NewPCG(seed, 1)), drains: map[string]bool{}}
	refuses := func(target *wire.Target) *engine.LinkError {
		if target.Address == refusedTarget {
			return &engine.LinkError{Condition: wire.CondNotFound}
		}
		return nil
	}
	for range 3 {
		w.brokers = append(w.brokers, startBroker(t, brokerScript{refuses: refuses}))
	}
	o := dataplane.Options{DeliveryTimeout: 4 * time.Second, RouteWait: drawnRouteWait, LenientFanOut: w.chance(8)}
	w.members = startCluster(t, 1+w.rng.IntN(2), o)
	w.note("%d routers, lenient fan-out: %v", len(w.members), o.LenientFanOut)
	w.hasOptional = w.chance(3)
	w.dead = w.members[0].accepting("DEAD")
	var lines []string
	for i, b := range w.brokers {
		lines = append(lines, fmt.Sprintf("probe%d --> %s/%s ; timeout=1s", i, b.url, refusedTarget))
	}
	for i := range drawnNames[:3] {
		lines = append(lines, w.drawRoutes(i)...)
	}
	w.apply(w.opsOf(lines))
	for range 1 + w.rng.IntN(4) {
		w.attach()
	}
	return w
}

func (w *drawnWorld) chance(oneIn int) bool { return w.rng.IntN(oneIn) == 0 }

func (w *drawnWorld) oneOf(all ...string) string { return all[w.rng.IntN(len(all))] }

func (w *drawnWorld) note(format string, values ...any) {
	w.history = append(w.history, fmt.Sprintf(format, values...))
}

func (w *drawnWorld) drawBroker() *broker { return w.brokers[w.rng.IntN(len(w.brokers))] }

// drawRoutes returns the lines of one or two groups for the name with an index.
func (w *drawnWorld) drawRoutes(name int) (lines []string) {
	isUsed := map[string]bool{}
	for _, rule := range []string{"all", "first", "any"} {
		if rule == "any" && drawnNames[name] == "n2" { // Its competing consumers are such a group.
			continue
		}
		if rule == "any" {
			rule += " ; balance=" + w.oneOf("round-robin", "weighted", "least-busy", "hash ; hash-key=n")
		}
		for range w.rng.IntN(2) * (1 + w.rng.IntN(3)) {
			later := "route:" + w.oneOf(drawnNames[name+1:len(drawnNames)-1]...)
			url := w.drawBroker().url
			address := w.oneOf(later, later, later, later, url, url+"/q", url+"/q", url+"/"+w.oneOf("r", refusedTarget), w.oneOf("null", "topic:t"))
			line := fmt.Sprintf("%s --> %s ; pick=%s", drawnNames[name], address, rule)
			for _, column := range []string{"timeout=2s", "dead-letter=DEAD", "optional", "fallback", "selector=n=1"} {
				isLetterOfOptional := column == "dead-letter=DEAD" && w.hasOptional
				if w.chance(9) && !isLetterOfOptional && (column != "optional" || w.hasOptional) {
					line += " ; " + column
				}
			}
			if !isUsed[address] {
				isUsed[address] = true
				lines = append(lines, line)
			}
		}
	}
	return lines
}

func (w *drawnWorld) opsOf(lines []string) (ops []routetable.Op) {
	w.history = append(w.history, lines...)
	f, err := routetable.Load(strings.NewReader(strings.Join(lines, "\n")))
	if err != nil {
		w.t.Fatal(err)
	}
	for r := range f.Snapshot().Routes() {
		route := *r
		route.ID = 0
		route.Name = ""
		ops = append(ops, routetable.Op{Verb: routetable.VerbAdd, Route: route})
	}
	return ops
}

func (w *drawnWorld) apply(ops []routetable.Op) {
	for _, r := range w.members {
		r.edited(r.table.Apply(ops...))
	}
	pass(0)
}

func (w *drawnWorld) attach() {
	name := w.oneOf(drawnNames[2:]...)
	member := w.rng.IntN(len(w.members))
	var options []attachOption
	competes, selects := name != "topic:t" && !w.chance(3), w.chance(6)
	if competes {
		options = append(options, asQueue)
	}
	if selects {
		options = append(options, selecting("n = 1"))
	}
	w.note("a receiver attaches to %s at router %d; competes: %v, selects: %v", name, member, competes, selects)
	h := w.members[member].recv(name, options...)
	h.answerWith(isAccepted)
	h.credit(100)
	w.receivers = append(w.receivers, drawnReceiver{name, h})
}

// drawEvent lets something happen outside the table. A router learns of a broken hop only by using it,
// so a message then tries each broker, and none stops while it is drained.
func (w *drawnWorld) drawEvent() {
	switch w.rng.IntN(8) {
	case 0:
		if b := w.drawBroker(); !w.drains[b.url] {
			w.note("%s stops", b.url)
			b.stop()
		}
	case 1, 2:
		w.attach()
	case 3:
		r := w.receivers[w.rng.IntN(len(w.receivers))]
		w.note("a receiver leaves %s", r.name)
		r.close()
	}
	for i := range w.brokers {
		s := w.members[0].send(fmt.Sprint("probe", i))
		s.put(text("", "probe"), false)
		defer s.close()
	}
	pass(2 * time.Second)
}

// drawChange returns an edit, the beginning or the end of a drain, or nothing.
func (w *drawnWorld) drawChange() (ops []routetable.Op, drained string) {
	switch w.rng.IntN(4) {
	case 0:
		return nil, ""
	case 1:
		name := w.rng.IntN(3)
		w.note("the routes of %s are replaced", drawnNames[name])
		for r := range w.members[0].table.Snapshot().Routes() {
			if r.Pattern == drawnNames[name] && routetable.Configured(r.Origin) {
				ops = append(ops, routetable.Op{Verb: routetable.VerbDelete, Route: routetable.NewRoute(r.Pattern, r.Address)})
			}
		}
		return append(ops, w.opsOf(w.drawRoutes(name))...), ""
	}
	url := w.drawBroker().url
	hop := w.oneOf(url, url+"/"+w.oneOf("q", "n0", "n1"), "route:w3", "route:w4")
	if len(w.drains) > 0 && w.chance(2) {
		hop = w.oneOf(slices.Sorted(maps.Keys(w.drains))...)
	}
	op := routetable.Op{Verb: routetable.VerbObject, Object: choice.DrainPrefix + hop}
	if w.drains[hop] {
		w.note("undrain %s", hop)
		delete(w.drains, hop)
		return []routetable.Op{op}, ""
	}
	w.note("drain %s", hop)
	w.drains[hop] = true
	op.Text = "drained"
	return []routetable.Op{op}, hop
}

func (w *drawnWorld) playRound(round int) choice.Fate {
	r := w.members[0]
	name := w.oneOf("n0", "n0", "n0", "n1", "n1", "n2", "w3", "topic:t")
	n := int64(w.rng.IntN(2))
	property := predicate.PropertiesOf(map[string]any{"n": n})
	ops, drained := w.drawChange()
	rehearsal, err := r.table.Rehearse(func(*routetable.Snapshot) ([]routetable.Op, error) { return ops, nil })
	if err != nil {
		w.t.Fatal(err)
	}
	before, _ := r.node.TestPredict(rehearsal.Before, name, property)
	said, places := r.node.TestPredict(rehearsal.After, name, property)
	w.note("a message to %s with n=%d %v", name, n, said)
	if drained != "" {
		w.checkWarnings(name, strings.Join(r.node.TestWarnOfDrain(drained), "\n"), before, said)
	}
	w.apply(ops)
	x := r.table.Snapshot().Explain(name, "", property)
	if explained := r.node.Choose(x); explained.Fate != said.Fate || explained.Wait() != said.Wait() {
		w.fail("after the change, explain says that it %v", explained)
	}

	m := text("", fmt.Sprint("round ", round))
	m.ApplicationProperties = wire.Map{{Key: "n", Value: n}}
	w.checkFate(name, m, said, places, len(ops) > 0 && ops[0].Verb != routetable.VerbObject)
	return said.Fate
}

// checkWarnings compares the warnings of a drain with what it does to one message.
func (w *drawnWorld) checkWarnings(name, warnings string, before, after choice.Prediction) {
	isStranded, isPromised := false, false
	for line := range strings.Lines(warnings) {
		names, _, _ := strings.Cut(line, ": ")
		isNamed := strings.Contains(names, name)
		isStranded = isStranded || (strings.HasPrefix(line, "the drain leaves") && (isNamed || strings.Contains(names, "more")))
		isPromised = isPromised || (strings.HasSuffix(names, "do not wait") && isNamed)
	}
	// A warning cannot know the message's properties, and names the route with the selector instead.
	isPlain := !w.members[0].table.Snapshot().HasWhen()
	if isPlain && isPromised && after.Fate == choice.Waits {
		w.fail("the drain has said:\n%s", warnings)
	}
	if isPlain && before.Fate == choice.Delivered && after.Fate == choice.Waits && !isStranded {
		w.fail("the drain has not warned of that, but said:\n%s", warnings)
	}
}

// checkFate sends a message, and compares its outcome, the time of that and its copies with a prediction.
func (w *drawnWorld) checkFate(name string, m *wire.Message, said choice.Prediction, places []string, followsEdit bool) {
	s := w.members[0].send(name)
	defer s.close()
	letters := w.dead.arrived()
	began := time.Now()
	outcome := s.outcome(s.put(m, false))
	took := time.Since(began)
	pass(0)
	fate := said.Fate
	if fate == choice.Waits {
		fate = said.Then
	}
	hasLetter := w.dead.arrived() > letters && outcome == "accepted"
	hasFailed := outcome != "accepted" || hasLetter
	arrivals := w.arrivalsOf(m)
	switch {
	case hasFailed != (fate == choice.Fails), hasLetter != (said.DeadLetter != ""):
		w.fail("it is %s after %v; it has a dead letter: %v", outcome, took, hasLetter)
	case followsEdit && said.Then == choice.Delivered && took < said.Wait():
		// The wait for workers ends within a second if an edit has removed the route that copies their jobs.
	case (took - said.Wait()).Abs() > time.Second:
		w.fail("it is %s after %v", outcome, took)
	}
	for i, place := range places {
		if host, ok := strings.CutPrefix(place, "amqp://"); ok {
			host, _, _ = strings.Cut(host, "/")
			places[i] = "amqp://" + host
		}
	}
	slices.Sort(places)
	places = slices.Compact(places)
	isLacking := slices.ContainsFunc(places, func(place string) bool { return !slices.Contains(arrivals, place) })
	if isLacking || (!w.hasOptional && len(arrivals) > len(places)) {
		w.fail("it arrives at %v, and not at %v", arrivals, places)
	}
}

// arrivalsOf returns the brokers and the names that have got a message.
func (w *drawnWorld) arrivalsOf(m *wire.Message) (places []string) {
	body := string(m.Data[0])
	for _, b := range w.brokers {
		if slices.Contains(b.bodies(), body) {
			places = append(places, b.url)
		}
	}
	for _, r := range w.receivers {
		for i := range r.arrived() {
			if string(r.message(i).message.Data[0]) == body && !slices.Contains(places, "route:"+r.name) {
				places = append(places, "route:"+r.name)
			}
		}
	}
	return places
}

func (w *drawnWorld) fail(format string, values ...any) {
	w.t.Fatalf("%s\nbut %s", strings.Join(w.history, "\n"), fmt.Sprintf(format, values...))
}
