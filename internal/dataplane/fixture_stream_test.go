package dataplane_test

import (
	"bytes"
	"crypto/sha256"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// tale is a message that is sent as a test says: only what was told so far is there.
type tale struct {
	client   *manualClient
	dispatch *dispatch
	payload  []byte
	at, told int
	settled  bool
}

func (x *tale) Ready(n int) (int, bool) {
	k := min(n, x.told-x.at)
	return k, x.at+k < len(x.payload)
}

func (x *tale) Append(dst []byte, k int) []byte {
	dst = append(dst, x.payload[x.at:x.at+k]...)
	x.at += k
	return dst
}

// large is a message whose body repeats a block of random bytes. The length of the block is prime,
// so a frame or a chunk in the wrong place changes the body.
func large(to string, size int) *wire.Message {
	block := make([]byte, 100_003)
	rand.NewChaCha8([32]byte{byte(size)}).Read(block)
	m := body(to, 0)
	m.Data[0] = bytes.Repeat(block, size/len(block)+1)[:size]
	return m
}

// tell sends up to n bytes more.
func (x *tale) tell(n int) {
	x.client.conn.Do(func() {
		x.told = min(x.told+n, len(x.payload))
		x.client.link.Continue(&x.dispatch.out)
	})
}

// rest sends what is left of the message.
func (x *tale) rest() { x.tell(len(x.payload)) }

// abort ends the transfer before the message is whole.
func (x *tale) abort() { x.client.conn.Do(func() { x.dispatch.out.Abort() }) }

// sum returns the hash of a message's first data section.
func sum(m *wire.Message) [32]byte { return sha256.Sum256(m.Data[0]) }

const mib = 1 << 20

// startStreaming is start for a node at which every message over 1 MiB is a stream. It keeps tests small.
func startStreaming(t testing.TB, o dataplane.Options, rows ...string) *router {
	t.Helper()
	r := start(t, o, rows...)
	r.node.StreamEarly()
	return r
}

// patient are options by which no test's pause ends a message.
var patient = dataplane.Options{DeliveryTimeout: time.Minute, StalledAfter: time.Minute}

// awaitSent waits until n bytes of the message have left its sender.
func (r *router) awaitSent(x *tale, n int) {
	r.t.Helper()
	r.until("the sender has got rid of it", func() (ok bool) {
		x.client.conn.Do(func() { ok = x.at >= n })
		return ok
	})
}
