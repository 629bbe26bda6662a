//go:build mutants

package sim

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The search for one mutant ends when it has taken findWithin of real time, and has played findAmong scenarios.
// An idle core needs about that time for so many, and a busy one must not give up sooner.
const (
	findWithin = 2 * time.Minute
	findAmong  = 1200
)

// A mutant counts as found by a seed that fails twice with it, and never in three runs without it.
func TestMutants(t *testing.T) {
	for _, file := range must(filepath.Glob("testdata/mutants/*.txt")) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			mutant, original := newWorker(t, buildMutant(t, file)), newWorker(t, os.Args[0])
			played := 0
			for seed, began := *firstSeed, time.Now(); time.Since(began) < findWithin || played < findAmong; seed++ {
				sc := Generate(seed)
				if strings.HasPrefix(filepath.Base(file), "workers-") {
					sc = GenerateWorkload(seed)
				}
				if strings.HasPrefix(filepath.Base(file), "join-") {
					sc = GenerateJoin(seed)
				}
				if strings.HasPrefix(filepath.Base(file), "link-") && sc[0][0] != "store" {
					continue // Only the scenarios of link routes pass links.
				}
				if strings.HasPrefix(filepath.Base(file), "network-") && !isNetwork(seed) {
					continue
				}
				played++
				fails := func(w *worker) bool { return len(w.run(sc).Violations) > 0 }
				if r := mutant.run(sc); len(r.Violations) > 0 && fails(mutant) && !fails(original) && !fails(original) && !fails(original) {
					t.Logf("seed %d finds it after %v: %.300v", seed, time.Since(began).Round(time.Second/10), r.Violations[0])
					return
				}
			}
			t.Errorf("none of %d scenarios finds it", played)
		})
	}
}

// buildMutant returns this package's test binary, built with a mutant's fault.
func buildMutant(t *testing.T, file string) string {
	source, text := applyMutant(t, file)
	dir := t.TempDir()
	write := func(name string, content []byte) string {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	mutated := write("mutated.go", []byte(text))
	overlay := write("overlay.json", must(json.Marshal(map[string]any{"Replace": map[string]string{source: mutated}})))
	binary := filepath.Join(dir, "sim.test")
	args := []string{"test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-o", binary}
	for _, pkg := range []string{".", "../../dataplane", "../../linkroute"} { // Optimizing these takes longer than most searches.
		args = append(args, "-gcflags="+pkg+"=-N -l -dwarf=false")
	}
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		t.Fatalf("%s does not compile: %v\n%s", file, err, out)
	}
	return binary
}
