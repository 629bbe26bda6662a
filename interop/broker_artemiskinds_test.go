//go:build heavy

package interop

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

// wantKinds checks the routing types of an address.
func (b *artemis) wantKinds(t *testing.T, address string, want ...string) {
	t.Helper()
	if got := artemisAttribute[[]string](t, b.queue(t, address), "address."+address, "routingTypes"); !slices.Equal(got, want) {
		t.Errorf("the address %s is %v, want %v", address, got, want)
	}
}

// bareRouter runs a router that leads every address to the broker.
func (b *artemis) bareRouter(t *testing.T) *router {
	return b.router(t, "to/*", b.url("$1"), "*", "amqp://"+b.addr+" ; fallback")
}

// messageTo returns a message with an address and an id.
func messageTo(address, id string) *amqp.Message {
	m := messageWithID(id)
	m.Properties.To = &address
	return m
}

func artemisQueueComesBack(t *testing.T, b *artemis) {
	const address = "way.deleted"
	sender := senderTo(t, b.bareRouter(t), "")
	wantOutcome(t, sender, messageTo(address, "before"), "accepted")
	b.operate(t, "deleteAddress", address, true)
	wantOutcome(t, sender, messageTo(address, "after"), "accepted")
	b.wantKinds(t, address, "ANYCAST")
	b.wantHeld(t, address, "after")
}

func TestThousandsOfAddressesAtArtemisKeepTheirOrder(t *testing.T) {
	needsACore(t)
	const addresses, rounds = 5000, 3
	b := startArtemis(t)
	var messages []*amqp.Message
	for i := range addresses * rounds {
		if i%10 == 0 {
			messages = append(messages, messageTo("many.steady", fmt.Sprint(i/10)))
		}
		messages = append(messages, messageTo(fmt.Sprint("many.", i%addresses), fmt.Sprint(i/addresses)))
	}
	wantAllOutcomes(t, "anonymous", inWords(sendAll(t, senderTo(t, b.bareRouter(t), ""), messages...)()), "accepted")
	for i := 0; i < addresses; i += addresses / 10 {
		b.wantHeld(t, fmt.Sprint("many.", i), "0", "1", "2")
	}
	var steady []string
	for i := range addresses * rounds / 10 {
		steady = append(steady, fmt.Sprint(i))
	}
	b.wantHeld(t, "many.steady", steady...)
}

// A worker takes a job from a queue, and publishes that same message at the broker.
func artemisJobCanBeForwarded(t *testing.T, b *artemis) {
	subscriber := b.consumer(t, "topic", "way.results")
	wantOutcome(t, senderTo(t, b.bareRouter(t), "way.work"), messageTo("way.work", "job"), "accepted")
	job := acceptNext(t, b.consumer(t, "queue", "way.work"))
	anonymous, err := b.session(t).NewSender(within(t), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	job.Properties.To = new("way.results")
	wantOutcome(t, anonymous, job, "accepted")
	acceptNext(t, subscriber)
	b.wantKinds(t, "way.results", "MULTICAST")
}

func artemisStoresFromJMS(t *testing.T, b *artemis) {
	r := b.bareRouter(t)
	for _, client := range []string{"plain", "anonymous-pool"} {
		named, bare := "jms."+client, "way.jms."+client
		sender := startJMSGuide(t, jmsGuideURL(t, r), client, "to/"+named, bare)
		for _, queue := range []string{named, bare} {
			sender.wantLine("returned")
			if n := b.queue(t, queue).length(t); n != 1 {
				t.Errorf("the queue %s holds %d messages, want 1", queue, n)
			}
		}
	}
}

func artemisStoresDeadLetters(t *testing.T, b *artemis) {
	for name, address := range map[string]string{"letters.named": b.url("letters.named"), "letters.bare": "amqp://" + b.addr} {
		r := b.router(t, name, address)
		r.ctl(t, "add", "JOBS", b.url("missing.queue"), "--timeout", "1s", "--dead-letter", name)
		m := messageWithID("failed")
		m.Properties.To = new("JOBS")
		m.Annotations = amqp.Annotations{"x-opt-jms-dest": int8(1)}
		wantOutcome(t, senderTo(t, r, "JOBS"), m, "accepted")
		b.wantHeld(t, name, "failed")
	}
}

func artemisSourceReadsATopic(t *testing.T, b *artemis) {
	subscriber := b.consumer(t, "topic", "news")
	r := b.router(t, "IN", b.url("news"))
	receiver := attachReceiver(t, dialGo(t, r.url()), "OUT")
	wantOutcome(t, senderTo(t, r, "IN"), messageWithID("before"), "accepted")
	r.ctl(t, "source", "add", "in", b.url("news"), "--to", "OUT")
	r.awaitSource(t, "running", "")
	wantOutcome(t, senderTo(t, r, "IN"), messageWithID("after"), "accepted")
	if id := gotOf(acceptNext(t, receiver)).id; id != "after" {
		t.Errorf("the source got %s first", id)
	}
	acceptAll(t, subscriber, 2)
	b.wantKinds(t, "news", "MULTICAST")
}

func artemisKeepsUntakenJobs(t *testing.T, b *artemis) {
	b.put(t, "untaken", regionalJobs()...)
	leaveUntakenJobs(t, b.router(t), b.url("untaken"))
	b.wantHeld(t, "untaken", "1", "3")
}

// regionalJobs returns four jobs, of which the even ones are for the region eu.
func regionalJobs() []*amqp.Message {
	jobs := numberedMessages(4)
	for i, m := range jobs {
		m.ApplicationProperties = map[string]any{"region": []string{"eu", "us"}[i%2]}
	}
	return jobs
}

// leaveUntakenJobs pulls regionalJobs twice, and stops r. First only a subscriber of the region eu is
// attached. Then the jobs go to a second router, which has a dead letter and no route for them.
func leaveUntakenJobs(t *testing.T, r *router, queueURL string) {
	options := &amqp.ReceiverOptions{Credit: 10, Filters: []amqp.LinkFilter{amqp.NewSelectorFilter("region = 'eu'")}}
	receiver, err := dialGo(t, r.url()).NewReceiver(within(t), "JOBS", options)
	if err != nil {
		t.Fatal(err)
	}
	r.ctl(t, "source", "add", "in", queueURL, "--to", "JOBS")
	acceptAll(t, receiver, 2)
	r.awaitSource(t, "waiting", "whose selector")
	eventually(t, "two jobs have left the queue", func() bool { return r.source(t).Accepted == 2 })

	second := startConfigured(t, t.TempDir(), "deadLetter: DEAD\nlimits: {routeWait: 100ms}")
	second.ctl(t, "add", "DEAD", "null")
	r.ctl(t, "add", "JOBS", second.url())
	r.awaitSource(t, "waiting", "a receiver of \"JOBS\" at")
	r.stop()
}

func TestHopsNamesTheQueueThatGrowsBesideAWildcardSubscriber(t *testing.T) {
	t.Parallel()
	b := startArtemis(t)
	subscriber := b.consumer(t, "topic", "sensors.#")
	r := b.router(t, "READINGS", b.url("sensors.hall"))
	r.ctl(t, "send", "READINGS", "21")
	if n := b.queue(t, "sensors.hall").length(t); n != 1 {
		t.Errorf("the queue has %d messages", n)
	}
	r.ctl(t, "add", "CURED", b.url("sensors.roof"), "--capabilities", "topic")
	r.ctl(t, "send", "CURED", "7")
	acceptNext(t, subscriber)
	b.wantKinds(t, "sensors.roof", "MULTICAST")
	if out := r.ctl(t, "hops"); !strings.Contains(out, "no route names their kind: sensors.hall\n") {
		t.Errorf("hops says:\n%s", out)
	}
	eventually(t, "the log names the address", func() bool { return strings.Contains(r.log.String(), "address=sensors.hall") })
}
