package app_test

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/ctl"
)

// wantRefusal runs routectl, which must fail, print each of the texts, and change no route.
func (s *router) wantRefusal(command string, texts ...string) {
	s.Helper()
	before := s.ctl("history")
	var out bytes.Buffer
	env := ctl.Env{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}
	status := ctl.Run(s.Context(), append([]string{"--url", "amqp://" + s.at["amqp"]}, strings.Fields(command)...), env)
	for _, text := range texts {
		if status == 0 || !strings.Contains(out.String(), text) {
			s.Errorf("routectl %s: status %d and %q, want a refusal with %q", command, status, &out, text)
		}
	}
	if after := s.ctl("history"); after != before {
		s.Errorf("routectl %s has changed the table:\n%s", command, after)
	}
}

// wantHTTPRefusal posts JSON to the API, which must answer with a conflict that has the text.
func (s *router) wantHTTPRefusal(path, body, text string) {
	s.Helper()
	r, err := http.NewRequest("POST", "http://"+s.at["http"]+"/api/v1/"+path, strings.NewReader(body))
	s.must(err)
	r.Close = true
	r.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(r)
	s.must(err)
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	s.must(err)
	if response.StatusCode != http.StatusConflict || !strings.Contains(string(answer), text) {
		s.Errorf("POST %s: got %d %s, want 409 with %q", path, response.StatusCode, answer, text)
	}
}

func TestAnEditMayNotGiveTheWorkersJobsToACopyingRoute(t *testing.T) {
	t.Parallel()
	t.Run("at one router", func(t *testing.T) {
		t.Parallel()
		s := openRouter(t, "")
		checkWorkersAreGuarded(s, s)
	})
	t.Run("with the workers at another member", func(t *testing.T) {
		t.Parallel()
		members := openMembers(t, "a", "b", "c")
		checkWorkersAreGuarded(members[1], members[2])
	})
}

func checkWorkersAreGuarded(s, ofWorkers *router) {
	const (
		refusal = `competing consumers read "jobs"`
		warning = "if its competing consumers are away for longer than routeWait, the route jobs --> "
	)
	run := func(commands ...string) {
		s.Helper()
		for _, command := range commands {
			s.ctl(strings.Fields(command)...)
		}
	}
	wantNoWarning := func() {
		s.Helper()
		s.await("status has no warning", func() (string, bool) {
			out := s.ctl("status")
			return out, !strings.Contains(out, "competing")
		})
	}
	ofWorkers.work("topic:news", false)
	ofWorkers.work("jobs", false)
	s.awaitOutput("jobs", "list")

	for _, command := range []string{
		"add jobs route:audit", "add jobs route:audit --dry-run", "add jobs null --pick first", "replace jobs route:audit",
		"replace-all jobs route:audit null", "split jobs route:audit=100", "apply " + s.write("edits", "add jobs route:audit\n"),
	} {
		s.wantRefusal(command, refusal, "optional", "jobs --> route:queue://jobs")
	}
	s.wantRefusal("add job* route:audit", refusal, "a name that no other route matches")
	s.wantHTTPRefusal("routes", `{"pattern": "jobs", "address": "route:audit"}`, "competing consumers")
	s.wantHTTPRefusal("apply?dryRun=true", `{"ops": [{"operation": "add", "pattern": "jobs", "address": "route:audit"}]}`, "competing consumers")

	// The safe forms pass, and no later edit takes their safety away.
	run("add other* null", "add topic:news null", "add jobs null --fallback", "delete jobs null", "add jobs route:audit --optional")
	s.wantRefusal("set jobs route:audit --optional=false", refusal)
	run("delete jobs route:audit")
	if out := s.ctl("add", "jobs", "route:queue://jobs"); strings.Contains(out, "warning") {
		s.Errorf("the alias that the refusal suggests gets a warning: %s", out)
	}
	run("add jobs route:audit")
	s.wantRefusal("delete jobs route:queue://jobs", refusal)
	wantNoWarning()

	// A load passes, and its route can still be changed, removed and brought back.
	run("load " + s.write("table.routes", "jobs --> route:audit\n"))
	s.awaitOutput(warning+"route:audit", "status")
	run("replace jobs route:archive")
	s.wantRefusal("add jobs route:audit", refusal, "the route jobs --> route:audit")
	run("delete jobs route:archive")
	wantNoWarning()
	run("undo jobs")
	s.awaitOutput(warning+"route:archive", "status")
}
