package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/move/guard"
)

// The notes and marks in this file are stored data of release 0.5.0. Do not change them.

const (
	oldHome      = "MAIN --> amqp://127.0.0.1:1 ; mode=link\n"
	prefixesNote = "prefixes queue:// topic://; retired amqp://127.0.0.1:1"
)

// startWithTable runs a router, and loads the text of a table file into it.
func startWithTable(t *testing.T, table string) *router {
	t.Helper()
	r := startConfigured(t, t.TempDir(), `{listeners: [{url: "amqp://127.0.0.1:0"}, {url: "rembus+ws://127.0.0.1:0"}]}`)
	r.query("load", writeTable(t, table))
	return r
}

func writeTable(t *testing.T, table string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "table.routes")
	must(t, os.WriteFile(path, []byte(table), 0o600))
	return path
}

func TestReleasedNotesStillGuardAMove(t *testing.T) {
	t.Parallel()
	const (
		orders  = oldHome + "orders --> amqp://127.0.0.1:2/orders ; "
		newHome = "MAIN --> amqp://127.0.0.1:2 ; mode=link ; "
	)
	for name, table := range map[string]string{
		"moving":   orders + `mode=link-senders ; note="move {\"from\":\"amqp://127.0.0.1:1\",\"node\":\"orders\",\"kind\":\"queue\"}"`,
		"moved":    orders + `mode=link ; note="moved from amqp://127.0.0.1:1"`,
		"retired":  newHome + `note="retired amqp://127.0.0.1:1"`,
		"prefixes": newHome + `note="` + prefixesNote + `"`,
	} {
		t.Run(name, func(t *testing.T) {
			r := startWithTable(t, table)
			status, _, stderr := routectl(t, "load", writeTable(t, oldHome), "--url", r.urls["amqp"])
			if status == 0 || !strings.Contains(stderr, "only a move undoes a move") {
				t.Errorf("loading the older table gave status %d and %q, want a refusal", status, stderr)
			}
		})
	}
}

func TestReleasedNoteOfPrefixesIsRead(t *testing.T) {
	if !guard.HasPrefixes(prefixesNote) {
		t.Errorf("%q no longer records the prefixes", prefixesNote)
	}
}

func TestReleasedMarkRestoresASubscription(t *testing.T) {
	t.Parallel()
	r := startWithTable(t, "topic:news --> peer:hr  # from peer:hr/c\n")
	if got := arrows(r.query("list", "--origin", "peer:hr/c")); len(got) != 1 || got[0] != "topic:news --> peer:hr" {
		t.Errorf("the component has the routes %q, want its subscription", got)
	}
}
