//go:build heavy

package interop

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/messenger"
)

// The router only creates an address at Artemis, and never chooses among the readers of one that exists. So each
// kind of sender sends to each kind of address by each form of route, and directly, and the results must agree.

// artemisAddress is a kind of address.
type artemisAddress struct {
	name    string
	kinds   []string // the capabilities of the senders that create it
	readers []string // the capabilities of its receivers

	hasOwnSubscription bool // a multicast queue has the address's name
	isQualified        bool // senders name its queue, as ADDRESS::QUEUE
	isTemporary        bool
}

var artemisAddresses = []artemisAddress{
	{name: "new"},
	{name: "queue", kinds: []string{"queue"}, readers: []string{"queue"}},
	{name: "topic", kinds: []string{"topic"}, readers: []string{"topic", "topic"}},
	{name: "unread-topic", kinds: []string{"topic"}},
	{name: "topic-with-own-queue", kinds: []string{"topic"}, readers: []string{"topic"}, hasOwnSubscription: true},
	{name: "both", kinds: []string{"topic", "queue"}, readers: []string{"queue", "topic"}},
	{name: "qualified", kinds: []string{"topic", "queue"}, readers: []string{"queue", "topic"}, isQualified: true},
	{name: "temporary", isTemporary: true},
}

// artemisSender is a kind of sender. The JMS ones attach and annotate as Qpid JMS does.
type artemisSender struct {
	name        string
	isAnonymous bool
	hasTo       bool
	capability  string
	annotations amqp.Annotations
	means       string // the kind that it names for its address
}

func jmsDestination(kind int8) amqp.Annotations { return amqp.Annotations{"x-opt-jms-dest": kind} }

var artemisSenders = []artemisSender{
	{name: "plain"},
	{name: "plain-with-to", hasTo: true},
	{name: "anonymous", isAnonymous: true, hasTo: true},
	{name: "queue-link", capability: "queue", means: "queue"},
	{name: "topic-link", capability: "topic", means: "topic"},
	{name: "jms-queue", hasTo: true, capability: "queue", annotations: jmsDestination(0), means: "queue"},
	{name: "jms-topic", hasTo: true, capability: "topic", annotations: jmsDestination(1), means: "topic"},
	{name: "anonymous-jms-queue", isAnonymous: true, hasTo: true, annotations: jmsDestination(0), means: "queue"},
	{name: "anonymous-jms-topic", isAnonymous: true, hasTo: true, annotations: jmsDestination(1), means: "topic"},
	{name: "anonymous-multicast", isAnonymous: true, hasTo: true, annotations: amqp.Annotations{"x-opt-routing-type": int8(0)}, means: "topic"},
	// A bridge sends on what it has received from a JMS destination.
	{name: "bridge-from-a-queue", hasTo: true, annotations: jmsDestination(0)},
	{name: "bridge-from-a-topic", hasTo: true, annotations: jmsDestination(1)},
}

// send sends two messages, since the first may be the one that creates the address.
func (s artemisSender) send(t *testing.T, session *amqp.Session, address string) (accepted int) {
	target := address
	if s.isAnonymous {
		target = ""
	}
	sender, err := session.NewSender(within(t), target, &amqp.SenderOptions{TargetCapabilities: strings.Fields(s.capability)})
	if _, isRefused := errors.AsType[*amqp.Error](err); isRefused {
		return 0
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sender.Close(within(t)) })
	messages := numberedMessages(2)
	for _, m := range messages {
		m.Annotations = s.annotations
		if s.hasTo {
			m.Properties.To = &address
		}
	}
	for _, outcome := range inWords(sendAll(t, sender, messages...)()) {
		if outcome == "accepted" {
			accepted++
		}
	}
	return accepted
}

// put is send for a Messenger.
func (s artemisSender) put(c goClient, address string) (accepted int) {
	annotations := map[string]any{}
	for key, value := range s.annotations {
		annotations[key.(string)] = value
	}
	for i := range 2 {
		o, _ := c.put(messenger.Message{Address: address, MessageID: fmt.Sprint(i), Annotations: annotations}).Wait(c.ctx)
		if o.State == messenger.Accepted {
			accepted++
		}
	}
	return accepted
}

// artemisScene makes addresses at a broker, and sees what becomes of their messages.
type artemisScene struct {
	*artemis
	direct     *amqp.Session
	management *artemisQueue
	addresses  int
}

// open makes an address, and attaches its readers.
func (s *artemisScene) open(t *testing.T, a artemisAddress) (address string, readers []*amqp.Receiver) {
	s.addresses++
	address = fmt.Sprint("crossed.", s.addresses)
	attach := func(source string, options amqp.ReceiverOptions) {
		options.Credit = 10
		reader, err := s.direct.NewReceiver(within(t), source, &options)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { reader.Close(within(t)) })
		readers = append(readers, reader)
	}
	for _, kind := range a.kinds {
		creator, err := s.direct.NewSender(within(t), address, &amqp.SenderOptions{TargetCapabilities: []string{kind}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { creator.Close(within(t)) })
	}
	for _, kind := range a.readers {
		attach(address, amqp.ReceiverOptions{SourceCapabilities: []string{kind}})
	}
	if a.hasOwnSubscription {
		s.makeQueue(t, address, address, "routing-type", "MULTICAST")
		attach(address+"::"+address, amqp.ReceiverOptions{})
	}
	if a.isTemporary {
		attach("", amqp.ReceiverOptions{DynamicAddress: true})
		address = readers[0].Address()
	}
	return address, readers
}

// try makes an address of a kind, calls send with it, and describes the result.
func (s *artemisScene) try(t *testing.T, a artemisAddress, send func(address string) (accepted int)) string {
	address, readers := s.open(t, a)
	name := address
	if a.isQualified {
		name += "::" + address
	}
	accepted := send(name)
	held := 0
	var kinds []string
	if len(readers) > 0 {
		held = s.management.counter(t, "address."+address, "messageCount")
		kinds = artemisAttribute[[]string](t, s.management, "address."+address, "routingTypes")
		slices.Sort(kinds)
	} else if slices.Contains(artemisAttribute[[]string](t, s.management, "broker", "queueNames"), address) {
		// Without a queue the address is a topic, which Artemis may delete at any time since nobody reads it.
		held = s.management.counter(t, "queue."+address, "messageCount")
	}

	const last = "last" // It reaches every reader.
	marker := attachSender(t, s.direct, address)
	wantOutcome(t, marker, messageWithID(last), "accepted")
	marker.Close(within(t))
	got := make([][]string, len(readers))
	for i, reader := range readers {
		for id := gotOf(acceptNext(t, reader)).id; id != last; id = gotOf(acceptNext(t, reader)).id {
			got[i] = append(got[i], id)
		}
	}
	return fmt.Sprintf("%d accepted; the address is %v, its queues hold %d, and its readers get %v", accepted, kinds, held, got)
}

// expect returns the result of a direct sender. namesKind says whether the kind that it names counts at an
// existing address, and namesNewKind at a new one. Where none counts, a new address is to become a queue.
func (s *artemisScene) expect(t *testing.T, a artemisAddress, sender artemisSender, namesKind, namesNewKind bool) string {
	switch isNew := a.name == "new"; {
	case isNew && (!namesNewKind || sender.means == ""):
		sender = artemisSender{capability: "queue"}
	case !isNew && (!namesKind || sender.means == ""):
		sender.capability = ""
		sender.annotations = nil
	}
	return s.try(t, a, func(address string) int { return sender.send(t, s.direct, address) })
}

func TestArtemisGetsWhatADirectSenderGivesIt(t *testing.T) {
	needsACore(t)
	b := startArtemis(t)
	s := &artemisScene{artemis: b, direct: b.session(t), management: b.queue(t, "")}
	routes := []string{"captured/*", b.url("$1"), "*", "amqp://" + b.addr + " ; fallback"}
	r := b.router(t, routes...)
	viaRouter := dialGo(t, r.url())
	client := newGoClient(t, brokers.User, rows(routes...))

	for _, a := range artemisAddresses {
		for _, sender := range artemisSenders {
			t.Run(a.name+"/"+sender.name, func(t *testing.T) {
				check := func(form, want string, send func(address string) int) {
					if got := s.try(t, a, send); got != want {
						t.Errorf("by %s:\n got %s\nwant %s", form, got, want)
					}
				}
				// Only on a route without a name does the sender name the address, and so its kind.
				check("a bare host", s.expect(t, a, sender, true, true), func(address string) int {
					return sender.send(t, viaRouter, address)
				})
				check("a capture", s.expect(t, a, sender, false, !sender.isAnonymous), func(address string) int {
					return sender.send(t, viaRouter, "captured/"+address)
				})
				asPlainSender := s.expect(t, a, sender, false, false)
				check("a name", asPlainSender, func(address string) int {
					name := fmt.Sprint("named", s.addresses)
					r.ctl(t, "add", name, b.url(address))
					return sender.send(t, viaRouter, name)
				})
				if sender.isAnonymous {
					check("a Messenger's bare host", asPlainSender, func(address string) int { return sender.put(client, address) })
					check("a Messenger's capture", asPlainSender, func(address string) int { return sender.put(client, "captured/"+address) })
				}
			})
		}
	}
}
