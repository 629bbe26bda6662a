package httpproxy

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"
)

func TestInterimAnswersAreSkipped(t *testing.T) {
	ours, proxy := net.Pipe()
	defer ours.Close()
	go func() {
		defer proxy.Close()
		http.ReadRequest(bufio.NewReader(proxy))
		io.WriteString(proxy, "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 200 OK\r\n\r\nAMQP")
	}()
	err := request(ours, nil, "broker.invalid:5672")
	if rest, _ := io.ReadAll(ours); err != nil || string(rest) != "AMQP" {
		t.Errorf("got %v, and then %q", err, rest)
	}
}
