package interop

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// troubles are played with each client. In each, a sender sends during the trouble, and again after its end.
var troubles = map[string]func(s *plainSite, clients map[string]plainSender){
	"no route": func(s *plainSite, clients map[string]plainSender) {
		s.start(rows("OTHER", s.listen("other").url("in")))
		s.send(clients, "ORDERS", "orders")
		s.judge()
		s.ctl(s.t, "add", "ORDERS", s.listen("orders").url("in"))
		s.deliver(clients, "ORDERS", "orders")
	},
	"a hop is down": func(s *plainSite, clients map[string]plainSender) {
		addr := ports.Reserve(s.t)
		s.start(rows("ORDERS", "amqp://"+addr+"/in"))
		s.send(clients, "ORDERS", "broker")
		s.judge()
		s.listenOn("broker", addr)
		s.deliver(clients, "ORDERS", "broker")
	},
	"one hop of a fan-out is down": func(s *plainSite, clients map[string]plainSender) {
		addr := ports.Reserve(s.t)
		s.start(rows("ORDERS", "amqp://"+addr+"/in", "ORDERS", s.listen("audit").url("in")))
		s.send(clients, "ORDERS", "broker", "audit")
		s.judge()
		s.listenOn("broker", addr)
		s.deliver(clients, "ORDERS", "broker", "audit")
	},
	"a name of a fan-out has no receiver": func(s *plainSite, clients map[string]plainSender) {
		s.start(rows("WORK", "route:jobs", "WORK", "route:audit"))
		s.attach("audit", acceptIt)
		s.send(clients, "WORK", "jobs", "audit")
		s.judge()
		s.attach("jobs", acceptIt)
		s.deliver(clients, "WORK", "jobs", "audit")
	},
	"a receiver releases": refusingReceiver(func(ctx context.Context, r *amqp.Receiver, m *amqp.Message) { r.ReleaseMessage(ctx, m) }),
	"a receiver rejects":  refusingReceiver(func(ctx context.Context, r *amqp.Receiver, m *amqp.Message) { r.RejectMessage(ctx, m, nil) }),
	"a receiver fails": refusingReceiver(func(ctx context.Context, r *amqp.Receiver, m *amqp.Message) {
		r.ModifyMessage(ctx, m, &amqp.ModifyMessageOptions{DeliveryFailed: true})
	}),
	"the router restarts after an edit": func(s *plainSite, clients map[string]plainSender) {
		s.start(rows("ORDERS", s.listen("old").url("in")))
		s.ctl(s.t, "replace", "ORDERS", s.listen("new").url("in"))
		s.ctl(s.t, "add", "ORDERS", s.listen("audit").url("in"))
		s.restart()
		s.deliver(clients, "ORDERS", "new", "audit")
	},
}

// refusingReceiver returns the trouble of a worker that takes no message, until another replaces it.
func refusingReceiver(refuse func(context.Context, *amqp.Receiver, *amqp.Message)) func(*plainSite, map[string]plainSender) {
	return func(s *plainSite, clients map[string]plainSender) {
		s.start(rows("WORK", "route:jobs"))
		leave := s.attach("jobs", func(ctx context.Context, r *amqp.Receiver, m *amqp.Message) bool {
			refuse(ctx, r, m)
			// A pre-settled message has arrived, since it cannot be given back.
			return strings.Contains(textOf(m), protonsMessenger)
		})
		s.send(clients, "WORK", "jobs")
		s.judge()
		leave()
		s.attach("jobs", acceptIt)
		s.deliver(clients, "WORK", "jobs")
	}
}

func textOf(m *amqp.Message) string {
	text, _ := m.Value.(string)
	return text
}

// playColossus plays the example of the Messenger's routing table, while its routes are edited and its receivers come and go.
func playColossus(s *plainSite) {
	client := map[string]plainSender{goAMQP: sendByPlainGoAMQP}
	first, second := s.listen("first"), s.listen("second")
	guardian, skynet := s.listen("guardian"), s.listen("skynet")
	s.start(rows("COLOSSUS", first.addr, "COLOSSUS", second.addr, "GUARDIAN", guardian.addr, "HAL9000", "null", "SKYNET", skynet.addr))
	s.deliver(client, "COLOSSUS", "first", "second")
	s.deliver(client, "GUARDIAN", "guardian")
	s.deliver(client, "HAL9000")
	s.deliver(client, "SKYNET", "skynet")

	// A receiver that is back in time gets the message that has waited for it.
	second.stop()
	waiting := s.send(client, "COLOSSUS", "first", "second")
	eventually(s.t, "the router has seen the hop go", func() bool { return strings.Contains(s.ctl(s.t, "hops"), "down") })
	second = s.listenOn("second", second.addr)
	s.awaitBeliefs()
	s.wantDelivered(waiting)

	s.ctl(s.t, "replace", "GUARDIAN", "route:watch")
	s.ctl(s.t, "add", "GUARDIAN", guardian.addr)
	leave := s.attach("watch", acceptIt)
	s.deliver(client, "GUARDIAN", "watch", "guardian")

	// These receivers stay away.
	second.stop()
	skynet.stop()
	leave()
	s.send(client, "COLOSSUS", "first", "second")
	s.send(client, "GUARDIAN", "watch", "guardian")
	s.send(client, "SKYNET", "skynet")
	s.judge()

	s.ctl(s.t, "delete", "COLOSSUS", second.addr)
	s.ctl(s.t, "replace", "SKYNET", s.listen("new skynet").addr)
	s.restart()
	s.attach("watch", acceptIt)
	s.deliver(client, "COLOSSUS", "first")
	s.deliver(client, "GUARDIAN", "watch", "guardian")
	s.deliver(client, "SKYNET", "new skynet")

	stored := s.dir + "/stored.routes"
	s.ctl(s.t, "store", stored)
	s.ctl(s.t, "clear")
	s.ctl(s.t, "load", stored)
	s.deliver(client, "COLOSSUS", "first")
	s.deliver(client, "HAL9000")
}

const protonsMessenger = "Proton's Messenger"

// Each message that a client takes for delivered is at all its destinations, and no message is elsewhere.
// The router has only a listener and a table, and each client has its own defaults.
func TestWhatASenderBelievesIsWhatArrives(t *testing.T) {
	t.Parallel()
	cases := troubleCases("", map[string]plainSender{
		goAMQP:                sendByPlainGoAMQP,
		"messenger":           sendByPlainMessenger,
		"Proton, blocking":    sendByProgram(pythonProgram, "defaults/send.py", "blocking"),
		"Proton, with events": sendByProgram(pythonProgram, "defaults/send.py", "events"),
		rhea:                  sendByProgram(nodeProgram, "rhea/defaults.mjs"),
	})
	// It has routers of its own, so that the loss which status shows is its own.
	preSettled := map[string]plainSender{protonsMessenger: sendByProgram(pythonProgram, "defaults/send.py", "messenger")}
	playTogether(t, map[string]func(*plainSite){"COLOSSUS": playColossus}, cases, troubleCases(", pre-settled", preSettled))
}

func troubleCases(suffix string, clients map[string]plainSender) map[string]func(*plainSite) {
	cases := map[string]func(*plainSite){}
	for name, play := range troubles {
		cases[name+suffix] = func(s *plainSite) { play(s, clients) }
	}
	return cases
}

// playTogether runs all cases at once, because most only wait for the router's default timeouts.
func playTogether(t *testing.T, groups ...map[string]func(*plainSite)) {
	var playing sync.WaitGroup
	for _, cases := range groups {
		for name, play := range cases {
			playing.Go(func() {
				t.Run(name, func(t *testing.T) {
					s := newPlainSite(t)
					defer s.awaitBeliefs()
					play(s)
					s.judge()
				})
			})
		}
	}
	playing.Wait()
}
