package linkroute_test

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// setWindow tells the router how many transfers the peer takes.
func (p *peer) setWindow(window uint32) {
	p.window = window
	p.send(&wire.Flow{NextIncomingID: p.nextIn, HasNextIncomingID: true, IncomingWindow: window, NextOutgoingID: p.nextOut})
	pass(0)
}

// together has the frames that write sends reach the router in one read.
func (p *peer) together(write func()) {
	nc, batch := p.nc, &batchConn{Conn: p.nc}
	p.nc = batch
	write()
	p.nc = nc
	nc.Write(batch.written)
}

func TestATransferDoesNotOvertakeAFlow(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		requests, farRequests := passed(client, old, 0, sender("s", "/management"))
		passCredit(farRequests, requests, 10)
		replies, farReplies := passed(client, old, 1, receiver("r", "/management"))
		client.together(func() {
			replies.grant(1)
			requests.say("request")
		})
		farReplies.hasCredit(1)
		farRequests.awaitMessage("request")

		old.together(func() {
			farRequests.grant(20)
			farReplies.say("reply")
		})
		requests.hasCredit(20)
		replies.awaitMessage("reply")
	})
}

func TestAFlowFollowsItsAttachWithoutWaitingForTheAnswer(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		requests, farRequests := passed(client, old, 0, sender("s", "requests"))
		passCredit(farRequests, requests, 10)
		replies := client.attach(1, receiver("r", "replies"))
		replies.grant(3)
		requests.say("request")

		answer := *expect[*wire.Attach](old)
		flow := expect[*wire.Flow](old)
		w.wantEqual("the credit, and whether it has a count", []any{flow.LinkCredit, flow.HasDeliveryCount}, []any{uint32(3), false})
		farRequests.awaitMessage("request")
		answer.Role, answer.InitialDeliveryCount, answer.HasInitialDeliveryCount = wire.RoleSender, 7, true
		old.attach(1, &answer).say("reply")
		replies.attached().awaitMessage("reply")
	})
}

func TestLargeDeliveriesAreNotInterleaved(t *testing.T) {
	scene(t, func(w *world) {
		w.add("MAIN", w.old.url, asLink)
		client := w.dial(w.home, &wire.Open{ContainerID: "client", ChannelMax: 9, MaxFrameSize: 512})
		old := w.old.accept()
		client.begin()
		a, farA := passed(client, old, 0, receiver("a", "a"))
		b, farB := passed(client, old, 1, receiver("b", "b"))
		passCredit(a, farA, 2)
		passCredit(b, farB, 2)
		client.setWindow(0)
		for _, far := range []*end{farA, farB, farB, farA} {
			far.say(strings.Repeat("x", 2000))
		}
		var handles []uint32
		for isWithin := false; len(handles) < 4 || isWithin; {
			client.setWindow(1)
			frame := expect[*wire.Transfer](client)
			if !isWithin {
				handles = append(handles, frame.Handle)
			}
			w.wantEqual("the link of a frame", frame.Handle, handles[len(handles)-1])
			isWithin = frame.More
		}
		w.wantEqual("the links of the deliveries", handles, []uint32{a.asked.Handle, b.asked.Handle, b.asked.Handle, a.asked.Handle})
	})
}

func TestATransferWaitsBehindOneThatWaitsForItsAttach(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		w.add("orders", w.old.url+"/elsewhere", asLink)
		anonymous, farAnonymous := passed(client, old, 0, sender("any", ""))
		named, farNamed := passed(client, old, 1, sender("s", "named"))
		passCredit(farAnonymous, anonymous, 10)
		passCredit(farNamed, named, 10)
		anonymous.transfer(wire.Transfer{}, message("orders", "first"))
		named.say("second")
		far := old.accept(2)
		pass(time.Second)
		old.wantSilence()
		far.grant(1)
		far.awaitMessage("first")
		farNamed.awaitMessage("second")
	})
}

func TestALinkWithoutCreditHoldsUpNoOther(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		w.add("full", w.old.url+"/full", asLink)
		anonymous, farAnonymous := passed(client, old, 0, sender("any", ""))
		named, farNamed := passed(client, old, 1, sender("s", "named"))
		passCredit(farAnonymous, anonymous, 10)
		passCredit(farNamed, named, 10)
		anonymous.transfer(wire.Transfer{}, message("full", "first"))
		named.say("second")
		old.accept(2)
		farNamed.awaitMessage("second")
	})
}

func TestABrokersClosedWindowClosesTheClients(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		out, farOut := passed(client, old, 0, sender("s", "orders"))
		in, farIn := passed(client, old, 1, receiver("r", "orders"))
		passCredit(farOut, out, 10)
		passCredit(in, farIn, 1)
		held := farIn.say("held")
		id := in.awaitMessage("held").DeliveryID

		old.setWindow(0)
		client.wantSilence()
		w.wantEqual("the client's window is closed", client.theirWindowClosed, true)
		out.say("under way")
		client.settle(id, accepted)
		w.wantEqual("the outcome that overtakes", old.outcome(held).Kind, wire.Accepted)
		passCredit(in, farIn, 5)

		old.setWindow(100)
		farOut.awaitMessage("under way")
		client.wantSilence()
		w.wantEqual("the client's window is closed", client.theirWindowClosed, false)
	})
}

func TestASenderThatLeavesABrokerInAlarmHasItsWindowBack(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		out, farOut := passed(client, old, 0, sender("s", "orders"))
		passCredit(farOut, out, 10)
		old.setWindow(0)
		w.add("orders", w.new.url, asLink)
		w.new.accept().accept(0).grant(10)
		farOut.detached()
		client.wantSilence()
		w.wantEqual("the client's window is closed", client.theirWindowClosed, false)
	})
}

type batchConn struct {
	net.Conn
	written []byte
}

func (c *batchConn) Write(p []byte) (int, error) {
	c.written = append(c.written, p...)
	return len(p), nil
}
