package app

import (
	"errors"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access/users"
)

func TestABlankUsersFileKeepsTheUsers(t *testing.T) {
	s := newSite(t, "users: users.yaml\nlisteners: [{url: 'amqp://127.0.0.1:0', sasl: [PLAIN, ANONYMOUS]}]\n"+openHTTP)
	wantLogin := func(works bool) {
		t.Helper()
		if _, err := s.dial("amqp", "alice"); (err == nil) != works {
			t.Fatalf("the login has ended with %v", err)
		}
	}
	for _, blank := range []string{"", "\ufeff \r\n"} {
		s.write("users.yaml", blank)
		s.wantProblems("error credentials users (refused): " + s.path("users.yaml") + ": the file is empty")
		wantLogin(true)
	}
	if err := s.app.Reload(); err == nil || !strings.Contains(err.Error(), "the file is empty") {
		t.Fatalf("a reload has ended with %v", err)
	}
	wantLogin(true)

	s.keep("users.yaml", usersFile(s.tableDir, map[string]string{"alice": "secret"}))
	if err := errors.Join(s.app.Reload(), users.Remove(s.path("users.yaml"), "alice")); err != nil {
		t.Fatal(err)
	}
	s.wantProblems()
	wantLogin(false)
}
