package app_test

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/fingerpost/fingerpost/internal/ctl"
	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

func (s *storeSite) read(name string) string {
	s.Helper()
	data, err := os.ReadFile(s.path(name))
	if err != nil {
		s.Fatal(err)
	}
	return string(data)
}

// newPEM returns a new certificate for loopback, with its key.
func (s *storeSite) newPEM() string {
	s.Helper()
	if _, err := load.WriteCertificate(s.path("new.pem")); err != nil {
		s.Fatal(err)
	}
	return s.read("new.pem")
}

func (s *storeSite) runWithInput(input string, argv ...string) (status int, printed string) {
	var out bytes.Buffer
	env := ctl.Env{Stdin: strings.NewReader(input), Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}
	status = ctl.Run(s.Context(), argv, env)
	return status, out.String()
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

func TestACommandReplacesOnlyAFileOfItsOwnKind(t *testing.T) {
	s := newStoreSite(t).open(withAMQP + "state: state\n")
	s.routectl(0, "add", "orders", "null")
	s.routectl(0, "backup", s.path("whole"))
	backup := s.read("whole")
	url := "amqp://" + s.at["amqp"]
	commands := map[string][]string{ // The file's name follows.
		"backup":  {"--url", url, "backup"},
		"store":   {"--url", url, "store"},
		"all":     {"--url", url, "store", "--all"},
		"edit":    {"add", "a", "null", "--file"},
		"user":    {"user", "add", "bob", "--iterations", "4096", "--users"},
		"restore": {"restore", s.path("whole"), "--state"},
	}
	for _, c := range []struct{ name, content, writers string }{
		{"empty.pem", "", "backup store all edit user"},
		{"router.backup", backup, "backup"},
		{"backup.yaml", backup, "backup"},
		{"cut.routes", backup[:len(backup)/2], "backup"},
		{"cut-early.json", backup[:5], "backup"},
		{"table.yaml", "routes:\n  - {pattern: b, address: 'null'}\n", "store all edit"},
		{"table.txt", "b --> null\n", "store all edit"},
		{"table.csv", "pattern,address\nb,null\n", "store all"},
		{"damaged.routes", "b -- null\n", "store all"},
		{"DAMAGED.YML", "routes: [\n", "store all"},
		{"damaged.txt", "b -- null\n", ""},
		{"config.yaml", withAMQP, ""},
		{"damaged-config.yaml", inUTF16(binary.LittleEndian, "name: east\nlisteners: [\n"), ""},
		{"users.yaml", "users:\n  - name: ann\n", "user"},
		{"tokens.yaml", "- {token: secret, name: ann}\n", ""},
		{"jwks.json", `{"keys": []}`, ""},
		{"key.pem", s.newPEM(), ""},
		{"password", "secret\n", ""},
		{"program", "\x7fELF\x02\x01\x01\x00", ""},
	} {
		for command, argv := range commands {
			status, printed := s.runWithInput("a password\n", append(argv, s.write(c.name, c.content))...)
			mayWrite := slices.Contains(strings.Fields(c.writers), command)
			isChanged := s.read(c.name) != c.content
			if (status == 0) != mayWrite {
				t.Errorf("%s %s: status %d, want success to be %t: %s", command, c.name, status, mayWrite, printed)
			}
			if !mayWrite && (isChanged || !strings.Contains(printed, c.name)) {
				t.Errorf("%s %s: changed is %t and it prints %q, want the file unchanged and named", command, c.name, isChanged, printed)
			}
		}
	}
}

func TestStoreJudgesTheFileBehindALink(t *testing.T) {
	s := newStoreSite(t).open(withAMQP)
	if err := os.Symlink(s.write("key.pem", s.newPEM()), s.path("link.yaml")); err != nil {
		t.Skip(err)
	}
	s.wantParts(s.routectl(1, "store", s.path("link.yaml")), "is not a table")
	s.wantParts(s.routectl(1, "backup", s.path("link.yaml")), "is not a backup")
}

func TestEveryTextFileIsDecoded(t *testing.T) {
	public, _, _ := ed25519.GenerateKey(nil)
	jwks := fmt.Sprintf(`{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": %q}]}`, base64.RawURLEncoding.EncodeToString(public))
	const password = "pä\u010assword\n" // In UTF-16, U+010A has the byte of a line feed.
	for name, saved := range map[string]func(string) string{
		"a mark":   func(text string) string { return "\ufeff" + text },
		"UTF-16LE": func(text string) string { return inUTF16(binary.LittleEndian, strings.ReplaceAll(text, "\n", "\r\n")) },
		"UTF-16BE": func(text string) string { return inUTF16(binary.BigEndian, text) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newStoreSite(t)
			if status, printed := s.runWithInput(password, "user", "add", "ann", "--role", "admin", "--iterations", "4096", "--users", s.path("users.yaml")); status != 0 {
				t.Fatal(printed)
			}
			own := s.newPEM()
			pem := s.write("own.pem", saved(own))
			bundle := s.write("bundle.pem", saved(own+s.newPEM()))
			s.write("users.yaml", saved(s.read("users.yaml")))
			s.write("jwks.json", saved(jwks))
			s.write("relay.json", saved(`{"keys": {"a": {"token": "0123456789abcdef", "domain": "d"}}}`))
			t.Setenv("OWN_PEM", "own.pem")
			s.open(saved(`listeners: [{url: 'amqps://127.0.0.1:0', tls: {cert: ${OWN_PEM}, key: own.pem, clientCA: bundle.pem, requireCert: true}}]
users: users.yaml
oauth: {issuer: 'https://login.example', audience: router, jwks: jwks.json}
http: {listen: '127.0.0.1:0'}
relay: {keys: relay.json}
`))
			status, printed := s.runWithInput("", "--url", "amqps://"+s.at["amqps"], "--ca", bundle, "--cert", pem, "--key", pem,
				"--user", "ann", "--password-file", s.write("password", saved(password)), "add", "a", "null")
			if status != 0 {
				t.Errorf("status %d: %s", status, printed)
			}
		})
	}
}

func TestAnEditWarnsOfSwappedArguments(t *testing.T) {
	s := newStoreSite(t).open(withAMQP)
	for edit, isSwapped := range map[string]bool{
		"amqp://127.0.0.1:7001 COLOSSUS": true, "route:blue COLOSSUS": true, "route:blue orders.eu": true, "null COLOSSUS": true,
		"amqp://old.invalid/* amqp://new.invalid/$1": false, "amqp://old.invalid/a null": false, "amqp://old.invalid/b route:b": false,
		"COLOSSUS broker.invalid": false,
	} {
		printed := s.routectl(0, append([]string{"add"}, strings.Fields(edit)...)...)
		if strings.Contains(printed, "swapped") != isSwapped {
			t.Errorf("add %s: %s", edit, printed)
		}
	}
}

const passwordPattern = "amqp://ann:s3cret@broker.invalid/q"

func TestAPatternWithAPasswordIsRefused(t *testing.T) {
	s := newStoreSite(t).open(withAMQP)
	s.routectl(0, "add", "a", "null")
	table := s.write("bad.routes", passwordPattern+" --> orders\n")
	for _, target := range [][]string{nil, {"--file", s.write("t.routes", "a --> null\n")}} {
		for _, command := range [][]string{
			{"add", passwordPattern, "orders"},
			{"add", passwordPattern, "orders", "--dry-run"},
			{"insert", passwordPattern, "orders", "--before", "a"},
			{"replace", passwordPattern, "orders"},
			{"replace-all", passwordPattern, "orders"},
			{"apply", s.write("script", "add b null\nadd "+passwordPattern+" orders\n")},
			{"load", table},
			{"load", "--merge", table},
		} {
			status, printed := s.run(slices.Concat(target, command)...)
			if status == 0 || !strings.Contains(printed, "URL with a password") || strings.Contains(printed, "s3cret") {
				t.Errorf("%s %s: status %d: %s", target, command, status, printed)
			}
		}
	}
	for _, form := range []string{"table", "json"} {
		if printed := s.routectl(1, "lint", table, "-o", form); strings.Contains(printed, "s3cret") {
			t.Errorf("lint shows the password: %s", printed)
		}
	}
}

func TestAStoredPatternWithAPasswordOpensAndIsHiddenFromViewers(t *testing.T) {
	s := newStoreSite(t)
	s.runWithInput("pw\n", "user", "add", "eve", "--role", "viewer", "--users", s.path("users.yaml"))
	s.write("t.routes", passwordPattern+" --> orders\n")
	s.open("listeners: [{url: 'amqp://127.0.0.1:0', sasl: [SCRAM-SHA-256, ANONYMOUS]}]\nusers: users.yaml\ntables: [t.routes]\n")
	viewer := []string{"--user", "eve", "--password-file", s.write("password", "pw\n")}
	for _, command := range []string{"list", "list -o json", "lint", "store -", "history", "history -o json", "diff --from 0"} {
		if _, printed := s.run(slices.Concat(viewer, strings.Fields(command))...); strings.Contains(printed, "s3cret") {
			t.Errorf("%s shows the password: %s", command, printed)
		}
	}
	s.wantParts(s.routectl(0, append(viewer, "list")...), "amqp://***@broker.invalid/q")
	s.wantParts(s.routectl(0, "delete", passwordPattern, "orders"), "removed")
}

func TestAFileMayLeadToANameAtWhichWorkersWillAttach(t *testing.T) {
	s := newStoreSite(t).open(withAMQP)
	const routes = "WORK --> route:pool\nWORK --> null ; optional\npool --> route:workers\n"
	table := s.write("shop.routes", routes+"expect: WORK --> route:workers\nexpect: WORK --> route:pool\nexpect: WORK -->\n")
	s.wantParts(s.routectl(0, "lint", table), "no route matches the name workers")
	s.wantParts(s.routectl(0, "test", table), "3 of 3")
	s.routectl(1, "test", s.write("wrong.routes", routes+"expect: WORK --> route:wrokers\n"))
	s.routectl(0, "load", table)
	s.routectl(1, "lint")
}
