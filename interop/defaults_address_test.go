package interop

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/Azure/go-amqp"
)

// sendWithTo names the address both as its link's target and in the message, as JMS does.
func sendWithTo(t *testing.T, url, address, body string) belief {
	sender, err := dialGo(t, url).NewSender(within(t), address, nil)
	m := amqp.NewMessage([]byte(body))
	m.Properties = &amqp.MessageProperties{To: &address}
	if err != nil || sender.Send(within(t), m, nil) != nil {
		return believesFailed
	}
	return believesDelivered
}

// addressedClients has a client of each kind: one that sets no "to", one that does, and two Messengers.
func addressedClients() map[string]plainSender {
	return map[string]plainSender{
		goAMQP:            sendByPlainGoAMQP,
		"go-amqp with to": sendWithTo,
		"messenger":       sendByPlainMessenger,
		protonsMessenger:  sendByProgram(pythonProgram, "defaults/send.py", "messenger"),
	}
}

// second starts another router.
func (s *plainSite) second(table string) *plainSite {
	other := newPlainSite(s.t)
	other.start(table)
	return other
}

// attachAt starts a destination that receives from its name at another router. Its arrivals count here.
func (s *plainSite) attachAt(other *plainSite, name string) {
	other.attach(name, func(ctx context.Context, r *amqp.Receiver, m *amqp.Message) bool {
		s.noteArrival(name, append(m.GetData(), textOf(m)...))
		return acceptIt(ctx, r, m)
	})
}

// forward starts a worker that sends each message of one name on to another, unchanged.
func (s *plainSite) forward(from, to string) {
	out, err := dialGo(s.t, s.url()).NewSender(within(s.t), to, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	s.attach(from, func(ctx context.Context, r *amqp.Receiver, m *amqp.Message) bool {
		m.DeliveryTag = nil
		return out.Send(ctx, m, nil) == nil && acceptIt(ctx, r, m)
	})
}

// A message has the same address all its way, so each of these would deliver it to its first name again.
func TestAMessageGoesWhereItsLinkSays(t *testing.T) {
	t.Parallel()
	playTogether(t, map[string]func(*plainSite){
		"a worker forwards what it has received": func(s *plainSite) {
			s.start(rows("OTHER", "null"))
			s.attach("out", acceptIt)
			s.forward("in", "out")
			s.deliver(addressedClients(), "in", "in", "out")
		},
		"a worker forwards to a second router": func(s *plainSite) {
			other := s.second(rows("OTHER", "null"))
			s.attachAt(other, "out")
			s.start(rows("out", other.url()))
			s.forward("in", "out")
			s.deliver(addressedClients(), "in", "in", "out")
		},
		"a Messenger's own route names a target that the router does not know": func(s *plainSite) {
			s.start(rows("OTHER", "null"))
			s.attach("COLOSSUS", acceptIt)
			s.deliver(map[string]plainSender{protonsMessenger: sendByProgram(pythonProgram, "defaults/send.py", "routed")}, "COLOSSUS", "COLOSSUS")
		},
		"a route names a target that the second router does not know": func(s *plainSite) {
			other := s.second(rows("OTHER", "null"))
			s.attachAt(other, "COLOSSUS")
			s.start(rows("COLOSSUS", other.url()+"/in"))
			clients := addressedClients()
			delete(clients, goAMQP) // Its message has no address of its own.
			s.deliver(clients, "COLOSSUS", "COLOSSUS")
		},
		"two names at a second router": func(s *plainSite) {
			other := s.second(rows("OTHER", "null"))
			s.attachAt(other, "trades")
			s.attachAt(other, "trades.log")
			s.start(rows("trades", other.url()+"/trades", "trades", other.url()+"/trades.log"))
			s.deliver(addressedClients(), "trades", "trades", "trades.log")
		},
		"a second router translates the address again": func(s *plainSite) {
			other := s.second(rows("orders", "route:jobs") + "* --> null ; fallback\n")
			s.attachAt(other, "jobs")
			s.start(rows("*", other.url()))
			s.deliver(addressedClients(), "orders", "jobs")
		},
	})
}

func TestACanaryAtASecondRouterJudgesTheNewVersion(t *testing.T) {
	t.Parallel()
	s := newPlainSite(t)
	other := s.second(rows("OTHER", "null"))
	other.attach("pay", acceptIt)
	var rejected atomic.Int64
	other.attach("pay-v2", func(ctx context.Context, r *amqp.Receiver, m *amqp.Message) bool {
		rejected.Add(1)
		r.RejectMessage(ctx, m, nil)
		return false
	})
	s.start(rows("OTHER", "null"))
	s.ctl(t, "add", "pay", other.url()+"/pay")
	sender, err := dialGo(t, s.url()).NewSender(within(t), "pay", nil)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(within(t))
	s.sending.Go(func() {
		for m := (&amqp.Message{Properties: &amqp.MessageProperties{To: new("pay")}, Value: "x"}); ctx.Err() == nil; {
			sender.Send(ctx, m, nil)
		}
	})
	out, errs, status := s.tryCtl(t, "canary", "pay", other.url()+"/pay-v2", "--steps", "50", "--hold", "1s", "--copies", "30")
	stop()
	s.awaitBeliefs()
	if status != 1 || rejected.Load() == 0 || strings.Contains(s.ctl(t, "list"), "pay-v2") {
		t.Errorf("the new version has rejected %d messages, and the canary must take it back:\n%s%s", rejected.Load(), out, errs)
	}
}
