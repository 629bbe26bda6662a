package mesh

import (
	"bytes"
	"encoding/hex"
	"testing"

	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// An envelope is a message to every reader of AMQP, and gives our own outlets back what was put in, byte for byte.
func TestEnvelopes(t *testing.T) {
	long := bytes.Repeat([]byte{7}, 300)
	for _, c := range []struct {
		name    string
		e       envelope
		raw     bool
		content string
	}{
		{"publish", envelope{data: unhex(t, "816178")}, false, "application/cbor"},
		{"publish with an id", envelope{id: []byte{1, 2}, hasID: true, flags: 0x51, data: unhex(t, "80")}, false, "application/cbor"},
		{"one byte string", envelope{data: unhex(t, "8142dead")}, true, ""},
		{"an empty byte string", envelope{data: unhex(t, "8140")}, true, ""},
		{"a long byte string", envelope{data: append(unhex(t, "8159012c"), long...)}, true, ""},
		{"a byte string written longer", envelope{data: unhex(t, "815802dead")}, false, "application/cbor"},
		{"two byte strings", envelope{data: unhex(t, "824140"+"4140")}, false, "application/cbor"},
		{"no array", envelope{data: unhex(t, "f6")}, false, "application/cbor"},
		{"direct", envelope{subject: []byte("add"), id: make([]byte, 16), hasID: true, data: unhex(t, "820102")}, false, "application/cbor"},
	} {
		b := appendEnvelope([]byte("before")[:0], "topic:", []byte("a/b"), &c.e)
		var e envelope
		switch err := e.open(b); {
		case err != nil:
			t.Errorf("%s: open: %v", c.name, err)
		case e.raw != c.raw || e.flags != c.e.flags:
			t.Errorf("%s: raw is %v and the flags are %v, want %v and %v", c.name, e.raw, e.flags, c.raw, c.e.flags)
		case string(e.to) != "topic:a/b" || string(e.subject) != string(c.e.subject):
			t.Errorf("%s: the address is %q and the subject %q, want topic:a/b and %q", c.name, e.to, e.subject, c.e.subject)
		case !bytes.Equal(e.id, c.e.id) || e.hasID != c.e.hasID:
			t.Errorf("%s: the id is %x (present: %v), want %x (%v)", c.name, e.id, e.hasID, c.e.id, c.e.hasID)
		case !bytes.Equal(e.appendPayload(nil), c.e.data):
			t.Errorf("%s: the payload is %x, want %x", c.name, e.appendPayload(nil), c.e.data)
		}
		var m amqpwire.Message
		if err := m.Parse(b); err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		if to := m.Properties.To; to != "topic:a/b" || string(m.Properties.ContentType) != c.content {
			t.Errorf("%s: to %s, %s", c.name, to, m.Properties.ContentType)
		}
	}
}

func TestPayloadsForPatterns(t *testing.T) {
	for _, c := range []struct{ payload, want string }{
		{"80", "8163612f62"}, {"820102", "8363612f620102"}, {"01", "8263612f6201"}, {"f6", "8263612f62f6"}, {"9f01ff", "9f63612f6201ff"}, {"8142dead", "8263612f6242dead"},
		{"97" + "0102030405060708090a0b0c0d0e0f1011121314151617", "981863612f62" + "0102030405060708090a0b0c0d0e0f1011121314151617"}, {"a10102", "8263612f62a10102"},
	} {
		var e envelope
		if err := e.open(appendEnvelope(nil, "topic:", []byte("a/b"), &envelope{data: unhex(t, c.payload)})); err != nil {
			t.Fatal(err)
		}
		got := e.appendPatternPayload(nil, "a/b")
		if n, err := wire.SkipItem(got); hex.EncodeToString(got) != c.want || err != nil || n != len(got) {
			t.Errorf("%s: got %x, %v, want %s", c.payload, got, err, c.want)
		}
	}
}
