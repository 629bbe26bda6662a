package sim

import (
	"strings"
	"time"
)

// verb is one kind of step.
type verb struct {
	arguments, options string
	do                 func(*world, Step)
}

func (v verb) arity() int { return len(strings.Fields(v.arguments)) }

const (
	messageOptions = "n to size ttl priority"
	routeColumns   = "pick balance weight hash-key order when selector fallback optional timeout retry " +
		"dead-letter capabilities durability encode note"
)

// verbs is the language of scenarios. Each function's comment explains its options. A fault lasts
// as long as its option "for" says, or else until after the last step. init fills the map, because
// the functions use it to read their options.
var verbs map[string]verb

func init() {
	verbs = map[string]verb{
		"wait": {"DURATION", "", func(w *world, s Step) { w.wait(must(time.ParseDuration(s[1]))) }},

		// Run compares the outcomes with the outcomes of the scenario without its optional routes
		// and taps.
		"compare": {"", "", func(*world, Step) {}},

		"accepted": {"", "", (*world).expectAccepted},
		"got":      {"CLIENT", "least most ordered", on((*receiver).expectShare)},

		// Who takes part.
		"node":     {"NODE", "delay credit queue memory frame timeout routeWait routeBy deadLetter lenient", (*world).addNode},
		"member":   {"NODE", "credit queue memory frame timeout routeWait routeBy deadLetter lenient forgetAfter", (*world).addMember},
		"hub":      {"NODE", "credit queue memory frame timeout routeWait deadLetter lenient", (*world).addHub},
		"site":     {"NODE HUB", "delay credit queue memory frame timeout routeWait names failover of", (*world).addSite},
		"broker":   {"BROKER", "credit delay limit relay known", (*world).addBroker},
		"sender":   {"CLIENT NODE", "target store", (*world).addSender},
		"receiver": {"CLIENT NODE ADDRESS", "share tap selector credit delay default-released", (*world).addReceiver},

		// Messages.
		"send": {"CLIENT", messageOptions + " settled leave", on((*sender).send)},
		"fill": {"BROKER QUEUE", messageOptions, on((*broker).fill)},

		// Durable messages of an adapter.
		"feed":   {"NODE", "n size handover", on((*node).publish)},
		"outbox": {"NODE", "", on((*node).storePublishes)},

		// Edits.
		"route":    {"NODE PATTERN ADDRESS", routeColumns, on((*node).addRoute)},
		"misroute": {"NODE PATTERN", "pick", on((*node).addClosedRoute)},
		"unroute":  {"NODE PATTERN ADDRESS", "", on((*node).deleteRoute)},
		"match":    {"NODE MODE", "", on((*node).setMatch)},
		"drain":    {"NODE HOP", "for", on((*node).drain)},
		"source":   {"NODE BROKER QUEUE", "to prefetch detachWhenIdle carry declared", on((*node).addSource)},
		"pull":     {"NODE HUB", "", on((*node).pullFromHub)},
		"unsource": {"NODE BROKER QUEUE", "", on((*node).deleteSource)},
		"spread":   {"NODE BROKER", "", on((*node).spread)},
		"renew":    {"NODE BROKER", "life for in-place expires denies keep single", on((*node).renew)},

		// Faults.
		"pause":   {"CONSUMER", "for", on(consuming.pause)},
		"answer":  {"CONSUMER HOW", "n for", on(consuming.misbehave)},
		"refuse":  {"BROKER", "for", on((*broker).refuse)},
		"poison":  {"BROKER QUEUE", "hangup for", on((*broker).poison)},
		"requeue": {"BROKER", "", on((*broker).takeBack)},
		"detach":  {"PEER", "", on(detacher.detach)},
		"kill":    {"ANYBODY", "for", on(mortal.kill)},
		"stop":    {"NODE", "grace for", on((*node).stop)},
		"cut":     {"ANYBODY", "with after for", (*world).cut},
		"silence": {"ANYBODY", "with dialled dead for", (*world).silence},
		"block":   {"NODE", "with hangup for", on((*node).block)},
		"replace": {"NODE", "unlisted for", on((*node).replace)},
		"remove":  {"NODE", "for", on((*node).remove)},
		"jam":     {"NODE", "for", on((*node).jam)},
	}
	for _, more := range []map[string]verb{linkVerbs(), workloadVerbs(), callVerbs()} {
		for name, v := range more {
			if _, isTaken := verbs[name]; isTaken {
				panic("two verbs have the name " + name)
			}
			verbs[name] = v
		}
	}
}

type (
	consuming interface {
		pause(Step)
		misbehave(Step)
		mayHoldUp(span) bool
	}
	detacher interface{ detach(Step) }
	mortal   interface{ kill(Step) }
)

// on applies a step to the actor that its first argument names, if there is one of that type.
func on[T any](do func(T, Step)) func(*world, Step) {
	return func(w *world, s Step) {
		if actor, ok := w.actors[s[1]].(T); ok {
			do(actor, s)
		}
	}
}

// cut breaks the connections of an actor, or only its connections "with" another actor. "after" is
// the number of bytes that still pass first.
func (w *world) cut(s Step) {
	f := w.beginFault(broken, between{s[1], s.text("with")})
	w.net.cut(f.between, s.number("after", 0))
	w.undoLater(s, func() {
		f.to = w.now()
		w.net.disarm()
	})
}

// silence holds back all bytes from and to an actor, or only the bytes exchanged "with" another
// actor. With "dialled" it spares the connections that others have opened. With "dead" it is a power
// loss, and otherwise a freeze.
func (w *world) silence(s Step) {
	x := &silence{between{s[1], s.text("with")}, s.has("dialled"), s.has("dead"), span{w.now(), never}}
	w.silences = append(w.silences, x)
	w.net.setSilent(x, true)
	w.undoLater(s, func() { w.net.setSilent(x, false) })
}
