package retain

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// selects is the naive meaning of a filter.
func (f Filter) selects(line []byte) bool {
	var frame wire.Frame
	stamp, _, _, err := ParseRecord(line, nil, &frame)
	has := append(strings.Split(string(frame.Name), "/"), string(frame.Name))
	return err == nil && stamp > f.After && slices.ContainsFunc(f.Topics, func(texts []string) bool {
		return !slices.ContainsFunc(texts, func(text string) bool { return !slices.Contains(has, text) })
	})
}

// readAll returns the selected records that read gives until the end of the log, and the bytes of all.
func readAll(f Filter, read func() []byte) (selected []string, size int) {
	for lines := read(); len(lines) > 0; lines = read() {
		size += len(lines)
		for line := range bytes.Lines(lines) {
			if f.selects(line) {
				selected = append(selected, string(line))
			}
		}
	}
	return selected, size
}

func TestAFilteredReadGivesWhatAWholeOneSelects(t *testing.T) {
	for _, dir := range []string{"", t.TempDir()} {
		random := rand.New(rand.NewPCG(1, 2))
		options := Options{Dir: dir, MaxAge: time.Hour, MaxBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)}
		log := Open(options)
		topic := func() string { return fmt.Sprintf("site%d/line\n%d", random.IntN(3), random.IntN(1+random.IntN(300))) }
		stamps := []int64{0}
		for round := range 30 {
			for range 1000 {
				stamps = append(stamps, log.Append(&Publisher{}, "bob", publishOf(topic(), round), wire.ID{}))
				if random.IntN(50) == 0 {
					log.Flush()
				}
			}
			if dir != "" && round%10 == 5 { // The router is killed during a write.
				log.Close()
				text, _ := os.ReadFile(lastFile(t, dir))
				if err := os.WriteFile(lastFile(t, dir), append(text, "0000"...), 0o600); err != nil {
					t.Fatal(err)
				}
				log = Open(options)
			}
			f := Filter{After: stamps[random.IntN(len(stamps))], Topics: [][]string{{topic()}, strings.Split(topic(), "/")[round%2:]}}
			var whole, filtered Cursor
			want, _ := readAll(f, func() []byte { lines, _ := log.Read(&whole); return lines })
			got, _ := readAll(f, func() []byte {
				lines := log.ReadWanted(&filtered, func() Filter { return f })
				first := bytes.IndexByte(lines, '\n') + 1
				if random.IntN(2) == 0 { // The subscriber has capacity for one record.
					filtered.Unread(len(lines) - first)
					return lines[:first]
				}
				return lines
			})
			if !slices.Equal(got, want) {
				t.Fatalf("in %q, round %d: got %d records for %q, want %d", dir, round, len(got), f.Topics, len(want))
			}
		}
		if log.Stats().Dropped == 0 {
			t.Errorf("in %q no segment has expired", dir)
		}
		log.Close()
	}
}

func TestAFilteredReadPassesOverOtherTopics(t *testing.T) {
	log := Open(Options{MaxAge: time.Hour, MaxBytes: 16 << 20})
	defer log.Close()
	quiet := "quiet"
	for keyOf(quiet) == keyOf("shop/busy") || keyOf(quiet) == keyOf("shop") || keyOf(quiet) == keyOf("busy") {
		quiet += "er"
	}
	for i := range 20_000 {
		log.Append(&Publisher{}, "bob", publishOf("shop/busy", i), wire.ID{})
		if i%5000 == 0 {
			log.Append(&Publisher{}, "bob", publishOf("shop/"+quiet, i), wire.ID{})
		}
	}
	var c Cursor
	f := Filter{Topics: [][]string{{"shop", quiet}}}
	got, size := readAll(f, func() []byte { return log.ReadWanted(&c, func() Filter { return f }) })
	if len(got) != 4 || size > 4*2*blockSize {
		t.Errorf("read %d bytes for %d records, want at most two blocks for each of 4", size, len(got))
	}
	log.Expire(time.Now().Add(2 * windowIdle))
	if len(log.indexes) > 0 {
		t.Error("an idle index is still in memory")
	}
}
