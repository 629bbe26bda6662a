package dataplane

import (
	"fmt"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A JMS service sends its reply as to a topic if its caller has a temporary topic. Artemis makes a queue for any
// dynamic source, which such a reply would miss. So the node does what a JMS client does: it attaches a sender
// with a dynamic target, and the queue's link then subscribes to that.
// At RabbitMQ, such a caller gets a temporary queue like any other.

// replyTopic is the Context of the sender that keeps a temporary topic alive.
type replyTopic struct {
	queue *replyQueue
	link  *engine.Link
}

func (x *replyQueue) askForTopic(s *engine.Session) (err error) {
	n := x.conn.node
	x.topic = &replyTopic{queue: x}
	x.topic.link, err = s.Attach(engine.AttachOptions{
		Name: fmt.Sprintf("%s/reply-topic/%d", n.name, n.nextID.Add(1)), Role: engine.RoleSender,
		Source: wire.SendersSource("", false), Context: x.topic,
		Target: &wire.Target{
			Dynamic: true, ExpiryPolicy: wire.ExpireLinkDetach, DynamicNodeProperties: wire.DeleteOnClose(),
			Capabilities: []wire.Symbol{capTemporaryTopic},
		},
	})
	return err
}

func (t *replyTopic) handleAttached(l *engine.Link) {
	source := &wire.Source{Address: l.Remote().Target.Address, HasAddress: true, Capabilities: []wire.Symbol{capTemporaryTopic}}
	if err := t.queue.attach(l.Session(), source); err != nil {
		l.Detach(&engine.LinkError{Condition: wire.CondResourceLimitExceeded, Text: err.Error()})
	}
}

// handleDetached ends the queue. If that has a link, the link's end does the rest.
func (t *replyTopic) handleDetached(err error) {
	x := t.queue
	switch {
	case x.hasEnded:
	case x.link.link == nil:
		x.handleDetached(err)
	case !t.link.Session().Ended(): // A session's end takes both links with it.
		x.link.link.Detach(nil)
	}
}
