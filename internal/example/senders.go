package example

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/messenger"
)

// sender describes one application, which sends to one name at a steady rate.
type sender struct {
	name, address string
	perSecond     int
}

// Senders are the running senders.
type Senders struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// StartSenders starts to send to each name of the table, through the router at a URL.
func StartSenders(router string) (*Senders, error) {
	ctx, cancel := context.WithCancel(context.Background())
	senders := &Senders{cancel: cancel}
	// The router judges a canary by at least 50 copies. At 100 messages a second, a share of 5 %
	// has those after 10 seconds.
	for _, s := range []sender{
		{"forbin", "COLOSSUS", 20},
		{"kuprin", "GUARDIAN", 100},
		{"dave", "HAL9000", 2},
		{"shop", "orders", 40},
		{"checkout", "pay", 100},
		{"warehouse", "ship", 100},
	} {
		m, err := s.newMessenger(router)
		if err != nil {
			senders.Stop()
			return nil, fmt.Errorf("start the example's sender %s: %w", s.name, err)
		}
		senders.running.Go(func() { s.run(ctx, m) })
	}
	return senders, nil
}

func (s sender) newMessenger(router string) (*messenger.Messenger, error) {
	m, err := messenger.New(messenger.Options{Name: s.name, MaxOutgoing: s.perSecond})
	if err != nil {
		return nil, err
	}
	if _, err := m.Routes().Add(s.address, router+"/"+s.address); err != nil {
		closeMessenger(m)
		return nil, err
	}
	return m, nil
}

// run sends until ctx ends. It ignores the outcomes, which the console shows.
func (s sender) run(ctx context.Context, m *messenger.Messenger) {
	defer closeMessenger(m)
	pace := time.NewTicker(time.Second / time.Duration(s.perSecond))
	defer pace.Stop()
	for n := 1; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-pace.C:
			m.Put(ctx, &messenger.Message{Address: s.address, MessageID: fmt.Sprintf("%s-%d", s.name, n), Body: []byte("example")})
		}
	}
}

// Stop ends the senders, and waits for them.
func (senders *Senders) Stop() {
	senders.cancel()
	senders.running.Wait()
}
