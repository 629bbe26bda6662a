//go:build heavy

package interop

import (
	"testing"

	"github.com/Azure/go-amqp"
)

// The annotations and the capability are those of Qpid JMS.
func TestAReplyToATemporaryTopicReturnsThroughArtemis(t *testing.T) {
	needsACore(t)
	const temporaryTopic = int8(3)
	s := replySites["Artemis"](t)
	before := s.countQueues(t)
	requests := attachReceiver(t, s.session(t), s.lead(t, "SVC"))

	caller := dialGo(t, s.url())
	replies, err := caller.NewReceiver(within(t), "", &amqp.ReceiverOptions{DynamicAddress: true})
	if err != nil {
		t.Fatal(err)
	}
	err = attachSender(t, caller, "SVC").Send(within(t), &amqp.Message{
		Annotations: amqp.Annotations{"x-opt-jms-reply-to": temporaryTopic},
		Properties:  &amqp.MessageProperties{ReplyTo: new(replies.Address())}, Value: "ping",
	}, nil)
	if err != nil {
		t.Fatal(err)
	}

	topic := acceptNext(t, requests).Properties.ReplyTo
	service, err := s.session(t).NewSender(within(t), *topic, &amqp.SenderOptions{TargetCapabilities: []string{"temporary-topic"}})
	if err != nil {
		t.Fatal(err)
	}
	err = service.Send(within(t), &amqp.Message{
		Annotations: amqp.Annotations{"x-opt-jms-dest": temporaryTopic},
		Properties:  &amqp.MessageProperties{To: topic}, Value: "pong",
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := acceptNext(t, replies).Value; got != "pong" {
		t.Errorf("got %v", got)
	}
	replies.Close(within(t))
	eventually(t, "the caller's topic is gone", func() bool { return s.countQueues(t) == before })
}
