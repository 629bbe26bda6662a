package balancer

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

const (
	v1       = "PROXY TCP4 192.0.2.7 192.0.2.1 4000 5672\r\n"
	v2Start  = "\r\n\r\n\x00\r\nQUIT\n"
	v2Client = "\xc0\x00\x02\x07\xc0\x00\x02\x01\x0f\xa0\x16\x28"
)

var headers = []struct{ name, header, want string }{
	{"version 1", v1, "192.0.2.7:4000"},
	{"version 1 with IPv6", "PROXY TCP6 2001:db8::7 2001:db8::1 4000 5672\r\n", "[2001:db8::7]:4000"},
	{"version 1 without a client", "PROXY UNKNOWN\r\n", "<nil>"},
	{"version 2", v2Start + "\x21\x11\x00\x0c" + v2Client, "192.0.2.7:4000"},
	{"version 2 with a further field", v2Start + "\x21\x11\x00\x10" + v2Client + "\x04\x00\x01x", "192.0.2.7:4000"},
	{"version 2 with the longest fields", v2Start + "\x21\x11\xff\xff" + v2Client + "\x04\xff\xf0" + strings.Repeat("x", 0xfff0), "192.0.2.7:4000"},
	{"version 2 with a client of no family", v2Start + "\x21\x00\x00\x00", "<nil>"},
	{"version 1 from IPv4 to IPv6", "PROXY TCP6 192.0.2.7 2001:db8::1 4000 5672\r\n", "192.0.2.7:4000"},
	{"version 1 from IPv6 to IPv4", "PROXY TCP4 2001:db8::7 192.0.2.1 4000 5672\r\n", "[2001:db8::7]:4000"},
	{"a health check", v2Start + "\x20\x00\x00\x00", "<nil>"},
	{"the address in a health check is ignored", v2Start + "\x20\x11\x00\x0c" + v2Client, "<nil>"},
	{"AMQP", "AMQP\x03\x01\x00\x00", "refused"},
	{"HTTP", "POST / HTTP/1.1\r\n", "refused"},
	{"a bad address", "PROXY TCP4 localhost 192.0.2.1 4000 5672\r\n", "refused"},
	{"a line without end", "PROXY " + strings.Repeat("x", 200), "refused"},
	{"a header that is cut", v2Start + "\x21\x11\x00\x20", "refused"},
}

func TestAHeaderIsReadAndNoByteMore(t *testing.T) {
	for _, c := range headers {
		in := strings.NewReader(c.header + "rest")
		client, err := readClient(iotest.OneByteReader(in))
		got := client.String()
		if err != nil {
			got = "refused"
		} else if in.Len() != len("rest") {
			t.Errorf("%s: %d bytes are left", c.name, in.Len())
		}
		if got != c.want || err == io.EOF {
			t.Errorf("%s: got %s (%v), want %s", c.name, got, err, c.want)
		}
	}
}

func FuzzReadClient(f *testing.F) {
	for _, c := range headers {
		f.Add([]byte(c.header))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		in := bytes.NewReader(text)
		client, err := readClient(in)
		if err != nil {
			return
		}
		if again, err := readClient(bytes.NewReader(text[:len(text)-in.Len()])); err != nil || again.String() != client.String() {
			t.Errorf("the header alone gives %v (%v), and with more bytes %v", again, err, client)
		}
	})
}

func TestASilentBalancerDelaysNoOther(t *testing.T) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln := Listen(port, []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, slog.New(slog.DiscardHandler))
	defer ln.Close()
	dial := func(text string) net.Conn {
		nc, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { nc.Close() })
		io.WriteString(nc, text)
		return nc
	}
	silent := dial("")
	dial("PROXY TCP4 127.0.0.9 127.0.0.1 4000 5672\r\n")
	nc, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if from := nc.RemoteAddr(); from.String() != "127.0.0.9:4000" || (trust.Policy{}).Local(trust.SocketPeer(from)) {
		t.Errorf("got a client at %v, want 127.0.0.9:4000 and not local", from)
	}
	if (socket.Raw(nc) == nil) != (socket.Raw(silent) == nil) {
		t.Error("the connection cannot be read like any other socket")
	}
	ln.Close()
	if _, err := silent.Read(make([]byte, 1)); err == nil {
		t.Error("a pending socket outlives the listener")
	}
	if _, err := ln.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
}
