package sim

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed of TestSeeds")
	seeds     = flag.Uint64("seeds", 55, "how many seeds TestSeeds runs")
	searchFor = flag.Duration("for", 0, "how long TestSeeds runs, in place of -seeds")
	kept      = flag.String("scenarios", "testdata/*.sim", "the files that TestKeptScenarios plays")
)

// Each file is a scenario that once broke a promise. The workers run this test too, to serve.
func TestKeptScenarios(t *testing.T) {
	if os.Getenv(workerVariable) != "" {
		serve(t)
		return
	}
	files := must(filepath.Glob(*kept))
	if len(files) == 0 {
		t.Fatalf("no file matches %s", *kept)
	}
	w := newWorker(t, os.Args[0])
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			sc, err := Parse(string(must(os.ReadFile(file))))
			if err != nil {
				t.Fatal(err)
			}
			if r := w.run(sc); len(r.Violations) > 0 {
				t.Error(describe(sc, r))
			}
		})
	}
}

// The search goes on after a failure, and reports the first seed that breaks each rule.
func TestSeeds(t *testing.T) {
	w, began := newWorker(t, os.Args[0]), time.Now()
	failures := map[string][]uint64{}
	n := uint64(0)
	for ; *searchFor == 0 && n < *seeds || time.Since(began) < *searchFor; n++ {
		seed := *firstSeed + n
		sc := Generate(seed)
		if r := w.run(sc); len(r.Violations) > 0 {
			rule := r.Violations[0].Rule
			if failures[rule] = append(failures[rule], seed); len(failures[rule]) == 1 {
				t.Errorf("make sim SEED=%d\n%s", seed, w.explain(sc, r))
			}
		}
	}
	for rule, seeds := range failures {
		t.Logf("%s: %d seeds, first %v", rule, len(seeds), seeds[:min(len(seeds), 10)])
	}
	t.Logf("%d seeds from %d in %v", n, *firstSeed, time.Since(began).Round(time.Millisecond))
}
