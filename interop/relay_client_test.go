package interop

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/messenger/relay"
)

// client connects to the relay with a key of the conformance driver.
func (r *relayRouter) client(t *testing.T, key string, o relay.Options) *relay.Client {
	t.Helper()
	o.URL, o.Domain, o.Token = r.web, "acme", relayToken(t, key)
	c, err := relay.Connect(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func echoParts(_ context.Context, q *relay.Request) error {
	if err := q.Respond(q.Head); err != nil {
		return err
	}
	for part, err := range q.Body() {
		if err != nil {
			return err
		}
		if err := q.Send(part); err != nil {
			return err
		}
	}
	return nil
}

// Many requests at a time over one connection, each of many parts, come back whole and in order.
func TestTheRelayClient(t *testing.T) {
	t.Parallel()
	r := startRelay(t)
	server, client := r.client(t, "server", relay.Options{}), r.client(t, "client", relay.Options{})
	if role, err := server.Serve(within(t), "echo", echoParts); role != relay.Active || err != nil {
		t.Fatalf("the first Serve: got %v, %v, want %v", role, err, relay.Active)
	}
	var all sync.WaitGroup
	for i := range 50 {
		all.Go(func() {
			var parts []json.RawMessage
			want := ""
			for j := range 40 {
				p := relay.String(fmt.Sprint(i, ".", j, strings.Repeat("x", rand.N(3000))))
				parts = append(parts, p)
				want += string(p)
			}
			response, err := client.Request(within(t), "echo", relay.String(fmt.Sprint(i)), relay.Parts(parts...))
			if err != nil {
				t.Error(err)
				return
			}
			got := ""
			for p, err := range response.Body() {
				if err != nil {
					t.Error(err)
				}
				got += string(p)
			}
			if got != want || string(response.Head) != fmt.Sprintf("%q", fmt.Sprint(i)) {
				t.Errorf("request %d: %d bytes, want %d", i, len(got), len(want))
			}
		})
	}
	all.Wait()
	if _, err := client.Request(within(t), "nobody", nil, nil); relay.CodeOf(err) != relay.Unavailable {
		t.Errorf("a request that nobody serves: got %v, want the code %s", err, relay.Unavailable)
	}
	if _, err := client.Serve(within(t), "echo", echoParts); relay.CodeOf(err) != relay.Forbidden {
		t.Errorf("Serve with a client's key: got %v, want the code %s", err, relay.Forbidden)
	}
	if _, err := relay.Connect(within(t), relay.Options{URL: r.web, Domain: "acme", Token: "wrong"}); relay.CodeOf(err) != relay.Forbidden {
		t.Errorf("Connect with a wrong token: got %v, want the code %s", err, relay.Forbidden)
	}
}

// A standby is told that it is active, finishes nothing that was begun elsewhere, and what was begun is cancelled by its client.
func TestTheRelayClientTakesOver(t *testing.T) {
	t.Parallel()
	r := startRelay(t)
	first, second, client := r.client(t, "server", relay.Options{}), r.client(t, "server", relay.Options{}), r.client(t, "client", relay.Options{})
	began, ended := make(chan struct{}), make(chan error, 1)
	if _, err := first.Serve(within(t), "t", func(ctx context.Context, q *relay.Request) error {
		close(began)
		<-ctx.Done()
		ended <- context.Cause(ctx)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	roles := make(chan relay.Role, 10)
	second.OnRole(func(_ string, role relay.Role) { roles <- role })
	if role, err := second.Serve(within(t), "t", echoParts); role != relay.Standby || err != nil {
		t.Fatalf("the second Serve: got %v, %v, want %v", role, err, relay.Standby)
	}
	ctx, cancel := context.WithCancel(within(t))
	answered := make(chan error, 1)
	go func() { _, err := client.Request(ctx, "t", nil, nil); answered <- err }()
	<-began
	cancel()
	if err := <-answered; relay.CodeOf(err) != relay.Cancelled {
		t.Errorf("a cancelled request: got %v, want the code %s", err, relay.Cancelled)
	}
	if err := <-ended; relay.CodeOf(err) != relay.Cancelled {
		t.Errorf("the handler ended by %v, want the code %s", err, relay.Cancelled)
	}
	if err := first.Unserve(within(t), "t"); err != nil {
		t.Error(err)
	}
	if role := <-roles; role != relay.Active {
		t.Errorf("got %v, want %v", role, relay.Active)
	}
	response, err := client.Request(within(t), "t", relay.String("x"), nil)
	if err != nil {
		t.Fatalf("a request after the takeover: %v", err)
	}
	if string(response.Head) != `"x"` {
		t.Errorf(`after the takeover, the response is %s, want "x"`, response.Head)
	}
}

// The client comes back to a router that is started again, and serves its topics.
func TestTheRelayClientComesBack(t *testing.T) {
	t.Parallel()
	r := startRelay(t)
	roles := make(chan relay.Role, 10)
	server := r.client(t, "full", relay.Options{RetryAfter: 20 * time.Millisecond, RetryMost: 200 * time.Millisecond})
	server.OnRole(func(_ string, role relay.Role) { roles <- role })
	if _, err := server.Serve(within(t), "t", echoParts); err != nil {
		t.Fatal(err)
	}
	r.stop()
	if _, err := server.Request(within(t), "t", nil, nil); relay.CodeOf(err) != relay.Closed {
		t.Errorf("a request while the router is down: got %v, want the code %s", err, relay.Closed)
	}
	_, addr, _ := strings.Cut(r.web, "://")
	startRelay(t, "--http", addr)
	select {
	case role := <-roles:
		if role != relay.Active {
			t.Errorf("got %v, want %v", role, relay.Active)
		}
	case <-time.After(patience):
		t.Fatal("the topic is not served again")
	}
	response, err := server.Request(within(t), "t", relay.String("x"), nil)
	if err != nil {
		t.Fatalf("a request after the restart: %v", err)
	}
	if string(response.Head) != `"x"` {
		t.Errorf(`after the restart, the response is %s, want "x"`, response.Head)
	}
}

func (r *relayRouter) serveBy(t *testing.T, topic string, command ...string) *process {
	t.Helper()
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte(relayToken(t, "full")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := start(t, "routectl relay serve", routectlProgram, append([]string{"--url", r.web, "relay", "serve", "--domain", "acme", "--token-file", token, topic, "--"}, command...)...)
	if l := p.line(); l != "serving "+topic+": active" {
		t.Fatalf("got %q", l)
	}
	return p
}

// A command is killed when its client gives up, and routectl ends in order when it is told to, its role passing on.
func TestRoutectlRelayEnds(t *testing.T) {
	t.Parallel()
	r := startRelay(t)
	pid := filepath.Join(t.TempDir(), "pid")
	p := r.serveBy(t, "t", "sh", "-c", "echo $$ > "+pid+"; echo begun; exec sleep 1000")
	second := r.client(t, "server", relay.Options{})
	roles := make(chan relay.Role, 1)
	second.OnRole(func(_ string, role relay.Role) { roles <- role })
	if _, err := second.Serve(within(t), "t", echoParts); err != nil {
		t.Fatal(err)
	}
	client := r.client(t, "client", relay.Options{})
	response, err := client.Request(within(t), "t", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if part, err := response.Next(); string(part) != `"begun\n"` || err != nil {
		t.Fatal(string(part), err)
	}
	response.Close()
	text, err := os.ReadFile(pid)
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the command is killed", func() bool { return !exists(strings.TrimSpace(string(text))) })
	if response, err = client.Request(within(t), "t", nil, nil); err != nil {
		t.Fatal(err)
	}
	if part, err := response.Next(); string(part) != `"begun\n"` || err != nil {
		t.Fatal(string(part), err)
	}
	p.stop()
	if part, err := response.Next(); err != nil {
		t.Error(err)
	} else if e, failed := relay.Failure(part); !failed || e.Message != "the server was interrupted" {
		t.Errorf("a request whose command is killed by the end of serve is told %s", part)
	}
	if status := p.wait(); status != 0 {
		t.Errorf("status %d: %s", status, p.log)
	}
	if role := <-roles; role != relay.Active {
		t.Errorf("got %v, want %v", role, relay.Active)
	}
}
