package app_test

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

type picture struct {
	Members []struct{ Name, Absence string }
	AMQP    []struct {
		Class, Address, Member string
		Messages               int
	}
	Unread []string
	Links  []struct{ Router string }
	Hops   []struct{ Hop, PeerName string }
	Routes []struct{ Pattern, Address, Name, Result string }
}

func (p picture) String() string {
	var parts []string
	for _, m := range p.Members {
		parts = append(parts, strings.TrimSpace("member "+m.Name+" "+m.Absence))
	}
	for _, l := range p.AMQP {
		if l.Messages > 0 { // A router at a hop attaches a link for replies, which is not drawn while unused.
			parts = append(parts, l.Class+" of "+l.Address+" at "+l.Member)
		}
	}
	for _, l := range p.Links {
		parts = append(parts, "link to "+l.Router)
	}
	for _, h := range p.Hops {
		parts = append(parts, "hop "+h.PeerName)
	}
	for _, r := range p.Routes {
		parts = append(parts, strings.TrimSpace(r.Pattern+" "+r.Name+" "+r.Result))
	}
	slices.Sort(parts)
	return strings.Join(parts, "; ")
}

func TestEachMemberDrawsTheWholeCluster(t *testing.T) {
	t.Parallel()
	members := openMembers(t, "a", "b", "c")
	a, b, c := members[0], members[1], members[2]
	broker := openRouter(t, "name: broker\n")
	broker.ctl("add", "*", "null")
	a.ctl("add", "old.*", "route:$1")
	a.ctl("add", "audit", "amqp://"+broker.at["amqp"])
	b.work("news", false)
	c.awaitOutput("link:b/", "list", "news")
	c.awaitOutput("audit", "list", "audit")
	c.must(c.sender("old.news")())
	c.must(c.sender("audit")())

	const want = "audit; hop broker; member a; member b; member c; old.* old.news route:news; " +
		"receiver of news at b; sender of audit at c; sender of old.news at c"
	for _, s := range members {
		s.await("it draws "+want, func() (string, bool) {
			got := decoded[picture](t, s.get("/api/v1/picture")).String()
			return got, got == want
		})
	}
	if own := a.get("/topology"); regexp.MustCompile(`"(members?|sent|peerName|result)":[\["]|old\.news`).MatchString(own) {
		t.Errorf("/topology, which may be open to anybody, has gained something: %s", own)
	}

	t.Log("A name's rate counts a message once, however many subscribers a member has.")
	for range 3 {
		_, err := b.session().NewReceiver(t.Context(), "feed", &amqp.ReceiverOptions{Credit: 10_000, RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr()})
		b.must(err)
	}
	a.ctl("add", "in", "route:feed")
	c.awaitOutput("route:feed all operator copy", "list", "in")
	send := c.sender("in")
	a.await("in and feed have the same rate", func() (string, bool) {
		send()
		names := decoded[[]struct{ Rate float64 }](t, a.get("/api/v1/names?search=in"))
		names = append(names, decoded[[]struct{ Rate float64 }](t, a.get("/api/v1/names?search=feed"))...)
		return fmt.Sprint(names), len(names) == 2 && names[0].Rate > 3 && names[1].Rate > 0.7*names[0].Rate && names[1].Rate < 1.4*names[0].Rate
	})

	t.Log("A member that was shut down is named.")
	c.app.Stop()
	a.await("c was shut down", func() (string, bool) {
		got := decoded[picture](t, a.get("/api/v1/picture")).String()
		return got, strings.Contains(got, "member c shut-down") && !strings.Contains(got, "at c")
	})
}

func TestThePictureOfANameHasItsLinksAmongManyBusierOnes(t *testing.T) {
	t.Parallel()
	members := openMembers(t, "a", "b")
	b := members[1]
	b.ctl("add", "busy.*", "null")
	b.ctl("add", "pay", "route:pay-v1")
	b.ctl("add", "lost", "route:nobody")
	session := b.session()
	for i := range 510 {
		sender, err := session.NewSender(t.Context(), fmt.Sprint("busy.", i), nil)
		b.must(err)
		for range 2 {
			b.must(sender.Send(t.Context(), amqp.NewMessage(nil), nil))
		}
	}
	b.work("pay-v1", false)
	b.must(b.sender("pay")())
	b.sender("topic:unheard")
	for _, s := range members {
		for _, query := range []string{"name=pay", "pattern=pay", "name=pay-v1"} {
			s.await(query+" has the sender and the worker", func() (string, bool) {
				got := decoded[picture](t, s.get("/api/v1/picture?"+query)).String()
				return got, strings.Contains(got, "receiver of pay-v1 at b") && strings.Contains(got, "sender of pay at b")
			})
		}
		for query, want := range map[string]string{"": "route:nobody", "name=topic:unheard": "route:nobody route:topic:unheard"} {
			s.await("only these have no receiver: "+want, func() (string, bool) {
				got := strings.Join(decoded[picture](t, s.get("/api/v1/picture?"+query)).Unread, " ")
				return got, got == want
			})
		}
	}
}

func TestRoutectlHasOneWordForAHopThatIsDownOrFailing(t *testing.T) {
	t.Parallel()
	s := openRouter(t, "limits: {deliveryTimeout: 200ms}\n")
	good := openRouter(t, "")
	good.ctl("add", "*", "null")
	bad := openRouter(t, "")
	bad.ctl("split", "*", "null=3", "route:refusing=1")
	bad.work("refusing", true)
	s.ctl("split", "pay", "amqp://"+good.at["amqp"]+"=1", "amqp://"+bad.at["amqp"]+"=1")
	send := s.sender("pay")
	for range 300 {
		send()
	}
	s.awaitOutput(bad.at["amqp"]+" (failing)", "status")
	s.awaitOutput(bad.at["amqp"]+" failing", "hops")
	s.awaitOutput(good.at["amqp"]+" connected", "hops")
	s.awaitOutput(`"state": "outlier"`, "status", "-o", "json")

	dead, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	defer dead.Close()
	go func() {
		for conn, err := dead.Accept(); err == nil; conn, err = dead.Accept() {
			conn.Close()
		}
	}()
	address := dead.Addr().String()
	s.ctl("add", "gone", "amqp://"+address)
	s.sender("gone")()
	s.awaitOutput(address+" (down)", "status")
	s.awaitOutput(address+" down", "hops")
	s.awaitOutput(address+": no connection", "list", "gone")
	if text := s.ctl("status") + s.ctl("hops") + s.ctl("list", "gone") + s.ctl("explain", "gone"); regexp.MustCompile(`\b(away|unreachable|outlier)\b`).MatchString(text) {
		t.Errorf("a state has a second word:\n%s", text)
	}
}

func TestANameWhoseReceiverHasLeftIsOneProblem(t *testing.T) {
	t.Parallel()
	s := openRouter(t, "limits: {deliveryTimeout: 100ms, routeWait: 100ms}\n")
	s.ctl("add", "orders/eu", "route:worker")
	send := s.sender("orders/eu")
	send()
	s.awaitOutput("orders/eu (unrouted): its routes lead to no receiver", "status")
	s.awaitOutput("orders/eu no receiver", "unrouted")
	s.awaitOutput(`"reason": "not wired"`, "unrouted", "-o", "json")
	s.await("only the route is a problem", func() (string, bool) {
		send()
		status := s.ctl("status")
		return status, strings.Contains(status, "route orders/eu --> route:worker (down)") && !strings.Contains(status, "(unrouted)")
	})
	s.awaitOutput("these begin with orders/: orders/eu", "list", "orders/*")
}
