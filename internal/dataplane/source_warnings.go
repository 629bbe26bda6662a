package dataplane

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// A source has no sender who would see its failures, so it has to tell the operator. This file builds
// those texts: what may lose messages although the source runs, and why a message was refused.

// warnAtDeliveryCount is half of what a RabbitMQ quorum queue allows by default.
const warnAtDeliveryCount = 10

// noteWarnings logs a warning if a new message shows that its queue is a log, or has redelivered it
// often. The caller holds the lock.
func (s *source) noteWarnings(d *delivery) {
	annotations := d.scan.MessageAnnotations.Of(d.Payload)
	if !s.readsLog && bytes.Contains(annotations, []byte("-offset")) &&
		(hasAnnotation(annotations, streamOffsetKey) || hasAnnotation(annotations, "x-opt-offset")) {
		s.noteLog()
	}
	if count := d.deliveryCount(); count > max(warnAtDeliveryCount, s.redelivered) {
		s.redelivered = count
		s.node.log.Warn("a source's message has a high delivery count: the broker may soon discard it",
			"source", s.config.Name, "deliveryCount", count)
	}
}

// deliveryCount returns how often the broker has delivered the message before.
func (m *Message) deliveryCount() uint32 {
	var header wire.Header
	if m.resent {
		_, _ = header.Parse(m.scan.Header.Of(m.Payload)) // readHeader has parsed it before.
	}
	return header.DeliveryCount
}

// warning says what may lose messages although the source runs, or returns "".
func (s *source) warning() string {
	switch {
	case s.readsLog:
		return logWarning
	case s.redelivered > 0:
		return fmt.Sprintf("a message has come with a delivery count of %d: the broker may discard such messages", s.redelivered)
	}
	return ""
}

// loopWarnEvery is the least time between two warnings of one source about a loop.
const loopWarnEvery = time.Minute

// noteDeadLetter counts a dead letter that was accepted. It reports a loop, which is a fault of the
// routes and would otherwise empty the queue unnoticed. The caller holds the lock.
func (s *source) noteDeadLetter(x *deadLetter) {
	s.report.DeadLettered++
	if !x.cause.IsLoop() {
		return
	}
	s.noteError(problem.Finding{
		Reason: "a message is in a loop, and has gone to the dead letter " + strconv.Quote(x.name),
		Error:  peerText(errorText(x.original)),
		Advice: "change the routes",
	})
	s.loops++
	if at := now(); at-s.loopWarnedAt >= int64(loopWarnEvery) {
		s.loopWarnedAt = at
		s.node.log.Warn("routing loop: a source's messages return to it",
			"source", s.config.Name, "total", s.loops, "error", s.report.LastError)
	}
}

// describeRejection says why a message was refused, why no dead letter has taken it, and what to do.
func (d *delivery) describeRejection(o Outcome) problem.Finding {
	what := "a message was rejected"
	fix := "fix the cause and run routectl source resume"
	if d.extra.failure.cause.IsLoop() {
		what = "a message is in a loop"
		fix = "change the routes"
	}
	finding := func(fate, advice string) problem.Finding {
		return problem.Finding{Reason: what + ", and " + fate, Error: peerText(errorText(o)), Advice: advice}
	}
	fixOrRemove := fix + ", or take the message out of the queue"
	switch letters := d.failedLetters(); {
	case d.isCarried():
		return finding("stays in the old queue", fixOrRemove)
	case d.stream != nil:
		return finding("is too large for a dead letter", fixOrRemove)
	case len(letters) > 0 && !d.isOpaque():
		return finding(describeFailedLetter(letters[0]), "give that name a receiver that accepts it, or "+fix)
	// The message's head may be unreadable.
	case d.isOpaque(), d.extra.failure.cause.Rule().Letter == cause.NoLetter:
		return finding("cannot become a dead letter", fixOrRemove)
	case d.isDeadLetter():
		return finding("is a dead letter already", fixOrRemove)
	}
	return finding("no dead letter takes it", "set a dead letter, or "+fix)
}

func describeFailedLetter(x *deadLetter) string {
	return "the dead letter " + strconv.Quote(x.name) + " has not taken it"
}

// failedLetters returns the dead letters of the message and of its copies that were not accepted.
func (d *delivery) failedLetters() []*deadLetter {
	letters := []*deadLetter{d.extras().letter.sent}
	for i := range d.copies {
		if c := &d.copies[i]; c.ended {
			letters = append(letters, c.extras().deadLetter)
		}
	}
	return slices.DeleteFunc(letters, func(x *deadLetter) bool { return x == nil || x.accepted })
}
