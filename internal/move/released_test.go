package move

import (
	"fmt"
	"testing"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// The notes in this file are stored data of releases 0.4.0 and 0.5.0. Do not change them.

func TestEveryKeyOfAReleasedNoteIsRead(t *testing.T) {
	const note = `move {"from":"amqp://old","node":"a","kind":"topic","joined":[{"receives":["b"],"sends":["app.a"]}],"bindings":true,"sendersOnly":true}`
	w := newWorld(t)
	w.table.Add("app.a", "amqp://new/app.a", routetable.WithMode(routetable.ModeLinkSenders), routetable.WithNote(note))
	a := readBegun(w.table.Snapshot())["app.a"]
	if a == nil {
		t.Fatal("the move has not begun")
	}
	got := fmt.Sprintln(a.From.Hop, a.From.Address, a.Kind, a.transactions[0].Receives, a.transactions[0].Sends, a.hasBindings, a.isSendersOnly)
	if want := "amqp://old a topic [b] [app.a] true true\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestARetirementThatAReleaseLeftInItsCheckGoesOn(t *testing.T) {
	w := newRetiring(t, survey.Artemis)
	w.load(`
MAIN   --> amqp://old ; mode=link
orders --> amqp://new/orders ; mode=link-standby ; capabilities=queue ; note="retiring amqp://old"`)
	w.use("orders", survey.Queue)
	w.list("orders orders 1")
	w.expectToGoOn()
}

func TestARetirementThatAReleaseLeftCarryingGoesOn(t *testing.T) {
	for name, homeNote := range map[string]string{
		"0.4.0":               "",
		"0.5.0":               ` ; note="retired amqp://old"`,
		"0.5.0 with prefixes": ` ; note="prefixes queue:// topic://; retired amqp://old"`,
	} {
		t.Run(name, func(t *testing.T) { expectCarryingToGoOn(t, homeNote) })
	}
}

func expectCarryingToGoOn(t *testing.T, homeNote string) {
	w := newRetiring(t, survey.Artemis)
	w.load(`
MAIN    --> amqp://new ; mode=link` + homeNote + `
monthly --> amqp://new/monthly ; mode=link ; capabilities=queue ; note="retiring amqp://old"`)
	w.Sources = []Source{{Name: "carry-monthly", URL: "amqp://old/monthly", To: "monthly", IsCarrier: true, IsStored: true}}
	w.list("monthly monthly 1")
	w.onLook = func() { w.listed().Consumers = len(w.Sources) }
	w.fill("monthly", 3, 0)
	w.expectToGoOn()
	if left := *w.counts["monthly"].Backlog; left > 0 {
		t.Errorf("%d messages are left", left)
	}
}

// expectToGoOn retires the old broker without accepting anything, and expects only the new home to stay.
func (w *retiring) expectToGoOn() {
	w.t.Helper()
	if obstacles := w.plan().Obstacles(); len(obstacles) > 0 {
		w.t.Fatalf("got %+v", obstacles)
	}
	if err := w.retire(); err != nil {
		w.t.Fatal(err)
	}
	w.wantRoutes("MAIN amqp://new link\n")
	w.wantCarriers("")
}
