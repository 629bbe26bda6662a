package linkroute_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/memnet"
	"github.com/fingerpost/fingerpost/routetable"
)

// The tests play the client and the brokers frame by frame, around a real node on a simulated clock.

// world is a node with a plain listener and one whose home is MAIN.
type world struct {
	*testing.T
	net         memnet.Network
	table       *routetable.Table
	core        *admin.Core // nil unless a setUp makes it
	node        *dataplane.Node
	plain, home string
	old, new    *broker
	peers       []*peer
}

// scene runs a test in a new world. setUp may change the node's options and those of its home listener.
func scene(t *testing.T, test func(w *world), setUp ...func(*world, *dataplane.Options, *dataplane.ListenOptions)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, table: routetable.New()}
		w.old, w.new = w.broker(), w.broker()
		o, home := dataplane.Options{Network: &w.net}, dataplane.ListenOptions{Address: "127.0.0.1:0", Home: "MAIN"}
		for _, f := range setUp {
			f(w, &o, &home)
		}
		if w.core != nil {
			w.node = dataplane.New(w.core, o)
		} else {
			w.node = must(dataplane.NewNode(w.table, o))
		}
		t.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			w.node.Stop(ctx)
			if used := w.node.Budget().Used(); used != 0 {
				t.Errorf("%d bytes are still counted", used)
			}
		})
		if home.SASL == nil {
			home.SASL = dataplane.Mechanisms() // ANONYMOUS, also beside users
		}
		w.plain = must(w.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", SASL: dataplane.Mechanisms()})).String()
		w.home = must(w.node.ListenWith(home)).String()
		test(w)
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

var (
	asLink    = routetable.WithMode(routetable.ModeLink)
	asSenders = routetable.WithMode(routetable.ModeLinkSenders)
	asStandby = routetable.WithMode(routetable.ModeLinkStandby)
	first     = routetable.WithPick(routetable.PickFirst)
)

func (w *world) add(pattern, address string, columns ...routetable.Column) {
	must(w.table.Add(pattern, address, columns...))
	synctest.Wait()
}

// set replaces the routes of a pattern by one.
func (w *world) set(pattern, address string, columns ...routetable.Column) {
	must(w.table.ReplaceAll(pattern, []string{address}, columns...))
	synctest.Wait()
}

func (w *world) wantEqual(what string, got, want any) {
	w.Helper()
	if !reflect.DeepEqual(got, want) {
		w.Fatalf("%s is %+v, want %+v", what, got, want)
	}
}

func (w *world) wantContains(what, got, part string) {
	w.Helper()
	if !strings.Contains(got, part) {
		w.Fatalf("%s is %q, without %q", what, got, part)
	}
}

// link returns the node's entry of a client's link.
func (w *world) link(name string) dataplane.Link {
	w.Helper()
	synctest.Wait()
	for _, l := range w.node.Links() {
		if l.Name == name {
			return l
		}
	}
	w.Fatalf("no link %q in %+v", name, w.node.Links())
	return dataplane.Link{}
}

// broker is a port at which the test accepts the router's connections.
type broker struct {
	world   *world
	url     string
	port    net.Listener
	arrived chan net.Conn
}

func (w *world) broker() *broker { return w.brokerAt("127.0.0.1:0") }

func (w *world) brokerAt(address string) *broker {
	b := &broker{world: w, port: must(w.net.Listen(address)), arrived: make(chan net.Conn, 100)}
	b.url = "amqp://" + b.port.Addr().String()
	go func() {
		for {
			nc, err := b.port.Accept()
			if err != nil {
				return
			}
			b.arrived <- nc
		}
	}()
	w.Cleanup(func() {
		b.port.Close()
		for len(b.arrived) > 0 {
			(<-b.arrived).Close()
		}
	})
	return b
}

func (b *broker) socket() *peer {
	b.world.Helper()
	select {
	case nc := <-b.arrived:
		return b.world.peer(nc)
	case <-time.After(time.Minute):
		b.world.Fatal("the router does not connect")
		return nil
	}
}

// accept takes a connection without SASL, and answers its open with ours.
func (b *broker) accept(ours ...*wire.Open) *peer {
	b.world.Helper()
	p := b.socket()
	p.answerOpen(append(ours, &wire.Open{ContainerID: "broker", ChannelMax: 100})[0])
	return p
}

func (b *broker) isNotDialled() {
	b.world.Helper()
	synctest.Wait()
	if len(b.arrived) > 0 {
		b.world.Fatal("the router has connected")
	}
}

// peer is one end of a connection. It uses one session, and answers begin by itself.
type peer struct {
	world  *world
	nc     net.Conn
	frames chan frame

	theirs            *wire.Open
	window            uint32
	nextIn, nextOut   uint32
	nextID            uint32
	theirWindowClosed bool
}

// frame is a performative, a protocol header as a string, or io.EOF.
type frame struct {
	body    any
	payload []byte
	size    int
	encoded []byte // the performative and the payload
}

func (w *world) peer(nc net.Conn) *peer {
	p := &peer{world: w, nc: nc, frames: make(chan frame, 1<<12), window: 1 << 20}
	w.peers = append(w.peers, p)
	w.Cleanup(func() { nc.Close() })
	go func() {
		for p.readFrame() {
		}
		p.frames <- frame{body: io.EOF}
	}()
	return p
}

type performative interface {
	Parse([]byte) ([]byte, error)
	Append([]byte) []byte
}

func (p *peer) readFrame() bool {
	head := make([]byte, 8)
	if _, err := io.ReadFull(p.nc, head); err != nil {
		return false
	}
	if string(head[:4]) == "AMQP" {
		p.frames <- frame{body: string(head)}
		return true
	}
	body := make([]byte, binary.BigEndian.Uint32(head)-8)
	if _, err := io.ReadFull(p.nc, body); err != nil || len(body) == 0 {
		return err == nil
	}
	code, _, _ := wire.PeekDescriptor(body)
	x := map[uint64]performative{
		wire.CodeOpen: &wire.Open{}, wire.CodeBegin: &wire.Begin{}, wire.CodeAttach: &wire.Attach{}, wire.CodeFlow: &wire.Flow{},
		wire.CodeTransfer: &wire.Transfer{}, wire.CodeDisposition: &wire.Disposition{}, wire.CodeDetach: &wire.Detach{},
		wire.CodeEnd: &wire.End{}, wire.CodeClose: &wire.Close{}, wire.CodeSASLMechanisms: &wire.SASLMechanisms{},
		wire.CodeSASLInit: &wire.SASLInit{}, wire.CodeSASLOutcome: &wire.SASLOutcome{},
	}[code]
	p.frames <- frame{x, must(x.Parse(body)), 8 + len(body), body}
	return true
}

func (p *peer) write(typ uint8, x performative, payload []byte) {
	buf, start := wire.BeginFrame(nil, typ, 0)
	p.nc.Write(wire.EndFrame(append(x.Append(buf), payload...), start))
}

func (p *peer) send(x performative) { p.write(wire.FrameAMQP, x, nil) }

// next returns the next frame, if one comes within the time. It deals with those that concern only the session.
func (p *peer) next(within time.Duration) (frame, bool) {
	for {
		synctest.Wait()
		if within == 0 && len(p.frames) == 0 {
			return frame{}, false
		}
		var f frame
		select {
		case f = <-p.frames:
		case <-time.After(within + 1):
			return f, false
		}
		switch x := f.body.(type) {
		case *wire.Begin:
			if !x.HasRemoteChannel {
				p.send(&wire.Begin{HasRemoteChannel: true, IncomingWindow: p.window, OutgoingWindow: 1 << 20, HandleMax: 1000})
			}
			continue
		case *wire.Flow:
			p.theirWindowClosed = x.IncomingWindow == 0
			if !x.HasHandle {
				continue
			}
		case *wire.Transfer:
			p.nextIn++
		}
		return f, true
	}
}

func expectFrame[T any](p *peer) (T, frame) {
	p.world.Helper()
	f, _ := p.next(30 * time.Second)
	x, ok := f.body.(T)
	if !ok {
		p.world.Fatalf("got %s, want a %T", f, x)
	}
	return x, f
}

func expect[T any](p *peer) T {
	p.world.Helper()
	x, _ := expectFrame[T](p)
	return x
}

func (f frame) String() string {
	if d, ok := f.body.(*wire.Detach); ok && d.Error != nil {
		return fmt.Sprintf("a detach with %+v", *d.Error)
	}
	if c, ok := f.body.(*wire.Close); ok && c.Error != nil {
		return fmt.Sprintf("a close with %+v", *c.Error)
	}
	return fmt.Sprintf("%T %+v", f.body, f.body)
}

// stall lets time pass, in which the peers send only heartbeats.
func (w *world) stall(d time.Duration) {
	for ; d > 0; d -= 10 * time.Second {
		for _, x := range w.peers {
			go io.WriteString(x.nc, "\x00\x00\x00\x08\x02\x00\x00\x00")
		}
		pass(min(d, 10*time.Second))
	}
}

// wantSilence fails if a frame has come.
func (p *peer) wantSilence() {
	p.world.Helper()
	if f, ok := p.next(0); ok {
		p.world.Fatalf("got %s, want nothing", f)
	}
}

func (p *peer) answerOpen(ours *wire.Open) {
	p.world.Helper()
	p.world.wantEqual("the header", expect[string](p), wire.ProtoAMQP)
	io.WriteString(p.nc, wire.ProtoAMQP)
	p.theirs = expect[*wire.Open](p)
	p.send(ours)
}

// dial connects, and sends an open without waiting for the answer.
func (w *world) dial(address string, ours ...*wire.Open) *peer {
	p := w.peer(must(w.net.Dial(context.Background(), address)))
	p.sendOpen(ours...)
	return p
}

func (p *peer) sendOpen(ours ...*wire.Open) {
	io.WriteString(p.nc, wire.ProtoAMQP)
	p.send(append(ours, &wire.Open{ContainerID: "client", ChannelMax: 100})[0])
}

// begin waits for the router's open, and begins the session.
func (p *peer) begin() *peer {
	p.world.Helper()
	expect[string](p)
	p.theirs = expect[*wire.Open](p)
	p.send(&wire.Begin{IncomingWindow: p.window, OutgoingWindow: 1 << 20, HandleMax: 1000})
	return p
}

// atHome returns a client of the home listener and its connection to the old broker, which is the home.
func (w *world) atHome() (client, old *peer) {
	w.Helper()
	w.add("MAIN", w.old.url, asLink)
	client = w.dial(w.home)
	old = w.old.accept()
	return client.begin(), old
}

// end is a peer's end of a link.
type end struct {
	*peer
	handle uint32
	asked  *wire.Attach // what the router has sent
	count  uint32       // deliveries so far
}

func sender(name, address string) *wire.Attach {
	return &wire.Attach{Name: name, Role: wire.RoleSender, SndSettleMode: wire.SenderMixed, Source: &wire.Source{}, Target: &wire.Target{Address: address}}
}

func receiver(name, address string) *wire.Attach {
	return &wire.Attach{Name: name, Role: wire.RoleReceiver, SndSettleMode: wire.SenderMixed, Source: &wire.Source{Address: address}, Target: &wire.Target{}}
}

// attach sends an attach. Each link of a test has a handle of its own, which is the same at all peers.
func (p *peer) attach(handle uint32, a *wire.Attach) *end {
	a.Handle = handle
	p.send(a)
	return &end{peer: p, handle: handle}
}

// attached waits for the answer to an attach.
func (e *end) attached() *end {
	e.world.Helper()
	e.asked = expect[*wire.Attach](e.peer)
	return e
}

// accept waits for an attach and grants it, after change has seen the answer.
func (p *peer) accept(handle uint32, change ...func(*wire.Attach)) *end {
	p.world.Helper()
	e := &end{peer: p, handle: handle, asked: expect[*wire.Attach](p)}
	answer := *e.asked
	answer.Handle, answer.Role = handle, !answer.Role
	for _, f := range change {
		f(&answer)
	}
	p.send(&answer)
	return e
}

// refuse waits for an attach and refuses it.
func (p *peer) refuse(handle uint32, why *wire.Error) {
	p.world.Helper()
	p.accept(handle, func(a *wire.Attach) { a.Source, a.Target, a.Coordinator = nil, nil, false })
	p.send(&wire.Detach{Handle: handle, Closed: true, Error: why})
}

// passed attaches a link through the router, and returns both ends.
func passed(client, broker *peer, handle uint32, a *wire.Attach) (near, far *end) {
	client.world.Helper()
	near = client.attach(handle, a)
	far = broker.accept(handle)
	return near.attached(), far
}

func (e *end) flow(f wire.Flow) {
	f.NextIncomingID, f.HasNextIncomingID, f.IncomingWindow, f.NextOutgoingID = e.nextIn, true, e.window, e.nextOut
	f.Handle, f.HasHandle, f.DeliveryCount, f.HasDeliveryCount, f.HasLinkCredit = e.handle, true, e.count, true, true
	e.send(&f)
}

func (e *end) grant(credit uint32) { e.flow(wire.Flow{LinkCredit: credit}) }

// hasCredit waits for a flow that leaves this sending end that much credit.
func (e *end) hasCredit(credit uint32) *wire.Flow {
	e.world.Helper()
	f := expect[*wire.Flow](e.peer)
	e.world.wantEqual("the credit", f.DeliveryCount+f.LinkCredit-e.count, credit)
	return f
}

// passCredit grants credit at a receiving end, and waits for it at the sending one.
func passCredit(receiving, sending *end, credit uint32) {
	sending.world.Helper()
	receiving.grant(credit)
	sending.hasCredit(credit)
}

// transfer begins a delivery, and returns its id.
func (e *end) transfer(t wire.Transfer, payload []byte) uint32 {
	t.DeliveryID, t.HasDeliveryID, t.HasTag, t.HasMessageFormat, t.HasSettled = e.nextID, true, true, true, true
	if t.Tag == nil {
		t.Tag = []byte{1}
	}
	e.nextID++
	e.count++
	e.goOn(t, payload)
	return t.DeliveryID
}

func (e *end) goOn(t wire.Transfer, payload []byte) {
	t.Handle = e.handle
	e.nextOut++
	e.write(wire.FrameAMQP, &t, payload)
}

func message(to, text string) []byte {
	return must((&wire.Message{Properties: &wire.Properties{To: to}, Data: [][]byte{[]byte(text)}}).Append(nil))
}

func (e *end) say(text string) uint32 { return e.transfer(wire.Transfer{}, message("", text)) }

// receive waits for a whole delivery, and returns its first frame.
func (e *end) receive() (*wire.Transfer, []byte) {
	e.world.Helper()
	first, f := expectFrame[*wire.Transfer](e.peer)
	e.world.wantEqual("the handle", first.Handle, e.asked.Handle)
	payload := f.payload
	for t := first; t.More; payload = append(payload, f.payload...) {
		t, f = expectFrame[*wire.Transfer](e.peer)
	}
	e.count++
	return first, payload
}

// awaitMessage waits for a message with a text, and returns its first frame.
func (e *end) awaitMessage(text string) *wire.Transfer {
	e.world.Helper()
	t, payload := e.receive()
	var m wire.Message
	if err := m.Parse(payload); err != nil {
		e.world.Fatal(err)
	}
	e.world.wantEqual("the message", string(m.Data[0]), text)
	return t
}

var accepted = []byte(wire.EncodedAccepted)

func (p *peer) settle(id uint32, state []byte) {
	p.send(&wire.Disposition{Role: wire.RoleReceiver, First: id, Last: id, Settled: true, State: state})
}

// outcome waits for the settlement of a delivery, and returns its state. It skips flows.
func (p *peer) outcome(id uint32) wire.State {
	p.world.Helper()
	f, _ := p.next(30 * time.Second)
	for ; reflect.TypeOf(f.body) == reflect.TypeFor[*wire.Flow](); f, _ = p.next(30 * time.Second) {
	}
	d, ok := f.body.(*wire.Disposition)
	if !ok {
		p.world.Fatalf("got %s, want a disposition", f)
	}
	p.world.wantEqual("the disposition", []any{d.Role, d.First, d.Last, d.Settled}, []any{wire.RoleReceiver, id, id, true})
	var s wire.State
	if err := s.Parse(d.State); err != nil {
		p.world.Fatal(err)
	}
	return s
}

// carry sends a message that is accepted.
func carry(from, to *end, text string) {
	from.world.Helper()
	id := from.say(text)
	to.settle(to.awaitMessage(text).DeliveryID, accepted)
	from.world.wantEqual("the outcome", from.outcome(id).Kind, wire.Accepted)
}

// detached waits for a detach, answers it, and returns it.
func (e *end) detached() *wire.Detach {
	e.world.Helper()
	d := expect[*wire.Detach](e.peer)
	e.send(&wire.Detach{Handle: e.handle, Closed: d.Closed})
	return d
}

// awaitRefusal waits for the refusal of an attach, and returns its error.
func (e *end) awaitRefusal() *wire.Error {
	e.world.Helper()
	return e.attached().detached().Error
}

// closed waits for a close, answers it, and returns its error.
func (p *peer) closed() *wire.Error {
	p.world.Helper()
	c := expect[*wire.Close](p)
	p.send(&wire.Close{})
	return c.Error
}
