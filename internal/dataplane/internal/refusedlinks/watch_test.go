package refusedlinks

import (
	"fmt"
	"testing"
	"time"
)

func receiverOf(address string) Refusal {
	return Refusal{Kind: Kind{IsReceiver: true, Address: address}}
}

func TestAReceiverIsShownWhileItKeepsTrying(t *testing.T) {
	for _, pause := range []time.Duration{time.Second, 90 * time.Second, 5 * time.Minute} {
		var w Watch
		now := time.Now()
		for try := 1; try <= 6; try++ {
			w.Note(receiverOf("prices"), now)
			now = now.Add(pause)
			if isShown := len(w.Problems(now)) == 1; isShown != (try > tolerated) {
				t.Errorf("every %v, after try %d: shown is %v", pause, try, isShown)
			}
		}
		if got := w.Problems(now.Add(pause + window)); len(got) > 0 {
			t.Errorf("every %v: the problem has not ended: %+v", pause, got)
		}
	}
}

func TestAClientWithManyAddressesHidesNoReceiver(t *testing.T) {
	var w Watch
	now := time.Now()
	lines := 0
	for i := range 1000 {
		now = now.Add(time.Millisecond)
		r := receiverOf(fmt.Sprint("name", i))
		if i > 2*maxKinds && i%50 == 0 {
			r = receiverOf("orders")
		}
		if w.Note(r, now) {
			lines++
		}
	}
	if got := w.Problems(now); len(got) != 1 || got[0].Name != "orders" {
		t.Errorf("got %+v", got)
	}
	if lines != maxKinds {
		t.Errorf("got %d lines, want %d", lines, maxKinds)
	}
}
