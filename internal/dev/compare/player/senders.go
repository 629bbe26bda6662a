package main

import (
	"context"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
)

func newJob(n int, to string) *amqp.Message {
	return &amqp.Message{Properties: &amqp.MessageProperties{To: &to}, Value: int64(n)}
}

func numberOf(m *amqp.Message) int { return int(m.Value.(int64)) }

// withSessions calls use with a session at the first of the hosts that answers. It does so again
// with a new connection after each error, until ctx ends.
func (w *world) withSessions(ctx context.Context, hosts []string, use func(*amqp.Session) error) {
	for ; ctx.Err() == nil; time.Sleep(reconnectPause) {
		for _, host := range hosts {
			conn, err := amqp.Dial(ctx, "amqp://"+host, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
			if err != nil {
				continue
			}
			session, err := conn.NewSession(ctx, nil)
			if err == nil {
				err = use(session)
			}
			if err == nil {
				return
			}
			conn.Close()
			break
		}
	}
}

func (w *world) startSenders() {
	hosts := []string{routerAddress}
	if w.Path == workload.Queue {
		hosts = w.usedBrokers()
	}
	first := 0
	for _, described := range w.Senders {
		s := &sender{Sender: described, ledger: w.ledger, address: w.addressOf(described), first: first}
		s.startAt = time.Now().Add(s.Start)
		time.AfterFunc(s.Start, func() { w.withSessions(context.Background(), hosts, s.sendRest) })
		first += s.Jobs
	}
}

type sender struct {
	workload.Sender
	ledger  *ledger
	address string
	first   int // the number of its first job
	sent    int
	startAt time.Time
}

// sendRest sends the remaining jobs, without waiting for their outcomes.
func (s *sender) sendRest(session *amqp.Session) error {
	ctx := context.Background()
	options := &amqp.SenderOptions{SettlementMode: amqp.SenderSettleModeUnsettled.Ptr()}
	if s.Presettled {
		options.SettlementMode = amqp.SenderSettleModeSettled.Ptr()
	}
	// A pre-settled job waits for no route. After a restart its fate would depend on who dials first,
	// and so on how long the stop has taken. The workers therefore get their turn.
	if hasRedialled := time.Since(s.startAt) >= reconnectPause; hasRedialled && s.Presettled {
		time.Sleep(reconnectPause)
	}
	var links []*amqp.Sender
	for range s.Links {
		link, err := session.NewSender(ctx, s.address, options)
		if err != nil {
			return err
		}
		links = append(links, link)
	}
	for ; s.sent < s.Jobs; s.sent++ {
		if err := s.send(ctx, links[s.sent*s.Links/s.Jobs], s.first+s.sent); err != nil {
			return err
		}
		// A batch takes a little time too, so that each job is routed before the next is sent.
		time.Sleep(max(s.Gap, 50*time.Microsecond))
	}
	return nil
}

func (s *sender) send(ctx context.Context, link *amqp.Sender, n int) error {
	if s.Presettled {
		err := link.Send(ctx, newJob(n, s.address), nil)
		if err == nil {
			s.ledger.noteTaken(n)
		}
		return err
	}
	receipt, err := link.SendWithReceipt(ctx, newJob(n, s.address), nil)
	if err != nil {
		return err
	}
	go func() {
		if isAccepted(receipt.Wait(ctx)) {
			s.ledger.noteTaken(n)
		}
	}()
	return nil
}

func isAccepted(state amqp.DeliveryState, err error) bool {
	_, ok := state.(*amqp.StateAccepted)
	return ok && err == nil
}
