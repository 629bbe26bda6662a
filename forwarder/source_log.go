package forwarder

import (
	"fmt"

	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A source keeps no position in a log. At a RabbitMQ stream it would skip the backlog, and whatever
// arrives while it reconnects. So it routes nothing from a stream, unless the capability topic says that
// gaps are acceptable. RabbitMQ 4.2 does not show a stream in its attach, but only in the messages.

// These are RabbitMQ's filter for where a stream is read from, and its annotation of a stream's messages.
const (
	streamOffsetFilter wire.Symbol = "rabbitmq:stream-offset-spec"
	streamOffsetKey                = "x-stream-offset"
)

// logWarning is the warning for a source that routes messages with offsets.
const logWarning = "it reads a log (a stream or a partition) and keeps no position: after each reconnect, messages are skipped or repeated"

// refusesStream reports whether the source pauses if its queue is a stream. The caller holds the lock,
// as for the methods below.
func (s *source) refusesStream() bool { return s.peer.product == product.RabbitMQ && !s.readsTopic() }

func (s *source) pauseForLog() {
	s.pauseFor(nil, fmt.Sprintf("%q is a stream, in which a source keeps no position: read a queue, "+
		"or give the source the capability topic if it may miss messages", s.peer.endpoint.Name))
}

// noteLog warns, once, that the source reads a log.
func (s *source) noteLog() {
	if !s.readsLog {
		s.readsLog = true
		s.node.log.Warn("a source cannot deliver every message: "+logWarning, "source", s.config.Name, "url", s.config.URL)
	}
}
