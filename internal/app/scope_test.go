package app

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/journal"
)

const withUsers = "users: users.yaml\nlisteners: [{url: 'amqp://127.0.0.1:0'}]\n" + withHTTP

// scopeNora makes nora an operator with an edit list.
func (s *site) scopeNora(edit ...string) {
	s.Helper()
	if _, err := users.Put(s.path("users.yaml"), users.Edit{Name: "nora", Role: new(access.RoleOperator), Edit: edit}); err != nil {
		s.Fatal(err)
	}
	s.reload(withUsers)
}

// edit sends a request to the API. It checks the status, and that the audit log gets one line with all of
// logged, or none if logged is empty.
func (s *site) edit(user string, status int, target, body string, logged ...string) string {
	s.Helper()
	before := s.log.String()
	method, path, _ := strings.Cut(target, " ")
	r, _ := http.NewRequest(method, "http://"+s.at["http"]+"/api/v1/"+path, strings.NewReader(body))
	if r.Header.Set("Content-Type", "application/json"); method == http.MethodPut {
		r.Header.Set("Content-Type", "text/vnd.fingerpost.routes")
	}
	r.Close = true
	r.SetBasicAuth(user, "secret")
	w, err := http.DefaultClient.Do(r)
	if err != nil {
		s.Fatal(err)
	}
	defer w.Body.Close()
	answer, _ := io.ReadAll(w.Body)
	if w.StatusCode != status {
		s.Errorf("%s %s: got %d %s, want %d", target, body, w.StatusCode, answer, status)
	}
	lines := strings.TrimPrefix(s.log.String(), before)
	if n := strings.Count(lines, " msg=audit event="); n != min(len(logged), 1) {
		s.Errorf("%s %s: %d audit lines:\n%s", target, body, n, lines)
	}
	for _, part := range logged {
		if !strings.Contains(lines, part) {
			s.Errorf("%s %s: %q is not in %s", target, body, part, lines)
		}
	}
	return string(answer)
}

func TestScopedOperatorAtTheAPI(t *testing.T) {
	s := newSite(t, withUsers)
	const refused = `event="edit refused" user=nora from=127.0.0.1:`
	s.edit("nora", 403, "POST routes", `{"pattern": "a/1", "address": "null"}`, refused, `what="POST /api/v1/routes" revision=0`)
	s.scopeNora("a/*")
	s.edit("alice", 200, "PUT table", "match: first\nb --> amqp://u:hunter2@h\na/1 --> null\n", "event=edit user=alice", "revision=1 added=2")
	s.edit("nora", 200, "PUT table?source=a.txt", "a/2 --> route:a/3\n", `what="load a.txt" revision=2 added=1 removed=1`)
	s.edit("nora", 403, "PUT table", "a/4 --> null\nc --> null\nd --> null\n", refused, "the route c --> null is out of scope", "revision=2")
	s.edit("nora", 400, "PUT table", "a/4 amqp://u:hunter2@h\n", refused)
	s.edit("nora", 403, "POST routes?dryRun", `{"pattern": "c", "address": "null"}`)
	s.edit("nora", 403, "POST routes", `{"pattern": "a/x", "address": "amqp://u:hunter2@h"}`, refused, "add a/x amqp://***@h")
	s.edit("nora", 400, "POST routes", `{"pattern": "amqp://u:hunter2@h", "address": "amqp://u:x@hunter2@h"}`, refused)
	s.edit("nora", 403, "DELETE routes?pattern=b", "", refused)
	s.edit("nora", 403, "POST rollback?revision=0", "", refused)
	s.edit("nora", 403, "POST hops/drain?hop=amqp://h", "", refused)
	s.edit("nora", 403, "POST sources/x/resume", "", refused)
	s.edit("nora", 403, "GET trace?pattern=*", "")
	s.edit("nora", 200, "POST rollback?revision=1", "", `what="rollback 1" revision=3`)
	s.edit("nora", 200, "POST apply", `{"ops": [{"operation": "CLEAR"}]}`, "what=clear revision=4 added=0 removed=1")
	s.edit("nora", 403, "POST apply", `{"ops": [{"operation": "ADD", "pattern": "a/5", "address": "null"}, {"operation": "ADD", "pattern": "c", "address": "amqp://u:hunter2@h"}]}`,
		refused, `what="apply of 2: add a/5 null; add c amqp://***@h"`)
	if got := s.edit("alice", 200, "GET table", ""); !strings.Contains(got, "match: first") || strings.Count(got, "-->") != 1 {
		t.Errorf("the table is\n%s", got)
	}
	for _, path := range []string{"table", "table?format=json", "routes", "explain?address=b", "history", "diff?from=0", "hops"} {
		if got := s.edit("nora", 200, "GET "+path, ""); strings.Contains(got, "hunter2") {
			t.Errorf("%s shows the password of another's route: %s", path, got)
		}
	}
	s.edit("mallory\nforged", 401, "POST routes", "{}", `event="login failed" user="mallory\nforged" from=127.0.0.1:`)
	if log := s.log.String(); strings.Contains(log, "hunter2") || strings.Contains(log, "\nforged") {
		t.Errorf("the log is\n%s", log)
	}
}

func TestAScopedOperatorLoadsWhatItHasStored(t *testing.T) {
	s := newSite(t, withUsers)
	s.scopeNora("a/*")
	s.edit("alice", 200, "PUT table", "b --> amqp://u:hunter2@h ; retry=2\nc --> amqp://v:other@h\na/1 --> null\n", "added=3")
	stored := s.edit("nora", 200, "GET table", "")
	s.edit("nora", 200, "PUT table", strings.Replace(stored, "a/1", "a/2", 1), "added=1 removed=1 updated=0")
	s.edit("nora", 403, "PUT table", strings.Replace(stored, "retry=2", "retry=3", 1), "b --> amqp://***@h is out of scope")
	s.edit("nora", 400, "PUT table", "a/3 --> amqp://***@h\n", "edit refused")
	if got := s.edit("alice", 200, "GET table", ""); !strings.Contains(got, "hunter2") || !strings.Contains(got, "other") {
		t.Errorf("the table is\n%s", got)
	}
}

func TestASplitAndADryRunOfADrainKeepToTheScope(t *testing.T) {
	s := newSite(t, withUsers)
	s.scopeNora("a/*")
	split := func(pattern, address string) string {
		return fmt.Sprintf(`{"ops": [{"operation": "split", "pattern": %q, "addresses": ["null", %q], "weights": [9, 1]}]}`, pattern, address)
	}
	s.edit("nora", 200, "POST apply", split("a/1", "route:a/2"), `what="split a/1 null=9 route:a/2=1" revision=1 added=2`)
	s.edit("nora", 403, "POST apply", split("a/1", "amqp://h"), "edit refused")
	s.edit("nora", 403, "POST apply", split("b", "route:a/2"), "edit refused")
	s.edit("nora", 403, "POST apply?dryRun", split("b", "route:a/2"))
	s.edit("nora", 403, "POST hops/drain?dryRun&hop=amqp://h", "")
	s.edit("alice", 200, "POST hops/drain?dryRun&hop=amqp://h", "")
}

func TestTheTestsOfAScopedLoadSeeTheWholeTable(t *testing.T) {
	s := newSite(t, withUsers)
	s.scopeNora("a/*")
	s.edit("alice", 200, "PUT table", "match: first\na/1 --> route:a/2\na/2 --> amqp://old\n* --> amqp://rest\n", "event=edit")
	s.edit("nora", 200, "PUT table?strict", "a/1 --> null\nexpect: a/1 --> null\nexpect: b --> amqp://rest\n", "added=1 removed=2")
	s.edit("nora", 400, "PUT table?strict", "a/1 --> null\nexpect: a/2 --> none\n", "edit refused")
	s.edit("nora", 403, "PUT table?strict&source=a.txt", "* --> amqp://rest ; order=1\nexpect: b --> amqp://rest\n", `what="load a.txt"`)
}

func TestAClientWithoutARoleIsAudited(t *testing.T) {
	s := newTokenSite(t, plainOnly)
	_, session := s.session("any", s.token("fingerpost.send:x"))
	if _, err := session.NewSender(t.Context(), "$management", nil); err == nil {
		t.Fatal("a client without a role has attached to $management")
	}
	if log := s.log.String(); strings.Count(log, `event="management refused"`) != 1 {
		t.Errorf("the log is\n%s", log)
	}
}

func TestScopedOperatorTapsWithinItsList(t *testing.T) {
	s := newSite(t, withUsers)
	s.scopeNora("a/*")
	c, err := s.dial("amqp", "nora")
	if err != nil {
		t.Fatal(err)
	}
	session, err := c.NewSession(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	attach := func(address, capability string) (*amqp.Receiver, error) {
		return session.NewReceiver(t.Context(), address, &amqp.ReceiverOptions{SourceCapabilities: []string{capability}})
	}
	for _, x := range []struct {
		address, capability string
		allowed             bool
	}{
		{"a/x", "topic", true}, {"b", "topic", false}, {"a/x", "fingerpost:tap", true}, {"b", "fingerpost:tap", false},
		{"a/%", "fingerpost:pattern", true}, {"a*", "fingerpost:pattern", false},
	} {
		if _, err := attach(x.address, x.capability); (err == nil) != x.allowed {
			t.Errorf("%+v: %v", x, err)
		}
	}
	tap, err := attach("a/y", "fingerpost:tap")
	if err != nil {
		t.Fatal(err)
	}
	s.scopeNora("a/x")
	if _, err := tap.Receive(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "unauthorized-access") {
		t.Errorf("the tap after the list was shortened: %v", err)
	}
	if log := s.log.String(); strings.Contains(log, "audit") {
		t.Errorf("receivers are in the audit log:\n%s", log)
	}
	var page []struct{ Name string }
	json.Unmarshal([]byte(s.edit("alice", 200, "GET connections", "")), &page)
	s.edit("alice", 204, "DELETE connections/"+page[0].Name, "", `event="connection closed" user=alice`, `of user \"nora\"`)
}

func TestAuditLinesAreNeverDropped(t *testing.T) {
	var out journal.Journal
	handler := NewLogHandler(&out)
	handler.Use(Log{Level: "error"})
	core := admin.New(newTableDir(t).table, admin.Options{})
	admin.SetAuditLog(core, slog.New(Fold(handler)))
	for i := range 20 {
		admin.AuditFailedLogin(core, fmt.Sprint(i%2), "127.0.0.1:1", "wrong password")
	}
	if n := strings.Count(out.String(), "msg=audit"); n != 20 {
		t.Errorf("%d lines", n)
	}
}
