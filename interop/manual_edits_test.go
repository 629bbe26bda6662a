package interop

import (
	"fmt"
	"strings"
	"testing"
)

// passingEdits sends a request with a reply-to, one without, and one that fails, all to CONTROL.
const passingEdits = `
from proton import Message
from proton.utils import BlockingConnection, SyncRequestResponse

def add(pattern, address):
    return Message(properties={"operation": "ADD", "type": "table", "name": "main"}, body={"pattern": pattern, "address": address})

connection = BlockingConnection("amqp://127.0.0.1:5672", user="alice",
    password=open("alice-password").read().strip(), allow_insecure_mechs=True)
control = SyncRequestResponse(connection, "CONTROL")
print("status", int(control.call(add("answered", "null")).properties["statusCode"]))
for message in add("unanswered", "null"), add("wrong", "amqp://localhost:99999"):
    delivery = control.sender.send(message, error_states=[])
    print(delivery.remote_state, delivery.remote.condition)
connection.close()
`

func TestManualChangeRoutesByMessages(t *testing.T) {
	t.Parallel()
	const page, own, passing = "edits-by-message.md", "## A worker that adds its own route", "## An edit that passes another router"
	python := func(source string) string { return fmt.Sprintf("%s - 2>&1 <<'END'\n%sEND\n", pythonProgram, source) }
	worker := block(t, page, own, "python")
	out := newStage(t).follow("export FINGERPOST_HTTP=off\n" + block(t, page, own, "sh") +
		"{ " + python(worker) + "} &\nworker=$!\n" +
		"until routectl save - | grep -q workers/7; do sleep 0.05; done\n" +
		scripts(t, page, own)[1] + "wait $worker\necho \"left: $(routectl save - | grep -c reports)\"\n" +
		"! " + python(strings.ReplaceAll(worker, `"reports"`, `"invoices"`)) +
		"router --listen amqp://127.0.0.1:5673 &\nsleep 1\n" + block(t, page, passing, "sh") + python(passingEdits) +
		"unset ROUTECTL_USER ROUTECTL_PASSWORD_FILE\nroutectl --url amqp://127.0.0.1:5673 save -\nkill $(jobs -p)\n")
	for _, want := range []string{
		"hello", "left: 0\n", "SendException",
		"status 200\nACCEPTED None\nREJECTED Condition('amqp:invalid-field'", "the port is over 65535",
		"{pattern: answered,", "{pattern: unanswered,",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q", want)
		}
	}
}
