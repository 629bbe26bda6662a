package backlog

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
)

// headStart is how long a way is tried alone. Its attempt goes on after that, since RabbitMQ takes
// 3 s to refuse a login.
const headStart = time.Second

// dial tries the ways in order, and returns the first connection that opens.
func dial(ctx context.Context, ways []amqp.DialOptions) (*client, error) {
	racing, endRace := context.WithCancel(ctx)
	defer endRace()
	clients := make([]*client, len(ways))
	failures := make([]error, len(ways))
	var attempts sync.WaitGroup
	for i, o := range ways {
		// Brokers may allow a container id only once, and the router's other connections use its
		// id.
		o.Engine.ContainerID += "/backlog-" + rand.Text()
		alone, startNext := context.WithTimeout(racing, headStart)
		attempts.Go(func() {
			defer startNext()
			clients[i], failures[i] = connect(racing, o)
			if failures[i] == nil {
				endRace()
			}
		})
		<-alone.Done()
		if racing.Err() != nil {
			break
		}
	}
	attempts.Wait()
	var first *client
	for _, c := range clients {
		if first == nil {
			first = c
		} else if c != nil {
			c.close(ctx)
		}
	}
	if first == nil {
		return nil, explainFailures(failures)
	}
	return first, nil
}

// explainFailures prefers a broker's answer, such as a refused login, to an address that is down.
func explainFailures(failures []error) error {
	err := errors.New("the hop has no address")
	for _, failure := range failures {
		if failure == nil { // The time was up before this way's turn.
			break
		}
		err = failure
		if !amqp.IsUnreachable(err) {
			break
		}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return errLate
	}
	return fmt.Errorf("connect with the hop's own user: %w", err)
}
