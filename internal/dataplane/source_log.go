package dataplane

import (
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// A source keeps no position in a log. At a RabbitMQ stream it would skip the backlog, and whatever
// arrives while it reconnects. So it routes nothing from a stream, unless the capability topic says that
// gaps are acceptable. A message's offset is no proof of a stream, since a shovel leaves it on the message.

const (
	streamOffsetKey = "x-stream-offset" // RabbitMQ's annotation of a stream's messages

	// capPropertyFilters is a capability that RabbitMQ offers on a link only if its queue is a stream.
	capPropertyFilters wire.Symbol = "AMQP_FILTEX_PROP_V1_0"
)

// logWarning is the warning for a source that routes messages with offsets.
const logWarning = "it reads a log (a stream or a partition) and keeps no position: after each reconnect, messages are skipped or repeated"

// isStreamAtRabbitMQ reports whether RabbitMQ's answer to an attach is that of a stream.
func isStreamAtRabbitMQ(answer *wire.Attach) bool {
	return answer.Source.DistributionMode == modeCopy || slices.Contains(answer.OfferedCapabilities, capPropertyFilters)
}

// refusesStream reports whether the source must route nothing. The caller holds the lock, as for the
// methods below.
func (s *source) refusesStream() bool { return s.isStream && !s.readsTopic() }

func (s *source) pauseForLog() {
	s.pauseFor(nil, problem.Finding{
		Reason: fmt.Sprintf("%q is a stream, in which a source keeps no position", s.peer.endpoint.Name),
		Advice: "read a queue, or give the source the capability topic if it may miss messages",
	})
}

// noteLog warns, once, that the source reads a log.
func (s *source) noteLog() {
	if !s.readsLog {
		s.readsLog = true
		s.node.log.Warn("a source cannot deliver every message: "+logWarning, "source", s.config.Name, "url", s.config.URL)
	}
}
