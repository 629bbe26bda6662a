package dataplane

import (
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// When a source's link ends, the broker counts a redelivery for each unsettled message. A RabbitMQ
// quorum queue discards a message after 20 of them, so a source that reconnects in a tight loop would
// destroy messages within seconds. It pauses instead (source_pause.go):
//
//	what has happened                                       the pause lasts
//	5 links in a row end with unsettled messages,           5 s, then 10 s, and so on up to an hour
//	  and none is accepted in between
//	a streamed message fails, and only a new link can       5 s, doubled for each such lost link
//	  bring it again
//	the link ends because a message is too large            until an operator resumes the source
//	3 links in a row end as soon as they have credit        the same
//
// A pause with a time ends sooner if the table changes. A streamed message that was refused has no such
// time: it waits for a change, and after a lost link for at least the time above.

// freeLosses is how often in a row a link may end with unsettled messages before the source slows down.
const freeLosses = 4

// redeliveryDelay returns how long to wait before causing one more redelivery. It doubles, so that the
// 20 redeliveries of a RabbitMQ quorum queue last for hours.
func redeliveryDelay(earlier int) time.Duration {
	return min(5*time.Second<<min(earlier, 10), time.Hour)
}

// pauseForStream pauses the source because a streamed message has failed. The caller holds the lock.
func (s *source) pauseForStream(d *delivery, o Outcome) {
	delay := redeliveryDelay(s.losses)
	if d.extra.failure.cause.Rule().Outage {
		const reason = "a message that is too large to hold could not be delivered: the source will ask the broker for it again"
		s.pauseFor(nil, problem.Finding{Reason: reason}).retryAfter(delay)
		return
	}
	// The message was refused, so only a change can help. Each change would cost a redelivery.
	p := s.pauseFor(d, d.describeRejection(o))
	if s.losses > 0 {
		p.notBefore = now() + int64(delay) // No change begins the trial sooner.
	}
}

// noteLoss pauses the source if a new link would probably end as this link did, with some messages
// unsettled. The caller holds the lock.
func (s *source) noteLoss(why quarantine.Refusal, unsettled int) {
	if why.IsTooLarge {
		s.pauseUntilResumed(problem.Finding{
			Reason: "a message is too large",
			Error:  why.Reason,
			Advice: "raise limits.maxMessage, or remove the message and run routectl source resume",
		})
		return
	}
	if unsettled == 0 {
		return
	}
	s.losses++
	if s.losses > freeLosses && s.pause == nil {
		delay := redeliveryDelay(s.losses - freeLosses - 1)
		reason := fmt.Sprintf("the link has ended %d times in a row with no message accepted, and the broker counts each redelivery: the source waits for %v",
			s.losses, delay)
		s.pauseFor(nil, problem.Finding{Reason: reason}).retryAfter(delay)
	}
}

// A broker that cannot send a message may end the link as soon as the link has credit, as RabbitMQ
// does for a message with a decimal header. No message arrives, but each attempt counts as a
// delivery of that message and of its neighbours in the queue.
const (
	// earlyEndWithin is how soon after its first credit the end of a link suggests such a message.
	earlyEndWithin = 2 * time.Second

	// maxEarlyEnds is the number of consecutive early ends at which the source pauses.
	maxEarlyEnds = 3
)

// firstCreditOfLink records when the source's latest link first got credit. It is zero before that.
type firstCreditOfLink struct {
	at       int64
	accepted uint64 // the source's count at that time
}

// noteEnd counts the consecutive links that the broker ends early, and pauses the source at
// maxEarlyEnds. No message breaks the line to a router. The caller holds the lock.
func (s *source) noteEnd(why quarantine.Refusal, isLineToRouterBroken bool) {
	first := s.firstCredit
	isEarly := first.at != 0 && now()-first.at <= int64(earlyEndWithin) && s.report.Accepted == first.accepted
	isOurs := s.ctx.Err() != nil || s.idleLink != nil || s.linkErr != nil || s.peer.isRenewing
	if !isEarly || isOurs || why.IsShutdown() || isLineToRouterBroken {
		s.earlyEnds = 0
		return
	}
	s.earlyEnds++
	if s.earlyEnds < maxEarlyEnds || s.pause.is(pausedUntilResumed) {
		return
	}
	s.pauseUntilResumed(problem.Finding{
		Reason: fmt.Sprintf("the broker has ended the link %d times in a row, and may be unable to send a message", s.earlyEnds),
		Error:  why.Reason,
		Advice: "take that out of the queue with the broker's tools, and run routectl source resume",
	})
}
