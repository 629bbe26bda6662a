package nats

import (
	"testing"
	"time"
)

// consumed gives what a group takes from a new stream of the subject s.
func consumed(t *testing.T, c *Conn) <-chan *Message {
	t.Helper()
	if _, err := c.EnsureStream(t.Context(), Stream{Names: []string{"S"}, Subject: "s", MaxAge: time.Hour, MaxBytes: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	got := make(chan *Message, 10)
	sub, err := c.Consume(t.Context(), "S", "g", "s", time.Hour, func(m *Message) { got <- m })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sub.Stop)
	return got
}

func TestAMessageThatIsSentAgainIsHandledOnce(t *testing.T) {
	c := open(t, Options{})
	got := consumed(t, c)
	c.Publish("s", "1", []byte("one"))
	<-got
	if _, err := c.client.Request("$JS.ACK.S.g.1.1.1.0.0", []byte("-NAK"), time.Minute); err != nil { // as when its time is over
		t.Fatal(err)
	}
	c.Publish("s", "2", []byte("two"))
	if m := <-got; string(m.Data) != "two" {
		t.Errorf("got %s, want two", m.Data)
	}
}
