package users

import (
	"path/filepath"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

const composed, decomposed = "\u00e9ve", "e\u0301ve"

func verifiersOf(t *testing.T, password string) []amqp.Verifier {
	t.Helper()
	made, err := amqp.MakeVerifiers("any", password, amqp.MinIterations)
	if err != nil {
		t.Fatal(err)
	}
	return made
}

// plainLogin returns the user that a PLAIN login yields, or nothing.
func plainLogin(m engine.Mechanism, name, password string) string {
	_, user, _, _ := m.Start().Step([]byte("\x00" + name + "\x00" + password))
	return user
}

func TestNewNamesAreNormalised(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.yaml")
	verifiers := []string{verifiersOf(t, "secret")[0].String()}
	for i, name := range []string{decomposed, composed, decomposed} {
		if added, err := Put(path, Edit{Name: name, Verifiers: verifiers}); err != nil || added != (i == 0) {
			t.Fatalf("put %d: added %v, %v", i, added, err)
		}
	}
	if f, err := Read(path); err != nil || len(f.Users) != 1 || f.Users[0].Name != composed {
		t.Fatalf("%+v, %v", f, err)
	}
	if err := Remove(path, decomposed); err != nil {
		t.Error(err)
	}
}

// Release 0.1.0 stored names as they were typed.
func TestStoredNamesNeedNotBeNormalised(t *testing.T) {
	f := &File{Users: []User{{Name: decomposed, Verifiers: verifiersOf(t, "one")}, {Name: "\U0001F600", Verifiers: verifiersOf(t, "one")}}}
	check := func(name, password, want string) {
		t.Helper()
		d, err := f.Directory()
		if err != nil {
			t.Fatal(err)
		}
		if got := plainLogin(d.Logins().Plain(), name, password); got != want {
			t.Errorf("%+q logs in as %+q, want %+q", name, got, want)
		}
	}
	check(decomposed, "one", decomposed)
	check(composed, "one", decomposed)
	check("\U0001F600", "one", "\U0001F600")
	f.Users = append(f.Users, User{Name: composed, Verifiers: verifiersOf(t, "two")})
	check(decomposed, "one", decomposed)
	check(composed, "two", composed)
	check(composed, "one", "")
}
