package interop

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/messenger"
)

// belief is what a client with its default settings knows after a send.
type belief string

const (
	believesDelivered belief = "delivered"
	believesFailed    belief = "failed"
	believesNothing   belief = "unknown" // It has sent the message pre-settled.
)

// plainSender sends one message, in the way that the client's own documentation first shows.
type plainSender func(t *testing.T, url, address, body string) belief

func sendByPlainGoAMQP(t *testing.T, url, address, body string) belief {
	ctx := within(t)
	conn, err := amqp.Dial(ctx, url, nil)
	if err != nil {
		t.Error(err)
		return believesFailed
	}
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		t.Error(err)
		return believesFailed
	}
	sender, err := session.NewSender(ctx, address, nil)
	if err != nil || sender.Send(ctx, amqp.NewMessage([]byte(body)), nil) != nil {
		return believesFailed
	}
	return believesDelivered
}

func sendByPlainMessenger(t *testing.T, url, address, body string) belief {
	m, err := messenger.New(messenger.Options{})
	if err != nil {
		t.Error(err)
		return believesFailed
	}
	ctx := within(t)
	defer m.Close(ctx)
	m.Routes().Add("*", url+"/$1")
	tracker, err := m.Put(ctx, &messenger.Message{Address: address, Body: []byte(body)})
	if err != nil {
		return believesFailed
	}
	if _, err := tracker.Wait(ctx); err != nil {
		return believesFailed
	}
	return believesDelivered
}

// sendByProgram returns the sender for a command that takes a URL, an address and a body, and prints its belief.
func sendByProgram(command ...string) plainSender {
	return func(t *testing.T, url, address, body string) belief {
		p := start(t, "the sender of "+body, command[0], slices.Concat(command[1:], []string{url, address, body})...)
		select {
		case line := <-p.lines:
			return belief(line)
		case <-within(t).Done():
			return "no answer"
		}
	}
}

// plainSite is a router that has only a listener and a table, with the destinations and the messages of one test.
type plainSite struct {
	*router
	t   *testing.T
	dir string

	sending sync.WaitGroup

	mu      sync.Mutex
	sent    map[string]*sentMessage // by body
	arrived map[string][]string     // the destinations that have taken each body
}

type sentMessage struct {
	required []string // its destinations by the table
	belief   belief
}

func newPlainSite(t *testing.T) *plainSite {
	return &plainSite{t: t, dir: t.TempDir(), sent: map[string]*sentMessage{}, arrived: map[string][]string{}}
}

// start writes the table's file, and starts the router.
func (s *plainSite) start(table string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, "table.routes"), []byte(table), 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.run(ports.Reserve(s.t))
}

func (s *plainSite) run(addr string) {
	s.t.Helper()
	p := start(s.t, "router", "env", "-C", s.dir, routerProgram, "--listen", "amqp://"+addr, "--table", "table.routes")
	if line := p.line(); line != "ready amqp://"+addr {
		s.t.Fatalf("the router is not ready: it printed %q", line)
	}
	s.router = &router{process: p, addr: addr}
}

func (s *plainSite) restart() {
	s.t.Helper()
	s.stop()
	s.run(s.addr)
}

var plainBody = regexp.MustCompile(`<message [^>]+>`)

func (s *plainSite) noteArrival(destination string, payload []byte) {
	body := string(plainBody.Find(payload))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.arrived[body] = append(s.arrived[body], destination)
}

// listen starts a destination that the router dials, and that accepts everything.
func (s *plainSite) listen(destination string) *rawServer {
	return s.listenOn(destination, ports.Reserve(s.t))
}

func (s *plainSite) listenOn(destination, addr string) *rawServer {
	return listenRawOn(s.t, addr, func(d *rawDelivery) []byte {
		s.noteArrival(destination, d.payload)
		return composite(accepted)
	})
}

// answerer settles a message, and reports whether the receiver has taken it.
type answerer func(context.Context, *amqp.Receiver, *amqp.Message) (isTaken bool)

func acceptIt(ctx context.Context, r *amqp.Receiver, m *amqp.Message) bool {
	return r.AcceptMessage(ctx, m) == nil
}

// attach starts a destination that receives from its name at the router, until leave is called.
func (s *plainSite) attach(name string, answer answerer) (leave func()) {
	s.t.Helper()
	return s.attachWithCredit(name, 10, answer)
}

func (s *plainSite) attachWithCredit(name string, credit int32, answer answerer) (leave func()) {
	s.t.Helper()
	receiver, err := dialGo(s.t, s.url()).NewReceiver(within(s.t), name, &amqp.ReceiverOptions{Credit: credit})
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var receiving sync.WaitGroup
	receiving.Go(func() {
		for {
			m, err := receiver.Receive(ctx, nil)
			if err != nil {
				return
			}
			if answer(within(s.t), receiver, m) {
				s.noteArrival(name, fmt.Appendf(nil, "%s %s", m.GetData(), m.Value))
			}
		}
	})
	leave = sync.OnceFunc(func() {
		cancel()
		receiving.Wait()
		receiver.Close(within(s.t))
	})
	s.t.Cleanup(leave)
	return leave
}

// send has each client begin to send one message. awaitBeliefs waits for them.
func (s *plainSite) send(clients map[string]plainSender, address string, required ...string) (sent []*sentMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	url := s.url()
	for name, send := range clients {
		body := fmt.Sprintf("<message %d of %s to %s>", len(s.sent), name, address)
		m := &sentMessage{required: required}
		s.sent[body] = m
		sent = append(sent, m)
		s.sending.Go(func() { m.belief = send(s.t, url, address, body) })
	}
	return sent
}

func (s *plainSite) awaitBeliefs() { s.sending.Wait() }

// deliver sends while nothing is wrong, so no client may fail, and all messages must arrive.
func (s *plainSite) deliver(clients map[string]plainSender, address string, required ...string) {
	s.t.Helper()
	sent := s.send(clients, address, required...)
	s.awaitBeliefs()
	s.wantDelivered(sent)
}

func (s *plainSite) wantDelivered(sent []*sentMessage) {
	s.t.Helper()
	for body, m := range s.sent {
		if !slices.Contains(sent, m) {
			continue
		}
		if m.belief != believesDelivered && m.belief != believesNothing {
			s.t.Fatalf("%s: the sender says %q, although all its destinations were there", body, m.belief)
		}
		eventually(s.t, body+" has arrived", func() bool {
			s.wantNothingElsewhere(body)
			return len(s.missing(body)) == 0
		})
	}
}

// wantNoRepeats checks that no destination has taken a message twice.
func (s *plainSite) wantNoRepeats() {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for body, m := range s.sent {
		if len(s.arrived[body]) > len(m.required) {
			s.t.Errorf("%s has arrived at %q, want once at %q", body, s.arrived[body], m.required)
		}
	}
}

// missing returns the required destinations that a message has not reached.
func (s *plainSite) missing(body string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.sent[body].required), func(d string) bool { return slices.Contains(s.arrived[body], d) })
}

func (s *plainSite) wantNothingElsewhere(body string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, destination := range s.arrived[body] {
		if !slices.Contains(s.sent[body].required, destination) {
			s.t.Fatalf("%s has arrived at %s, and belongs at %q", body, destination, s.sent[body].required)
		}
	}
}

var lossInStatus = regexp.MustCompile(`pre-settled messages lost within a minute: [1-9]|has missed [1-9]\d* accepted message`)

// judge holds the beliefs so far against the arrivals.
func (s *plainSite) judge() {
	s.t.Helper()
	s.awaitBeliefs()
	for body, m := range s.sent {
		switch m.belief {
		case believesFailed:
		case believesDelivered:
			// A receiver notes a message just after it has answered.
			eventually(s.t, body+" is believed to be at "+strings.Join(m.required, " and "), func() bool { return len(s.missing(body)) == 0 })
		case believesNothing:
			eventually(s.t, body+" has arrived, or status shows its loss", func() bool {
				status, _, _ := s.tryCtl(s.t, "status")
				return len(s.missing(body)) == 0 || lossInStatus.MatchString(status)
			})
		default:
			s.t.Errorf("%s: the sender says %q", body, m.belief)
		}
		s.wantNothingElsewhere(body)
	}
}
