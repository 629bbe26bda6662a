package sim

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

const (
	// maxUncheckedPercent bounds the arrivals for which an excuse switches the check for duplicates off. It holds
	// for any run of manySeeds. In a shorter run, one scenario can decide the share.
	maxUncheckedPercent = 10
	manySeeds           = 200

	// A run without flags plays one join for so many other seeds.
	seedsPerJoin = 8
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed of TestSeeds, TestWorkloads or TestJoins")
	seeds     = flag.Uint64("seeds", defaultSeeds, "how many seeds TestSeeds runs")
	stride    = flag.Uint64("stride", 1, "the distance between two seeds: 4 gives only clusters from seed 0, and only link routes from seed 2")
	searchFor = flag.Duration("for", 0, "how long TestSeeds runs, in place of -seeds")
	brief     = flag.Bool("brief", false, "name the seeds that fail, and neither shrink nor explain them")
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
	for i := 0; i < len(files); i += keptStep {
		file := files[i]
		t.Run(filepath.Base(file), func(t *testing.T) {
			sc, err := Parse(string(must(os.ReadFile(file))))
			if err != nil {
				t.Fatal(err)
			}
			if r := w.run(sc); len(r.Violations) > 0 {
				t.Error(describe(sc, r))
			} else if sc.wantsLog() {
				t.Log(strings.Join(r.Events, "\n"))
			}
		})
	}
}

// A search goes on after a failure. It explains the first seed that breaks each rule, and names the others.
type search struct {
	*worker
	isExplained map[string]bool
	tally       Tally
}

func newSearch(t *testing.T) *search {
	return &search{newWorker(t, os.Args[0]), map[string]bool{}, Tally{}}
}

// eachSeed calls play with the seeds that the flags ask for, and returns their number.
func (s *search) eachSeed(play func(seed uint64)) (n uint64) {
	began := time.Now()
	for ; *searchFor == 0 && n < *seeds || time.Since(began) < *searchFor; n++ {
		play(*firstSeed + n**stride)
	}
	s.t.Logf("%d seeds from %d in %v", n, *firstSeed, time.Since(began).Round(time.Millisecond))
	s.t.Logf("an excuse switched a check off for:\n%v", s.tally)
	return n
}

func (s *search) play(seed string, sc Scenario) {
	r := s.run(sc)
	s.tally.Add(r.Tally)
	switch {
	case len(r.Violations) == 0:
		if sc.wantsLog() {
			s.t.Logf("%v\n%s", sc, strings.Join(r.Events, "\n"))
		}
	case sc.wantsLog():
		s.t.Errorf("make sim SEED=%s\n%s", seed, describe(sc, r))
	case *brief || s.isExplained[r.Violations[0].Rule]:
		s.t.Errorf("make sim SEED=%s\n%.300v", seed, r.Violations[0])
	default:
		s.isExplained[r.Violations[0].Rule] = true
		s.t.Errorf("make sim SEED=%s\n%s", seed, s.explain(sc, r))
	}
}

func TestSeeds(t *testing.T) {
	s := newSearch(t)
	n := s.eachSeed(func(seed uint64) {
		s.play(fmt.Sprint(seed), Generate(seed))
		if *searchFor > 0 && *stride == 1 && seed%workloadEvery == 0 {
			s.playWorkload(seed)
			s.playJoin(seed / workloadEvery)
		}
	})
	if c := s.tally[duplicateCheck]; n >= manySeeds && 100*c.Off >= maxUncheckedPercent*c.All && c.Off > 0 {
		t.Errorf("%d of %d arrivals were not checked for duplicates, want less than %d %%: narrow the excuses", c.Off, c.All, maxUncheckedPercent)
	}
}

// TestJoins plays the scenarios of a hub and its sites: a few, unless a flag asks for others.
func TestJoins(t *testing.T) {
	s := newSearch(t)
	if asksForSeeds() {
		s.eachSeed(s.playJoin)
		return
	}
	for seed := uint64(1); seed <= defaultSeeds/seedsPerJoin; seed++ {
		s.playJoin(seed)
	}
}

func asksForSeeds() bool { return *firstSeed != 1 || *seeds != defaultSeeds || *searchFor != 0 }

func (s *search) playJoin(seed uint64) { s.play(fmt.Sprint("j", seed), GenerateJoin(seed)) }

func TestMutantsAreUpToDate(t *testing.T) {
	for _, file := range must(filepath.Glob("testdata/mutants/*.txt")) {
		t.Run(filepath.Base(file), func(t *testing.T) { applyMutant(t, file) })
	}
}

// mutantForm matches a mutant's file: what the fault is, and then the file, the old text and the new text.
var mutantForm = regexp.MustCompile(`(?s)\n-- (\S+) --\n(.+)\n-- becomes --\n(.*)\n$`)

// applyMutant returns the path of the source file that a mutant changes, and its text with the fault.
func applyMutant(t *testing.T, file string) (source, mutated string) {
	parts := mutantForm.FindStringSubmatch(string(must(os.ReadFile(file))))
	if parts == nil {
		t.Fatalf("%s needs a description, a line -- FILE --, the old text, a line -- becomes --, and the new text", file)
	}
	source, old := must(filepath.Abs(filepath.Join("..", "..", "..", parts[1]))), parts[2]
	text, err := os.ReadFile(source)
	if n := strings.Count(string(text), old); err != nil || n != 1 {
		t.Fatalf("%s is out of date: put its fault into today's code. %s has this text %d times, and must have it once:\n%s", file, parts[1], n, old)
	}
	return source, strings.Replace(string(text), old, parts[3], 1)
}
