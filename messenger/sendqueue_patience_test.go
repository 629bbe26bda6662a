package messenger_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/messenger"
)

func TestABacklogAtAWorkingHopFollowsAReplacedRoute(t *testing.T) {
	busy := newMessenger(t, messenger.Options{Prefetch: 1})
	idle := newMessenger(t, messenger.Options{})
	sender := newMessenger(t, messenger.Options{})
	add(t, sender, "jobs", listen(t, busy))
	first := putTo(t, sender, "jobs")
	waiting := putTo(t, sender, "jobs")
	inWork := get(t, busy)

	_, err := sender.Routes().Replace("jobs", listen(t, idle))
	must(t, err)
	must(t, get(t, idle).Accept())
	must(t, inWork.Accept())
	for _, tracker := range []*messenger.Tracker{first, waiting} {
		_, err := wait(t, tracker)
		must(t, err)
	}
}

func TestAHopThatHasNoReceiverDoesNotCountAsWorking(t *testing.T) {
	router := newMessenger(t, messenger.Options{Prefetch: 1})
	const timeout = 20 * time.Millisecond
	go serve(router, func(d *messenger.Delivery) {
		time.Sleep(timeout / 2)
		d.Reject(&messenger.Error{Condition: "amqp:not-found"})
	})
	sender := newMessenger(t, messenger.Options{DeliveryTimeout: timeout})
	add(t, sender, "jobs", listen(t, router))
	var last *messenger.Tracker
	for range 500 {
		last = putTo(t, sender, "jobs")
	}
	if o, _ := wait(t, last); o.State != messenger.Released {
		t.Errorf("the last message has waited for its turn: %v", o)
	}
}
