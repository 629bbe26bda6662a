package nats

import (
	"context"

	"github.com/nats-io/nats.go"
)

// The users of a Log also talk to each other directly. These messages are not stored, and need no majority.

// Listen calls handle with each message of Tell and Ask on a topic, this connection's own
// included. A result that is not nil is the answer.
func (l *Log) Listen(topic string, handle func(data []byte) []byte) (*Subscription, error) {
	return l.subscribe("all."+topic, func(m *nats.Msg) {
		if answer := handle(m.Data); answer != nil && m.Reply != "" {
			m.Respond(answer) // The asker treats a lost answer as silence.
		}
	})
}

// ListenInPieces is Listen for questions of Ask whose answer may take several messages.
func (l *Log) ListenInPieces(topic string, handle func(data []byte, reply func([]byte))) (*Subscription, error) {
	return l.subscribe("all."+topic, func(m *nats.Msg) {
		handle(m.Data, func(piece []byte) { m.Respond(piece) }) // The asker notices a lost piece.
	})
}

// Tell broadcasts a message to all listeners of a topic, if NATS is reachable.
func (l *Log) Tell(topic string, data []byte) {
	if l.conn.Connected() {
		l.conn.client.Publish(l.prefix+"all."+topic, data)
	}
}

// Ask sends a question to all listeners of a topic. It calls answered with each answer, until ctx
// ends.
func (l *Log) Ask(ctx context.Context, topic string, question []byte, answered func([]byte)) {
	if !l.conn.Connected() {
		return
	}
	answers, err := l.conn.client.SubscribeSync(l.conn.client.NewInbox())
	if err != nil {
		return
	}
	defer answers.Unsubscribe()
	err = l.conn.client.PublishRequest(l.prefix+"all."+topic, answers.Subject, question)
	for err == nil {
		var m *nats.Msg
		if m, err = answers.NextMsgWithContext(ctx); err == nil {
			answered(m.Data)
		}
	}
}
