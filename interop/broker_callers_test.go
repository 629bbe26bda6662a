//go:build heavy

package interop

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

// startPullingCluster starts three members whose files all have one source, and waits until it is attached.
func startPullingCluster(t *testing.T, broker, source string) (x *addressSpace, runner int) {
	password := scratchFile(t, "password", brokers.Password)
	x = startAddressSpaceWith(t, fmt.Sprintf("hops: [{url: 'amqp://%s', user: %s, passwordFile: %q}]\nsources: [{name: in, to: WORK, %s}]\n",
		broker, brokers.User, password, source))
	eventually(t, "one member runs the source", func() bool {
		elsewhere := 0
		for i, r := range x.routers {
			switch r.source(t).State {
			case "elsewhere":
				elsewhere++
			case "connecting":
				return false
			default:
				runner = i
			}
		}
		return elsewhere == len(x.routers)-1
	})
	return x, runner
}

// callAtBroker has callers at a broker call in turn, each with a temporary queue that ends when it has its reply.
func callAtBroker(t *testing.T, session *amqp.Session, queue string, callers int) (lastCaller string) {
	sender := attachSender(t, session, queue)
	for i := range callers {
		replies, err := session.NewReceiver(within(t), "", &amqp.ReceiverOptions{
			DynamicAddress: true, SourceCapabilities: []string{"temporary-queue"}, SourceExpiryPolicy: amqp.ExpiryPolicyLinkDetach,
		})
		if err != nil {
			t.Fatal(err)
		}
		request := &amqp.Message{Value: fmt.Sprint(i), Properties: &amqp.MessageProperties{ReplyTo: new(replies.Address())}}
		if err := sender.Send(within(t), request, nil); err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
		reply, err := replies.Receive(within(t), nil)
		if err != nil || reply.Value != request.Value {
			t.Fatalf("request %d, from %s: got %v, %v", i, replies.Address(), reply, err)
		}
		replies.AcceptMessage(within(t), reply)
		replies.Close(within(t))
		lastCaller = replies.Address()
	}
	return lastCaller
}

// replyLate replies to a caller that has left. Brokers differ in their outcome, but it must not take a timeout.
func replyLate(t *testing.T, sender *amqp.Sender, caller string) {
	for range 3 { // The first may meet the link that the caller's reply has taken.
		began := time.Now()
		outcome := sendOne(t, sender, &amqp.Message{Value: "late", Properties: &amqp.MessageProperties{To: &caller}})
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("a late reply was %s only after %v", outcome, took)
		}
	}
}

func TestAServiceBehindASourceAnswersCallersAtARealBroker(t *testing.T) {
	needsACore(t)
	for product, open := range replySites {
		t.Run(product, func(t *testing.T) {
			s := open(t)
			queue := s.newQueue(t)
			x, runner := startPullingCluster(t, s.addr, fmt.Sprintf("url: 'amqp://%s/%s'", s.addr, queue))
			for place, member := range map[string]int{"at the source's member": runner, "at another member": (runner + 1) % 3} {
				t.Run(place, func(t *testing.T) {
					r := x.routers[member]
					answerAll(t, attachReceiver(t, dialGo(t, r.url()), "WORK"), dialGo(t, r.url()))
					gone := callAtBroker(t, s.session(t), queue, 300) // RabbitMQ allows a session fewer links.
					if product == "RabbitMQ" {
						python := filepath.Join(installed(t, "PIKA_VENV", "pika", "pika-tools"), "bin", "python")
						for _, way := range []string{"exclusive", "direct"} {
							start(t, "pika", python, "pika/call.py", s.addr, brokers.User, brokers.Password, filepath.Base(queue), way).wantLine("answered")
						}
					} else {
						login := fmt.Sprintf("amqp://%s:%s@%s", brokers.User, brokers.Password, s.addr)
						start(t, "Proton", pythonProgram, "defaults/call.py", login, queue, "request").wantLine("delivered")
					}
					r.wantNoProblem(t)
					replyLate(t, senderTo(t, r, ""), gone)
					eventually(t, "the late replies leave no problem", func() bool {
						return !strings.Contains(r.ctl(t, "status", "-o", "json"), `"severity"`)
					})
				})
			}
		})
	}
}

func TestATopicsMessagesArriveOnceThroughASourceOfAllMembers(t *testing.T) {
	needsACore(t)
	b := startArtemis(t)
	topic := b.queue(t, "news")
	x, runner := startPullingCluster(t, b.addr, fmt.Sprintf("url: %q, capabilities: [topic]", b.url("news")))
	other := x.routers[(runner+1)%3]
	subscriber := attachReceiver(t, dialGo(t, other.url()), "WORK")
	publisher, err := b.session(t).NewSender(within(t), "news", &amqp.SenderOptions{TargetCapabilities: []string{"topic"}})
	if err != nil {
		t.Fatal(err)
	}
	publish := func() {
		eventually(t, "the topic has one subscription", func() bool { return topic.subscriptions(t) == 1 })
		wantAllOutcomes(t, "to the topic", inWords(sendAll(t, publisher, numberedMessages(20)...)()), "accepted")
		got := map[string]bool{}
		for range 20 {
			m, err := subscriber.Receive(within(t), nil)
			if err != nil {
				t.Fatal(err)
			}
			subscriber.AcceptMessage(within(t), m)
			got[gotOf(m).id] = true
		}
		if len(got) != 20 {
			t.Fatalf("the first 20 messages have %d different ids", len(got))
		}
	}
	publish()
	x.routers[runner].kill()
	eventually(t, "another member has taken over", func() bool {
		return other.source(t).State == "running" || x.routers[(runner+2)%3].source(t).State == "running"
	})
	publish()
}
