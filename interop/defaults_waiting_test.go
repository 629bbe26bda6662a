package interop

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// sendPreSettled sends by go-amqp, and leaves without an outcome.
func sendPreSettled(t *testing.T, url, address, body string) belief {
	ctx := within(t)
	sender, err := dialGo(t, url).NewSender(ctx, address, &amqp.SenderOptions{SettlementMode: amqp.SenderSettleModeSettled.Ptr()})
	if err != nil || sender.Send(ctx, amqp.NewMessage([]byte(body)), nil) != nil || sender.Close(ctx) != nil {
		return believesFailed
	}
	return believesNothing
}

func TestAHealthyWorkerKeepsItsBacklog(t *testing.T) {
	t.Parallel()
	playTogether(t, map[string]func(*plainSite){"a worker slower than the timeout": playSlowWorker})
}

// playSlowWorker has one worker take longer for its backlog than the default timeout of 30 s.
func playSlowWorker(s *plainSite) {
	const (
		jobTime  = 2 * time.Second
		slowJobs = 17 // They take 34 s.
		perKind  = 20 // So some messages of each kind are still waiting then.
	)
	s.start(rows("WORK", "route:jobs"))
	slowTime, hurry := context.WithCancel(s.t.Context())
	defer hurry()
	var done atomic.Int64
	s.attachWithCredit("jobs", 1, func(ctx context.Context, r *amqp.Receiver, m *amqp.Message) bool {
		select {
		case <-time.After(jobTime):
		case <-slowTime.Done():
		}
		done.Add(1)
		return acceptIt(ctx, r, m)
	})
	var sent []*sentMessage
	for range perKind {
		sent = append(sent, s.send(map[string]plainSender{goAMQP: sendByPlainGoAMQP, "go-amqp, pre-settled": sendPreSettled}, "WORK", "jobs")...)
	}

	eventually(s.t, "the worker has outlasted the timeout", func() bool { return done.Load() >= slowJobs })
	if status, _, _ := s.tryCtl(s.t, "status"); !strings.Contains(status, "overloaded") || lossInStatus.MatchString(status) {
		s.t.Errorf("status must show the backlog as overloaded, and no loss:\n%s", status)
	}
	hurry()
	s.awaitBeliefs()
	s.wantDelivered(sent)
	s.wantNoRepeats()
}
