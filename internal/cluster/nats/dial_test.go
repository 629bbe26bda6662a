package nats

import (
	"errors"
	"net"
	"testing"
	"time"
)

// A silent connection ends only if the server does not greet a new one either.
func TestAQuietConnection(t *testing.T) {
	dial := func(t *testing.T, address string) *watched {
		c, err := dialer{quiet: time.Hour, greeting: time.Hour}.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c.(*watched)
	}
	t.Run("the server is well", func(t *testing.T) {
		w := dial(t, open(t, Options{URL: "embedded://127.0.0.1:0"}).server.running().Addr().String())
		w.check()
		if _, err := w.Read(make([]byte, 1)); err != nil {
			t.Error(err)
		}
	})
	t.Run("the server hangs", func(t *testing.T) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		w := dial(t, l.Addr().String())
		w.dialer.greeting = time.Millisecond
		w.check()
		if _, err := w.Read(make([]byte, 1)); !errors.Is(err, errHangs) {
			t.Errorf("got %v, want %v", err, errHangs)
		}
	})
}
