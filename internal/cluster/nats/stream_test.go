package nats

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// store publishes a text to the subject s, and waits until the stream has it.
func store(t *testing.T, c *Conn, text string) {
	t.Helper()
	answer := make(chan error, 1)
	must(t, c.Store("s", "", []byte(text), func(err error) { answer <- err }))
	must(t, <-answer)
}

// awaitOnDisk waits until some file of a directory has the text, or until none has.
func awaitOnDisk(t *testing.T, dir, text string, want bool) {
	t.Helper()
	isAsWanted := func() bool {
		found := false
		filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
			content, _ := os.ReadFile(path)
			found = found || bytes.Contains(content, []byte(text))
			return nil
		})
		return found == want
	}
	if !poll.Until(poll.Patience, 10*time.Millisecond, isAsWanted) {
		t.Fatalf("%s is on disk: %v", text, !want)
	}
}

func TestMessagesLeaveTheDisk(t *testing.T) {
	t.Parallel()
	for name, maxAge := range map[string]time.Duration{"when they are done": time.Hour, "when they are old": 200 * time.Millisecond} {
		dir := t.TempDir()
		c := open(t, Options{Dir: dir})
		_, err := c.EnsureStream(t.Context(), Stream{Names: []string{"S"}, Subject: "s", MaxAge: maxAge, MaxBytes: 1 << 20})
		must(t, err)
		sub, err := c.Consume(t.Context(), "S", "g", "s", time.Hour, func(m *Message) {
			if maxAge == time.Hour {
				m.Done(true)
			}
		})
		must(t, err)
		store(t, c, name)
		awaitOnDisk(t, dir, name, false)
		sub.Stop()
	}
}

// Release 0.1.0 made a stream that retains everything for 72 hours.
func TestAnOldStreamKeepsOnlyWhatIsPending(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	old := open(t, Options{Dir: dir, Name: "a"})
	_, err := old.jetStream.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxAge: 72 * time.Hour, MaxMsgSize: 1000})
	must(t, err)
	consumer, err := old.jetStream.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "g", FilterSubject: "s", DeliverPolicy: jetstream.DeliverNewPolicy})
	must(t, err)
	store(t, old, "ANSWERED")
	m, err := consumer.Next()
	must(t, err)
	must(t, m.DoubleAck(t.Context()))
	store(t, old, "PENDING")
	old.Close()
	awaitOnDisk(t, dir, "ANSWERED", true)

	c := open(t, Options{Dir: dir, Name: "a"})
	pending := <-consumed(t, c)
	if string(pending.Data) != "PENDING" {
		t.Errorf("got %s, want PENDING", pending.Data)
	}
	pending.Done(true)
	awaitOnDisk(t, dir, "ANSWERED", false)
	awaitOnDisk(t, dir, "PENDING", false)
	s, err := c.jetStream.Stream(t.Context(), "S")
	must(t, err)
	if config := s.CachedInfo().Config; config.MaxAge != time.Hour || config.MaxMsgSize != 1000 {
		t.Errorf("got %+v", config)
	}
}

func TestASharedStreamHasTheLongestAge(t *testing.T) {
	t.Parallel()
	c := open(t, Options{URL: open(t, Options{URL: "embedded://127.0.0.1:0"}).URL()})
	for _, age := range []time.Duration{time.Minute, time.Hour, time.Second} {
		_, err := c.EnsureStream(t.Context(), Stream{Names: []string{"S"}, Subject: "s", MaxAge: age, MaxBytes: 1 << 20})
		must(t, err)
	}
	s, err := c.jetStream.Stream(t.Context(), "S")
	must(t, err)
	if got := s.CachedInfo().Config.MaxAge; got != time.Hour {
		t.Errorf("got %v, want %v", got, time.Hour)
	}
}

func TestTheStreamOfAnotherApplicationIsLeftAlone(t *testing.T) {
	t.Parallel()
	c := open(t, Options{})
	other, err := c.jetStream.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"orders.>"}})
	must(t, err)
	ours := Stream{Names: []string{"S", "SPARE"}, Subject: "s", MaxAge: time.Hour, MaxBytes: 1 << 20}
	ensure := func() {
		t.Helper()
		if name, err := c.EnsureStream(t.Context(), ours); name != "SPARE" || err != nil {
			t.Errorf("got %s, %v", name, err)
		}
	}
	ensure()
	if info, err := other.Info(t.Context()); err != nil || info.Config.Retention != jetstream.LimitsPolicy {
		t.Errorf("got %+v, %v", info, err)
	}
	must(t, c.jetStream.DeleteStream(t.Context(), "S"))
	ensure()
}

func TestAStreamThatDoesNotFitNamesTheSetting(t *testing.T) {
	t.Parallel()
	_, err := open(t, Options{Dir: t.TempDir()}).EnsureStream(t.Context(), Stream{Names: []string{"S"}, Subject: "s", MaxBytes: 1 << 40})
	if !strings.Contains(fmt.Sprint(err), "max_file_store") {
		t.Errorf("EnsureStream: got %v, want it to name max_file_store", err)
	}
}
