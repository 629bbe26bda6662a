package app_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/app"
	"github.com/fingerpost/fingerpost/internal/ctl"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/problemlines"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// router is a running router.
type router struct {
	*testing.T
	app  *app.App
	file string            // its configuration
	at   map[string]string // host:port by scheme
	log  *problemlines.Log
}

func openRouter(t *testing.T, config string) *router { return openRouterAt(t, config, "127.0.0.1:0") }

func openRouterAt(t *testing.T, config, address string) *router {
	s := &router{T: t, at: map[string]string{}, log: &problemlines.Log{T: t}}
	s.file = s.write("router.yaml", config+"listeners: [{url: 'amqp://"+address+"'}]\nhttp: {listen: '127.0.0.1:0'}\n")
	s.start()
	return s
}

func (s *router) start() {
	var ready bytes.Buffer
	var err error
	s.app, err = app.Start(func() (app.Config, error) { return app.ReadConfig(s.file) }, slog.New(slog.NewJSONHandler(s.log, nil)), &ready)
	s.must(err)
	s.Cleanup(s.app.Stop)
	for word := range strings.FieldsSeq(ready.String()) {
		if scheme, address, ok := strings.Cut(word, "://"); ok {
			s.at[scheme] = address
		}
	}
}

// write makes a file in a new directory, and returns its path.
func (s *router) write(name, text string) string {
	path := filepath.Join(s.TempDir(), name)
	s.must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (s *router) get(path string) string {
	s.Helper()
	r, err := http.NewRequest("GET", "http://"+s.at["http"]+path, nil)
	s.must(err)
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	s.must(err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		s.Fatalf("%s: got %d %s: %v", path, response.StatusCode, body, err)
	}
	return string(body)
}

// openMembers starts a cluster whose first member has the only NATS server.
func openMembers(t *testing.T, names ...string) (members []*router) {
	server := ports.Reserve(t)
	for i, name := range names {
		nats := "url: 'nats://" + server + "'"
		if i == 0 {
			nats = "listen: '" + server + "'"
		}
		members = append(members, openRouter(t, fmt.Sprintf("name: %s\nstate: state\ncluster: {name: east}\nnats: {%s}\n", name, nats)))
	}
	for _, s := range members {
		s.await("it is connected to the others", func() (string, bool) {
			hops := s.ctl("hops")
			return hops, strings.Count(hops, " connected ") == len(names)-1
		})
	}
	return members
}

// await waits for a condition, which says what it has seen. A warning may need 10 s of traffic.
func (s *router) await(what string, look func() (seen string, holds bool)) {
	s.Helper()
	var seen string
	if !poll.Until(3*poll.Patience, 100*time.Millisecond, func() (holds bool) { seen, holds = look(); return holds }) {
		s.Fatalf("never: %s\n%s", what, seen)
	}
}

// ctl runs routectl, which must succeed, and returns all that it prints.
func (s *router) ctl(arguments ...string) string {
	s.Helper()
	var out bytes.Buffer
	env := ctl.Env{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}
	if status := ctl.Run(s.Context(), append([]string{"--url", "amqp://" + s.at["amqp"]}, arguments...), env); status != 0 {
		s.Fatalf("routectl %q: status %d: %s", arguments, status, &out)
	}
	if slices.Contains(arguments, "status") {
		problemlines.CheckStatus(s.T, out.String())
	}
	return out.String()
}

func (s *router) awaitOutput(want string, arguments ...string) {
	s.Helper()
	s.await(fmt.Sprintf("routectl %q prints %q", arguments, want), func() (string, bool) {
		out := strings.Join(strings.Fields(s.ctl(arguments...)), " ")
		return out, strings.Contains(out, want)
	})
}

func (s *router) session() *amqp.Session {
	s.Helper()
	c, err := amqp.Dial(s.Context(), "amqp://"+s.at["amqp"], &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	s.must(err)
	s.Cleanup(func() { c.Close() })
	session, err := c.NewSession(s.Context(), nil)
	s.must(err)
	return session
}

// inBackground runs f until the test ends.
func (s *router) inBackground(f func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { f(s.Context()) })
	s.Cleanup(running.Wait)
}

// work attaches a competing consumer that accepts every message, or rejects every one.
func (s *router) work(name string, rejects bool) {
	r, err := s.session().NewReceiver(s.Context(), name, &amqp.ReceiverOptions{Credit: 10, SourceCapabilities: []string{"queue"}})
	s.must(err)
	s.inBackground(func(ctx context.Context) {
		for m, err := r.Receive(ctx, nil); err == nil; m, err = r.Receive(ctx, nil) {
			if rejects {
				r.RejectMessage(ctx, m, &amqp.Error{Condition: "app:bad"})
			} else {
				r.AcceptMessage(ctx, m)
			}
		}
	})
}

// sender returns a function that sends a message and waits for its outcome.
func (s *router) sender(address string) func() error {
	sender, err := s.session().NewSender(s.Context(), address, nil)
	s.must(err)
	return func() error { return sender.Send(s.Context(), amqp.NewMessage([]byte("job")), nil) }
}

type routeOfCluster struct {
	Rate, FailedShare float64
	Outlier           bool
	Cluster           *admin.ClusterFigures
}

func decoded[T any](t *testing.T, text string) (value T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return value
}

func TestEachMemberAnswersForAll(t *testing.T) {
	t.Parallel()
	members := openMembers(t, "a", "b", "c")
	a, b, c := members[0], members[1], members[2]
	a.ctl("split", "pay", "route:old=50", "route:new=50")
	a.work("old", false)
	b.work("new", true)
	for _, s := range members {
		s.awaitOutput("route:new any operator 50%", "list", "pay")
		s.awaitOutput("route:old any operator 50%", "list", "pay")
	}
	for _, s := range []*router{b, c} { // Neither has enough copies to judge by itself.
		send := s.sender("pay")
		for range 80 {
			send()
		}
	}

	const outlier = "route pay --> route:new (failing) at b, c: 100% of its last 80 copies failed, against 0% for the others"
	for _, s := range members {
		s.awaitOutput(outlier, "status")
		s.awaitOutput("100% last failure: pay --> route:new: rejected app:bad", "list", "pay")
		if status := s.ctl("status"); strings.Count(status, "pay --> route:new") > 1 {
			t.Errorf("the problem does not stand once:\n%s", status)
		}
		if status := s.ctl("status", "--local"); strings.Contains(status, "for the others") {
			t.Errorf("--local shows the sums:\n%s", status)
		}
	}

	t.Log("The released keys stay the member's own.")
	a.await("only clusterProblems has the outlier", func() (string, bool) {
		text := a.ctl("status", "-o", "json")
		status := decoded[struct{ CurrentProblems, ClusterProblems []problem.ClusterProblem }](t, text)
		isOfPay := func(p problem.ClusterProblem) bool { return p.Pattern == "pay" }
		return text, !slices.ContainsFunc(status.CurrentProblems, isOfPay) && slices.ContainsFunc(status.ClusterProblems, isOfPay)
	})
	for _, list := range []func() string{
		func() string { return a.ctl("list", "pay", "-o", "json") },
		func() string { return a.get("/api/v1/routes?pattern=pay") },
	} {
		a.await("only the object cluster has the sums", func() (string, bool) {
			listing := list()
			routes := decoded[[]routeOfCluster](t, listing)
			good, bad := routes[0], routes[1]
			return listing, bad.FailedShare == 0 && !bad.Outlier && bad.Cluster.FailedShare == 1 && bad.Cluster.Outlier && !good.Cluster.Outlier
		})
	}
	for _, answer := range []string{
		a.ctl("list", "pay", "--local", "-o", "json"), a.get("/api/v1/routes?pattern=pay&local=true"),
		a.get("/api/v1/problems?local=true"), a.get("/health"),
	} {
		if strings.Contains(answer, `"cluster"`) || strings.Contains(answer, "outlier") {
			t.Errorf("it has gathered: %s", answer)
		}
	}
	a.await("the API names the members", func() (string, bool) {
		problems := a.get("/api/v1/problems")
		return problems, strings.Contains(problems, `"members":["b","c"]`)
	})

	t.Log("A listing with the cluster's figures can be loaded.")
	a.ctl("load", "--dry-run", a.write("listed.json", a.ctl("list", "pay", "-o", "json")))

	t.Log("Rates are summed, and order the routes.")
	a.ctl("add", "busy", "null")
	c.awaitOutput("busy null", "list", "busy")
	send := c.sender("busy")
	a.await("the busiest route is one that only c uses", func() (string, bool) {
		for range 100 {
			send()
		}
		listing := a.get("/api/v1/routes?sort=rate&limit=1")
		first := decoded[[]routeOfCluster](t, listing)[0]
		return listing, strings.Contains(listing, "busy") && first.Rate == 0 && first.Cluster.Rate > 0
	})

	t.Log("A route to another member has the share of its workers.")
	a.work("pool", false)
	for range 3 {
		b.work("pool", false)
	}
	for _, s := range []*router{a, c} {
		s.awaitOutput(" 75% ", "list", "pool")
	}

	t.Log("A member that was shut down is named.")
	c.app.Stop()
	a.awaitOutput("the member c was shut down", "list", "pay")
	a.awaitOutput("member c (shut-down)", "status")
	a.awaitOutput("the member c was shut down", "status", "--since", "1h")
}

func TestAMemberWithoutFiguresKeepsItsProblems(t *testing.T) {
	t.Parallel()
	members := openMembers(t, "a", "b")
	a, b := members[0], members[1]
	b.ctl("split", "pay", "route:old=50", "route:new=50")
	b.work("old", false)
	b.work("new", true)
	b.app.LoseFigures()
	send := b.sender("pay")
	for range 120 {
		send()
	}
	a.awaitOutput("route pay --> route:new (failing) at b", "status")
	a.awaitOutput("member b (silent): its figures have not come in time", "status")
	a.awaitOutput("note: the member b started at", "status", "--since", "12h")
}

func (s *router) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}
