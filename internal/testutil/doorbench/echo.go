package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// measured is how much CPU of the router and time passes while f runs, after it ran for a moment.
func measured(r *router, duration time.Duration, f func() (bool, error), count *int) (cpu, took time.Duration, n int, err error) {
	warm := time.Now().Add(duration / 5)
	for time.Now().Before(warm) {
		if _, err := f(); err != nil {
			return 0, 0, 0, err
		}
	}
	began, before, first := time.Now(), r.cpu(), *count
	for time.Since(began) < duration {
		if _, err := f(); err != nil {
			return 0, 0, 0, err
		}
	}
	return r.cpu() - before, time.Since(began), *count - first, nil
}

// echo sends back what it reads, on every connection.
func echo(kind string) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return
	}
	fmt.Println("ready http://" + ln.Addr().String())
	if kind == "ws" {
		http.Serve(ln, http.HandlerFunc(echoMessages))
		return
	}
	for {
		nc, err := ln.Accept()
		if err != nil {
			return
		}
		go func() {
			b := make([]byte, 64<<10)
			for {
				n, err := nc.Read(b)
				if err != nil {
					return
				}
				nc.Write(b[:n])
			}
		}()
	}
}

// echoMessages sends back the messages of a WebSocket.
func echoMessages(w http.ResponseWriter, r *http.Request) {
	nc, already := websocket.Gate{}.Upgrade(w, r)
	if nc == nil {
		return
	}
	c := websocket.New(nc, already, false, websocket.Options{})
	defer c.End(0, "")
	for m, _, err := c.Next(); err == nil; m, _, err = c.Next() {
		c.Lock()
		c.Append(m.Text, m.Data)
		c.Flush()
		c.Unlock()
	}
}

// measureEcho says what a read and a write cost on this machine now: a request one at a time is at least two of each.
func measureEcho(duration time.Duration) error {
	r, err := startEcho("tcp")
	if err != nil {
		return err
	}
	defer r.stop()
	nc, err := net.Dial("tcp", r.addr)
	if err != nil {
		return err
	}
	defer nc.Close()
	each := func(size int) (us, perSecond float64, err error) {
		b, count := make([]byte, size), 0
		cpu, took, n, err := measured(r, duration, func() (bool, error) {
			if _, err := nc.Write(b); err != nil {
				return false, err
			}
			_, err := io.ReadFull(nc, b)
			count++
			return true, err
		}, &count)
		return float64(cpu.Microseconds()) / float64(n), float64(n) / took.Seconds(), err
	}
	one, rate, err := each(200)
	if err != nil {
		return err
	}
	burst, _, err := each(500 * 104)
	fmt.Printf("        for comparison: a bare echo of 200 bytes, one at a time: %.2f µs of CPU (%.0f a second); 104 bytes of a burst: %.3f µs\n",
		one, rate, burst/500)
	return err
}
