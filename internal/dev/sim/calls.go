package sim

import (
	"strings"
	"time"
)

// In a scenario of calls, callers at n1 send requests to a service, which replies to their dynamic
// addresses. Each waits for the outcome of its own message before it answers the other's. It needs no model,
// since a reply has one place to go.

const repliesArrive = "accepted replies arrive"

// serviceName is the address of the requests.
const serviceName = "svc"

// calls is the state of such a scenario.
type calls struct {
	world   *world
	callers []*caller
	service *service
	byID    map[string]*call
}

// call is a request, and what has become of it and its reply. A cut may make the service see it twice.
type call struct {
	*message
	caller     *caller
	size       int  // of the reply's body
	isTaken    bool // the caller was told that the request is accepted
	isAccepted bool // the service was told that a reply is accepted
	isRefused  bool // it was told anything else, while the caller was there
	arrivals   int
}

func callVerbs() map[string]verb {
	return map[string]verb{
		"calls":  {"", "chain cluster credit second relinks", (*world).addCalls},
		"caller": {"CLIENT", "temporary unsettled", (*world).addCaller},
		"call":   {"CLIENT", "n size", on((*caller).call)},
		"read":   {"CLIENT", "abandons", on((*caller).read)},
	}
}

// addCalls starts one node, a "chain" of two or a "cluster" of three, with the service at the last. The
// nodes have the link "credit". The service settles "second", or "relinks" for each reply, as Spring does.
func (w *world) addCalls(s Step) {
	if len(w.actors) > 0 {
		return
	}
	kind, names := "node", []string{"n1"}
	if s.has("cluster") {
		kind, names = "member", []string{"n1", "n2", "n3"}
	} else if s.has("chain") {
		names = []string{"n1", "n2"}
	}
	for _, name := range names {
		step := Step{kind, name}
		if s.has("credit") {
			step = append(step, "credit="+s.text("credit"))
		}
		verbs[kind].do(w, step)
	}
	if len(names) == 2 {
		w.nodes[0].addRoute(strings.Fields("route n1 " + serviceName + " amqp://n2"))
	}
	w.calls = &calls{world: w, byID: map[string]*call{}}
	w.calls.service = newService(w, names[len(names)-1], s)
	w.wait(4 * time.Second) // The members meet.
}

// finish lets the callers that are left read their replies, and checks the promise.
func (x *calls) finish() {
	w := x.world
	w.endFaults()
	w.wait(time.Minute)
	for _, c := range x.callers {
		c.read(Step{"read", c.name})
	}
	w.wait(time.Minute)

	isCalm := len(w.faults) == 0
	lost := uint64(0)
	for _, m := range w.messages {
		switch c := x.byID[m.id]; {
		case c.isAccepted && c.arrivals == 0 && c.caller.left:
			lost++
		case c.isAccepted && c.arrivals == 0:
			w.violate(repliesArrive, "lost", m, "has a reply that was accepted, and has not reached %s", c.caller.name)
		case !isCalm:
		case c.arrivals > 1:
			w.violate(repliesArrive, "twice", m, "has a reply that reached %s %d times", c.caller.name, c.arrivals)
		case c.isRefused, !(c.isTaken && c.isAccepted) && !c.caller.left:
			w.violate(repliesArrive, "waits", m, "or its reply was not accepted, although %s was there", c.caller.name)
		}
	}
	// A cut may hide from the service that its reply was accepted.
	if counted := w.nodes[0].router.Counters()["repliesLost"]; counted < lost || (isCalm && counted > lost) {
		w.violate(repliesArrive, "counted", nil, "%d accepted replies were lost, and n1 has counted %d", lost, counted)
	}
	x.service.kill(nil)
	for _, c := range x.callers {
		c.kill(nil)
	}
}
