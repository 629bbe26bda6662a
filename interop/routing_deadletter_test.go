package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func writeConfig(t *testing.T, file, text string) string {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// One foreign client sends and rejects, and the other gets the dead letters behind a second router.
func TestForeignClientsGetDeadLettersAcrossRouters(t *testing.T) {
	t.Parallel()
	config := writeConfig(t, filepath.Join(t.TempDir(), "router.yaml"), "deadLetter: DLQ\n")
	far := startRouter(t, "far", rows("WORK", "null", "NOWHERE", "null"))
	near := startRouter(t, "near", rows("DLQ", far.url()), "--config", config)
	letters := client(t, proton, "recv", "--url", far.url(), "--address", "DLQ", "--count", "2")
	rejecter := client(t, rhea, "recv", "--url", near.url(), "--address", "WORK", "--outcome", "reject")
	trace := near.startTrace(t, "WORK", "--count", "1")
	waitReady(letters)
	waitReady(rejecter)

	for _, c := range []struct{ sender, to, reason, err string }{
		{rhea, "WORK", "rejected", "amqp:precondition-failed: as the test asked"},
		{goAMQP, "NOWHERE", "no-route", `amqp:not-found: no route matches the address "NOWHERE"`},
	} {
		b := batchOf{to: c.to, id: c.to, count: 1, sizes: []int{100_000}}
		wantAllOutcomes(t, c.sender, sendBy(t, c.sender, near.url(), b), "accepted")
		e := letters.expect("message")
		sameMessages(t, proton, []got{{e.text("id"), e.text("to"), e.number("size"), e.text("sha")}}, b.want())
		why, _ := e["message_annotations"].(map[string]any)
		const key = "x-opt-dead-letter-"
		if why[key+"reason"] != c.reason || why[key+"address"] != c.to || why[key+"error"] != c.err {
			t.Errorf("the letter of %s has the reason %v, the address %v and the error %v, want %v, %v and %v", c.to, why[key+"reason"], why[key+"address"], why[key+"error"], c.reason, c.to, c.err)
		}
		if why["x-opt-via"] != nil || e["delivery_annotations"] != nil {
			t.Errorf("the letter of %s has x-opt-via %v and the delivery annotations %v, want neither", c.to, why["x-opt-via"], e["delivery_annotations"])
		}
	}

	e := trace.next()
	copies, _ := e["copies"].([]any)
	if e.text("address") != "WORK" || e.text("outcome") != "accepted" || len(copies) != 1 {
		t.Fatalf("the trace shows %v, want WORK accepted, with one copy", e)
	}
	if status := trace.wait(); status != 0 {
		t.Fatalf("the trace exits with %d, want 0", status)
	}
	if c := event(copies[0].(map[string]any)); !strings.HasPrefix(c.text("hop"), "link:") || c.text("outcome") != "rejected" ||
		fmt.Sprint(c["deadLetter"]) != "map[accepted:true name:DLQ reason:rejected]" {
		t.Errorf("the traced copy: got %v", c)
	}

	writeConfig(t, config, "deadLetter: ''\n")
	if err := near.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	near.ctl(t, "replace-all", "DLQ", "null")
	eventually(t, "the reload ends the dead letters", func() bool {
		_, _, status := near.tryCtl(t, "send", "NOWHERE", "x")
		return status == 1
	})
}
