package dataplane_test

import (
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// rawClient writes frames as they are, many at once, and reads what comes. It allocates nothing for
// a frame, so that a profile of the process is one of the node.
type rawClient struct {
	t   testing.TB
	nc  net.Conn
	out []byte // to be written
	in  []byte // in[at:] has been read and not handled
	at  int
}

// connectRaw connects, and queues an open and the begin of a session on channel 0.
func connectRaw(t testing.TB, r *router, name string) *rawClient {
	t.Helper()
	nc, err := networkOf(t).Dial(within(t), r.hop)
	if err != nil {
		t.Fatal(err)
	}
	nc.SetDeadline(time.Now().Add(5 * time.Minute))
	t.Cleanup(func() { nc.Close() })
	c := &rawClient{t: t, nc: nc, out: []byte("AMQP\x00\x01\x00\x00")}
	c.frame((&wire.Open{ContainerID: name, MaxFrameSize: 64 << 10, ChannelMax: 10}).Append)
	c.frame((&wire.Begin{IncomingWindow: rawWindow, OutgoingWindow: rawWindow, HandleMax: 1<<32 - 1}).Append)
	return c
}

// dialRaw is connectRaw, and waits for the node's answers.
func dialRaw(t testing.TB, r *router) *rawClient {
	t.Helper()
	c := connectRaw(t, r, "raw")
	c.flushAndRead() // the protocol header
	c.want(wire.CodeOpen)
	c.want(wire.CodeBegin)
	return c
}

// frame adds a frame to what flush writes, all in one write.
func (c *rawClient) frame(appendTo func([]byte) []byte) {
	buf, start := wire.BeginFrame(c.out, wire.FrameAMQP, 0)
	c.out = wire.EndFrame(appendTo(buf), start)
}

// flush writes the queued frames. If that fails, so does the next read.
func (c *rawClient) flush() {
	if len(c.out) > 0 {
		c.nc.Write(c.out)
		c.out = c.out[:0]
	}
}

// read returns the body of the next frame, which is valid until the next call, or nil if the
// connection has ended. Another goroutine may write meanwhile.
func (c *rawClient) read() (body []byte) {
	const readSize = 64 << 10
	for {
		rest := c.in[c.at:]
		if len(rest) >= 8 {
			n := int(binary.BigEndian.Uint32(rest))
			if rest[0] == 'A' {
				n = 8
			}
			if len(rest) >= n {
				c.at += n
				return rest[8:n]
			}
		}
		c.in = slices.Grow(append(c.in[:0], rest...), readSize)
		c.at = 0
		n, err := c.nc.Read(c.in[len(c.in):][:readSize])
		if err != nil {
			return nil
		}
		c.in = c.in[:len(c.in)+n]
	}
}

// flushAndRead is read, but writes the queued frames if it would have to wait.
func (c *rawClient) flushAndRead() (body []byte) {
	if !c.hasMore() {
		c.flush()
	}
	return c.read()
}

// next is read for a frame that must come. It also returns the frame's performative.
func (c *rawClient) next() (code uint64, body []byte) {
	c.t.Helper()
	body = c.read()
	code, _, err := wire.PeekDescriptor(body)
	if err != nil {
		c.t.Fatalf("no frame has come: %v", err)
	}
	return code, body
}

// skip reads n frames and does not look at them.
func (c *rawClient) skip(n int) {
	c.t.Helper()
	for range n {
		if c.read() == nil {
			c.t.Fatal("the connection has ended")
		}
	}
}

// attach adds an attach of a receiver.
func (c *rawClient) attach(handle uint32, name, address string) {
	a := wire.Attach{Name: name, Handle: handle, Role: engine.RoleReceiver, Source: &wire.Source{Address: address, HasAddress: true}, Target: &wire.Target{}}
	c.frame(a.Append)
}

func (c *rawClient) want(code uint64) []byte {
	c.t.Helper()
	got, body := c.next()
	if got != code {
		c.t.Fatalf("got performative %#x, want %#x", got, code)
	}
	return body
}

// attachMany attaches receivers with handles from 0, each to what address says, and waits for the answers.
func (c *rawClient) attachMany(n int, address func(i int) string) {
	c.t.Helper()
	for i := range n {
		c.attach(uint32(i), fmt.Sprintf("link-%d", i), address(i))
	}
	attaches := c.out
	c.out = nil
	var writing sync.WaitGroup
	writing.Go(func() { c.nc.Write(attaches) }) // The node stops reading a client that does not read.
	c.skip(n)
	writing.Wait()
}

// detach adds a detach.
func (c *rawClient) detach(handle uint32) {
	d := wire.Detach{Handle: handle, Closed: true}
	c.frame(d.Append)
}

// attachAnonymous attaches a sender that names no target, and waits for the answer.
func (c *rawClient) attachAnonymous(handle uint32) {
	c.t.Helper()
	a := wire.Attach{Name: fmt.Sprintf("sender-%d", handle), Handle: handle, Role: engine.RoleSender, Source: &wire.Source{}, Target: &wire.Target{}, HasInitialDeliveryCount: true}
	c.frame(a.Append)
	c.flush()
	c.want(wire.CodeAttach)
	c.want(wire.CodeFlow)
}

// transfer adds a settled message.
func (c *rawClient) transfer(handle, id uint32, to string) {
	m := wire.Message{Properties: &wire.Properties{To: to, HasTo: true}, Data: [][]byte{[]byte(to)}}
	payload, err := m.Append(nil)
	if err != nil {
		c.t.Fatal(err)
	}
	t := wire.Transfer{Handle: handle, DeliveryID: id, HasDeliveryID: true, Tag: []byte{byte(id)}, HasTag: true, Settled: true, HasSettled: true}
	c.frame(func(b []byte) []byte { return append(t.Append(b), payload...) })
}

// credit adds a flow that gives a link credit, before anything was sent on the session.
func (c *rawClient) credit(handle, n uint32) {
	f := wire.Flow{HasNextIncomingID: true, IncomingWindow: 1 << 20, OutgoingWindow: 1 << 20, Handle: handle, HasHandle: true, LinkCredit: n, HasLinkCredit: true}
	c.frame(f.Append)
}

// frames describes the next n frames, but for flows: the name of an attach and whether it is taken, the handle of a detach and its error,
// the handle of a transfer.
func (c *rawClient) frames(n int) (list []string) {
	c.t.Helper()
	for len(list) < n {
		code, body := c.next()
		var text string
		switch code {
		case wire.CodeFlow:
			continue
		case wire.CodeAttach:
			var a wire.Attach
			c.parse(a.Parse(body))
			text = "attach " + a.Name
			if a.Source == nil {
				text += " refused"
			}
		case wire.CodeDetach:
			var d wire.Detach
			c.parse(d.Parse(body))
			text = fmt.Sprintf("detach %d", d.Handle)
			if d.Error != nil {
				text += " " + string(d.Error.Condition)
			}
		case wire.CodeTransfer:
			var t wire.Transfer
			c.parse(t.Parse(body))
			text = fmt.Sprintf("transfer %d", t.Handle)
		default:
			text = fmt.Sprintf("%#x", code)
		}
		list = append(list, text)
	}
	return list
}

func (c *rawClient) parse(_ []byte, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// sync waits until the node has done all that was said: the answer to one more link.
func (c *rawClient) sync(handle uint32) {
	c.t.Helper()
	c.attach(handle, "sync", "sync")
	c.detach(handle)
	c.flush()
	if got := c.frames(2); got[0] != "attach sync" {
		c.t.Errorf("got %q", got)
	}
}

const rawWindow = 1<<31 - 1

// hasMore tells whether a whole frame is there.
func (c *rawClient) hasMore() bool {
	rest := c.in[c.at:]
	return len(rest) >= 8 && int(binary.BigEndian.Uint32(rest)) <= len(rest)
}

// receive attaches to addresses, and accepts what comes; up is called when all links have credit.
func (c *rawClient) receive(addresses []string, up func()) {
	for i, a := range addresses {
		c.frame((&wire.Attach{Name: a, Handle: uint32(i), Role: wire.RoleReceiver, Source: &wire.Source{Address: a, HasAddress: true}, Target: &wire.Target{}}).Append)
		c.frame((&wire.Flow{IncomingWindow: rawWindow, HasNextIncomingID: true, OutgoingWindow: rawWindow, Handle: uint32(i), HasHandle: true,
			HasDeliveryCount: true, LinkCredit: 1 << 30, HasLinkCredit: true}).Append)
	}
	attached, some, first, last := 0, false, uint32(0), uint32(0)
	for body := c.flushAndRead(); body != nil; body = c.flushAndRead() {
		switch code, _, _ := wire.PeekDescriptor(body); code {
		case wire.CodeAttach:
			if attached++; attached == len(addresses) {
				up()
			}
		case wire.CodeTransfer:
			var t wire.Transfer
			t.Parse(body)
			if !some {
				some, first = true, t.DeliveryID
			}
			last = t.DeliveryID
		}
		if some && !c.hasMore() {
			c.frame((&wire.Disposition{Role: wire.RoleReceiver, First: first, Last: last, Settled: true, State: []byte(wire.EncodedAccepted)}).Append)
			some = false
		}
	}
}

// send sends n messages on an anonymous link, each of the payloads in turn, and returns when all are settled.
func (c *rawClient) send(n int, payloads [][]byte, turn int) {
	c.frame((&wire.Attach{Name: "s", Role: wire.RoleSender, Source: &wire.Source{}, Target: &wire.Target{}, HasInitialDeliveryCount: true}).Append)
	tag := make([]byte, 4)
	sent, settled, most, window := uint32(0), 0, uint32(0), uint32(0)
	for body := c.flushAndRead(); body != nil; body = c.flushAndRead() {
		switch code, _, _ := wire.PeekDescriptor(body); code {
		case wire.CodeDisposition:
			var d wire.Disposition
			d.Parse(body)
			if settled += int(d.Last - d.First + 1); settled == n {
				return
			}
		case wire.CodeFlow:
			var f wire.Flow
			f.Parse(body)
			window = f.NextIncomingID + f.IncomingWindow
			if f.HasHandle {
				most = f.DeliveryCount + f.LinkCredit
			}
		}
		for ; !c.hasMore() && sent < uint32(n) && int32(most-sent) > 0 && int32(window-sent) > 0; sent++ {
			binary.BigEndian.PutUint32(tag, sent)
			t := wire.Transfer{DeliveryID: sent, HasDeliveryID: true, Tag: tag, HasTag: true, HasMessageFormat: true}
			c.out = wire.AppendTransferFrame(c.out, 0, &t, payloads[turn])
			turn = (turn + (len(payloads)*5/13 | 1)) % len(payloads)
		}
	}
}

// await gives the next frame of a kind.
func (c *rawClient) await(t *testing.T, want uint64) []byte {
	t.Helper()
	for {
		frame := c.flushAndRead()
		if code, _, _ := wire.PeekDescriptor(frame); code == want {
			return frame
		} else if frame == nil || code == wire.CodeDetach || code == wire.CodeEnd {
			t.Fatalf("got the end, want performative %#x first", want)
		}
	}
}
