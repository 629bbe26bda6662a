//go:build heavy

package interop

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

// One link sends to ten million different addresses, after a smaller run has filled every cache.
func TestMemoryStaysFlatOverTenMillionAddresses(t *testing.T) {
	needsACore(t)
	const (
		warmUp       = 500_000
		maxGrowthMiB = 32 // A cache entry for each address would take more than 100 MiB for a million.
	)
	program := buildWithoutRace(t, "../cmd/router")
	scatter := buildWithoutRace(t, "../internal/dev/testutil/scatter")
	for _, c := range []struct {
		name, table, source string
		routed              bool
		addresses           uint64
	}{
		{"to one name", "dev/%/t --> route:out", "out", true, 2_000_000},
		{"to a name for each address", "dev/%/t --> route:out/$1", "out/*", true, 10_000_000},
		{"without a route", "dev/%/other --> route:out", "out", false, 1_000_000},
	} {
		t.Run(c.name, func(t *testing.T) {
			table := filepath.Join(t.TempDir(), "devices.routes")
			if err := os.WriteFile(table, []byte(c.table), 0o600); err != nil {
				t.Fatal(err)
			}
			r := &boundedRouter{t: t}
			r.process = start(t, "router", program, "--listen", "amqp://127.0.0.1:0", "--table", table)
			addr := strings.TrimPrefix(r.line(), "ready amqp://")
			peakAfter := func(skip, n uint64) int {
				out := outputIn(t, ".", scatter, "-to", addr, "-source", c.source, "-skip", fmt.Sprint(skip), "-messages", fmt.Sprint(n))
				var f load.Figures
				if err := json.Unmarshal([]byte(out), &f); err != nil {
					t.Fatalf("scatter: %v\n%s", err, out)
				}
				right := f.Rejected // the messages with the right outcome
				if c.routed {
					right = f.Accepted
				}
				if right != n || f.Lost+f.Duplicates+f.Unexpected > 0 {
					t.Fatalf("of %d messages: %+v", n, f)
				}
				return peakMiB(t, r.process)
			}
			before := peakAfter(0, warmUp)
			after := peakAfter(warmUp, c.addresses)
			t.Logf("peak of resident memory: %d MiB, and then %d MiB", before, after)
			if after > before+maxGrowthMiB {
				t.Errorf("it grew by more than %d MiB", maxGrowthMiB)
			}
		})
	}
}
