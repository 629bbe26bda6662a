package linkroute_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/journal"
)

// These tests play what some clients do differently: Azure's Python SDKs read fields by position,
// Erlang's client sends errors without a condition, and fe2o3-amqp detaches without closing.

var unnamed = &wire.Error{Condition: wire.CondUnnamed, Description: "no"}

func rejection(e *wire.Error) []byte { return (&wire.State{Kind: wire.Rejected, Error: e}).Append(nil) }

// expectWhole is expect for a frame that must have all its fields.
func expectWhole[T any](p *peer) T {
	p.world.Helper()
	x, f := expectFrame[T](p)
	buf, start := wire.BeginFrame(nil, wire.FrameAMQP, 0)
	performative := f.encoded[:len(f.encoded)-len(f.payload)]
	if padded := wire.PadFrame(append(buf, performative...), start); !bytes.Equal(padded[len(buf):], performative) {
		p.world.Fatalf("%s lacks fields: %x", f, performative)
	}
	return x
}

func TestAClientOfAHomeGetsAllFields(t *testing.T) {
	scene(t, func(w *world) {
		w.add("MAIN", w.old.url, asLink)
		w.add("local", "null")
		client := w.dial(w.home)
		old := w.old.accept()
		expect[string](client)
		expectWhole[*wire.Open](client)
		client.send(&wire.Begin{IncomingWindow: client.window, OutgoingWindow: 1 << 20, HandleMax: 1000})

		near := client.attach(0, receiver("r", "q"))
		far := old.accept(0)
		expectWhole[*wire.Attach](client)
		passCredit(near, far, 1)
		far.transfer(wire.Transfer{}, message("", "x"))
		expectWhole[*wire.Transfer](client)
		old.send(&wire.Disposition{Role: wire.RoleSender, Settled: true, State: rejection(&wire.Error{Condition: "x:no"})})
		expectWhole[*wire.Disposition](client)
		old.send(&wire.Detach{Closed: true, Error: &wire.Error{Condition: "x:no"}})
		expectWhole[*wire.Detach](client)
		client.send(&wire.Detach{Closed: true})
		expect[*wire.Detach](old)

		client.attach(1, sender("s", "local"))
		expectWhole[*wire.Attach](client)
		expectWhole[*wire.Flow](client)
		old.send(&wire.Close{Error: &wire.Error{Condition: "x:no"}})
		expectWhole[*wire.Close](client)
	})
}

func TestAnUnnamedErrorPassesAHomeUnchanged(t *testing.T) {
	for name, fromClient := range map[string]bool{"from the client": true, "from the broker": false} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				from, to := w.atHome()
				passed(from, to, 0, sender("s", "q"))
				passed(from, to, 1, sender("t", "q"))
				if !fromClient {
					from, to = to, from
				}
				from.send(&wire.Detach{Closed: true, Error: unnamed})
				w.wantEqual("the error of the detach", expect[*wire.Detach](to).Error, unnamed)
				to.send(&wire.Detach{Closed: true})
				expect[*wire.Detach](from)
				from.send(&wire.End{Error: unnamed})
				w.wantEqual("the error of the end", expect[*wire.End](to).Error, unnamed)
			})
			scene(t, func(w *world) {
				from, to := w.atHome()
				if !fromClient {
					from, to = to, from
				}
				from.send(&wire.Close{Error: unnamed})
				w.wantEqual("the error of the close", expect[*wire.Close](to).Error, unnamed)
			})
		})
	}
}

func TestAnUnnamedRejectionGetsAConditionOnAMessageRoute(t *testing.T) {
	scene(t, func(w *world) {
		out := w.dial(w.plain).begin().attach(0, receiver("r", "q")).attached()
		out.flow(wire.Flow{LinkCredit: 1})
		in := w.dial(w.plain).begin().attach(0, sender("s", "q")).attached()
		expect[*wire.Flow](in.peer)
		in.transfer(wire.Transfer{}, message("", "x"))
		out.receive()
		out.send(&wire.Disposition{Role: wire.RoleReceiver, Settled: true, State: rejection(unnamed)})
		expect[*wire.Flow](in.peer)
		w.wantEqual("the outcome", expect[*wire.Disposition](in.peer).State, rejection(&wire.Error{Condition: "fingerpost:rejected", Description: "no"}))

		out.send(&wire.End{Error: &wire.Error{Condition: wire.CondUnnamed}})
		expect[*wire.End](out.peer)
		out.send(&wire.Detach{Closed: true})
		out.wantSilence() // The connection stays open.
	})
}

func TestADetachIsAnsweredInKind(t *testing.T) {
	scene(t, func(w *world) {
		client := w.dial(w.plain).begin()
		for _, closed := range []bool{false, true} {
			client.attach(0, receiver("r", "q")).attached()
			client.send(&wire.Detach{Closed: closed})
			w.wantEqual("closed", expect[*wire.Detach](client).Closed, closed)
		}
	})
}

func TestALinkThatAHomeAttachesIsRefusedWithOneWarning(t *testing.T) {
	var log journal.Journal
	scene(t, func(w *world) {
		client, old := w.atHome()
		passed(client, old, 0, sender("s", "q"))
		for _, handle := range []uint32{1, 2} {
			old.attach(handle, receiver("federation", "q")).attached()
			w.wantEqual("the refusal", expect[*wire.Detach](old).Error.Condition, wire.Symbol(wire.CondNotAllowed))
			old.send(&wire.Detach{Handle: handle, Closed: true})
		}
		w.wantEqual("the warnings", strings.Count(log.String(), "cannot attach links toward a client"), 1)
	}, func(_ *world, o *dataplane.Options, _ *dataplane.ListenOptions) {
		o.Log = slog.New(slog.NewTextHandler(&log, nil))
	})
}
