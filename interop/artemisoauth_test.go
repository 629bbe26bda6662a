//go:build heavy

package interop

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/testutil/issuer"
)

// Artemis chooses a delayed message's subscriptions when it is sent. So the message arrives only if the subscription
// has survived every renewal until its delivery. Without shared subscriptions that needs keepConnections.
func TestArtemisSubscriptionSurvivesRenewals(t *testing.T) {
	const life, count = 6 * time.Second, 50
	b, tokens := startArtemis(t, func(a *brokers.Artemis) { a.AdmitsAll = true }), issuer.New(t)
	tokens.SetClient("router", issuer.Client{Secret: rabbitPassword, Audience: "artemis", Lifetime: life})
	unshared := layCable(t, b.addr)
	unshared.editFrames(func(frame []byte) { copy(frame, bytes.ReplaceAll(frame, []byte("SHARED-SUBS"), []byte("HIDDEN-SUBS"))) })

	for i, way := range []string{"link route", "source", "link route, undeclared", "source, undeclared", "link route, unshared", "source, unshared"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			dial, keeps := b.addr, strings.HasSuffix(way, "unshared")
			if keeps {
				dial = unshared.addr
			}
			hop := fmt.Sprintf(`{url: "amqp://%s", dial: "amqp://%s", oauth: {tokenURL: %q, clientID: router, clientSecretFile: password, keepConnections: %v}}`,
				b.addr, dial, tokens.URL+issuer.TokenPath, keeps)
			topic, r := fmt.Sprint("news", i), startBrokerRouter(t, rows("OTHER", "null"), hop)
			var declared []string
			if !strings.HasSuffix(way, "undeclared") {
				declared = []string{"topic"}
			}
			if strings.HasPrefix(way, "link") {
				r.ctl(t, "add", "OUT", b.url(topic), "--mode", "link")
			} else {
				r.ctl(t, "source", "add", "in", b.url(topic), "--to", "OUT", "--capabilities", strings.Join(declared, ","))
				declared = nil
			}
			receiver, err := dialGo(t, r.url()).NewReceiver(within(t), "OUT", &amqp.ReceiverOptions{Credit: 10, SourceCapabilities: declared})
			if err != nil {
				t.Fatal(err)
			}
			management := b.queue(t, topic)
			publisher := attachSender(t, b.session(t), topic)
			eventually(t, "the router has subscribed", func() bool { return management.subscriptions(t) == 1 })

			var want, got []string
			for n := range count {
				m := messageWithID(fmt.Sprint(n))
				m.Annotations = amqp.Annotations{"x-opt-delivery-delay": (2 * life).Milliseconds()}
				wantOutcome(t, publisher, m, "accepted")
				want = append(want, fmt.Sprint(n))
			}
			for range count {
				got = append(got, gotOf(acceptNext(t, receiver)).id)
			}
			if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
				t.Errorf("got the messages %v", got)
			}
			if log := r.log.String(); strings.Contains(log, "WARN") {
				t.Errorf("the router has warned:\n%s", log)
			}
			r.kill()
			eventually(t, "the subscription ends with the router", func() bool { return management.subscriptions(t) == 0 })
		})
	}
}
