package messenger_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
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

func TestABacklogIsNotDiscardedBecauseItsRouteIsDeleted(t *testing.T) {
	busy := newMessenger(t, messenger.Options{Prefetch: 1})
	idle := newMessenger(t, messenger.Options{})
	sender := newMessenger(t, messenger.Options{})
	url := listen(t, busy)
	add(t, sender, "jobs", url+"/jobs")
	add(t, sender, "witness", url+"/witness")
	_, err := sender.Routes().Add("*", "null", routetable.WithFallback(true))
	must(t, err)
	for _, address := range []string{"jobs", "jobs", "witness", "witness"} {
		putTo(t, sender, address)
	}
	inWork := []*messenger.Delivery{get(t, busy), get(t, busy)}

	_, err = sender.Routes().Delete("jobs", url+"/jobs")
	must(t, err)
	_, err = sender.Routes().Replace("witness", listen(t, idle))
	must(t, err)
	must(t, get(t, idle).Accept()) // The backlog has now been reviewed.
	for _, d := range inWork {
		must(t, d.Accept())
	}
	must(t, get(t, busy).Accept())
}
