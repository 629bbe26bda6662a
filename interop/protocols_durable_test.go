//go:build heavy

package interop

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// bridge is a router that leads the publishes on temp, and the events of that type, to one hop.
type bridge struct {
	*router
	t    *testing.T
	urls map[string]string // by the address that a protocol's messages have
}

const topicTemp, eventTemp = "topic:temp", "event:req/temp"

// startBridge adds the routes unless hop is empty.
func startBridge(t *testing.T, hop, config string) *bridge {
	t.Helper()
	config = "http: {listen: '127.0.0.1:0'}\nshutdownGrace: 1s\n" + config
	r, urls := startRembus(t, "bridge", config, listener("amqp", ""), listener("rembus+ws", ""))
	events := "ws://" + strings.TrimPrefix(r.line(), "ready http://") + "/router/manager"
	if hop != "" {
		r.ctl(t, "add", topicTemp, hop)
		r.ctl(t, "add", eventTemp, hop)
	}
	return &bridge{r, t, map[string]string{topicTemp: urls[1], eventTemp: events}}
}

func (b *bridge) send(address string, count int) *process {
	return start(b.t, "sender", pythonProgram, "rembus/acknowledged.py", b.urls[address], fmt.Sprint(count))
}

// wantLines reads as many lines as want counts, in any order.
func wantLines(t *testing.T, p *process, want map[string]int) {
	t.Helper()
	got := map[string]int{}
	for _, n := range want {
		for range n {
			got[p.line()]++
		}
	}
	if !maps.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// wantReadings checks that a hop has got the first messages of a sender, in order, unsettled and durable.
func wantReadings(t *testing.T, hop *rawServer, count int) {
	t.Helper()
	for i, d := range hop.wait(t, count)[:count] { // A repeat of QoS 1 may follow.
		var m amqp.Message
		if err := m.UnmarshalBinary(d.payload); err != nil {
			t.Fatal(err)
		}
		if d.settled || m.Header == nil || !m.Header.Durable {
			t.Fatalf("message %d has settled %v and the header %+v, want it unsettled and durable", i, d.settled, m.Header)
		}
		if !bytes.Contains(m.GetData(), fmt.Append(nil, "reading ", i)) {
			t.Fatalf(`message %d is %q, want "reading %d" in it`, i, m.GetData(), i)
		}
	}
}

func forPublishesAndEvents(t *testing.T, test func(t *testing.T, address string)) {
	t.Run("publishes", func(t *testing.T) { test(t, topicTemp) })
	t.Run("events", func(t *testing.T) { test(t, eventTemp) })
}

func rejectAll(*rawDelivery) []byte {
	return composite(rejected, composite(errorCode, sym("x:no"), str("not me")))
}

func TestAcknowledgedMessagesThatABrokerRejectsAreDeadLetters(t *testing.T) {
	t.Parallel()
	forPublishesAndEvents(t, func(t *testing.T, address string) {
		dead := listenRaw(t, nil)
		b := startBridge(t, listenRaw(t, rejectAll).url("q"), "deadLetter: DLQ")
		b.ctl(t, "add", "DLQ", dead.url("dead"))
		trace := b.startTrace(t, address, "--count", "1")
		wantLines(t, b.send(address, 3), map[string]int{"copy": 3, "accepted": 3})
		wantReadings(t, dead, 3)
		if record := trace.line(); !strings.Contains(record, `"outcome":"rejected"`) || !strings.Contains(record, "not me") {
			t.Errorf("the trace says %s", record)
		}
	})
}

func TestTheSenderOfAnEventLearnsOfARejection(t *testing.T) {
	t.Parallel()
	var accepts atomic.Bool
	hop := listenRaw(t, func(d *rawDelivery) []byte {
		if accepts.Load() {
			return composite(accepted)
		}
		return rejectAll(d)
	})
	b := startBridge(t, hop.url("q"), "")
	wantLines(t, b.send(eventTemp, 1), map[string]int{"copy": 1, "rejected": 1})
	sender, event := senderTo(t, b.router, eventTemp), amqp.NewMessage([]byte(`{"data": {}}`))
	wantOutcome(t, sender, event, "rejected x:no")
	accepts.Store(true)
	wantOutcome(t, sender, event, "accepted")
}

func TestAcknowledgedMessagesSurviveARestartWhileTheBrokerIsDown(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*process){"SIGTERM": (*process).stop, "SIGKILL": (*process).kill} {
		t.Run(name, func(t *testing.T) {
			forPublishesAndEvents(t, func(t *testing.T, address string) {
				broker, state := ports.Reserve(t), "state: "+t.TempDir()
				b := startBridge(t, "amqp://"+broker+"/q", state)
				sender := b.send(address, 3)
				wantLines(t, sender, map[string]int{"copy": 3, "accepted": 3})
				end(b.process)
				startBridge(t, "", state)
				wantReadings(t, listenRawOn(t, broker, nil), 3)
			})
		})
	}
}

// Without a state directory the answers wait for the broker, and the other subscribers do not.
func TestASlowBrokerDelaysOnlyTheAnswers(t *testing.T) {
	t.Parallel()
	forPublishesAndEvents(t, func(t *testing.T, address string) {
		const count = 600
		gate := make(chan struct{})
		hop := listenRaw(t, func(*rawDelivery) []byte {
			select {
			case <-gate:
			case <-t.Context().Done():
			}
			return composite(accepted)
		})
		sender := startBridge(t, hop.url("q"), "").send(address, count)
		wantLines(t, sender, map[string]int{"copy": count})
		close(gate)
		wantReadings(t, hop, count)
		for answers := 0; answers < count; {
			if sender.line() == "accepted" { // A repeat of QoS 1 that crosses its ack is a further copy.
				answers++
			}
		}
	})
}

// Acknowledged messages wait for a full queue, and none becomes a dead letter.
func rabbitTakesAcknowledgedMessages(t *testing.T, b *rabbit) {
	forPublishesAndEvents(t, func(t *testing.T, address string) {
		const count = 500
		full, dir := b.queueWith(t, map[string]any{"x-max-length": 50, "x-overflow": "reject-publish"}), t.TempDir()
		writeTexts(t, dir, map[string]string{"password": rabbitPassword})
		hop := fmt.Sprintf("{url: 'amqp://%s', user: carrot, passwordFile: '%s/password'}", b.addr, dir)
		r := startBridge(t, full.url(), fmt.Sprintf("deadLetter: DEAD\nstate: %s/state\nhops: [%s]", dir, hop))
		r.ctl(t, "add", "DEAD", "null")
		sender := r.send(address, count)
		for answers := 0; answers < count; {
			if sender.line() == "accepted" {
				answers++
			}
		}
		receiver := attachReceiver(t, b.session(t, "/"), full.address())
		for seen := map[string]bool{}; len(seen) < count; {
			m, err := receiver.Receive(within(t), nil)
			if err != nil {
				t.Fatalf("after %d messages: %v", len(seen), err)
			}
			if err := receiver.AcceptMessage(within(t), m); err != nil || !m.Header.Durable {
				t.Fatalf("got %v and %+v", err, m.Header)
			}
			seen[fmt.Sprint(m.Properties.MessageID)] = true
		}
	})
}

func TestAcknowledgedMessagesStayDurableThroughTheOtherProtocolsNames(t *testing.T) {
	t.Parallel()
	forPublishesAndEvents(t, func(t *testing.T, address string) {
		other := map[string]string{topicTemp: "event:req/other", eventTemp: "topic:other"}[address]
		broker, state := ports.Reserve(t), "state: "+t.TempDir()
		b := startBridge(t, other, state)
		b.ctl(t, "add", other, "amqp://"+broker+"/q")
		wantLines(t, b.send(address, 3), map[string]int{"copy": 3, "accepted": 3})
		b.kill()
		startBridge(t, "", state)
		wantReadings(t, listenRawOn(t, broker, nil), 3)
	})
}
