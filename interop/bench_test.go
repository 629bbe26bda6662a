package interop

import (
	"encoding/json"
	"strconv"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

func TestBenchMeasuresWhatIsIdle(t *testing.T) {
	t.Parallel()
	r := startRouter(t, "idle", "")
	out := r.ctl(t, "bench", "-o", "json", "--pid", strconv.Itoa(r.cmd.Process.Pid), "--idle-connections", "20", "--idle-links", "200")
	var x map[string]float64
	if err := json.Unmarshal([]byte(out), &x); err != nil {
		t.Fatalf("decode the output of bench: %v: %s", err, out)
	}
	if x["connections"] != 20 || x["links"] != 200 || x["attach_seconds"] <= 0 {
		t.Errorf("bench reports %v connections and %v links in %v seconds, want 20 and 200 in more than 0", x["connections"], x["links"], x["attach_seconds"])
	}
}

// Copies to many links of one connection go out with few writes, as those to one link do. The run ends
// with its last message, however slow the machine is.
func TestLinksOfOneConnectionShareWrites(t *testing.T) {
	const links, messages = 1000, 5000
	r := startRouter(t, "writer", "")
	pid := strconv.Itoa(r.cmd.Process.Pid)
	before := writesOf(t, pid)
	result, err := load.Run(t.Context(), load.Options{
		Dial: amqp.DialOptions{Address: r.addr}, Size: 100, Settled: true, Addresses: links, Anonymous: true,
		Messages: messages, Warmup: time.Millisecond, Duration: time.Minute, Patience: time.Minute,
	})
	if err != nil {
		t.Fatal(err)
	}
	f := result.Peer
	writes := writesOf(t, pid) - before // It includes the answers to the attaches.
	if f.Sent < messages || f.Lost != 0 || writes > f.Sent/10 {
		t.Errorf("%d writes for %d messages, %d lost", writes, f.Sent, f.Lost)
	}
}
