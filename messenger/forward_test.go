package messenger_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/loopmark"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

// serve handles deliveries until the messenger is closed.
func serve(m *messenger.Messenger, handle func(*messenger.Delivery)) {
	for {
		d, err := m.Get(context.Background())
		if err != nil {
			return
		}
		handle(d)
	}
}

// startNode returns a forwarding node, its URL, and a sender that sends everything there.
func startNode(t *testing.T, o messenger.Options) (node *messenger.Messenger, url string, sender *messenger.Messenger) {
	node = newMessenger(t, o)
	url = listen(t, node)
	go serve(node, func(d *messenger.Delivery) { node.Forward(context.Background(), d) })
	sender = newMessenger(t, messenger.Options{})
	add(t, sender, "*", url)
	return node, url, sender
}

func TestForwardGivesARoutersOutcome(t *testing.T) {
	node, url, sender := startNode(t, messenger.Options{})
	receiver := newMessenger(t, messenger.Options{})
	living := listen(t, receiver)
	go serve(receiver, func(d *messenger.Delivery) {
		switch d.Message.Address {
		case "bad":
			d.Reject(&messenger.Error{Condition: "app:bad"})
		case "later":
			d.Release()
		default:
			d.Accept()
		}
	})
	dead := "amqp://" + ports.Reserve(t)
	for _, pattern := range []string{"down", "half"} {
		_, err := node.Routes().Add(pattern, dead, routetable.WithTimeout(50*time.Millisecond))
		must(t, err)
	}
	add(t, node, "glob:{good,bad,later,half,echo}", living)
	add(t, node, "glob:{loop,echo}", url)
	add(t, node, "old", dead)
	add(t, node, "discarded", "null")
	add(t, node, "glob:{skips,declined,published,audited,deep}", living)
	add(t, node, "skips", "route:nobody")
	add(t, node, "declined", "route:picky")
	add(t, node, "published", "topic:nobody")
	add(t, node, "audited", "topic:audited")
	add(t, node, "topic:audited", "route:nobody")
	add(t, node, "deep", "route:n1")
	for i := 1; i <= routetable.MaxDepth; i++ {
		add(t, node, fmt.Sprint("n", i), fmt.Sprint("route:n", i+1))
	}
	_, err := node.Routes().Add("picky", dead, routetable.WithSelector("n = 1"))
	must(t, err)
	for address, want := range map[string]string{
		"good": "accepted", "amqp://node/good": "accepted", "discarded": "accepted", "echo": "accepted",
		"later": "released", "down": "released", "half": "modified", "bad": "app:bad",
		"nowhere": "amqp:not-found", living + "/x": "amqp:not-found", "loop": "fingerpost:loop",
		"skips": `amqp:not-found: no route matches "nobody"`, "declined": "accepted", "published": "accepted",
		"audited": `amqp:not-found: no route matches "nobody"`, "deep": "more than 8 names",
	} {
		if o, _ := wait(t, putTo(t, sender, address)); !strings.Contains(o.String(), want) {
			t.Errorf("%s: got %v, want %s", address, o, want)
		}
	}
	raw, err := (&wire.Message{Header: &wire.Header{TTL: 50, HasTTL: true}, Data: [][]byte{nil}}).Append(nil)
	must(t, err)
	if o, _ := wait(t, put(t, sender, &messenger.Message{Address: "old", Raw: raw})); !strings.Contains(o.String(), "fingerpost:expired") {
		t.Errorf("an expired message: %v", o)
	}
}

func TestForwardKeepsTheBareMessageAndTakesTheDeliveryOver(t *testing.T) {
	sender, node := pair(t)
	receiver := newMessenger(t, messenger.Options{})
	add(t, node, "COLOSSUS", listen(t, receiver))
	tr := put(t, sender, &messenger.Message{Address: "COLOSSUS", Body: []byte("x")})
	d := get(t, node)
	must(t, node.Forward(within(t), d))
	if err := d.Accept(); !errors.Is(err, messenger.ErrSettled) {
		t.Errorf("Accept after Forward: %v", err)
	}
	last := get(t, receiver)
	if !bytes.HasSuffix(last.Raw(), d.Raw()) || last.Message.Annotations[loopmark.ViaKey] == nil {
		t.Errorf("%x became %x", d.Raw(), last.Raw())
	}
	must(t, last.Accept())
	wantState(t, tr, messenger.Accepted)
}

// logSignal signals that a line was logged.
type logSignal chan struct{}

func (s logSignal) Write(p []byte) (int, error) {
	select {
	case s <- struct{}{}:
	default:
	}
	return len(p), nil
}

func TestADeadReceiverHoldsUpNoOtherName(t *testing.T) {
	logged := make(logSignal, 1)
	node, _, sender := startNode(t, messenger.Options{MaxOutgoing: 500, Log: slog.New(slog.NewTextHandler(logged, nil)), DeliveryTimeout: time.Hour})
	add(t, node, "dead", "amqp://"+ports.Reserve(t))
	add(t, node, "living", "null")
	first := putTo(t, sender, "dead")
	select {
	case <-logged:
	case <-within(t).Done():
		t.Fatal("the hop was not reported as down")
	}
	for range 600 {
		putTo(t, sender, "dead")
	}
	wantState(t, putTo(t, sender, "living"), messenger.Accepted)
	_, err := node.Routes().Replace("dead", "null")
	must(t, err)
	wantState(t, first, messenger.Accepted)
}

func TestAPeerCannotChooseWhoGetsThePassword(t *testing.T) {
	for _, call := range []string{"Forward", "Reply", "Put"} {
		for _, namedBy := range []string{"nobody", "route", "Subscribe", "Put"} {
			t.Run(call+" to a host named by "+namedBy, func(t *testing.T) {
				host := "amqp://" + newBroker(t, "", "secret").addr()
				node := newMessenger(t, messenger.Options{User: "node", Password: "secret"})
				add(t, node, "amqp://%/*", "amqp://$1/$2")
				want := messenger.Accepted
				switch namedBy {
				case "route":
					add(t, node, "other/*", host+"/$1")
				case "Subscribe":
					subscribe(t, node, host+"/other", nil)
				case "Put":
					wantState(t, putTo(t, node, host+"/other"), messenger.Accepted)
				default:
					want = messenger.Released
				}
				peer := newMessenger(t, messenger.Options{})
				add(t, peer, "*", listen(t, node))
				tr := put(t, peer, &messenger.Message{Address: host + "/q", ReplyTo: host + "/q"})
				var err error
				switch d := get(t, node); call {
				case "Forward":
					err = node.Forward(within(t), d)
				case "Reply":
					tr, err = d.Reply(within(t), &messenger.Message{})
				case "Put":
					tr, err = node.Put(within(t), &messenger.Message{Address: d.Message.Address, Raw: d.Raw()})
				}
				must(t, err)
				wantState(t, tr, want)
			})
		}
	}
}

func TestAPeerCannotChooseWhoGetsTheCertificate(t *testing.T) {
	server, roots := certificate(t)
	server.ClientAuth = tls.RequestClientCert
	presented := make(chan int, 10)
	server.VerifyConnection = func(s tls.ConnectionState) error {
		presented <- len(s.PeerCertificates)
		return nil
	}
	receiver := newMessenger(t, messenger.Options{})
	ln, err := receiver.Listen(within(t), "amqps://~127.0.0.1:0", &messenger.ListenOptions{TLS: server})
	must(t, err)
	node, _, peer := startNode(t, messenger.Options{TLS: &tls.Config{RootCAs: roots, Certificates: server.Certificates}})
	add(t, node, "to/*", "amqps://$1")
	for want, sender := range []*messenger.Messenger{peer, node} {
		putTo(t, sender, "to/"+ln.Addr().String())
		must(t, get(t, receiver).Accept())
		if got := <-presented; got != want {
			t.Errorf("%d certificates, want %d", got, want)
		}
	}
}
