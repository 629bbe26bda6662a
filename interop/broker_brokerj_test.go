//go:build heavy

package interop

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/messenger"
)

// burstSender sends messages without waiting in between, and returns whether each was accepted or rejected.
type burstSender func(t *testing.T, broker string, addresses []string) []string

func burstByRouter(t *testing.T, broker string, addresses []string) (outcomes []string) {
	hop := fmt.Sprintf(`{url: "amqp://%s", user: router, password: {env: INTEROP_PASSWORD}}`, broker)
	sender := senderTo(t, startBrokerRouter(t, rows("*", "amqp://"+broker), hop), "")
	var receipts []amqp.SendReceipt
	for n, to := range addresses {
		receipt, err := sender.SendWithReceipt(within(t), &amqp.Message{Properties: &amqp.MessageProperties{To: &to, MessageID: fmt.Sprint(n)}, Value: "x"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		receipts = append(receipts, receipt)
	}
	for _, receipt := range receipts {
		state, err := receipt.Wait(within(t))
		if err != nil {
			t.Fatal(err)
		}
		outcome, _, _ := strings.Cut(stateInWords(state), " ")
		outcomes = append(outcomes, outcome)
	}
	return outcomes
}

func burstByMessenger(t *testing.T, broker string, addresses []string) (outcomes []string) {
	m := newGoClient(t, "router", rows("*", "amqp://"+broker))
	var trackers []*messenger.Tracker
	for n, to := range addresses {
		trackers = append(trackers, m.put(messenger.Message{Address: to, MessageID: fmt.Sprint(n), Value: "x"}))
	}
	for _, tracker := range trackers {
		o, _ := tracker.Wait(m.ctx)
		outcomes = append(outcomes, o.State.String())
	}
	return outcomes
}

// Broker-J rejects a message only on a link that lists that outcome. It ends any other link, with its pending acceptances.
func TestBrokerJRejectsSingleMessagesOfABurst(t *testing.T) {
	t.Parallel()
	addr := startEmbedded(t, brokers.BrokerJ)
	for name, send := range map[string]burstSender{"router": burstByRouter, "messenger": burstByMessenger} {
		mistyped := slices.Repeat([]string{"jobs-" + name}, 100)
		mistyped[50] = "typo"
		for trouble, c := range map[string]struct {
			addresses  []string
			isRejected func(n int) bool
		}{
			"a full queue":       {slices.Repeat([]string{"small-" + name}, 14), func(n int) bool { return n >= 10 }},
			"a mistyped address": {mistyped, func(n int) bool { return n == 50 }},
		} {
			t.Run(name+"/"+trouble, func(t *testing.T) {
				direct := newGoClient(t, "router", rows("*", "amqp://"+addr+"/$1"))
				outcomes := send(t, addr, c.addresses)
				direct.subscribe(c.addresses[0])
				wantNext := func(id string) {
					d := direct.get()
					direct.must(d.Accept())
					if d.Message.MessageID != id {
						t.Fatalf("the queue has message %v, want %s", d.Message.MessageID, id)
					}
				}
				for n, outcome := range outcomes {
					if want := map[bool]string{false: "accepted", true: "rejected"}[c.isRejected(n)]; outcome != want {
						t.Fatalf("message %d is %s, want %s", n, outcome, want)
					}
					if !c.isRejected(n) {
						wantNext(fmt.Sprint(n))
					}
				}
				direct.wantAccepted(direct.put(messenger.Message{Address: c.addresses[0], MessageID: "end", Value: "x"}))
				wantNext("end")
			})
		}
	}
}

// Broker-J keeps a temporary queue until its connection ends, unless the link asks for another lifetime.
func TestAReplyQueueAtBrokerJEndsWithItsCaller(t *testing.T) {
	t.Parallel()
	addr := startEmbedded(t, brokers.BrokerJ)
	conn, err := amqp.Dial(within(t), "amqp://"+addr, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("router", brokers.Password)})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	direct, err := conn.NewSession(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	hop := fmt.Sprintf(`{url: "amqp://%s", user: router, password: {env: INTEROP_PASSWORD}, send: [], receive: []}`, addr)
	r := startBrokerRouter(t, rows("service", "amqp://"+addr+"/service"), hop)
	session := dialGo(t, r.url())
	sender := attachSender(t, session, "service")
	requests := attachReceiver(t, direct, "service")
	replier := attachSender(t, direct, "")

	for kind, annotations := range map[string]amqp.Annotations{"queue": nil, "topic": {"x-opt-jms-reply-to": int8(3)}} {
		t.Run(kind, func(t *testing.T) {
			caller, err := session.NewReceiver(within(t), "", &amqp.ReceiverOptions{DynamicAddress: true})
			if err != nil {
				t.Fatal(err)
			}
			request := &amqp.Message{Value: "request", Annotations: annotations, Properties: &amqp.MessageProperties{ReplyTo: new(caller.Address())}}
			wantOutcome(t, sender, request, "accepted")
			queue := *acceptNext(t, requests).Properties.ReplyTo
			if queue == caller.Address() {
				t.Fatalf("the request has no reply queue:\n%s", r.ctl(t, "hops"))
			}
			reply := &amqp.Message{Value: "reply", Properties: &amqp.MessageProperties{To: &queue}}
			wantOutcome(t, replier, reply, "accepted")
			acceptNext(t, caller)

			caller.Close(within(t))
			eventually(t, "the queue is gone", func() bool {
				probe, err := direct.NewSender(within(t), queue, nil)
				if err == nil {
					probe.Close(within(t))
				}
				refusal, isRefused := errors.AsType[*amqp.Error](err)
				return isRefused && refusal.Condition == amqp.ErrCondNotFound
			})
		})
	}
}
