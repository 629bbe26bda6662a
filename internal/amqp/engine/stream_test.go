package engine_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// trickle is a source of which as much is there as a test says.
type trickle struct {
	data     []byte
	at, come int
}

func (x *trickle) Ready(n int) (int, bool) {
	k := min(n, x.come-x.at)
	return k, x.at+k < len(x.data)
}

func (x *trickle) Append(dst []byte, k int) []byte {
	x.at += k
	return append(dst, x.data[x.at-k:x.at]...)
}

func TestAStreamIsSentAsFarAsItHasCome(t *testing.T) {
	for _, settled := range []bool{true, false} {
		p := newPair(t, engine.Config{}, engine.Config{MaxFrameSize: 512, Window: 3})
		l := p.sender(t, 100)
		x := &trickle{data: bytes.Repeat([]byte("0123456789"), 1000), come: 1}
		d := engine.OutDelivery{Context: "long"}
		if got := l.SendStream(&d, settled, 0, []byte("head"), x); got != engine.Partial {
			t.Fatalf("got %v, want %v", got, engine.Partial)
		}
		p.mustRun(t)
		var in *engine.Link
		for k := range p.server.partial {
			in = k
		}
		if got := string(p.server.partial[in]); got != "head0" {
			t.Fatalf("got %q, want head0", got)
		}
		for ; x.come < len(x.data); x.come = min(x.come+777, len(x.data)) {
			l.Continue(&d)
			l.Continue(&d) // has nothing to do
			p.mustRun(t)
			if got := len(p.server.partial[in]); got != 4+x.come {
				t.Fatalf("%d bytes came, want %d", got, 4+x.come)
			}
		}
		if len(p.server.got) > 0 || l.Whole(&d) {
			t.Fatal("it is whole already")
		}
		l.Continue(&d)
		p.mustRun(t)
		if len(p.server.got) != 1 || string(p.server.got[0]) != "head"+string(x.data) || !l.Whole(&d) {
			t.Fatalf("settled %v: %d messages", settled, len(p.server.got))
		}
		var next engine.OutDelivery
		if got := l.Send(&next, true, 0, nil, []byte("next")); got != engine.Complete {
			t.Errorf("the next one: %v", got)
		}
	}
}

// What is taken back while the peer's window is closed is told when it opens.
func TestAnAbortWaitsForTheWindow(t *testing.T) {
	p := newPair(t, engine.Config{}, engine.Config{MaxFrameSize: 512, Window: 4})
	l := p.sender(t, 100)
	var in *engine.Link
	for range p.server.partial {
		t.Fatal("something came already")
	}
	x := &trickle{data: make([]byte, 10_000), come: 10_000}
	var d engine.OutDelivery
	l.SendStream(&d, false, 0, nil, x)
	move(p.client.conn, p.server.conn)
	for k := range p.server.partial {
		in = k
	}
	in.Session().SetWindow(0)
	for range 4 { // what was told before may still be used
		move(p.server.conn, p.client.conn)
		move(p.client.conn, p.server.conn)
	}
	sent := x.at
	d.Abort()
	p.mustRun(t)
	if slices.Contains(p.server.log, "aborted 0") || l.CanSend() {
		t.Fatalf("the abort went beyond the window: %q", p.server.log)
	}
	in.Session().SetWindow(4)
	p.mustRun(t)
	if !slices.Contains(p.server.log, "aborted 0") || !l.CanSend() {
		t.Errorf("no abort came: %q", p.server.log)
	}
	if x.at != sent || !p.client.conn.IsOpen() || l.Gone() {
		t.Error("it was sent on")
	}
}

// A window that is narrowed is told at once, and holds when what was on its way has come.
func TestANarrowedWindow(t *testing.T) {
	p := newPair(t, engine.Config{}, engine.Config{MaxFrameSize: 512, Window: 100})
	l := p.sender(t, 100)
	x := &trickle{data: make([]byte, 1<<20), come: 1000}
	var d engine.OutDelivery
	l.SendStream(&d, true, 0, nil, x)
	p.mustRun(t)
	var in *engine.Link
	for k := range p.server.partial {
		in = k
	}
	s := in.Session()
	x.come = len(x.data)
	l.Continue(&d) // 100 frames are on their way
	s.SetWindow(0)
	p.mustRun(t)
	const frame = 512 - 64
	before := x.at
	if before < 95*frame || before > 101*frame {
		t.Fatalf("%d bytes came", before)
	}
	room := uint32(7)
	p.server.onPart = func(*engine.InDelivery) {
		room--
		s.SetWindow(room)
	}
	s.SetWindow(room)
	p.mustRun(t)
	if got := (x.at - before) / frame; got != 7 || room != 0 {
		t.Errorf("%d frames came where there was room for 7", got)
	}
	p.server.onPart = nil
	s.SetWindow(1000)
	p.mustRun(t)
	if len(p.server.got) != 1 {
		t.Error("the message did not come")
	}
}

// What is answered before it is whole comes to nobody any more, whether its sender goes on, settles or takes it back.
func TestTheRestOfAnAnsweredDeliveryIsThrownAway(t *testing.T) {
	for _, mode := range []uint8{engine.ReceiverFirst, engine.ReceiverSecond} {
		for _, end := range []string{"is sent", "is aborted", "goes with its link"} {
			t.Run(fmt.Sprint(mode, " ", end), func(t *testing.T) {
				p := newPair(t, engine.Config{}, engine.Config{MaxFrameSize: 512})
				p.server.onLink = acceptAll(10)
				p.mustRun(t)
				s, _ := p.client.conn.Begin()
				l, err := s.Attach(engine.AttachOptions{Name: "l", Role: engine.RoleSender, ReceiverMode: mode, SenderMode: engine.SenderMixed, Source: &wire.Source{}, Target: &wire.Target{}})
				if err != nil {
					t.Fatal(err)
				}
				p.mustRun(t)
				p.server.onPart = func(d *engine.InDelivery) { d.SettleAs(wire.Released) }
				x := &trickle{data: make([]byte, 10_000), come: 600}
				d := engine.OutDelivery{Context: "long"}
				l.SendStream(&d, false, 0, nil, x)
				out := p.client.conn.Output(nil)
				if _, err := p.server.conn.Input(out); err != nil { // the client has not heard of it
					t.Fatal(err)
				}
				p.client.conn.Wrote(len(out))
				switch end {
				case "is sent":
					x.come = len(x.data)
					l.Continue(&d)
				case "is aborted":
					d.Abort()
				default:
					l.Detach(nil)
				}
				p.mustRun(t)
				p.server.onPart = nil
				if end != "goes with its link" {
					var next engine.OutDelivery
					l.Send(&next, true, 0, nil, []byte("next"))
					p.mustRun(t)
					if len(p.server.got) != 1 || string(p.server.got[0]) != "next" {
						t.Errorf("got %d messages", len(p.server.got))
					}
				}
				told := slices.ContainsFunc(p.server.log, func(s string) bool {
					return strings.HasPrefix(s, "remote settled 0") || s == "in dropped 0"
				})
				if mode == engine.ReceiverSecond && !told {
					t.Errorf("nobody was told that it is settled: %q", p.server.log)
				}
				if !p.server.conn.IsOpen() {
					t.Error("the connection did not survive")
				}
			})
		}
	}
}

func TestLinksTakeTurnsAtANarrowWindow(t *testing.T) {
	p := newPair(t, engine.Config{}, engine.Config{MaxFrameSize: 512, Window: 1})
	long := p.sender(t, 100)
	short, err := long.Session().Attach(engine.AttachOptions{Name: "short", Role: engine.RoleSender, SenderMode: engine.SenderMixed,
		Source: &wire.Source{}, Target: &wire.Target{}})
	if err != nil {
		t.Fatal(err)
	}
	p.mustRun(t)
	var first, second engine.OutDelivery
	little := &trickle{data: make([]byte, 1000), come: 1}
	short.SendStream(&second, true, 0, nil, little)
	p.mustRun(t)
	long.Send(&first, true, 0, nil, make([]byte, 20_000))
	little.come = len(little.data)
	short.Continue(&second)
	p.mustRun(t)
	if len(p.server.got) != 2 || len(p.server.got[0]) != len(little.data) {
		t.Errorf("%d messages came, and the short one not first", len(p.server.got))
	}
}

func TestWhatWasSentOfAStreamIsNeverAValidMessage(t *testing.T) {
	p := newPair(t, engine.Config{}, engine.Config{MaxFrameSize: 512})
	l := p.sender(t, 100)
	section := "\x00\x53\x75\xa0\x03abc"
	x := &trickle{data: []byte(strings.Repeat(section, 5)), come: 1}
	var d engine.OutDelivery
	l.SendStream(&d, true, 0, nil, x)
	for ; x.come < len(x.data); x.come++ {
		l.Continue(&d)
		p.mustRun(t)
		for _, got := range p.server.partial {
			if len(got)%len(section) == 0 || len(got) < x.come-1 {
				t.Fatalf("of %d bytes, %d were sent", x.come, len(got))
			}
		}
	}
	l.Continue(&d)
	p.mustRun(t)
	if len(p.server.got) != 1 || !bytes.Equal(p.server.got[0], x.data) {
		t.Errorf("got %q", p.server.got)
	}
}

// gauge is a source that records the most bytes that one frame has taken.
type gauge struct {
	trickle
	most int
}

func (g *gauge) Append(dst []byte, k int) []byte {
	g.most = max(g.most, k)
	return g.trickle.Append(dst, k)
}

func TestAStreamHasSmallFramesWhateverThePeerAllows(t *testing.T) {
	p := newPair(t, engine.Config{}, engine.Config{MaxFrameSize: 1 << 20})
	source := &gauge{data: make([]byte, 1<<20), come: 1 << 20}
	p.sender(t, 1).SendStream(&engine.OutDelivery{}, true, 0, nil, source)
	p.mustRun(t)
	if len(p.server.got) != 1 || source.most > 64<<10 {
		t.Errorf("%d messages came, in frames of up to %d bytes", len(p.server.got), source.most)
	}
}
