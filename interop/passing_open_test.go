//go:build heavy

package interop

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	ouramqp "github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/issuer"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

func TestConnectingToArtemisAsAHome(t *testing.T) {
	t.Parallel()
	b := startArtemis(t, func(a *brokers.Artemis) { a.IdleLimit = 4 * time.Second })
	wantSameSilence(t, b.addr, startHomeRouter(t, b.addr).front, "")
}

func TestConnectingToRabbitMQAsAHome(t *testing.T) {
	t.Parallel()
	tokens := issuer.New(t)
	b := startRabbit(t, func(r *brokers.Rabbit) {
		r.TokenKey, r.TokenKeyID = tokens.PublicKey()
		r.Heartbeat = 2
	})
	front, control, dir := ports.Reserve(t), ports.Reserve(t), t.TempDir()
	writeTexts(t, dir, map[string]string{"router.yaml": fmt.Sprintf(`
listeners: [{url: "amqp://%s", home: MAIN}, {url: "amqp://%s"}]
hops:
  - {url: "amqp://blue", dial: "amqp://%s", login: client}
  - {url: "amqp://green", dial: "amqp://%[3]s", login: client, virtualHost: "vhost:t1"}
  - {url: "amqp://forced", dial: "amqp://%[3]s", login: client, virtualHost: "vhost:t1", forceVirtualHost: true}`, front, control, b.addr)})
	r := startRouterIn(t, dir, control)
	r.ctl(t, "add", "MAIN", "amqp://blue", "--mode", "link")

	t.Run("a silent client", func(t *testing.T) { wantSameSilence(t, b.addr, front, "vhost:/") })
	t.Run("an unknown virtual host", func(t *testing.T) { wantSameSilence(t, b.addr, front, "vhost:missing") })
	t.Run("a token without a name moves to a forced virtual host", func(t *testing.T) {
		blue := b.queue(t, "classic")
		green := &rabbitQueue{rabbit: b, vhost: "t1", name: blue.name}
		green.declare(t, map[string]any{})
		token := tokens.Token("client", "rabbitmq", time.Hour, rabbitScopes...)
		conn, err := amqp.Dial(within(t), "amqp://"+front, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("", token), HostName: "vhost:/"})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		session, err := conn.NewSession(within(t), nil)
		if err != nil {
			t.Fatal(err)
		}
		sender := attachSender(t, session, blue.address())
		for _, step := range []struct {
			hop, virtualHost string
			queue            *rabbitQueue
		}{{"amqp://green", "vhost:/", blue}, {"amqp://forced", "vhost:t1", green}} {
			said := r.ctl(t, "replace", "MAIN", step.hop, "--mode", "link")
			if strings.Contains(said, "forceVirtualHost") != (step.queue == blue) {
				t.Errorf("the edit to %s says: %s", step.hop, said)
			}
			eventually(t, "links shows "+step.virtualHost, func() bool {
				return strings.Contains(strings.Join(strings.Fields(r.ctl(t, "links")), " "), "attached "+step.hop+" "+step.virtualHost)
			})
			wantOutcome(t, sender, messageWithID("m"), "accepted")
			step.queue.wantHeld(t, "m")
		}
	})
}

// wantSameSilence requires that a client which sends nothing after its open fares the same directly and
// through a home.
func wantSameSilence(t *testing.T, direct, front, hostname string) {
	want, wantTime := staySilent(t, direct, hostname)
	got, gotTime := staySilent(t, front, hostname)
	t.Logf("directly: %+v for %v; through the router: %+v for %v", want, wantTime, got, gotTime)
	if got.ContainerID != want.ContainerID || got.IdleTimeout != want.IdleTimeout {
		t.Errorf("the open through the router has the container %q and the idle timeout %v, want %q and %v", got.ContainerID, got.IdleTimeout, want.ContainerID, want.IdleTimeout)
	}
	if got.MaxFrameSize > want.MaxFrameSize || got.ChannelMax > want.ChannelMax {
		t.Errorf("the open through the router has the frame size %d and the channel maximum %d, want at most %d and %d", got.MaxFrameSize, got.ChannelMax, want.MaxFrameSize, want.ChannelMax)
	}
	if (gotTime - wantTime).Abs() > 2*time.Second {
		t.Error("the connections end at different times")
	}
}

// staySilent returns the peer's open, which is zero if there is none, and how long the connection has lasted.
func staySilent(t *testing.T, addr, hostname string) (theirs wire.Open, lasted time.Duration) {
	t.Helper()
	nc, err := ouramqp.DialLogin(within(t), ouramqp.DialOptions{Address: addr, User: brokers.User, Password: brokers.Password, PLAIN: true})
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	began := time.Now()
	nc.SetDeadline(began.Add(patience))
	buf, start := wire.BeginFrame([]byte(wire.ProtoAMQP), wire.FrameAMQP, 0)
	nc.Write(wire.EndFrame((&wire.Open{ContainerID: "silent", Hostname: hostname, ChannelMax: 65535}).Append(buf), start))
	for {
		frame, err := readWhole(nc, make([]byte, 512))
		if err != nil || codeOf(frame[wire.FrameHeaderSize:]) == wire.CodeClose {
			return theirs, time.Since(began)
		}
		if body := frame[wire.FrameHeaderSize:]; codeOf(body) == wire.CodeOpen {
			if _, err := theirs.Parse(body); err != nil {
				t.Fatal(err)
			}
		}
	}
}
