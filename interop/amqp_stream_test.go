//go:build heavy

package interop

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

// peakMiB is the most memory that a process ever had resident.
func peakMiB(t *testing.T, p *process) int { return statusKiB(t, p.cmd.Process.Pid, "VmHWM") >> 10 }

// sendLong writes one delivery with a body of n bytes. Like a simple client it listens only while it may not send.
func (s *rawSender) sendLong(to string, n int) (id uint32, digest uint32, err error) {
	if err := s.pumpUntil("credit", func() bool { return s.credit > 0 }); err != nil {
		return 0, digest, err
	}
	id = s.next
	s.next++
	s.credit--
	s.count++
	hash := crc32.NewIEEE()
	part := join(composite(propertiesSection, null, null, str(to)), []byte{0, 0x53, dataSection, 0xb0}, binary.BigEndian.AppendUint32(nil, uint32(n)))
	buf := make([]byte, int(s.rawConn.maxFrame)-64)
	rand.NewChaCha8([32]byte{1}).Read(buf)
	fields := [][]byte{uint32v(s.handle), uint32v(id), binaryv(binary.BigEndian.AppendUint32(nil, id)), uint32v(0), boolean(false), boolean(true)}
	for {
		if err := s.pumpUntil("window", func() bool { return s.window > 0 }); err != nil {
			return 0, digest, err
		}
		hash.Write(part)
		if err := s.rawConn.write(s.channel, composite(transfer, fields...), part); err != nil {
			return 0, digest, err
		}
		s.window--
		s.sent++
		if n == 0 {
			return id, hash.Sum32(), nil
		}
		binary.BigEndian.PutUint64(buf, uint64(n)) // no two parts are equal
		part = buf[:min(n, len(buf))]
		n -= len(part)
		fields = [][]byte{uint32v(s.handle), null, null, null, null, boolean(n > 0)}
	}
}

// receiveLong reads one delivery and gives its digest. Where narrow is not 0, the receiver's session takes that many frames at a time.
func (r *rawReceiver) receiveLong(narrow uint32) (digest uint32, size int, err error) {
	hash := crc32.NewIEEE()
	next, id := uint32(0), uint64(0)
	ended := make(chan struct{})
	defer close(ended)
	go r.rawConn.sendHeartbeats(ended) // On a busy machine the message outlasts the router's idle time-out.
	for {
		f, err := r.rawConn.read(patience)
		if err != nil {
			return digest, size, err
		}
		if f.code != transfer {
			continue
		}
		if next++; narrow > 0 && next%narrow == 0 {
			r.rawConn.write(0, composite(flow, uint32v(next), uint32v(narrow), uint32v(0), uint32v(1<<31-1)))
		}
		if f.at(1) != nil {
			id = f.number(1)
		}
		hash.Write(f.payload)
		size += len(f.payload)
		if f.flag(9) {
			return digest, size, fmt.Errorf("it was aborted after %d bytes", size)
		}
		if !f.flag(5) {
			return hash.Sum32(), size, r.rawConn.write(0, composite(disposition, boolean(true), uint32v(uint32(id)), uint32v(uint32(id)), boolean(true), composite(accepted)))
		}
	}
}

// A message that is much larger than the router's memory crosses it to three receivers, one of which takes it slowly. Its sender writes on
// while its session's window is narrowed.
func TestALargeMessageNeedsLittleMemory(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	p := start(t, "router", routerProgram, "--listen", "amqp://127.0.0.1:0", "--table", scratchFile(t, "empty.routes", ""))
	r := &router{process: p, addr: strings.TrimPrefix(p.line(), "ready amqp://")}
	var waits []func() error
	digests := make([]uint32, 3)
	for i, narrow := range []uint32{0, 0, 2} {
		rcv := newRawReceiver(t, r.addr, "films", 10)
		if narrow > 0 {
			rcv.rawConn.write(0, composite(flow, uint32v(0), uint32v(narrow), uint32v(0), uint32v(1<<31-1)))
		}
		done := make(chan error, 1)
		go func() {
			var err error
			digests[i], _, err = rcv.receiveLong(narrow)
			done <- err
		}()
		waits = append(waits, func() error { return <-done })
	}
	s := newRawSender(t, r.addr, []byte("films"))
	idle := peakMiB(t, r.process)
	id, sent, err := s.sendLong("films", largeBody)
	if err != nil {
		t.Fatal(err)
	}
	for i, wait := range waits {
		if err := wait(); err != nil {
			t.Fatalf("receiver %d: %v", i, err)
		}
		if digests[i] != sent {
			t.Errorf("receiver %d got other bytes", i)
		}
	}
	if got, err := s.outcome(id); err != nil || got.String() != "accepted" {
		t.Errorf("the sender is told %v, %v", got, err)
	}
	peak := peakMiB(t, r.process)
	t.Logf("%d MiB crossed; the router had %d MiB idle, %d MiB at its peak", largeBody>>20, idle, peak)
	if peak-idle > 64 {
		t.Errorf("the router had %d MiB more than idle", peak-idle)
	}
}

// The large message is more than the router holds in memory, and its receiver gives credit only when the other sender is done.
func TestASenderGoesOnBesideAHeldLargeMessage(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	r := startRouter(t, "beside", rows("free", "null"))
	slow, err := dialGo(t, r.url()).NewReceiver(within(t), "films", &amqp.ReceiverOptions{Credit: -1})
	must(err)
	session := dialGo(t, r.url())
	held, err := session.NewSender(within(t), "films", nil)
	must(err)
	free, err := session.NewSender(within(t), "free", nil)
	must(err)
	film := bytes.Repeat(bodyOf(1, 100_003), 300)
	receipt, err := held.SendWithReceipt(within(t), amqp.NewMessage(film), nil)
	must(err)
	for range 10 {
		if got := sendOne(t, free, amqp.NewMessage([]byte("x"))); got != "accepted" {
			t.Fatalf("beside the large message: %s", got)
		}
	}
	must(slow.IssueCredit(1))
	m, err := slow.Receive(within(t), nil)
	must(err)
	if !bytes.Equal(m.GetData(), film) {
		t.Error("other bytes came")
	}
	must(slow.AcceptMessage(within(t), m))
	state, err := receipt.Wait(within(t))
	if err != nil || stateInWords(state) != "accepted" {
		t.Errorf("the sender is told %v, %v", state, err)
	}
}
