package web

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/routetable"
)

// The limit of connections holds for the HTTP listener, for requests and WebSockets; one that is too many is told so, and a seat that is given back
// can be had again.
func TestAnHTTPConnectionBeyondTheLimitIsToldSo(t *testing.T) {
	const most, told = 3, 8
	n := dataplane.New(admin.New(routetable.New(), admin.Options{}), dataplane.Options{Access: dataplane.Access{Limits: dataplane.Limits{Connections: most}}})
	s, err := Listen("127.0.0.1:0", Options{Seats: n.Seats(), AMQP: n.WebSocket(amqp.WebSocketOptions{})})
	if err != nil {
		t.Fatal(err)
	}
	over := make(chan struct{})
	go func() { s.Serve(); close(over) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		s.Close(ctx)
		n.Stop(ctx)
		<-over
	})

	open := func() *asker {
		nc, err := net.Dial("tcp", s.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		nc.SetDeadline(time.Now().Add(20 * time.Second))
		t.Cleanup(func() { nc.Close() })
		return &asker{t, nc, bufio.NewReader(nc)}
	}
	held := []*asker{open(), open(), open()}
	if status, _ := held[0].get("/healthz", ""); status != http.StatusOK {
		t.Errorf("within the limit: %d", status)
	}
	if status, _ := held[1].get("/amqp", "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: amqp\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"); status != http.StatusSwitchingProtocols {
		t.Errorf("a WebSocket within the limit: %d", status)
	}
	held[2].get("/healthz", "")
	for i := range told { // one of them is closed by the answer, and makes room for the next
		if status, text := open().get("/amqp", ""); status != http.StatusServiceUnavailable || !strings.Contains(text, "limits.connections") {
			t.Errorf("connection %d: %d %q", most+i, status, text)
		}
		if status, _ := open().get("/healthz", ""); status != http.StatusOK {
			t.Errorf("connection %d asks whether the router is alive: %d", most+i, status)
		}
	}
	held[1].nc.Close() // the WebSocket's
	poll.Eventually(t, "the seat of the WebSocket is given back", func() bool {
		status, _ := open().get("/", "")
		return status == http.StatusNotFound
	})
}

// asker is a client of HTTP on one connection.
type asker struct {
	t  *testing.T
	nc net.Conn
	br *bufio.Reader
}

func (a *asker) get(path, headers string) (status int, text string) {
	a.t.Helper()
	io.WriteString(a.nc, "GET "+path+" HTTP/1.1\r\nHost: localhost\r\n"+headers+"\r\n")
	r, err := http.ReadResponse(a.br, nil)
	if err != nil {
		a.t.Fatal(err)
	}
	if r.StatusCode == http.StatusSwitchingProtocols {
		return r.StatusCode, ""
	}
	body, _ := io.ReadAll(r.Body)
	return r.StatusCode, string(body)
}
