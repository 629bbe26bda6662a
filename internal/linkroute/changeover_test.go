package linkroute_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A receiver with a credit of 5 settles a message every 150 ms, and keeps each for at least 300 ms. The first renewal
// is due after 10 s.
func TestARenewalLosesAndRepeatsNothingOfAnUndeclaredAddress(t *testing.T) {
	type traffic struct {
		isTopic, ignoresDrains, areEqual bool
		backlog                          int           // is published at 9 s
		every                            time.Duration // between the further messages; 0 for none
		mayReturn                        bool          // a probe is needed
	}
	cases := map[string]traffic{
		"a busy topic":                         {isTopic: true, every: 160 * time.Millisecond},
		"a busy topic of equal messages":       {isTopic: true, every: 160 * time.Millisecond, areEqual: true},
		"a topic with a backlog":               {isTopic: true, backlog: 40},
		"a busy topic with a backlog":          {isTopic: true, backlog: 30, every: 700 * time.Millisecond},
		"a topic whose broker ignores drains":  {isTopic: true, backlog: 30, ignoresDrains: true},
		"a busy queue":                         {every: 160 * time.Millisecond},
		"a queue that is never empty":          {backlog: 300, mayReturn: true},
		"a queue of equal messages":            {backlog: 300, areEqual: true, mayReturn: true},
		"an idle queue that ignores drains":    {ignoresDrains: true},
		"a busy queue that ignores drains too": {ignoresDrains: true, every: 160 * time.Millisecond, mayReturn: true},
	}
	for name := range cases {
		for _, way := range []string{"passed link", "source"} {
			t.Run(way+"/"+name, func(t *testing.T) {
				scene(t, func(w *world) {
					c := cases[name]
					b := &mute{isTopic: c.isTopic, ignoresDrains: c.ignoresDrains}
					in := w.receiveFrom(b, way == "source")
					var sent []string
					publish := func() {
						sent = append(sent, map[bool]string{false: fmt.Sprint(len(sent)), true: "same"}[c.areEqual])
						b.publish(sent[len(sent)-1])
					}
					var got []string
					var unsettled []uint32
					var arrivedAt []time.Duration
					began := time.Now()
					for at := time.Duration(0); at < 3*tokenLife/2 || len(got) < len(sent) && at < 3*tokenLife; at = time.Since(began) {
						if at >= time.Second && at < 5*tokenLife/4 && c.every > 0 && at%c.every == 0 {
							publish()
						}
						for ; at >= 9*time.Second && c.backlog > 0; c.backlog-- {
							publish()
						}
						for f, ok := in.next(0); ok; f, ok = in.next(0) {
							if transfer, isTransfer := f.body.(*wire.Transfer); isTransfer {
								var m wire.Message
								w.equal("the error", m.Parse(f.payload), nil)
								got, unsettled, in.count = append(got, string(m.Data[0])), append(unsettled, transfer.DeliveryID), in.count+1
								arrivedAt = append(arrivedAt, at)
							} else if _, isFlow := f.body.(*wire.Flow); !isFlow {
								w.Fatalf("got %s", f)
							}
						}
						if at%(150*time.Millisecond) == 0 {
							if len(unsettled) > 0 && at-arrivedAt[0] >= 300*time.Millisecond {
								in.settle(unsettled[0], accepted)
								unsettled, arrivedAt = unsettled[1:], arrivedAt[1:]
							}
							in.grant(uint32(5 - len(unsettled)))
						}
						pass(10 * time.Millisecond)
					}
					w.equal("what has arrived", got, sent)
					b.mu.Lock()
					defer b.mu.Unlock()
					w.equal("the number of expired logins", b.expired, 0)
					w.equal("the names that were used too early", b.reusedNames, []string(nil))
					w.equal("a queue has had messages back", !c.isTopic && !c.mayReturn && b.returned > 0, false)
				})
			})
		}
	}
}
