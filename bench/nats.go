package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

const (
	natsSubject = "orders"
	natsSize    = 100 // bytes of a payload

	// A publisher writes natsBatch messages at a time, about 32 KiB, and has at most natsBatches
	// batches in flight. Core NATS has no credit, and drops a subscriber that falls too far behind.
	natsBatch   = 256
	natsBatches = 32

	natsWarmup   = 150 * time.Millisecond // the same as the routers' warm-up
	natsPatience = time.Minute
)

// measureNATS compares one router with one nats-server, and two routers, as a chain and as members of a
// cluster, with two clustered nats-servers. The messages are pre-settled, because core NATS has no acknowledgements.
func measureNATS(s settings) []figure {
	return append(compareWithOneNATS(s), compareWithTwoNATS(s)...)
}

func compareWithOneNATS(s settings) (figures []figure) {
	router := startAMQPRouter(s, "")
	defer router.end()
	server := startSingleNATS(s)
	defer server.end()

	add := func(what string, o load.Options, name string, viaNATS func() *load.Figures) {
		o.Settled = true
		ours := load.Across(router.address, router.address, router.cmd.Process.Pid).Turn(context.Background(), o, s.turn)
		r := must(load.Alternate(s.count, ours, func() (*load.Figures, error) { return viaNATS(), nil }))
		figures = append(figures, compare(what+", pre-settled: CPU per message"+lostIn(r[0]), ns, cpuPerCopy(r[0]), name, cpuPerCopy(r[1])))
	}
	add("One receiver", load.Options{Size: natsSize, Address: natsSubject}, "one nats-server", func() *load.Figures {
		return natsTurn([]*part{server}, s.turn)
	})
	const workers = 100
	add("A pool of 100", toConsumers(workers), "a queue group of nats-server", func() *load.Figures {
		return queueGroupTurn(server, workers, s.turn)
	})
	return figures
}

func compareWithTwoNATS(s settings) (figures []figure) {
	o := load.Options{Size: natsSize, Address: natsSubject, Settled: true}
	servers := startNATSPair(s)
	first, second := startChain(s, o.Address)
	members := startMembers(s, 3)
	for _, r := range append(members, first, second) {
		defer r.end()
	}
	for _, p := range servers {
		defer p.end()
	}
	c := dialNATS(servers[0].addr)
	c.Close()
	name := "two nats-servers " + c.version

	viaNATS := func() (*load.Figures, error) { return natsTurn(servers[:], s.turn), nil }
	r := must(load.Alternate(s.count, acrossBoth(s, first, second, o), viaNATS, acrossBoth(s, members[0], members[1], o)))
	received := func(f *load.Figures) float64 { return f.CopiesPer }
	add := func(what string, rounds []*load.Figures) {
		figures = append(figures,
			compare(what+", pre-settled: CPU per message at both"+lostIn(rounds), ns, cpuPerCopy(rounds), name, cpuPerCopy(r[1])),
			compare(what+", pre-settled: throughput", perSecond, load.Column(rounds, received), name, load.Column(r[1], received)))
	}
	add("A chain of two", r[0])
	add("Across two members", r[2])
	return figures
}

// buildNATS builds nats-server in the version that the router embeds, and returns its path.
func buildNATS(s settings) string {
	program := must(filepath.Abs(filepath.Join(s.dir, "nats-server")))
	build := exec.Command("go", "build", "-C", "..", "-o", program, "github.com/nats-io/nats-server/v2")
	build.Stderr = os.Stderr
	check(build.Run())
	return program
}

func startSingleNATS(s settings) *part {
	addr := freeAddress()
	server := startPart(buildNATS(s), "--config", writeFile(s, "*.conf", fmt.Sprintf("listen: %q\n", addr)))
	server.addr = addr
	return server
}

// startNATSPair starts a cluster of two.
func startNATSPair(s settings) (servers [2]*part) {
	program := buildNATS(s)
	routes := [2]string{freeAddress(), freeAddress()}
	for i := range servers {
		addr := freeAddress()
		config := fmt.Sprintf("listen: %q\ncluster: {name: bench, listen: %q, routes: [%q]}\n", addr, routes[i], "nats://"+routes[1-i])
		servers[i] = startPart(program, "--config", writeFile(s, "*.conf", config))
		servers[i].addr = addr
	}
	return servers
}

// natsConn speaks the NATS protocol itself. Like the AMQP load generator, it leaves more of the
// machine to the servers than a client library would.
type natsConn struct {
	net.Conn
	in      *bufio.Reader
	version string // the server's
}

func dialNATS(addr string) *natsConn {
	c := &natsConn{}
	retry(func() (err error) { c.Conn, err = net.Dial("tcp", addr); return err })
	c.in = bufio.NewReaderSize(c.Conn, 64<<10)
	var info struct{ Version string }
	check(json.Unmarshal([]byte(strings.TrimPrefix(must(c.in.ReadString('\n')), "INFO ")), &info))
	c.version = info.Version
	must(fmt.Fprint(c, `CONNECT {"verbose":false}`+"\r\n"))
	return c
}

// next reads up to the end of the next message, and returns the size of its payload: natsSize or 0.
func (c *natsConn) next() int {
	for {
		line := must(c.in.ReadSlice('\n'))
		switch {
		case bytes.HasPrefix(line, []byte("MSG ")):
			size := natsSize
			if bytes.HasSuffix(line, []byte(" 0\r\n")) {
				size = 0
			}
			must(c.in.Discard(size + len("\r\n")))
			return size
		case bytes.HasPrefix(line, []byte("PING")):
			must(fmt.Fprint(c, "PONG\r\n"))
		case bytes.HasPrefix(line, []byte("-ERR")):
			check(errors.New("nats-server: " + string(line)))
		}
	}
}

// natsTurn publishes at the first server and subscribes at the last, and measures all for d. It ends when
// every message has arrived, so a loss ends the run after natsPatience.
func natsTurn(servers []*part, d time.Duration) *load.Figures {
	pub := dialNATS(servers[0].addr)
	sub := dialNATS(servers[len(servers)-1].addr)
	defer pub.Close()
	defer sub.Close()
	check(sub.SetDeadline(time.Now().Add(d + natsPatience)))
	must(fmt.Fprintf(sub, "SUB %s 1\r\n", natsSubject))

	reached := make(chan struct{})
	stop := make(chan struct{})
	underWay := make(chan struct{}, natsBatches)
	go func() {
		defer close(underWay)
		// Empty messages show when the subscription has reached the publisher's server.
		for !isClosed(reached) {
			must(fmt.Fprintf(pub, "PUB %s 0\r\n\r\n", natsSubject))
			time.Sleep(time.Millisecond)
		}
		batch := newNATSBatch()
		for !isClosed(stop) {
			underWay <- struct{}{}
			must(pub.Write(batch))
		}
	}()
	sub.next()
	close(reached)

	// receive takes one batch, and returns false if the publisher has sent no more.
	receive := func() bool {
		_, more := <-underWay
		for left := natsBatch * natsSize; more && left > 0; {
			left -= sub.next()
		}
		return more
	}
	receiveFor := func(d time.Duration) (messages float64) {
		for start := time.Now(); time.Since(start) < d && receive(); {
			messages += natsBatch
		}
		return messages
	}
	used := func() (cpu float64) {
		for _, p := range servers {
			cpu += float64(p.cpu())
		}
		return cpu
	}
	receiveFor(max(d/4, natsWarmup))
	start := time.Now()
	before := used()
	messages := receiveFor(d)
	cpu := used() - before
	took := time.Since(start)
	close(stop)
	for receive() {
	}
	return &load.Figures{PerCopy: cpu / 1e3 / messages, CopiesPer: messages / took.Seconds()}
}

// queueGroupTurn publishes to a queue group at one server, and measures the server for d. The
// members are divided among groupConnections connections.
func queueGroupTurn(server *part, members int, d time.Duration) *load.Figures {
	var received atomic.Int64
	underWay := make(chan struct{}, natsBatches)
	var reading sync.WaitGroup
	for i := range groupConnections {
		sub := dialNATS(server.addr)
		check(sub.SetDeadline(time.Now().Add(d + natsPatience)))
		must(fmt.Fprint(sub, "SUB end 0\r\n"))
		for k := i; k < members; k += groupConnections {
			must(fmt.Fprintf(sub, "SUB %s workers %d\r\n", natsSubject, k+1))
		}
		// The connection gets its own empty message once the server has all its subscriptions.
		must(fmt.Fprintf(sub, "SUB ready.%d ready\r\nPUB ready.%[1]d 0\r\n\r\n", i))
		sub.next()
		reading.Go(func() {
			defer sub.Close()
			for sub.next() > 0 {
				if received.Add(1)%natsBatch == 0 {
					<-underWay
				}
			}
		})
	}
	pub := dialNATS(server.addr)
	defer pub.Close()
	batch := newNATSBatch()
	perMessage := cpuPerUnit(server, max(d, 4*natsWarmup), func() int {
		underWay <- struct{}{}
		must(pub.Write(batch))
		return natsBatch
	})
	must(fmt.Fprint(pub, "PUB end 0\r\n\r\n"))
	reading.Wait()
	return &load.Figures{PerCopy: perMessage / 1e3}
}

func newNATSBatch() []byte {
	return bytes.Repeat(fmt.Appendf(nil, "PUB %s %d\r\n%s\r\n", natsSubject, natsSize, make([]byte, natsSize)), natsBatch)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
