package linkroute_test

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

func openWithPrefixes(queue, topic string) *wire.Open {
	return &wire.Open{ContainerID: "b", ChannelMax: 9, Properties: wire.Map{{Key: wire.Symbol("queue-prefix"), Value: queue}, {Key: wire.Symbol("topic-prefix"), Value: topic}}}
}

var classic, artemis = openWithPrefixes("queue://", "topic://"), &wire.Open{ContainerID: "b", ChannelMax: 9}

func (w *world) atHomeWith(open *wire.Open) (client, old *peer) {
	w.add("MAIN", w.old.url, asLink)
	client = w.dial(w.home)
	old = w.old.accept(open)
	return client.begin(), old
}

func TestEachBrokerIsToldALinksKindInItsOwnWay(t *testing.T) {
	type routes [][2]string
	for name, c := range map[string]struct {
		home, broker           *wire.Open
		routes                 routes
		column                 string
		address, capability    string
		wantAddress, wantsKind string
	}{
		"a prefix becomes a capability":    {classic, artemis, routes{{"orders", ""}}, "", "queue://orders", "", "orders", "queue"},
		"a capture has no prefix":          {classic, artemis, routes{{"*", "/x.$1"}}, "", "topic://news", "topic", "x.news", "topic"},
		"a spelled prefix comes first":     {classic, artemis, routes{{"*", "/any"}, {"orders", "/named"}, {"queue://*", "/$1.spelled"}}, "", "queue://orders", "", "orders.spelled", "queue"},
		"another kind's pattern is passed": {classic, artemis, routes{{"queue://*", "/spelled"}, {"*", "/any"}}, "", "topic://news", "", "any", "topic"},
		"a capability becomes a prefix":    {artemis, classic, routes{{"news", ""}}, "", "news", "topic", "topic://news", "topic"},
		"one prefix becomes another":       {classic, openWithPrefixes("q/", "t/"), routes{{"news", ""}}, "", "topic://news", "", "t/news", "topic"},
		"the route has a prefix":           {classic, classic, routes{{"orders", "/topic://all"}}, "", "queue://orders", "queue", "topic://all", "queue"},
		"the route's capability":           {artemis, classic, routes{{"news", ""}}, "topic", "news", "", "topic://news", "topic"},
		"the client's capability wins":     {artemis, artemis, routes{{"news", ""}}, "queue", "news", "topic", "news", "topic"},
		"an unknown kind":                  {classic, classic, routes{{"orders", ""}}, "", "orders", "", "orders", ""},
		"a prefix that was not told":       {artemis, artemis, routes{{"**", ""}}, "", "queue://orders", "", "queue://orders", ""},
	} {
		for _, a := range []*wire.Attach{sender("l", c.address), receiver("l", c.address)} {
			t.Run(name, func(t *testing.T) {
				scene(t, func(w *world) {
					client, _ := w.atHomeWith(c.home)
					for _, r := range c.routes {
						if c.column == "" {
							w.add(r[0], w.new.url+r[1], asLink)
						} else {
							w.add(r[0], w.new.url+r[1], asLink, routetable.WithCapabilities(c.column))
						}
					}
					if c.capability != "" {
						a.Source.Capabilities, a.Target.Capabilities = []wire.Symbol{wire.Symbol(c.capability)}, []wire.Symbol{wire.Symbol(c.capability)}
					}
					near := client.attach(0, a)
					w.wantEqual("the terminus at the broker", terminusOf(w.new.accept(c.broker).accept(0).asked, a.Role), [2]string{c.wantAddress, c.wantsKind})
					w.wantEqual("the client's address", terminusOf(near.attached().asked, a.Role)[0], c.address)
				})
			})
		}
	}
}

// terminusOf returns the address and the capabilities of the node that a client of a role asks for.
func terminusOf(a *wire.Attach, role wire.Role) (x [2]string) {
	address, capabilities := a.Source.Address, a.Source.Capabilities
	if role == wire.RoleSender {
		address, capabilities = a.Target.Address, a.Target.Capabilities
	}
	for _, c := range capabilities {
		x[1] += string(c)
	}
	return [2]string{address, x[1]}
}

func TestAChangeOfTheHomeMakesNoSecondQueue(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHomeWith(classic)
		_, farNamed := passed(client, old, 0, sender("s", "queue://orders"))
		w.wantEqual("the terminus at the home", terminusOf(farNamed.asked, wire.RoleSender), [2]string{"queue://orders", ""})
		anonymous, farAnonymous := passed(client, old, 1, sender("any", ""))
		passCredit(farAnonymous, anonymous, 10)
		id := anonymous.transfer(wire.Transfer{}, message("queue://orders", "at home"))
		old.settle(farAnonymous.awaitMessage("at home").DeliveryID, accepted)
		client.outcome(id)

		w.set("MAIN", w.new.url, asLink)
		next, termini := w.new.accept(artemis), map[[2]string]bool{}
		for handle := range uint32(2) {
			far := next.accept(handle)
			far.grant(10)
			termini[terminusOf(far.asked, wire.RoleSender)] = true
		}
		w.wantEqual("the termini at the new home", termini, map[[2]string]bool{{"orders", "queue"}: true, {}: true})
		expect[*wire.Detach](old)

		for handle, kind := range []string{"queue", "topic"} {
			anonymous.transfer(wire.Transfer{}, message(kind+"://orders", kind))
			far := next.accept(uint32(2 + handle))
			w.wantEqual("the terminus for the message", terminusOf(far.asked, wire.RoleSender), [2]string{"orders", kind})
			far.grant(1)
			far.awaitMessage(kind)
		}
	})
}

func TestAHomesNoteKeepsThePrefixesOfARetiredBroker(t *testing.T) {
	const recorded = "ours; prefixes queue:// topic://; retired amqp://classic"
	for _, c := range []struct {
		note, address string
		want          [2]string
	}{
		{recorded, "queue://orders", [2]string{"orders", "queue"}},
		{recorded, "topic://news", [2]string{"news", "topic"}},
		{recorded, "orders", [2]string{"orders", ""}},
		{"retired amqp://artemis", "queue://orders", [2]string{"queue://orders", ""}},
	} {
		scene(t, func(w *world) {
			w.add("MAIN", w.old.url, asLink, routetable.WithNote(c.note))
			client := w.dial(w.home)
			home := w.old.accept(artemis)
			near, far := passed(client.begin(), home, 0, receiver("r", c.address))
			w.wantEqual("the terminus at the home", terminusOf(far.asked, wire.RoleReceiver), c.want)
			w.wantEqual("the client's address", terminusOf(near.asked, wire.RoleReceiver)[0], c.address)
		})
	}
}

func TestAMessageRouteClaimsANameWithoutItsPrefix(t *testing.T) {
	scene(t, func(w *world) {
		client, _ := w.atHomeWith(classic)
		w.add("audit", w.new.url+"/audit")
		near := client.attach(0, sender("s", "queue://audit")).attached()
		expect[*wire.Flow](client)
		id := near.transfer(wire.Transfer{}, message("queue://audit", "routed"))
		hop := w.new.accept().accept(0)
		hop.grant(1)
		hop.settle(hop.awaitMessage("routed").DeliveryID, accepted)
		w.wantEqual("the outcome", client.outcome(id).Kind, wire.Accepted)
	})
}

func TestAnAnonymousJMSMessageGivesItsLinkAKind(t *testing.T) {
	for want, destination := range map[string]int8{"queue": 0, "topic": 1} {
		scene(t, func(w *world) {
			client, old := w.atHome()
			w.add("orders", w.new.url, asSenders)
			near, farAnonymous := passed(client, old, 0, sender("any", ""))
			passCredit(farAnonymous, near, 10)
			m := wire.Message{MessageAnnotations: wire.Map{{Key: wire.Symbol("x-opt-jms-dest"), Value: destination}}, Properties: &wire.Properties{To: "orders"}, Data: [][]byte{{1}}}
			near.transfer(wire.Transfer{}, must(m.Append(nil)))
			far := w.new.accept().accept(0)
			w.wantEqual("the terminus", terminusOf(far.asked, wire.RoleSender), [2]string{"orders", want})
			far.grant(1)
			far.receive()
		})
	}
}
