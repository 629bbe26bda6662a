//go:build heavy && linux

package interop

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"golang.org/x/net/dns/dnsmessage"
)

func TestALargeMessageCrossesASlowLine(t *testing.T) {
	onLANs(t, lanCases{
		"to a receiver": amqpCase(func(x *lanTrial) {
			x.route("")
			x.wantCrossing(x.connect(trialAddr), x.receive(x.connectSlowly("1mbit"), "q"), 6<<20)
		}),
		"to a receiver beside a fast one": amqpCase(func(x *lanTrial) {
			x.route("")
			x.receive(x.connect(trialAddr), "q")
			x.wantCrossing(x.connect(trialAddr), x.receive(x.connectSlowly("4mbit"), "q"), 12<<20, 12<<20)
		}),
		"to a hop with TLS": amqpCase(func(x *lanTrial) {
			p := x.addBroker()
			p.limitRate("1mbit")
			x.route("hops: ["+p.tlsHop()+"]", "q --> "+p.tlsURL()+"/q")
			x.wantCrossing(x.connect(trialAddr), p.lanInbox, 6<<20)
		}),
		"to a hop whose socket stays full for the delivery timeout": amqpCase(func(x *lanTrial) {
			p := x.addBroker()
			p.limitRate("256kbit")
			x.route("limits: {deliveryTimeout: 5s}", "q --> "+p.target())
			x.wantCrossing(x.connect(trialAddr), p.lanInbox, 3<<19)
		}),
		"to a hop, under 1 MiB": amqpCase(func(x *lanTrial) {
			p := x.addBroker()
			p.limitRate("400kbit")
			x.route("", "q --> "+p.target())
			x.wantCrossing(x.connect(trialAddr), p.lanInbox, 1<<20-1000, 1<<20-1000)
		}),
		"to a home": amqpCase(func(x *lanTrial) {
			p := x.addBroker()
			p.limitRate("1mbit")
			x.route("", groupOf("MAIN", "mode=link", p.url()))
			x.wantCrossing(x.connect(trialHomeAddr), p.lanInbox, 6<<20)
		}),
		"behind another router": amqpCase(func(x *lanTrial) {
			x.route("")
			first := x.addRouter("q --> amqp://" + trialLANAddr + "/q")
			x.wantCrossing(x.connect(first.addr(5672)), x.receive(x.connectSlowly("2mbit"), "q"), 12<<20)
		}),
		"from a sender": amqpCase(func(x *lanTrial) {
			x.route("")
			x.wantCrossing(x.connectSlowly("1mbit"), x.receive(x.connect(trialAddr), "q"), 6<<20)
		}),
		"from a sender whose frames outlast the delivery timeout": amqpCase(func(x *lanTrial) {
			x.route("limits: {maxFrame: 1MiB, deliveryTimeout: 5s}")
			x.wantCrossing(x.connectSlowly("1mbit"), x.receive(x.connect(trialAddr), "q"), 4<<20)
		}),
	})
}

// connectSlowly connects to the router from a new host with a slow line.
func (x *lanTrial) connectSlowly(rate string) (session *amqp.Session) {
	h := x.addHost()
	h.limitRate(rate)
	h.do(func() { session = x.connect(trialLANAddr) })
	return session
}

// wantCrossing sends messages of the given sizes to q. Each must be accepted and arrive once, and
// the router must not take the slow peer for a failed one.
func (x *lanTrial) wantCrossing(from *amqp.Session, to *lanInbox, sizes ...int) {
	ctx, cancel := context.WithTimeout(x.t.Context(), 3*patience)
	defer cancel()
	sender := attachSender(x.t, from, "q")
	var receipts []amqp.SendReceipt
	for id, size := range sizes {
		receipt, err := sender.SendWithReceipt(ctx, messageOfSize(id, size), nil)
		x.must(err)
		receipts = append(receipts, receipt)
	}
	for id, receipt := range receipts {
		state, err := receipt.Wait(ctx)
		x.must(err)
		outcome := stateInWords(state)
		if copies := to.copies()[strconv.Itoa(id)]; outcome != "accepted" || copies != 1 {
			x.t.Errorf("message %d is %s, and arrived %d times", id, outcome, copies)
		}
	}
	if log := x.router.log.String(); strings.Contains(log, "blocked") || strings.Contains(log, "silent") {
		x.t.Error("the router has logged a blocked or silent peer")
	}
}

func TestASlowNameServerShutsNoClientOut(t *testing.T) {
	onLANs(t, lanCases{"a home with two named brokers": amqpCase(func(x *lanTrial) {
		first := x.addBroker()
		second := x.addBroker()
		dead := x.addHost()
		dead.cut()
		x.serveNames(map[string]string{"first.test.": first.ip, "second.test.": second.ip})
		x.setNameServers(dead.ip, lanTestIP) // Each look-up waits 5 s for the first.
		x.route("", groupOf("MAIN", "mode=link ; pick=first", "amqp://first.test", "amqp://second.test"))
		s := x.send(trialHomeAddr, "q", 100)
		if took := x.timeUntil("the first broker has work", first.hasWork); took < 4*time.Second {
			x.t.Errorf("the look-up was not slow: it took %v", took)
		}
		x.wantNoHarm(s, first)
	})})
}

// serveNames runs a name server on the test's own host.
func (n *lan) serveNames(ips map[string]string) {
	socket, err := net.ListenPacket("udp", lanTestIP+":53")
	n.must(err)
	n.t.Cleanup(func() { socket.Close() })
	go func() {
		query := make([]byte, 1500)
		for {
			size, from, err := socket.ReadFrom(query)
			if err != nil {
				return
			}
			socket.WriteTo(answerNameQuery(query[:size], ips), from)
		}
	}()
}

func answerNameQuery(query []byte, ips map[string]string) []byte {
	var m dnsmessage.Message
	if m.Unpack(query) != nil {
		return nil
	}
	m.Response = true
	m.RecursionAvailable = true
	for _, question := range m.Questions {
		if ip, ok := ips[question.Name.String()]; ok && question.Type == dnsmessage.TypeA {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class},
				Body:   &dnsmessage.AResource{A: netip.MustParseAddr(ip).As4()},
			})
		}
	}
	answer, _ := m.Pack()
	return answer
}
