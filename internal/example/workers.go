package example

import (
	"context"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/messenger"
)

// StartWorkers attaches three versions of one worker to the router at a URL, each under a name of its own.
// The table leads only to the old one, so that the user can roll the others out.
func (hops *Hops) StartWorkers(router string) error {
	for _, h := range []hop{
		{name: "ship-old", delay: 5 * time.Millisecond},
		{name: "ship-good", delay: 5 * time.Millisecond},
		{name: "ship-bad", delay: 5 * time.Millisecond, failures: 0.6},
	} {
		if err := hops.attach(h, router); err != nil {
			return fmt.Errorf("start the example's worker %s: %w", h.name, err)
		}
	}
	return nil
}

func (hops *Hops) attach(h hop, router string) error {
	m, err := messenger.New(messenger.Options{Name: h.name})
	if err != nil {
		return err
	}
	hops.messengers = append(hops.messengers, m)
	if _, err := m.Routes().Add(h.name, router+"/"+h.name); err != nil {
		return err
	}
	if _, err := m.Subscribe(context.Background(), h.name, &messenger.SubscribeOptions{Capabilities: []string{"queue"}}); err != nil {
		return err
	}
	hops.serve(h, m)
	return nil
}
