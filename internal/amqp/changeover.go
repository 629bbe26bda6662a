package amqp

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A changeover replaces a receiving link by one on another connection. At a queue, the new link goes on where the old
// one has ended. At a topic it is a second subscription, which has exactly what is published after its attach.
// Many brokers do not say which of the two an address is. So a changeover needs one of three proofs:
//
//   - The old link is empty. The new link is attached without credit, and the old one is then drained. It has
//     delivered nothing since that attach was sent, and gets no message back. This holds at a queue and at a topic.
//     It takes two drains, because the answer to an earlier one may end the first before the broker has looked.
//   - The address is a queue, by its attach or by a Probe. That is for a backlog, which is never empty. A subscription
//     that both links share counts as one: see sharing.go.
//   - The address is a topic, and an Overlap has found the messages that both links have. That is for a topic which
//     is never quiet.
//
// A subscription with a backlog is made empty: see readahead.go. A queue may then give messages back: see returns.go.
// A subscription that has its proof waits for its publishers' transactions: see commits.go.
// A link without a proof stays where it is.

const (
	// ChangeoverTries is how often in a row a link is drained, since a message may arrive during any one try.
	ChangeoverTries = 16

	// TriesBeforeProbe spares the queue of a receiver that keeps up the redelivery which a probe causes. An Overlap
	// waits as long.
	TriesBeforeProbe = 3
)

// ChangeoverPause returns how long the old link may deliver after a try. A link that reads ahead tries until its
// round ends, and less and less often. The jitter keeps the tries out of step with a publisher's clock.
func ChangeoverPause(try int) time.Duration {
	const step = 10 * time.Millisecond
	return step*time.Duration(max(try-ChangeoverTries, 1)) - rand.N(step/2)
}

// DrainCredit returns the credit with which a link that has some is drained. It takes none back: rhea hangs on a drain
// whose credit is less than the messages that are under way.
func DrainCredit(have uint32) uint32 { return max(have, 1) }

// DrainTimeout is how long a broker has to answer a drain or a probe.
func (t Token) DrainTimeout() time.Duration { return min(t.RetryDelay(), 5*time.Second) }

// RoundEnd returns when a round of tries that begins now is over, if its probe is. The operator is then warned, and
// the next round has a new probe, both before the token expires.
func (t Token) RoundEnd() time.Time { return time.Now().Add(t.RetryDelay()) }

// NamesQueue reports whether a source can only be a queue: by its capability, or by RabbitMQ's form of address.
// The distribution mode "move" does not tell, since Artemis repeats it for a topic.
func NamesQueue(s *wire.Source) bool {
	return slices.Contains(s.Capabilities, "queue") || strings.HasPrefix(s.Address, "/queues/")
}

// NamesTopic reports whether a source says that each link gets its own copies.
func NamesTopic(s *wire.Source) bool {
	return s.DistributionMode == "copy" || slices.Contains(s.Capabilities, "topic")
}
