//go:build heavy

package interop

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/anishathalye/porcupine"
)

// clusterLoad edits and sends at every site, and records what it is told.
type clusterLoad struct {
	t       *testing.T
	began   time.Time
	stop    context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex // guards what follows
	edits    []*recordedEdit
	accepted []string
	received map[string]bool

	// succeeded holds when the last request began that has succeeded: an edit by the name of its
	// site, and a message by "FROM to TO".
	succeeded map[string]time.Time
}

// recordedEdit adds the route edit/ID, which shows whether it was applied, and writes ID to a register.
type recordedEdit struct {
	id         string
	register   int
	ifRevision *uint64

	called, returned time.Duration
	reply            // its status is 0 if there was no answer
}

const registers = 3

// The pauses bound the load, so that a busy machine has time left for elections.
const (
	editEvery    = 60 * time.Millisecond
	messageEvery = 20 * time.Millisecond
)

func startClusterLoad(t *testing.T, sites []*site) *clusterLoad {
	l := &clusterLoad{t: t, began: time.Now(), received: map[string]bool{}, succeeded: map[string]time.Time{}}
	var ctx context.Context
	ctx, l.stop = context.WithCancel(context.Background())
	t.Cleanup(l.finish)
	again := func(client func(context.Context) error) {
		l.running.Go(func() { every(ctx, 100*time.Millisecond, func() error { client(ctx); return nil }) })
	}
	for _, s := range sites {
		again(func(ctx context.Context) error { return l.receive(ctx, s.name, s.url()) })
		for range 2 {
			again(func(ctx context.Context) error { return l.edit(ctx, s.name, s.url()) })
		}
		for _, to := range sites {
			again(func(ctx context.Context) error { return l.send(ctx, s.name, s.url(), to.name) })
		}
	}
	return l
}

func (l *clusterLoad) finish() {
	l.stop()
	l.running.Wait()
}

// every calls step at an interval, until it fails or ctx ends.
func every(ctx context.Context, interval time.Duration, step func() error) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for ctx.Err() == nil {
		if err := step(); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func (l *clusterLoad) record(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

// edit edits until the connection fails. Every third edit depends on the revision that it last saw.
func (l *clusterLoad) edit(ctx context.Context, site, url string) error {
	d, err := openDoor(ctx, url)
	if err != nil {
		return err
	}
	defer d.close()
	var seen uint64
	return every(ctx, editEvery, func() error {
		x, began := &recordedEdit{register: rand.IntN(registers)}, time.Now()
		l.record(func() { x.id, l.edits = fmt.Sprint(len(l.edits)), append(l.edits, x) })
		arguments := map[string]any{"ops": []any{
			map[string]any{"operation": "ADD", "pattern": "edit/" + x.id, "address": "null"},
			map[string]any{"operation": "REPLACE-ALL", "pattern": fmt.Sprint("register/", x.register), "addresses": []any{"route:" + x.id}},
		}}
		if rand.IntN(3) == 0 {
			x.ifRevision, arguments["ifRevision"] = new(seen), seen
		}
		var err error
		x.called = began.Sub(l.began)
		x.reply, err = d.call(ctx, "APPLY", arguments)
		x.returned, seen = time.Since(l.began), x.revision
		if x.status == 200 {
			l.record(func() { l.succeeded[site] = began })
		}
		return err
	})
}

func dialSession(ctx context.Context, url string) (*amqp.Conn, *amqp.Session, error) {
	conn, err := amqp.Dial(ctx, url, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	if err != nil {
		return nil, nil, err
	}
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		conn.Close()
	}
	return conn, session, err
}

// send sends numbered messages until the connection fails. A route of the cluster's table leads them
// to the receiver at another site.
func (l *clusterLoad) send(ctx context.Context, from, url, to string) error {
	conn, session, err := dialSession(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close()
	sender, err := session.NewSender(ctx, "to/"+to, nil)
	if err != nil {
		return err
	}
	path, connection, number := from+" to "+to, rand.Uint64(), 0
	return every(ctx, messageEvery, func() error {
		number++
		id, began := fmt.Sprintf("%s %x %d", path, connection, number), time.Now()
		receipt, err := sender.SendWithReceipt(ctx, amqp.NewMessage([]byte(id)), nil)
		if err != nil {
			return err
		}
		outcome, err := receipt.Wait(ctx)
		if _, ok := outcome.(*amqp.StateAccepted); ok {
			l.record(func() { l.accepted, l.succeeded[path] = append(l.accepted, id), began })
		}
		return err
	})
}

func (l *clusterLoad) receive(ctx context.Context, site, url string) error {
	conn, session, err := dialSession(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close()
	receiver, err := session.NewReceiver(ctx, "inbox/"+site, &amqp.ReceiverOptions{Credit: 100})
	for err == nil {
		var m *amqp.Message
		if m, err = receiver.Receive(ctx, nil); err != nil {
			break
		}
		id := string(m.GetData())
		if !strings.Contains(id, " to "+site) {
			l.t.Errorf("%s receives the message %q", site, id)
		}
		l.record(func() { l.received[id] = true })
		err = receiver.AcceptMessage(ctx, m)
	}
	return err
}

// lacks returns the requests among the sites of which none has succeeded since a time.
func (l *clusterLoad) lacks(since time.Time, sites []*site, edits bool) (missing []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, from := range sites {
		if edits && l.succeeded[from.name].Before(since) {
			missing = append(missing, "an edit at "+from.name)
		}
		for _, to := range sites {
			if path := from.name + " to " + to.name; l.succeeded[path].Before(since) {
				missing = append(missing, "a message from "+path)
			}
		}
	}
	return missing
}

func (l *clusterLoad) checkMessages() {
	for _, id := range l.accepted {
		if !l.received[id] {
			l.t.Errorf("message %q was accepted, and is lost", id)
		}
	}
	l.t.Logf("%d messages were accepted, and %d received", len(l.accepted), len(l.received))
}

// tableState is the state of the model that the edits are checked against.
type tableState struct {
	revision  uint64
	registers [registers]string
}

// stepTable takes an edit, or the state that was read at the end.
func stepTable(state, input, _ any) (bool, any) {
	s := state.(tableState)
	x, isEdit := input.(*recordedEdit)
	if !isEdit {
		return s == input, s
	}
	if holds := x.ifRevision == nil || *x.ifRevision == s.revision; !holds || x.status == 409 {
		return !holds && x.status == 409, s
	}
	s.revision, s.registers[x.register] = s.revision+1, x.id
	return x.status != 200 || x.revision == s.revision, s
}

// checkEdits checks the edits against the final table, given as the address of each pattern.
func (l *clusterLoad) checkEdits(first, last uint64, table map[string]string) {
	final, end := tableState{revision: last}, int64(time.Since(l.began))
	for i := range final.registers {
		final.registers[i] = strings.TrimPrefix(table[fmt.Sprint("register/", i)], "route:")
	}
	history := []porcupine.Operation{{Input: final, Call: end, Return: math.MaxInt64}}
	statuses := map[int]int{}
	for _, x := range l.edits {
		statuses[x.status]++
		op := porcupine.Operation{Input: x, Call: int64(x.called), Return: int64(x.returned)}
		switch applied := table["edit/"+x.id] != ""; {
		case x.status == 0 || x.status == 504:
			// The final table tells what the client was not told. That spares the checker a search.
			if op.Return = end - 1; applied {
				history = append(history, op)
			}
		case x.status == 200 && applied, x.status == 409 && !applied:
			history = append(history, op)
		case x.status != 503 || applied:
			l.t.Errorf("edit %s was answered with %+v; applied: %t", x.id, x.reply, applied)
		}
	}
	l.t.Logf("edits by status, 0 being no answer: %v", statuses)
	model := porcupine.Model{Init: func() any { return tableState{revision: first} }, Step: stepTable}
	if result := porcupine.CheckOperationsTimeout(model, history, recoveryPatience); result != porcupine.Ok {
		l.t.Errorf("the check of %d edits for linearizability says: %s", len(history), result)
	}
}

func TestTheModelOfEditsRefusesWhatNoOrderExplains(t *testing.T) {
	t.Parallel()
	edit := func(status int, revision uint64, ifRevision *uint64) *recordedEdit {
		return &recordedEdit{id: "x", ifRevision: ifRevision, status: status, revision: revision}
	}
	for name, input := range map[string]any{
		"a revision that is given twice": edit(200, 7, nil),
		"a revision that is skipped":     edit(200, 9, nil),
		"a condition that was ignored":   edit(200, 8, new(uint64(6))),
		"a refusal without a cause":      edit(409, 7, new(uint64(7))),
		"a final table that differs":     tableState{7, [registers]string{"x"}},
	} {
		if ok, _ := stepTable(tableState{revision: 7}, input, nil); ok {
			t.Errorf("the model accepts %s", name)
		}
	}
}
