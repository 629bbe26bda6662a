package app

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/diagnosis"
)

const oneListener = "listeners: [{url: 'amqp://127.0.0.1:0', sasl: [ANONYMOUS]}]\n" + withHTTP

// problemsFor returns the problems as a role sees them, one in a line.
func (s *site) problemsFor(role access.Role) (lines []string) {
	all, err := admin.Problems(s.app.core, admin.Caller{Role: role})
	if err != nil {
		s.Fatal(err)
	}
	for _, p := range all {
		lines = append(lines, fmt.Sprintf("%s %s %s (%s): %s", p.Severity, p.Type, p.Name, p.State, p.Text()))
	}
	return lines
}

// wantProblems checks that the problems begin with some texts, and that /health has none of their reasons.
func (s *site) wantProblems(want ...string) {
	s.Helper()
	s.app.secret.check()
	s.app.secret.check() // A refusal counts at the second try.
	got := s.problemsFor(access.RoleAdmin)
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		s.Fatalf("got the problems %q, want %q", got, want)
	}
	if health := s.want(200, "/health"); strings.Count(health, "a viewer can read the reason") != len(want) || strings.Contains(health, s.dir) {
		s.Errorf("/health: got %s", health)
	}
}

func (s *site) wantMetric(line string) {
	s.Helper()
	if !strings.Contains(s.want(200, "/metrics"), line+"\n") {
		s.Errorf("the metrics lack %s", line)
	}
}

func TestAConfigurationThatIsNotInForceIsAProblem(t *testing.T) {
	s := newSite(t, oneListener)
	s.wantProblems()
	s.reload(oneListener + "limits: {linkCredit: 7, links: 9}")
	const restart = "error configuration limits.linkCredit (needs-restart)"
	s.wantProblems(restart)

	s.write("router.yaml", oneListener+"nmae: x")
	if s.app.Reload() == nil {
		t.Fatal("an unknown key was taken")
	}
	s.wantProblems("error configuration router.yaml (refused): "+s.path("router.yaml")+`: line 3: column 1: unknown key "nmae"`, restart)
	s.wantMetric(`fingerpost_problems{severity="error",type="configuration"} 2`)

	s.reload(oneListener)
	s.wantProblems()
	s.wantMetric(`fingerpost_problems{severity="error",type="configuration"} 0`)
}

func TestOnlyAnAdminSeesWhatAProblemQuotes(t *testing.T) {
	s := newSite(t, oneListener)
	for config, isShownToAdmin := range map[string]bool{
		"listeners: [{url: 'amqp://ann:hunter2@127.0.0.1:0'}]":  false,
		"hops: [{url: 'amqp://ann:hunter2@127.0.0.1:1'}]":       false,
		"hops: [{url: 'amqp://127.0.0.1:1', password=hunter2}]": true,
		"name: *hunter2": false, // The error is about the *.
	} {
		s.write("router.yaml", config)
		if s.app.Reload() == nil {
			t.Fatalf("%s was taken", config)
		}
		for role, want := range map[access.Role]bool{access.RoleViewer: false, access.RoleOperator: false, access.RoleAdmin: isShownToAdmin} {
			if got := s.problemsFor(role); len(got) != 1 || strings.Contains(got[0], "hunter2") != want || !strings.Contains(got[0], "line 1") {
				t.Errorf("%s: a %v sees %q", config, role, got)
			}
		}
	}
}

func TestAFileThatIsNotInForceIsAProblem(t *testing.T) {
	t.Parallel()
	d := newTableDir(t)
	cert, key := certs.New(t).Issue(t, "router")
	d.keep("cert.pem", cert)
	d.keep("key.pem", key)
	d.write("password", "secret")
	d.write("keys.json", `{"keys": {"a": {"token": "a-long-enough-token", "domain": "d", "relay": true}}}`)
	d.write("tokens.yaml", "[{token: a-long-token}]")
	s := d.open(openHTTP + `
listeners: [{url: 'amqps://127.0.0.1:0', tls: {cert: cert.pem, key: key.pem}, sasl: [ANONYMOUS]}]
users: users.yaml
hops: [{url: 'amqp://127.0.0.1:1', user: u, passwordFile: password}]
relay: {keys: keys.json}
events: {tokens: tokens.yaml}
`)
	for _, c := range []struct{ file, key, state string }{
		{"users.yaml", "users", "refused"},
		{"key.pem", "listeners[0].tls", "refused"},
		{"password", "hops", "refused"},
		{"keys.json", "relay.keys", "refused"},
		{"tokens.yaml", "events.tokens", "needs-restart"},
	} {
		good, err := os.ReadFile(d.path(c.file))
		if err != nil {
			t.Fatal(err)
		}
		d.replace(c.file, "\n[")
		s.wantProblems(fmt.Sprintf("error credentials %s (%s)", c.key, c.state))
		if got := s.problemsFor(access.RoleViewer)[0]; !strings.Contains(got, c.file) {
			t.Errorf("%s is not named in %s", c.file, got)
		}
		if err := os.Remove(d.path(c.file)); err != nil {
			t.Fatal(err)
		}
		s.wantProblems(fmt.Sprintf("error credentials %s (unreadable)", c.key))
		d.keep(c.file, good)
		s.wantProblems()
	}
}

func TestAHomeWithoutALinkRouteIsAProblem(t *testing.T) {
	s := newSite(t, "listeners: [{url: 'amqp://127.0.0.1:0', home: MAIN}]\n"+withHTTP)
	const problem = "error home MAIN (unrouted)"
	load := func(query, routes string, wantsWarning bool) {
		t.Helper()
		r, _ := http.NewRequest(http.MethodPut, "http://"+s.at["http"]+"/api/v1/table"+query, strings.NewReader(routes))
		r.Header.Set("Content-Type", "text/vnd.fingerpost.routes")
		r.Close = true
		w, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer w.Body.Close()
		answer, _ := io.ReadAll(w.Body)
		if w.StatusCode != http.StatusOK || strings.Contains(string(answer), "routectl add MAIN amqp://BROKER --mode link") != wantsWarning {
			t.Errorf("%s%s: got %d %s", routes, query, w.StatusCode, answer)
		}
	}
	s.wantProblems(problem)
	load("", "MAIN --> amqp://127.0.0.1:1 ; mode=link", false)
	load("", "MAI* --> amqp://127.0.0.1:1 ; mode=link", false)
	s.wantProblems()
	if status := s.want(200, "/api/v1/status"); !strings.Contains(status, `"homes":[{"name":"MAIN","pattern":"MAI*"}]`) {
		t.Errorf("got the status %s", status)
	}
	load("?dryRun=true", "MAIN --> null", true)
	s.wantProblems()
	load("", "MAIN --> null", true)
	s.wantProblems(problem)
	load("", "other --> null", false)
}

func TestEveryRuleWatchesACounterOfTheRouter(t *testing.T) {
	counters := newSite(t, withHTTP).app.watchedCounters()
	for _, rule := range diagnosis.CounterRules {
		if _, exists := counters[rule.Counter]; !exists {
			t.Errorf("a rule watches %q, and the router has no such counter", rule.Counter)
		}
	}
}

func TestACostlyWhenOfATableFileOrTheStateIsTakenWithAWarning(t *testing.T) {
	t.Parallel()
	d := newTableDir(t)
	d.write("t.routes", "a --> null ; when=\"Property(`k`, `{"+strings.Repeat("a{1000}", 11)+"}`)\"\n")
	const config, warning = oneListener + "state: state\ntables: [t.routes]\n", "when is too costly"
	for start := range 2 {
		before := strings.Count(d.log.String(), warning)
		s := d.open(config)
		if s.app.table.Snapshot().Len() != 1 || strings.Count(d.log.String(), warning) == before {
			t.Errorf("start %d: the log is %s", start, d.log.String())
		}
		s.app.Stop()
	}
}

func TestTheLogFoldsNoBeginningOfAProblem(t *testing.T) {
	var out strings.Builder
	log := slog.New(Fold(slog.NewTextHandler(&out, nil)))
	for i := range 2 * maxAlike {
		log.Warn(diagnosis.LogBegan, "name", i)
	}
	if got := strings.Count(out.String(), diagnosis.LogBegan); got != 2*maxAlike {
		t.Errorf("got %d lines:\n%s", got, &out)
	}
}
