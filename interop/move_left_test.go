//go:build heavy

package interop

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// These tests have the queues that a carrier would alter, and the estates in which "can be stopped"
// would rest on too little.

// operate calls an operation of the broker. Arguments that are maps are passed as JSON texts.
func (b *artemis) operate(t *testing.T, operation string, arguments ...any) {
	t.Helper()
	for i, argument := range arguments {
		if _, isMap := argument.(map[string]any); isMap {
			text, _ := json.Marshal(argument)
			arguments[i] = string(text)
		}
	}
	body, _ := json.Marshal(arguments)
	q := b.queue(t, "")
	request := &amqp.Message{
		Value:                 string(body),
		Properties:            &amqp.MessageProperties{ReplyTo: new(q.replies.Address())},
		ApplicationProperties: map[string]any{"_AMQ_ResourceName": "broker", "_AMQ_OperationName": operation},
	}
	if err := q.requests.Send(within(t), request, nil); err != nil {
		t.Fatal(err)
	}
	if reply := acceptNext(t, q.replies); reply.ApplicationProperties["_AMQ_OperationSucceeded"] != true {
		t.Fatalf("%s %s: %v", operation, body, reply.Value)
	}
}

// makeQueue creates an anycast queue. settings are keys and values in turn.
func (b *artemis) makeQueue(t *testing.T, address, name string, settings ...any) {
	t.Helper()
	queue := map[string]any{"address": address, "name": name, "routing-type": "ANYCAST", "auto-create-address": true}
	for pair := range slices.Chunk(settings, 2) {
		queue[pair[0].(string)] = pair[1]
	}
	b.operate(t, "createQueue", queue)
}

func (b *artemis) makeDivert(t *testing.T, address, to string, isExclusive bool) {
	t.Helper()
	b.makeQueue(t, to, to)
	b.operate(t, "createDivert", map[string]any{"name": "to-" + to, "routing-name": "to-" + to, "address": address, "forwarding-address": to, "exclusive": isExclusive})
}

func TestQueuesThatCarryingWouldAlterAtArtemis(t *testing.T) {
	t.Parallel()
	first, second := startArtemis(t), startArtemis(t)
	both := []*artemis{first, second}
	old, next := clientsOf(first.addr, ""), clientsOf(second.addr, "")

	for _, c := range []struct {
		queue   string
		arrange func(t *testing.T, q string)
		reason  string
	}{
		{"last", func(t *testing.T, q string) { first.makeQueue(t, q, q, "last-value-key", "key") }, "last-value"},
		{"ring", func(t *testing.T, q string) { first.makeQueue(t, q, q, "ring-size", 50) }, "ring"},
		{"newring", func(t *testing.T, q string) { second.makeQueue(t, q, q, "ring-size", 50) }, "ring"},
		{"ringonfirstuse", func(t *testing.T, q string) {
			second.operate(t, "addAddressSettings", q, map[string]any{"defaultRingSize": 50})
		}, "ring"},
		{"newfilter", func(t *testing.T, q string) { second.makeQueue(t, q, q, "filter-string", "wanted = true") }, "filter"},
		{"copied", func(t *testing.T, q string) {
			for _, b := range both {
				b.makeDivert(t, q, "audit", false)
			}
		}, "copying divert"},
		{"shared", func(t *testing.T, q string) {
			second.makeQueue(t, q, q)
			second.makeQueue(t, q, q+".b")
		}, "another anycast queue"},
	} {
		t.Run(c.queue, func(t *testing.T) {
			r := startFronting(t, first.addr, second.addr)
			c.arrange(t, c.queue)
			r.clients().send(t, "queue", c.queue, numberedMessages(10)...)
			r.wantRefusal(t, moveOf(c.queue, next.url()), c.reason, "--leave", "--accept altered")

			receiver := r.clients().consume(t, "queue", c.queue)
			acceptNumbered(t, receiver, 10)
			r.move(t, moveOf(c.queue, next.url(), "--leave", c.queue), " left", "done: 1 address")
			r.wantCarriers(t)
			r.wantReceiversAt(t, c.queue, next.url())
		})
	}
	t.Run("the filter of dead letters", func(t *testing.T) {
		for _, b := range both {
			b.makeQueue(t, "DLA", "DLA.ord", "filter-string", "_AMQ_ORIG_ADDRESS='ord'")
		}
		startFronting(t, first.addr, second.addr).wantRefusal(t, moveOf("DLA.ord", next.url()), "_AMQ_ORIG_", "--accept altered")
	})
	t.Run("only the old broker has a divert", func(t *testing.T) {
		first.makeQueue(t, "diverted", "diverted")
		first.makeDivert(t, "diverted", "elsewhere", true)
		startFronting(t, first.addr, second.addr).move(t, moveOf("diverted", next.url(), "--dry-run"), "only "+old.url()+` has the divert "to-elsewhere"`)
	})
	t.Run("the new queue has another address", func(t *testing.T) {
		second.makeQueue(t, "other", "hidden")
		old.send(t, "queue", "hidden", numberedMessages(10)...)
		startFronting(t, first.addr, second.addr).wantRefusal(t, moveOf("hidden", next.url(), "--force"), `under the address "other"`)
		acceptNumbered(t, old.consume(t, "queue", "hidden"), 10)
	})
	t.Run("a queue and a subscription", func(t *testing.T) {
		first.makeQueue(t, "mixed", "mixed")
		first.makeQueue(t, "mixed", "mixed.sub", "routing-type", "MULTICAST")
		r := startFronting(t, first.addr, second.addr)
		r.clients().consume(t, "queue", "mixed")
		r.wantRefusal(t, moveOf("mixed", next.url()), "both an anycast queue and a subscription")
		first.operate(t, "destroyQueue", "mixed.sub")
	})
	t.Run("the way back from a consumer that holds its messages", func(t *testing.T) {
		r := startFronting(t, first.addr, second.addr)
		w := startWorkload(t, r.clients(), "held")
		w.fallBehind(t)
		out, _ := r.runLong(t, 5*time.Second, moveOf("held", next.url())...)
		_, back, _ := strings.Cut(out, "To go back: ")
		back, _, _ = strings.Cut(back, "\n")
		r.move(t, append([]string{"move"}, wordsOfMove(back)...), "carriers still have to bring")
		w.wantAll(t)
	})
	t.Run("temporary queues come and go", func(t *testing.T) {
		var churning sync.WaitGroup
		t.Cleanup(churning.Wait)
		for range 3 {
			session := first.session(t)
			churning.Go(func() {
				for t.Context().Err() == nil {
					if receiver, err := session.NewReceiver(t.Context(), "", &amqp.ReceiverOptions{DynamicAddress: true}); err == nil {
						receiver.Close(t.Context())
					}
				}
			})
		}
		first.makeQueue(t, "x.monthly", "x.monthly")
		r := startFronting(t, first.addr, second.addr)
		for range 20 {
			if plan := r.ctl(t, moveOf("x.*", next.url(), "--dry-run")...); !strings.Contains(plan, "x.monthly ") {
				t.Fatalf("got %v, want a text with %q", plan, "x.monthly ")
			}
		}
	})
	t.Run("retire carries the others, and waits for what is left", func(t *testing.T) {
		old.send(t, "queue", "ring", numberedMessages(5)...)
		old.send(t, "queue", "plain", numberedMessages(5)...)
		r, retire := startFronting(t, first.addr, second.addr), retireOf(old.url(), next.url())
		r.wantRefusal(t, retire, "ring: carrying would alter it")
		retire = append(retire, "--leave", "ring", "--leave", "misspelt")
		r.wantEnd(t, retire, 1, "not empty: ring: it is left", `--leave "misspelt" matches no queue`, "messages left at the old broker")
		acceptNumbered(t, next.consume(t, "queue", "plain"), 5)
		receiver := old.consume(t, "queue", "ring")
		acceptNumbered(t, receiver, 5)
		r.wantEnd(t, retire, 1, "ring: it has a consumer")
		receiver.Close(within(t))
		r.retire(t, retire)
	})
}

func TestTheListOfQueuesAtClassic(t *testing.T) {
	t.Parallel()
	addr, next := ports.Reserve(t), startArtemis(t)
	runEmbedded(t, brokers.Classic, addr)
	clientsOf(addr, "").send(t, "queue", "orders", numberedMessages(5)...)
	r, retire := startFronting(t, addr, next.addr), retireOf("amqp://"+addr, "amqp://"+next.addr, "--queues")
	for list, want := range map[string]string{
		"":                            "the list is empty",
		"orders,5\n":                  "line 1 has several columns",
		"\"orders\"\n":                "line 1 has a quote",
		"a\norders  # monthly\n":      "line 2 has a comment",
		"messages\tname\n5\torders\n": "header",
	} {
		if out, errs, status := r.tryCtl(t, append(retire, scratchFile(t, "queues", list))...); status == 0 || !strings.Contains(out+errs, want) {
			t.Errorf("%q: status %d:\n%s%s", list, status, out, errs)
		}
	}
	retire = append(retire, scratchFile(t, "queues", "orders\t5\n"))
	r.wantRefusal(t, append(retire, "--leave", "orders"), "--accept no-carrier")
	r.retire(t, retire)
	acceptNumbered(t, clientsOf(next.addr, "").consume(t, "queue", "orders"), 5)
}
