package sim

import (
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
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
	service *service    // nil if the service is at a broker
	broker  *callBroker // or nil
	limit   int         // how many unread replies a caller may have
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
		"calls":  {"", "chain cluster credit queue second relinks broker", (*world).addCalls},
		"caller": {"CLIENT", "temporary unsettled", (*world).addCaller},
		"call":   {"CLIENT", "n size", on((*caller).call)},
		"read":   {"CLIENT", "abandons", on((*caller).read)},
	}
}

// addCalls starts one node, a "chain" of two or a "cluster" of three, with the service at the last. The
// nodes have the link "credit" and the "queue" of addNode. The service settles "second", or "relinks" for each
// reply, as Spring does. Or it is at a "broker" behind the last node.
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
		for _, option := range []string{"credit", "queue"} {
			if s.has(option) {
				step = append(step, option+"="+s.text(option))
			}
		}
		verbs[kind].do(w, step)
	}
	if len(names) == 2 {
		w.nodes[0].addRoute(strings.Fields("route n1 " + serviceName + " amqp://n2"))
	}
	w.calls = &calls{world: w, byID: map[string]*call{}, limit: hardQueuePerSoft * s.number("queue", dataplane.DefaultSoftQueue)}
	if s.has("broker") {
		w.calls.broker = newCallBroker(w)
		hub := w.nodes[0] // It edits a cluster's table too.
		if len(names) == 2 {
			hub = w.nodes[1]
		}
		hub.addRoute(Step{"route", hub.name, serviceName, "amqp://b1/" + serviceName})
	} else {
		w.calls.service = newService(w, names[len(names)-1], s)
	}
	w.wait(4 * time.Second) // The members meet.
}

// finish lets the callers that are left read their replies, and checks the promise.
func (x *calls) finish() {
	w := x.world
	w.endFaults()
	w.wait(time.Minute)
	if x.broker != nil { // After a cut, replies wait at the broker until their router dials again.
		w.nodes[0].router.Send(serviceName, must((&wire.Message{Data: [][]byte{nil}}).Append(nil)))
	}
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
		case c.isRefused && c.caller.mostUnread >= x.limit:
		case c.isRefused, !(c.isTaken && c.isAccepted) && !c.caller.left:
			w.violate(repliesArrive, "waits", m, "or its reply was not accepted, although %s was there", c.caller.name)
		}
	}
	// A cut may hide from the service that its reply was accepted. A broker deletes replies with their queue.
	if counted := w.nodes[0].router.Counters()["repliesLost"]; (counted < lost && x.broker == nil) || (isCalm && counted > lost) {
		w.violate(repliesArrive, "counted", nil, "%d accepted replies were lost, and n1 has counted %d", lost, counted)
	}
	for _, c := range x.callers {
		c.kill(nil)
	}
	if x.broker == nil {
		x.service.kill(nil)
		return
	}
	w.wait(10 * time.Second)
	if left := len(x.broker.queues); left > 0 {
		w.violate(repliesArrive, "queues", nil, "the broker has %d temporary queues, although all callers have left", left)
	}
}

// noteAccepted records that a call's reply was accepted.
func (x *calls) noteAccepted(c *call) {
	c.isAccepted = true
	unread := 0
	for _, other := range x.byID {
		if other.caller == c.caller && other.isAccepted && other.arrivals == 0 {
			unread++
		}
	}
	c.caller.mostUnread = max(c.caller.mostUnread, unread)
}

// replyTo returns the reply to the call's request.
func (c *call) replyTo(request *wire.Message) *wire.Message {
	return &wire.Message{Properties: &wire.Properties{To: request.Properties.ReplyTo, CorrelationID: c.id}, Data: [][]byte{make([]byte, c.size)}}
}
