package passthrough

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestTheFirstBytesTellTheProtocol(t *testing.T) {
	for _, c := range []struct {
		name, sent string
		isOther    bool
	}{
		{"AMQP 1.0", "AMQP\x00\x01\x00\x00", false},
		{"AMQP 1.0 with SASL", "AMQP\x03\x01\x00\x00", false},
		{"AMQP 1.0 with TLS", "AMQP\x02\x01\x00\x00", false},
		{"a PROXY header", "PROXY ", false},
		{"a PROXY header of version 2", "\r\n\r\n\x00\r\nQ", false},
		{"AMQP 0-9-1", "AMQP\x00\x00", true},
		{"AMQP 0-10", "AMQP\x01", true},
		{"Core", "AR", true},
		{"MQTT", "\x10", true},
		{"STOMP after an empty line", "\r\nC", true},
	} {
		// A read beyond what decides the case fails, as it would block on a socket.
		r := io.MultiReader(iotest.OneByteReader(strings.NewReader(c.sent)), iotest.ErrReader(io.ErrNoProgress))
		first, isOther, err := readHeader(r)
		if string(first) != c.sent || isOther != c.isOther || err != nil {
			t.Errorf("%s: got %q, %t, %v", c.name, first, isOther, err)
		}
	}
}

func FuzzReadHeader(f *testing.F) {
	f.Add([]byte("AMQP\x03\x01\x00\x00more"))
	f.Add([]byte("AMQP"))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, sent []byte) {
		r := bytes.NewReader(sent)
		first, isOther, err := readHeader(r)
		rest, _ := io.ReadAll(r)
		if !bytes.Equal(append(first, rest...), sent) || (err != nil) != (len(sent) == 0) {
			t.Fatalf("got %q and %q, %v", first, rest, err)
		}
		isOwn := false
		for _, header := range ownHeaders() {
			isOwn = isOwn || bytes.HasPrefix(sent, []byte(header))
		}
		if err == nil && isOther == isOwn {
			t.Fatalf("isOther is %t", isOther)
		}
	})
}
