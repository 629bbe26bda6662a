package mesh

import (
	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// A request for a method goes to one of its exposers. Suppose that alice and bob expose add, and the
// node picks alice. If she cannot take the request, her subscription returns ErrGone, and the
// node tries bob. The copy is accepted once the request is sent. The response returns by the
// session's pending requests (request.go), and not through the data plane.

// deliverRequests sends requests in order, and stops at the first that the peer cannot take.
func (sub *subscription) deliverRequests(copies []*dataplane.Copy) (int, error) {
	for i, cp := range copies {
		outcome, isTaken := sub.deliverRequest(cp)
		if !isTaken {
			return i, dataplane.ErrGone
		}
		defer cp.Settle(outcome)
	}
	return len(copies), nil
}

// deliverRequest sends one request, or rejects it. If it is not taken, another exposer may get it.
func (sub *subscription) deliverRequest(cp *dataplane.Copy) (outcome dataplane.Outcome, isTaken bool) {
	src, isRembus := cp.Message().Source().(*source)
	var caller *session
	if isRembus {
		caller = src.session
	}
	if sub.shouldDecline(caller, sub.method) {
		return outcome, false // exposers.go prefers another exposer.
	}
	if !isRembus {
		isSent, problem := sub.sendAMQPRequest(cp)
		if problem != "" {
			return dataplane.Rejected(amqpwire.CondNotAllowed, problem), true
		}
		return accepted, isSent
	}
	var e envelope
	switch {
	case e.open(cp.Message().Payload) != nil:
		return dataplane.Rejected(amqpwire.CondDecodeError, "the message cannot be read"), true
	case sub.kind == toMethod && sub.isReturn(caller, &e):
		return outcome, false // A caller is not sent its own call.
	case !caller.mayCall(sub.session):
		return outcome, false
	case !sub.sendRembusRequest(src, &e):
		return outcome, false
	}
	src.taken = true
	return accepted, true
}

// sendRembusRequest sends a request, and returns false if the peer is offline or overloaded.
func (sub *subscription) sendRembusRequest(src *source, e *envelope) bool {
	id, _ := wire.MakeID(e.id)
	f := wire.Frame{Type: wire.Request, ID: id, Name: []byte(sub.name), Data: e.appendPayload(nil)}
	if sub.kind == toComponent {
		f.Target = f.Name
		f.Name = e.subject
		if sub.method != "" {
			f.Name = []byte(sub.method)
		} else if e.subject == nil { // A route has led a publish to this component.
			f.Name = e.name()
		}
	}
	if sub.session.isRouter.Load() {
		f.ID = src.onwardID(e, sub.name)
	}
	asked := id
	asked.Form = wire.IDForm(e.flags)
	return sub.session.sendRequest(src.conn, &f, &pendingRequest{from: src.session, id: asked, topic: string(f.Name), data: f.Data})
}
