package handover

import (
	"fmt"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestBrokersThatAreDownDoNotFillTheWindow(t *testing.T) {
	for _, c := range []struct {
		down  []string
		waits int // rounds of retries
	}{{[]string{"a"}, 0}, {[]string{"a", "b", "c"}, 1}} {
		var q queue
		var number uint64
		push := func(name string) {
			number++
			q.push(&handover{ID: fmt.Sprint(number), Name: name, number: number}, func(string) bool { return true })
		}
		for range 1000 {
			for _, name := range c.down {
				push(name)
			}
		}
		now := time.Now()
		for round := range 5 {
			if round >= c.waits {
				push("up")
			}
			due := q.takeDue(now, time.Second)
			if last := due[len(due)-1]; round >= c.waits && last.Name != "up" {
				t.Fatalf("%d brokers are down: round %d ends with %+v", len(c.down), round, last)
			} else if last.Name == "up" {
				q.end(last.ID, dataplane.Outcome{})
			}
			if due[0].ID != "1" || q.inFlight > window {
				t.Fatalf("round %d begins with %+v, and has %d in flight", round, due[0], q.inFlight)
			}
			now = now.Add(time.Second)
		}
	}
}
