package linkroute_test

import (
	"io"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// joinBrokers makes the new broker a failover address of the old one.
func (w *world) joinBrokers(hop dataplane.Hop) {
	hop.Failover = []*routetable.Hop{must(routetable.ParseHop(w.new.url))}
	w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{w.old.url: &hop}})
}

// refuseOneClient lets the old node of a spread home refuse a client, and the new one take the next.
func (w *world) refuseOneClient() {
	client, old := w.atHome()
	old.send(&wire.Close{Error: &wire.Error{Condition: wire.CondInternalError}})
	client.closed()
	client = w.dial(w.home)
	next := w.new.accept()
	passed(client.begin(), next, 0, sender("s", "q"))
}

func TestASecondAddressAddsNoWaitToAnOpen(t *testing.T) {
	scene(t, func(w *world) {
		w.joinBrokers(dataplane.Hop{Spread: true})
		began := time.Now()
		w.atHome()
		w.wantEqual("the time of the open", time.Since(began), time.Duration(0))
	})
}

func TestAClientThatOneNodeRefusesGetsTheNext(t *testing.T) {
	for _, condition := range []wire.Symbol{wire.CondInternalError, wire.CondConnectionForced} {
		for _, pattern := range []string{"MAIN", "q"} {
			monitored(t, func(w *world) {
				w.joinBrokers(dataplane.Hop{Spread: true})
				if pattern == "MAIN" {
					w.refuseOneClient()
				} else {
					w.add("MAIN", w.old.url, asLink)
				}
				w.add("q", w.old.url, asLink)
				refuse := func() {
					p := w.old.accept()
					pass(10 * time.Millisecond)
					p.send(&wire.Close{Error: &wire.Error{Condition: condition, Description: "the host is down"}})
				}
				if pattern == "MAIN" {
					client := w.dial(w.home)
					refuse()
					next := w.new.accept()
					passed(client.begin(), next, 0, sender("s", "q"))
				} else {
					link := w.dial(w.plain).begin().attach(0, sender("s", "q"))
					refuse()
					w.new.accept().accept(0)
					link.attached()
				}
				pass(time.Second)
				w.wantContains("the reason", w.hasProblems("hop "+w.old.url+" degraded"), w.old.port.Addr().String()+" is failing; last error: it has refused")

				client := w.dial(w.home)
				w.old.accept()
				client.begin()
				pass(time.Second)
				w.hasProblems()
			})
		}
	}
}

func TestAClientLogsInAgainAtTheNextNodeAfterAHangUp(t *testing.T) {
	scene(t, func(w *world) {
		w.joinBrokers(dataplane.Hop{Spread: true, ClientLogin: true})
		w.add("MAIN", w.old.url, asLink)
		client, _ := w.logIn(w.home, "alice", "x")
		old, _ := w.old.judge(wire.SASLOK)
		client.loggedIn()
		expect[string](old)
		io.WriteString(old.nc, wire.ProtoAMQP)
		expect[*wire.Open](old)
		old.nc.Close()
		next, _ := w.new.judge(wire.SASLOK)
		next.answerOpen(&wire.Open{ContainerID: "next"})
		w.wantEqual("the container", client.begin().theirs.ContainerID, "next")
	})
}

func TestARefusalOfTheClientItselfIsFinal(t *testing.T) {
	for _, why := range []*wire.Error{
		{Condition: wire.CondUnauthorizedAccess},
		{Condition: wire.CondInvalidField, Info: wire.Map{{Key: wire.Symbol("invalid-field"), Value: wire.Symbol("container-id")}}},
	} {
		scene(t, func(w *world) {
			w.joinBrokers(dataplane.Hop{Spread: true})
			w.add("MAIN", w.old.url, asLink)
			client := w.dial(w.home)
			w.old.accept().send(&wire.Close{Error: why})
			w.wantEqual("the refusal", client.begin().closed(), why)
			w.new.isNotDialled()
		})
	}
}

func TestEachNodeIsAskedOnce(t *testing.T) {
	scene(t, func(w *world) {
		w.joinBrokers(dataplane.Hop{Spread: true})
		w.refuseOneClient()
		client := w.dial(w.home)
		why := &wire.Error{Condition: wire.CondNotAllowed}
		w.old.accept().send(&wire.Close{Error: why})
		w.new.accept().send(&wire.Close{Error: why})
		w.wantEqual("the refusal", client.begin().closed(), why)
		w.old.isNotDialled()
	})
}

func TestAnAddressThatGivesNoOutcomeIsNamed(t *testing.T) {
	for _, senderLeaves := range []bool{false, true} {
		monitored(t, func(w *world) {
			client, old := w.atHome()
			out, target := passed(client, old, 0, sender("s", "orders"))
			passCredit(target, out, 10)
			carry(out, target, "one")
			w.stall(time.Minute)
			out.say("two")
			id := target.awaitMessage("two").DeliveryID
			w.stall(10 * time.Second)
			w.hasProblems()
			if senderLeaves {
				client.nc.Close()
				w.peers = nil
			}
			w.stall(21 * time.Second)
			w.wantContains("the reason", w.hasProblems("hop "+w.old.url+" degraded"), w.old.port.Addr().String()+" is failing; last error: passed senders")
			if !senderLeaves {
				old.settle(id, (&wire.State{Kind: wire.Accepted}).Append(nil))
			}
			w.stall(10 * time.Second)
			w.hasProblems()
		})
	}
}

func TestANodeThatRefusesTooLateForARetryIsNamed(t *testing.T) {
	monitored(t, func(w *world) {
		w.joinBrokers(dataplane.Hop{Spread: true})
		w.refuseOneClient()
		pass(time.Second)
		w.wantContains("the reason", w.hasProblems("hop "+w.old.url+" degraded"), w.old.port.Addr().String()+" is failing")
	})
}
