//go:build heavy

package dataplane_test

import (
	"bufio"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
)

var whims = flag.Int("whims", 3, "how many nodes meet peers that act on a whim")

// Clients and a hop do what AMQP allows, at random, on every kind of link. The node keeps to the protocol and answers, and keeps nothing
// of them when they have gone. A seed fixes the dice, not the order in which the peers are heard.
func TestPeersThatActOnAWhim(t *testing.T) {
	for seed := range uint64(*whims) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			meetWhims(t, seed)
		})
	}
}

func meetWhims(t *testing.T, seed uint64) {
	hop, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := startForWhims(t, "amqp://"+hop.Addr().String(), 20*time.Millisecond<<(seed%3*2))
	var clients, hops sync.WaitGroup
	hops.Go(func() {
		dice := rand.New(rand.NewPCG(seed, 0))
		for c, err := hop.Accept(); err == nil; c, err = hop.Accept() {
			(&whim{Rand: dice, router: r, conn: c}).talk()
		}
	})
	for i := range uint64(3) {
		clients.Go(func() {
			dice := rand.New(rand.NewPCG(seed, i+1))
			for range whimConnections {
				c, err := net.Dial("tcp", r.hop)
				if err != nil {
					t.Error(err)
					return
				}
				(&whim{Rand: dice, router: r, conn: c}).talk()
			}
		})
	}
	clients.Wait()
	hop.Close()
	hops.Wait()
	defer func() {
		if t.Failed() {
			t.Log(r.node.Kept(), rowsOf(r, ""))
		}
	}()
	poll.Eventually(t, "nothing is left", func() bool {
		r.node.Tick()
		return len(r.node.Kept()) == 0 && !strings.Contains(fmt.Sprint(rowsOf(r, "")), "link:")
	})
}

func (w *whim) talk() {
	defer w.conn.Close()
	w.conn.SetDeadline(time.Now().Add(30 * time.Second))
	w.in, w.theirs = bufio.NewReader(w.conn), map[uint16]*whimSession{}
	w.node = oneOf(w, "", "", "", aNode, aNode, anotherNode, w.router.node.ID())
	w.addresses = []string{"q", "far", "all", "any", "first", "topic:t", "event:req/E", "event:req/E", "amqp://whim/r", "$reply/" + aNode + "/x", "$reply/" + anotherNode + "/x"}
	io.WriteString(w.conn, "AMQP\x00\x01\x00\x00")
	w.in.Discard(8)
	w.say(0, &wire.Open{ContainerID: "whim", ChannelMax: 999, MaxFrameSize: oneOf[uint32](w, 512, 1<<16), Properties: wire.Map{{Key: wire.Symbol("fingerpost-node-id"), Value: w.node}}})
	w.begin(wire.Begin{})
	for rounds := w.IntN(120); rounds > 0 && w.catchUp(); rounds-- {
		for range w.IntN(oneOf(w, 12, 40)) {
			w.act()
		}
		if w.oneIn(10) {
			w.router.node.Tick()
			w.router.node.SetHops(dataplane.Hops{}) // the hop is dialled again at once
			w.router.node.SetAccess(dataplane.Access{})
			w.router.node.Links()
		}
	}
	if w.oneIn(2) {
		w.say(0, &wire.Close{})
	}
	w.conn.Write(w.out)
}

// catchUp sends what was said and hears the node up to an echo; false when the connection is over.
func (w *whim) catchUp() bool {
	w.conn.SetDeadline(time.Now().Add(30 * time.Second))
	w.say(0, &wire.Flow{Echo: true})
	_, err := w.conn.Write(w.out)
	w.out = w.out[:0]
	for err == nil {
		var head [8]byte
		if _, err = io.ReadFull(w.in, head[:]); err != nil {
			break
		}
		body := make([]byte, binary.BigEndian.Uint32(head[:])-8)
		if _, err = io.ReadFull(w.in, body); err != nil || len(body) == 0 {
			continue
		}
		channel, code := binary.BigEndian.Uint16(head[6:]), body[2]
		if code == wire.CodeClose || w.theirs[channel] == w.sessions[0] {
			return code != wire.CodeClose
		}
		w.handleFrame(channel, code, body)
	}
	if os.IsTimeout(err) {
		w.router.t.Error("the node does not answer")
	}
	return false
}
