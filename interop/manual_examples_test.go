//go:build heavy

package interop

import (
	"strings"
	"testing"
)

// What the examples of the clients' documentation show. Others have a test of their own: simple_send
// and simple_recv (TestEveryClientToEveryClient), client, server and rpc (TestRequestsAndReplies),
// direct_send and direct_recv (TestColossus), drain (TestDrain), reconnect (TestReconnectStorm), tls
// and sasl (TestForeignClientsLogInOverTLS), websockets (TestForeignClientsOverWebSocket). Left out:
// recurring_timer, which connects to nothing; Tracing, rabbitMQ, broker, db_* and *_tornado, which are
// about other software; send_raw, whose bytes are those of TestEveryTypePasses.
var examples = []struct{ client, name string }{
	{rhea, "helloworld"},
	{rhea, "selector"},
	{rhea, "browser"},
	{proton, "helloworld"},
	{proton, "selector"},
	{proton, "browser"},
	{proton, "blocking"},
	{proton, "sync"},
}

func TestExamplesOfTheClients(t *testing.T) {
	f := newFortress(t, "ANONYMOUS", "")
	r := startRouter(t, "examples", "", "--listen", "ws://127.0.0.1:0")
	ways := map[string]string{"TCP": r.url(), "TLS": f.at(""), "WebSocket": strings.TrimPrefix(r.line(), "ready ")}
	for _, x := range examples {
		for way, url := range ways {
			if x.client == proton && way == "WebSocket" {
				continue // proton has none
			}
			t.Run(x.client+" "+x.name+" over "+way, func(t *testing.T) {
				address := "examples/" + x.client + "/" + x.name
				if x.name == "sync" {
					waitReady(client(t, rhea, "recv", "--url", url, "--address", address, "--reply", "--quiet"))
				}
				p := client(t, x.client, "examples", "--url", url, "--example", x.name, "--address", address)
				e, colours := p.next(), "green red green"
				if x.name == "selector" {
					colours = "green green"
				}
				for ; e.text("event") == "source"; e = p.next() {
					if echoed := e["filter"] != nil; echoed != (x.name == "selector") {
						t.Errorf("filter of the source: got %v", e["filter"])
					}
				}
				if e.text("event") != "done" || e.text("got") != colours {
					t.Errorf("got %v, want %s", e, colours)
				}
			})
		}
	}
	for kind, name := range map[string]string{proton: "transaction", rhea: "durable"} { // Only a broker can do these.
		t.Run(kind+" "+name, func(t *testing.T) {
			p := client(t, kind, "examples", "--url", r.url(), "--example", name)
			if e := p.expect("error"); e.text("condition") != "amqp:not-implemented" {
				t.Errorf("got %v", e)
			}
		})
	}
}
