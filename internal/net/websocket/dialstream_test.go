package websocket

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/gobwas/ws"
)

func TestARefusalDoesNotRepeatTheQuery(t *testing.T) {
	ours, server := net.Pipe()
	go func() {
		defer server.Close()
		if r, err := http.ReadRequest(bufio.NewReader(server)); err == nil {
			fmt.Fprintf(server, "HTTP/1.1 404 Not Found\r\n\r\nno %s", r.RequestURI)
		}
	}()
	_, err := DialStream(t.Context(), ours, "broker.invalid", "/amqp?key=hunter2", "amqp")
	if got := fmt.Sprint(err); !strings.Contains(got, "404") || strings.Contains(got, "hunter2") {
		t.Errorf("got %s", got)
	}
}

func TestAProtocolHeaderHasItsOwnMessage(t *testing.T) {
	ours, server := net.Pipe()
	defer server.Close()
	go NewStream(ours, nil, true).Write([]byte("AMQP\x00\x01\x00\x00open"))
	for _, want := range []int{8, 4} {
		//lint:ignore SA1019 The test writes the frames, so their size can be trusted.
		if f, err := ws.ReadFrame(server); err != nil || len(f.Payload) != want {
			t.Errorf("got %d bytes and %v, want %d", len(f.Payload), err, want)
		}
	}
}
