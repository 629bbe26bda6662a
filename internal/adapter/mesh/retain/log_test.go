package retain

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

func publishOf(topic string, n int) *wire.Frame {
	return &wire.Frame{Type: wire.Publish, Name: []byte(topic), Data: wire.AppendHead([]byte{0x81}, wire.MajorUint, uint64(n))}
}

// recordText is a line for people: who, topic, data.
func recordText(t *testing.T, line []byte) string {
	t.Helper()
	var f wire.Frame
	_, from, _, err := ParseRecord(line, nil, &f)
	if err != nil {
		t.Fatalf("%q: %v", line, err)
	}
	return fmt.Sprintf("%s %s %x", from, f.Name, f.Data)
}

// all reads what is kept, later than a stamp.
func (log *Log) all(t *testing.T, after int64) (texts []string) {
	t.Helper()
	var c Cursor
	for log.Seek(&c, after); ; {
		lines, _ := log.Read(&c)
		if len(lines) == 0 {
			return texts
		}
		for line := range bytes.Lines(lines) {
			if stamp, ok := StampOf(line); ok && stamp > after {
				texts = append(texts, recordText(t, line))
			}
		}
	}
}

// What is kept is read as it was recorded, from any time on, while it is written, by the next that opens the directory, and in memory.
func TestRecordsAreReadAsTheyWereAppended(t *testing.T) {
	for _, dir := range []string{"", t.TempDir()} {
		log := Open(Options{Dir: dir, MaxAge: time.Hour, MaxBytes: 4 << 20, Logger: slog.New(slog.DiscardHandler)})
		var want []string
		var stamps []int64
		by := &Publisher{}
		follower := Cursor{}
		log.Seek(&follower, 0)
		var followed []string
		for i := range 3000 {
			from := []string{"alice", "b c/d", "é"}[i%3]
			f := publishOf(strings.Repeat("t", 1+rand.IntN(100)), i)
			stamps = append(stamps, log.Append(by, EscapeName(from), f, wire.ID{}))
			want = append(want, fmt.Sprintf("%s %s %x", from, f.Name, f.Data))
			if i%100 == 99 {
				log.Delivered(by)
				lines, _ := log.Read(&follower)
				for line := range bytes.Lines(lines) {
					followed = append(followed, recordText(t, line))
				}
			}
		}
		for lines, _ := log.Read(&follower); len(lines) > 0; lines, _ = log.Read(&follower) {
			for line := range bytes.Lines(lines) {
				followed = append(followed, recordText(t, line))
			}
		}
		if !slices.Equal(followed, want) {
			t.Errorf("in %q: who follows reads %d lines, want %d", dir, len(followed), len(want))
		}
		check := func() {
			t.Helper()
			for _, i := range []int{0, 1, 1500, 2998, 2999, 3000} {
				after := int64(0)
				if i > 0 {
					after = stamps[i-1]
				}
				if got := log.all(t, after); !slices.Equal(got, want[i:]) {
					t.Errorf("in %q, after %d: %d lines, want %d", dir, i, len(got), len(want)-i)
				}
			}
		}
		check()
		log.Close()
		if dir == "" {
			continue
		}
		name := lastFile(t, dir)
		text, _ := os.ReadFile(name)
		if err := os.WriteFile(name, append(text, "0000"...), 0o600); err != nil { // a write that was interrupted
			t.Fatal(err)
		}
		log = Open(Options{Dir: dir, MaxAge: time.Hour, MaxBytes: 4 << 20, Logger: slog.New(slog.DiscardHandler)})
		check()
		stamp := log.Append(by, "next", publishOf("t", 1), wire.ID{})
		if last := stamps[len(stamps)-1]; stamp <= last {
			t.Errorf("the next stamp is %d, the last was %d", stamp, last)
		}
		if got := log.all(t, stamps[2998]); len(got) != 2 || got[1] != "next t 8101" {
			t.Errorf("got %q", got)
		}
		log.Close()
	}
}

func lastFile(t *testing.T, dir string) string {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	if len(files) == 0 {
		t.Fatal("there are no files")
	}
	return files[len(files)-1]
}

// No more is kept than was said, and none longer; what is not there any more is passed over.
func TestLogIsBoundedBySizeAndAge(t *testing.T) {
	for _, dir := range []string{"", t.TempDir()} {
		const most = 4 << 20
		log := Open(Options{Dir: dir, MaxAge: time.Hour, MaxBytes: most, Logger: slog.New(slog.DiscardHandler)})
		var c Cursor
		log.Seek(&c, 0)
		data := append([]byte{0x59, 0x40, 0}, make([]byte, 0x4000)...)
		for i := range 400 {
			log.Append(&Publisher{}, "bob", &wire.Frame{Type: wire.Publish, Name: []byte("t"), Data: data}, wire.ID{})
			log.Flush()
			if log.stats.Bytes > most || i%20 == 0 && onDisk(t, dir) > most {
				t.Fatalf("in %q: %d bytes, %d on disk", dir, log.stats.Bytes, onDisk(t, dir))
			}
		}
		if n := len(log.all(t, 0)); n < 200 || n > most/0x4000 {
			t.Errorf("in %q: %d lines", dir, n)
		}
		if lines, _ := log.Read(&c); len(lines) == 0 {
			t.Errorf("in %q: who stood in what was forgotten gets nothing", dir)
		}
		log.Expire(time.Now().Add(59 * time.Minute))
		if len(log.all(t, 0)) == 0 {
			t.Errorf("in %q: nothing is left before its time", dir)
		}
		log.Expire(time.Now().Add(61 * time.Minute))
		if n := len(log.all(t, 0)); n > 0 || onDisk(t, dir) > 0 {
			t.Errorf("in %q: %d lines are too old", dir, n)
		}
		log.Close()
	}
}

func onDisk(t *testing.T, dir string) (size int) {
	t.Helper()
	if dir == "" {
		return 0
	}
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			size += int(info.Size())
		}
	}
	return size
}

func FuzzRecords(f *testing.F) {
	f.Add([]byte("0000000000000001 a%20b \x83\x01at\xf6\n"))
	f.Add([]byte("0000000000000001 a \x83\x01at\x42\x1bn\x1be\n"))
	f.Add([]byte("0000000000000001 a 0102030405060708 \x83\x01at\xf6\n"))
	f.Add(appendRecord(nil, 1<<62, "", wire.NewID(), wire.AppendFrame(nil, publishOf("t", 1000))))
	f.Fuzz(func(t *testing.T, line []byte) {
		var p, again wire.Frame
		stamp, from, frame, err := ParseRecord(line, nil, &p)
		if err != nil {
			return
		}
		text := appendRecord(nil, stamp, EscapeName(from), wire.ID{}, frame)
		stamp2, from2, frame2, err := ParseRecord(text, nil, &again)
		if err != nil {
			t.Fatalf("%q is written as %q, which does not parse: %v", line, text, err)
		}
		if stamp2 != stamp || from2 != from || !bytes.Equal(frame, frame2) {
			t.Fatalf("%q is written as %q, want the same stamp, sender and frame", line, text)
		}
		if id, ok := (&Log{}).IDOf(line); ok && p.HasID {
			isBinary := line[bytes.IndexByte(line[stampDigits+1:], ' ')+stampDigits+2] >= 0x80
			if isBinary && id.Bare() != p.ID.Bare() {
				t.Fatalf("%q: the id is %x, want %x", line, id.Bytes(), p.ID.Bytes())
			}
		}
	})
}

// A file of publishes may be anything: what is no line is passed over.
func FuzzSegment(f *testing.F) {
	f.Add([]byte("0000000000000001 a \x83\x01at\xf6\nrubbish\n0000000000000003 b \x83\x01at\xf6\n0000"))
	f.Fuzz(func(t *testing.T, b []byte) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "0000000000000001"), b, 0o600); err != nil {
			t.Fatal(err)
		}
		log := Open(Options{Dir: dir, MaxAge: 1<<63 - 1, MaxBytes: 4 << 20, Logger: slog.New(slog.DiscardHandler)})
		defer log.Close()
		n, whole := 0, bytes.LastIndexByte(b, '\n')+1
		var c Cursor
		for log.Seek(&c, 0); ; {
			lines, _ := log.Read(&c)
			if len(lines) == 0 {
				break
			}
			n += len(lines)
		}
		if n != whole {
			t.Fatalf("%d bytes of %d", n, whole)
		}
		log.Append(&Publisher{}, "", publishOf("t", 1), wire.ID{})
		if lines, _ := log.Read(&c); len(bytes.Split(lines, []byte("\n"))) != 2 {
			t.Fatalf("behind it: %q", lines)
		}
	})
}
