package interop

import (
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

// A request with its reply: the caller sends and then receives, and the service replies and then accepts.
func TestWhatAServiceBelievesOfItsReplyIsWhatArrives(t *testing.T) {
	t.Parallel()
	playTogether(t, map[string]func(*plainSite){
		"a request with its reply": func(s *plainSite) {
			s.start("")
			playCall(s, s.router)
		},
		"a request with its reply, behind a second router": func(s *plainSite) {
			s.start("")
			playCall(s, startRouter(s.t, "first", rows("SERVICE", s.addr)))
		},
		"Proton's blocking caller accepts its reply": func(s *plainSite) {
			s.start("")
			playBlockingCall(s)
		},
	})
}

// playBlockingCall has a service reply to Proton's blocking API, and then accept the request.
func playBlockingCall(s *plainSite) {
	t := s.t
	requests := attachReceiver(t, dialGo(t, s.url()), "SERVICE")
	caller := start(t, "the caller", pythonProgram, "defaults/call.py", s.url(), "SERVICE", "request")
	got, err := requests.Receive(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	if said := sendByPlainGoAMQP(t, s.url(), *got.Properties.ReplyTo, "reply"); said != believesDelivered {
		t.Fatalf("the service says %q of its reply", said)
	}
	requests.AcceptMessage(within(t), got)
	select {
	case line := <-caller.lines:
		if belief(line) != believesDelivered {
			t.Errorf("the caller says %q of the reply", line)
		}
	case <-within(t).Done():
		t.Error("the caller has not accepted the reply")
	}
}

// playCall has a caller at a router ask a service at the site's router, which replies once with each client.
func playCall(s *plainSite, callers *router) {
	t := s.t
	clients := map[string]plainSender{
		goAMQP:             sendByPlainGoAMQP,
		"Proton, blocking": sendByProgram(pythonProgram, "defaults/send.py", "blocking"),
		rhea:               sendByProgram(nodeProgram, "rhea/defaults.mjs"),
	}
	requests := attachReceiver(t, dialGo(t, s.url()), "SERVICE")
	replies, err := dialGo(t, callers.url()).NewReceiver(within(t), "", &amqp.ReceiverOptions{DynamicAddress: true})
	if err != nil {
		t.Fatal(err)
	}
	request := &amqp.Message{Value: "request", Properties: &amqp.MessageProperties{ReplyTo: new(replies.Address())}}
	sender, ctx, asked := senderTo(t, callers, "SERVICE"), within(t), make(chan error, 1)
	go func() { asked <- sender.Send(ctx, request, nil) }()

	got, err := requests.Receive(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	sent := s.send(clients, *got.Properties.ReplyTo, "caller")
	s.awaitBeliefs()
	requests.AcceptMessage(within(t), got)
	if err := <-asked; err != nil {
		t.Fatal(err)
	}
	for range clients {
		m := acceptNext(t, replies)
		s.noteArrival("caller", fmt.Appendf(nil, "%s %s", m.GetData(), m.Value))
	}
	s.wantDelivered(sent)

	// The caller has credit for one reply, and leaves without the other.
	for range 2 {
		if got := sendByPlainGoAMQP(t, s.url(), replies.Address(), "unread"); got != believesDelivered {
			t.Fatalf("the service says %q of a reply that its caller has not read", got)
		}
	}
	replies.Close(within(t))
	eventually(t, "status shows the lost reply", func() bool {
		status, _, _ := callers.tryCtl(t, "status")
		return strings.Contains(status, "accepted replies lost")
	})
	if got := sendByPlainGoAMQP(t, s.url(), replies.Address(), "too late"); got != believesFailed {
		t.Errorf("the service says %q of a reply whose caller has left", got)
	}
}
