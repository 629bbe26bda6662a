package components

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestTheContentLengthOfAnAnswerToHEAD(t *testing.T) {
	t.Parallel()
	x := startBroker(t, Options{})
	f := x.connect(frontend)
	for i, c := range []struct{ method, stated, body, want string }{
		{"HEAD", "1234", "", "1234"},
		{"HEAD", "", "", ""},
		{"HEAD", "-1", "", ""},
		{"HEAD", "1,2", "", ""},
		{"HEAD", "1234", "hello", "5"},
		{"GET", "1234", "", "0"},
	} {
		nc := x.dialTCP(x.http)
		io.WriteString(nc, c.method+" /prod/hello HTTP/1.1\r\nHost: a\r\n\r\n")
		header := map[string][]string{}
		if c.stated != "" {
			header["content-length"] = strings.Split(c.stated, ",")
		}
		f.respond(f.takes(i), 200, c.body, header)
		answer, err := http.ReadResponse(bufio.NewReader(nc), &http.Request{Method: c.method})
		x.must(err)
		if got := answer.Header.Get("Content-Length"); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

const plainRequest = "GET /prod/hello HTTP/1.1\r\nHost: a\r\n\r\n"

// RFC 9112, 9.6: a client that half-closes is not gone.
func TestAHalfClosedClientIsAnswered(t *testing.T) {
	t.Parallel()
	x := startBroker(t, Options{})
	f, nc := x.connect(frontend), x.dialTCP(x.http)
	io.WriteString(nc, plainRequest)
	x.must(nc.CloseWrite())
	request := f.takes(0)
	x.get("/nothing") // gives the server time to see the end of the input
	f.respond(request, 200, "hello", nil)
	if got, err := io.ReadAll(nc); !strings.HasPrefix(string(got), "HTTP/1.1 200") || !strings.HasSuffix(string(got), "hello") {
		t.Errorf("got %q, %v", got, err)
	}
}

// A client that is gone looks half-closed. It must not keep others out until its ttl ends.
func TestAHalfClosedClientGivesWayAtTheConnectionLimit(t *testing.T) {
	t.Parallel()
	x := startBroker(t, Options{})
	f, nc := x.connect(frontend), x.dialTCP(x.http)
	x.node.SetAccess(dataplane.Access{Limits: dataplane.Limits{Connections: 1}})
	io.WriteString(nc, plainRequest)
	x.must(nc.CloseWrite())
	f.takes(0)
	x.dialTCP(x.http)
	if got, err := io.ReadAll(nc); len(got) > 0 || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestHTTPConversations(t *testing.T) {
	t.Parallel()
	x := startBroker(t, Options{})
	f := x.connect(frontend)
	f.handler = func(r *received) { f.respond(r, 200, "<"+string(r.Content)+">", nil) }
	const last = "GET /prod/hello HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
	withBody := func(method string) string {
		return method + " /prod/hello HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc"
	}
	for _, c := range []struct{ name, in, want string }{
		{"pipelined requests are answered in order", withBody("PUT") + plainRequest + last, "200<abc> 200<> 200<>"},
		{"nothing is read after the last request", last + plainRequest, "200<>"},
		{"a CRLF after a POST body is skipped (RFC 9112, 2.2)", withBody("POST") + "\r\n" + last, "200<abc> 200<>"},
		// The RFC would skip this one too. net/http does so only after POST, and its behaviour stands.
		{"a CRLF after a PUT body is an error", withBody("PUT") + "\r\n" + last, "200<abc> 400400 Bad Request"},
		// net/http ignores the Transfer-Encoding of HTTP/1.0, so the request has no body.
		{"HTTP/1.0 with chunks closes the connection (RFC 9112, 6.1)",
			"POST /prod/hello HTTP/1.0\r\nConnection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n" + last, "200<>"},
	} {
		nc := x.dialTCP(x.http)
		io.WriteString(nc, c.in)
		var got []string
		for r := bufio.NewReader(nc); ; {
			if _, err := r.Peek(1); err != nil {
				break
			}
			answer, err := http.ReadResponse(r, nil)
			x.must(err)
			body, _ := io.ReadAll(answer.Body)
			got = append(got, answer.Status[:3]+string(body))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
