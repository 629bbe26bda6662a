//go:build heavy

package interop

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/testutil/ports"
)

const shortTokenLife = 6 * time.Second

func startEmbedded(t *testing.T, kind brokers.Embedded) (addr string) {
	t.Helper()
	addr = ports.Reserve(t)
	command, err := kind.Command(portOf(addr), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	p := startCommand(t, string(kind), command)
	eventually(t, "the broker listens", func() bool {
		if isDone(p.ended) {
			t.Fatalf("the broker has ended:\n%s", p.log)
		}
		c, err := net.Dial("tcp", addr)
		return err == nil && c.Close() == nil
	})
	return addr
}

// tokenGate lets a broker that has one password take tokens. It issues tokens of that password's length, and
// exchanges them in each login.
type tokenGate struct {
	url, hop string // the hop's name, and its entry in hops
	issued   atomic.Int32
	used     sync.Map
}

var gateLogin = regexp.MustCompile(`\x00router\x00(t\d{5})`)

func newTokenGate(t *testing.T, broker string) *tokenGate {
	g, c := new(tokenGate), layCable(t, broker)
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token": "t%05d", "expires_in": %v}`, g.issued.Add(1), shortTokenLife.Seconds())
	}))
	t.Cleanup(issuer.Close)
	c.editFrames(func(frame []byte) {
		if m := gateLogin.FindSubmatch(frame); m != nil {
			g.used.Store(string(m[1]), true)
			copy(m[1], brokers.Password)
		}
	})
	g.url = "amqp://" + c.addr
	g.hop = fmt.Sprintf(`{url: %q, oauth: {tokenURL: %q, clientID: router, clientSecretFile: password}}`, g.url, issuer.URL)
	return g
}

// Classic has no shared subscriptions, so a source joins two there. It refuses the second connection of a passed
// link, which therefore stays.
func TestRenewalsAtClassicAndBrokerJ(t *testing.T) {
	for kind, topic := range map[brokers.Embedded]string{brokers.Classic: "topic://news", brokers.BrokerJ: "news"} {
		t.Run(string(kind), func(t *testing.T) {
			addr := startEmbedded(t, kind)
			for _, way := range []string{"link", "source"} {
				for capability, prefix := range map[string]string{"queue": "jobs", "topic": topic} {
					t.Run(way+" "+capability, func(t *testing.T) {
						t.Parallel()
						streamAcrossRenewals(t, newTokenGate(t, addr), prefix+way, capability, way == "source")
					})
				}
			}
		})
	}
}

// streamAcrossRenewals sends to a broker by a message route, and wants each message back once and in order.
func streamAcrossRenewals(t *testing.T, g *tokenGate, name, capability string, bySource bool) {
	address := g.url + "/" + name
	r := startBrokerRouter(t, rows("OTHER", "null"), g.hop)
	r.ctl(t, "add", "IN", address, "--capabilities", capability)
	publisher := senderTo(t, r, "IN")
	publish := func(id string) {
		m := messageWithID(id)
		m.Header.Durable = false // Broker-J has no store.
		wantOutcome(t, publisher, m, "accepted")
	}
	publish("first") // That makes Broker-J's topic.
	options := &amqp.ReceiverOptions{Credit: 10}
	if bySource {
		r.ctl(t, "source", "add", "in", address, "--to", "OUT", "--capabilities", capability)
	} else {
		r.ctl(t, "add", "OUT", address, "--mode", "link")
		options.SourceCapabilities = []string{capability}
	}
	receiver, err := dialGo(t, r.url()).NewReceiver(within(t), "OUT", options)
	if err != nil {
		t.Fatal(err)
	}
	if bySource {
		r.awaitSource(t, "running", "")
	}
	if capability == "queue" {
		acceptNext(t, receiver)
	}

	const lag = 25 // is more than the credit, so the broker always has a backlog
	sent, received := 0, 0
	for end := time.Now().Add(3 * shortTokenLife); time.Now().Before(end) || received < sent; {
		if time.Now().Before(end) {
			publish(fmt.Sprint(sent))
			if sent++; sent <= lag {
				continue
			}
		}
		if got := gotOf(acceptNext(t, receiver)).id; got != fmt.Sprint(received) {
			t.Fatalf("got the message %s, want %d", got, received)
		}
		received++
	}
	if _, ok := g.used.Load("t00003"); !ok {
		t.Error("no connection has logged in with the third token")
	}
	t.Logf("%d messages and %d tokens", received, g.issued.Load())
}
