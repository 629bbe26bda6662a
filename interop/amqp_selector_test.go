package interop

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

const selectorFilter = "apache.org:selector-filter:string"

// selectorRig is a router with a go-amqp session. Each message has an int property "amount", which is
// its id too.
type selectorRig struct {
	*router
	t       *testing.T
	session *amqp.Session
}

func startSelectorRig(t *testing.T, table string) *selectorRig {
	t.Parallel()
	r := startRouter(t, "router", table)
	return &selectorRig{r, t, dialGo(t, r.url())}
}

func selecting(selector string, capabilities ...string) *amqp.ReceiverOptions {
	return &amqp.ReceiverOptions{Credit: 100, Filters: []amqp.LinkFilter{amqp.NewSelectorFilter(selector)}, SourceCapabilities: capabilities}
}

// consumer accepts every message, after it has put the message's id into got.
type consumer struct {
	*amqp.Receiver
	t   *testing.T
	got chan string
}

func (x *selectorRig) consume(address string, o *amqp.ReceiverOptions) *consumer {
	x.t.Helper()
	r, err := x.session.NewReceiver(within(x.t), address, o)
	if err != nil {
		x.t.Fatalf("attach to %q: %v", address, err)
	}
	c, ctx := &consumer{r, x.t, make(chan string, 100)}, x.t.Context()
	go func() {
		for m, err := r.Receive(ctx, nil); err == nil; m, err = r.Receive(ctx, nil) {
			c.got <- fmt.Sprint(m.Properties.MessageID)
			r.AcceptMessage(ctx, m)
		}
	}()
	return c
}

// expect checks the ids of the next messages.
func (c *consumer) expect(ids ...string) {
	c.t.Helper()
	for _, want := range ids {
		select {
		case got := <-c.got:
			if got != want {
				c.t.Fatalf("%s: got message %s, want %s", c.Address(), got, want)
			}
		case <-time.After(patience):
			c.t.Fatalf("%s: message %s is missing", c.Address(), want)
		}
	}
}

// send sends a message for each amount on one link, and returns the outcomes.
func (x *selectorRig) send(target, to string, amounts ...int32) string {
	x.t.Helper()
	sender, err := x.session.NewSender(within(x.t), target, nil)
	if err != nil {
		x.t.Fatal(err)
	}
	defer sender.Close(within(x.t))
	var outcomes []string
	for _, amount := range amounts {
		outcomes = append(outcomes, x.outcome(x.post(sender, to, amount)))
	}
	return strings.Join(outcomes, " ")
}

func (x *selectorRig) post(sender *amqp.Sender, to string, amount int32) amqp.SendReceipt {
	x.t.Helper()
	m := &amqp.Message{
		Properties:            &amqp.MessageProperties{MessageID: fmt.Sprint(amount)},
		ApplicationProperties: map[string]any{"amount": amount}, Data: [][]byte{[]byte("{}")},
	}
	if to != "" {
		m.Properties.To = &to
	}
	receipt, err := sender.SendWithReceipt(within(x.t), m, nil)
	if err != nil {
		x.t.Fatal(err)
	}
	return receipt
}

func (x *selectorRig) outcome(receipt amqp.SendReceipt) string {
	x.t.Helper()
	state, err := receipt.Wait(within(x.t))
	if err != nil {
		x.t.Fatal(err)
	}
	kind, _, _ := strings.Cut(stateInWords(state), " ")
	return kind
}

// refusal returns the error with which the router refuses a receiver.
func (x *selectorRig) refusal(address string, o *amqp.ReceiverOptions) string {
	x.t.Helper()
	_, err := x.session.NewReceiver(within(x.t), address, o)
	var refused *amqp.Error
	if !errors.As(err, &refused) {
		x.t.Fatalf("attach to %q: got %v, want a refusal", address, err)
	}
	return string(refused.Condition) + ": " + refused.Description
}

func wantContainsAll(t *testing.T, what, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("%s lacks %q:\n%s", what, part, got)
		}
	}
}

func TestEveryKindOfReceiverGetsWhatItsSelectorMatches(t *testing.T) {
	x := startSelectorRig(t, "")
	const big = "amount > 1000"
	dynamic := selecting(big)
	dynamic.DynamicAddress = true
	filters := func(filters ...amqp.LinkFilter) *amqp.ReceiverOptions {
		return &amqp.ReceiverOptions{Credit: 100, Filters: filters}
	}
	for _, c := range []struct {
		address, to, key string
		options          *amqp.ReceiverOptions
	}{
		{"numeric", "numeric", selectorFilter, selecting(big)},
		{"symbolic", "symbolic", selectorFilter, filters(amqp.NewLinkFilter(selectorFilter, 0, big))},
		{"key", "key", "jms-selector", filters(amqp.NewLinkFilter("jms-selector", 0x0000468c00000004, big))},
		{"two", "two", "a", filters(amqp.NewLinkFilter("a", 0x0000468c00000004, "amount > 1000 OR amount = 5"), amqp.NewSelectorFilter("amount > 5"))},
		{"queue", "queue", selectorFilter, selecting(big, "queue")},
		{"eu/*", "eu/orders", selectorFilter, selecting(big, "fingerpost:pattern")},
		{"tapped", "tapped", selectorFilter, selecting(big, "fingerpost:tap")},
		{"topic:t", "topic:t", selectorFilter, selecting(big)},
		{"", "", selectorFilter, dynamic},
	} {
		r := x.consume(c.address, c.options)
		if c.to == "" {
			c.to = r.Address()
		}
		if echo, _ := r.LinkSourceFilterValue(c.key).(string); !strings.HasPrefix(echo, big) {
			t.Errorf("%s: the attach echoes %q", c.to, echo)
		}
		if c.to == "tapped" {
			x.consume(c.to, nil)
		}
		x.send("", c.to, 5, 1500, 1000, 2000)
		r.expect("1500", "2000")
	}
	wantContainsAll(t, "list", x.ctl(t, "list", "--pattern", "numeric"), "SELECTOR", big)
	wantContainsAll(t, "explain", x.ctl(t, "explain", "numeric", "--property", "amount:int=1500"), "selector: numeric --> link:", big)
}

// unselected returns the router's count of messages that no selector took.
func (x *selectorRig) unselected() int {
	x.t.Helper()
	var status struct{ Unselected int }
	if err := json.Unmarshal([]byte(x.ctl(x.t, "status", "-o", "json")), &status); err != nil {
		x.t.Fatal(err)
	}
	return status.Unselected
}

// The router would wait for a route for longer than the test for an outcome.
func TestAMessageThatNoSelectorTakesEndsAtOnce(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "router.yaml")
	if err := os.WriteFile(config, []byte("limits: {routeWait: 1h}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := startRouter(t, "router", `selector --> null ; selector="amount > 1000"
when --> null ; when="Property(\"amount\", \"1500\")"
alias --> route:work
mixed --> null ; selector="amount > 1000"
spare/* --> route:rest ; fallback
spare/route --> null ; selector="amount > 1000"
`, "--config", config)
	x := &selectorRig{r, t, dialGo(t, r.url())}
	const big = "amount > 1000"
	for _, address := range []string{"copies", "mixed", "both", "spare/copies"} {
		x.consume(address, selecting(big))
	}
	for _, address := range []string{"work", "both", "spare/work"} {
		x.consume(address, selecting(big, "queue"))
	}
	rest := x.consume("rest", nil)
	unselected := 0
	for address, outcome := range map[string]string{
		"copies": "accepted", "mixed": "accepted", "work": "released", "alias": "released", "both": "released",
		"selector": "rejected", "when": "rejected", "spare/copies": "accepted", "spare/work": "accepted", "spare/route": "accepted",
	} {
		for _, link := range [][2]string{{address, ""}, {"", address}, {address, address}} {
			if got, want := x.send(link[0], link[1], 5, 1500, 6), outcome+" accepted "+outcome; got != want {
				t.Errorf("target %q, to %q: got %s, want %s", link[0], link[1], got, want)
			}
			if strings.HasPrefix(address, "spare/") {
				rest.expect("5", "6")
			} else {
				unselected += 2
			}
		}
	}
	if got := x.unselected(); got != unselected {
		t.Errorf("%d messages count as unselected, want %d", got, unselected)
	}
}

func TestCompetingConsumersGetWhatTheirSelectorsMatch(t *testing.T) {
	x := startSelectorRig(t, "")
	paused := selecting("amount = 1", "queue")
	paused.Credit = -1
	one := x.consume("work", paused)
	two, three := x.consume("work", selecting("amount = 2", "queue")), x.consume("work", selecting("amount IN (3, 4)", "queue"))
	sender, err := x.session.NewSender(within(t), "work", nil)
	if err != nil {
		t.Fatal(err)
	}
	held := x.post(sender, "", 1)
	for range 150 { // They need more credit than a link begins with.
		if got := x.outcome(x.post(sender, "", 9)); got != "released" {
			t.Fatalf("a message that nobody selects is %s", got)
		}
	}
	for _, amount := range []int32{2, 3, 2, 4} {
		if got := x.outcome(x.post(sender, "", amount)); got != "accepted" {
			t.Fatalf("message %d is %s", amount, got)
		}
	}
	two.expect("2", "2")
	three.expect("3", "4")
	if err := one.IssueCredit(1); err != nil {
		t.Fatal(err)
	}
	if one.expect("1"); x.outcome(held) != "accepted" {
		t.Error("the message that waited for credit is not accepted")
	}
}

func TestSelectorsReadJMSHeaders(t *testing.T) {
	x := startSelectorRig(t, "")
	r := x.consume("q", selecting(`JMSPriority > 6 AND JMSDeliveryMode = 'PERSISTENT' AND JMSType LIKE 'order.%' AND JMSCorrelationID = 'c'
		AND JMSMessageID <> 'no' AND JMSTimestamp = 5000 AND JMSXGroupID = 'g' AND NOT JMSRedelivered`))
	sender, err := x.session.NewSender(within(t), "q", nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		id     string
		header amqp.MessageHeader
	}{
		{"low", amqp.MessageHeader{Durable: true, Priority: 4}}, {"transient", amqp.MessageHeader{Priority: 7}},
		{"again", amqp.MessageHeader{Durable: true, Priority: 7, DeliveryCount: 1}},
		{"no", amqp.MessageHeader{Durable: true, Priority: 7}}, {"yes", amqp.MessageHeader{Durable: true, Priority: 7}},
	} {
		p := &amqp.MessageProperties{MessageID: c.id, CorrelationID: "c", Subject: new("order.new"), GroupID: new("g"), CreationTime: new(time.UnixMilli(5000))}
		if err := sender.Send(within(t), &amqp.Message{Header: &c.header, Properties: p, Value: c.id}, nil); err != nil {
			t.Fatal(err)
		}
	}
	r.expect("yes")
}

func TestForeignClientsSelect(t *testing.T) {
	x := startSelectorRig(t, "")
	const selector = "amount BETWEEN 10 AND 20 AND JMSPriority = 4 AND colour IS NULL"
	var clients []*process
	for _, kind := range []string{proton, rhea} {
		clients = append(clients, client(t, kind, "recv", "--url", x.url(), "--address", "orders", "--selector", selector, "--count", "2"))
	}
	for _, p := range clients {
		if got := p.expect("attached").text("selector"); got != selector {
			t.Errorf("%s: the attach echoes %q", p.name, got)
		}
		p.expect("ready")
	}
	x.send("orders", "", 9, 10, 21, 20)
	for _, p := range clients {
		if got := p.expect("message").text("id") + " " + p.expect("message").text("id"); got != "10 20" {
			t.Errorf("%s got the messages %s", p.name, got)
		}
	}
}

func TestBadAndUnknownFilters(t *testing.T) {
	x := startSelectorRig(t, "")
	wantContainsAll(t, "the refusal", x.refusal("q", selecting("amount > > 1")), "amqp:invalid-field", selectorFilter, "column 10")
	number := &amqp.ReceiverOptions{Filters: []amqp.LinkFilter{amqp.NewLinkFilter(selectorFilter, 0, int32(7))}}
	wantContainsAll(t, "the refusal", x.refusal("q", number), "amqp:invalid-field", "a selector is a string")
	// Each must be a selector by itself.
	halves := &amqp.ReceiverOptions{Filters: []amqp.LinkFilter{amqp.NewLinkFilter("a", 0x0000468c00000004, "a = 1) OR (TRUE"), amqp.NewSelectorFilter("b = 1")}}
	wantContainsAll(t, "the refusal", x.refusal("q", halves), "amqp:invalid-field", `filter "a"`)
	if got := x.ctl(t, "list", "--pattern", "q"); !strings.Contains(got, "no routes") {
		t.Errorf("a refused receiver has a route:\n%s", got)
	}

	o := selecting(" ")
	o.Filters = append(o.Filters, amqp.NewLinkFilter("odd\nname", 0x77, "x"))
	r := x.consume("q", o)
	if blank, odd := r.LinkSourceFilterValue(selectorFilter), r.LinkSourceFilterValue("odd\nname"); blank != " " || odd != nil {
		t.Errorf("the attach echoes %q and %q", blank, odd)
	}
	x.send("q", "", 1)
	r.expect("1")
	eventually(t, "the filter is logged", func() bool { return strings.Contains(x.log.String(), `odd\nname (0x0000000000000077)`) })
	if n := strings.Count(x.log.String(), "unknown filter"); n != 1 {
		t.Errorf("%d log lines:\n%s", n, x.log.String())
	}
}

func TestRoutectlSelects(t *testing.T) {
	x := startSelectorRig(t, "")
	const selector = "amount > 1000 AND rate < 2.5 AND urgent AND code = '7'"
	matching := []string{"--property", "amount:int=1500", "--property", "rate:float=2", "--property", "urgent:bool=true", "--property", "code=7"}
	file := filepath.Join(t.TempDir(), "table.routes")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, where := range [][]string{{"--url", x.url()}, {"--file", file}} {
		run := func(args ...string) (string, int) {
			cmd := exec.CommandContext(within(t), routectlProgram, append(args, where...)...)
			out, _ := cmd.CombinedOutput()
			return string(out), cmd.ProcessState.ExitCode()
		}
		if out, status := run("add", "orders", "route:big", "--selector", selector); status != 0 {
			t.Fatal(out)
		}
		out, _ := run(append([]string{"explain", "orders"}, matching...)...)
		wantContainsAll(t, "explain", out, "selector: orders --> route:big: "+selector)
		out, _ = run(append(append([]string{"explain", "orders"}, matching...), "--property", "amount=1500")...)
		wantContainsAll(t, "explain of a string", out, "its selector does not hold: ")
	}
	recv := start(t, "recv", routectlProgram, "--url", x.url(), "recv", "big", "--selector", "amount < 2000")
	eventually(t, "recv is attached", func() bool { return strings.Contains(recv.log.String(), "attached to big") })
	x.tryCtl(t, append(append([]string{"send", "orders", "too much"}, matching...), "--property", "amount:int=2000")...)
	x.ctl(t, append([]string{"send", "orders", "wanted"}, matching...)...)
	if got := recv.line(); got != "wanted" {
		t.Errorf("recv printed %q", got)
	}
}

func TestTheLibrarySelects(t *testing.T) {
	x := startSelectorRig(t, "")
	m, err := messenger.New(messenger.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close(within(t))
	if _, err := m.Routes().Add("orders", x.url()+"/big", routetable.WithSelector("amount > 1000 AND JMSPriority = 4")); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Subscribe(within(t), x.url()+"/big", &messenger.SubscribeOptions{Selector: "amount <> 1500"}); err != nil {
		t.Fatal(err)
	}
	for _, amount := range []any{1000, "2000", 1500, 2000.5} {
		_, err := m.Put(within(t), &messenger.Message{Address: "orders", Properties: map[string]any{"amount": amount}})
		if declined := amount == 1000 || amount == "2000"; declined != errors.Is(err, messenger.ErrNoRoute) {
			t.Errorf("put of %#v: %v", amount, err)
		}
	}
	d, err := m.Get(within(t))
	if err != nil || d.Message.Properties["amount"] != 2000.5 {
		t.Fatalf("got %+v, %v", d, err)
	}
	d.Accept()
	_, err = m.Subscribe(within(t), x.url()+"/big", &messenger.SubscribeOptions{Selector: "amount >"})
	wantContainsAll(t, "the error", fmt.Sprint(err), "amqp:invalid-field")
}

func TestEventsAreSelected(t *testing.T) {
	x := startEventRig(t)
	rig := &selectorRig{x.router, t, x.session}
	x.route("T", "event-conn:a", "--selector", `amount > 1000 OR "data.size" > 6.5 AND "data.urgent" OR "data.size" = '8'`)
	x.route("T", "event-conn:b", "--selector", "JMSMessageID = 'wanted'")
	receiver := rig.consume("event:req/T", selecting(`amount < 10 OR "data.size" = 7`))
	x.send("event:req/T", "big", map[string]any{"amount": 1500})
	x.send("event:req/T", "text", map[string]any{"amount": "1500"})
	x.put("T", "six", `{"size":6,"urgent":true}`)
	x.put("T", "seven", `{"size":7,"urgent":true}`)
	x.put("T", "number", `{"size":8,"urgent":false}`)
	x.put("T", "string", `{"size":"8"}`)
	x.put("T", "wanted", "null")
	rig.send("event:req/T", "", 5)
	want := map[string]string{"big": "a", "seven": "a", "string": "a", "wanted": "b"}
	if got, _ := x.arrived(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	receiver.expect("seven", "5")

	replay := selecting("amount < 10")
	replay.Filters = append(replay.Filters, amqp.NewLinkFilter("from_time", 0, ""))
	wantContainsAll(t, "the refusal", rig.refusal("event:req/T", replay), "amqp:not-allowed", "without the selector")
}
