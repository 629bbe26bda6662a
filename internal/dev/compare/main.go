package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
)

type options struct {
	tree, release string
	seed          uint64
	length        time.Duration
	isLogged      bool
}

func main() {
	var o options
	flag.StringVar(&o.release, "release", "", "the `commit` to compare with")
	flag.StringVar(&o.tree, "tree", "", "a `commit` to judge in place of the working tree")
	flag.Uint64Var(&o.seed, "seed", uint64(time.Now().Unix())*1000, "the first seed")
	flag.DurationVar(&o.length, "for", 0, "how long to play further seeds; with 0, the counts of the one seed are always printed")
	flag.BoolVar(&o.isLogged, "log", false, "print the logs of the routers and the messengers")
	flag.Parse()
	log.SetFlags(0)
	if o.release == "" || flag.NArg() > 0 {
		log.Fatal("compare: name a commit with -release, and give no further arguments")
	}
	if err := run(o); err != nil {
		log.Fatal("compare: ", err)
	}
}

func run(o options) error {
	dir, err := os.MkdirTemp("", "compare")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	c := &comparison{options: o}
	if c.tree, err = buildSide(dir, o.tree); err != nil {
		return err
	}
	if c.release, err = buildSide(dir, o.release); err != nil {
		return err
	}
	c.intended = intendedBetween(c.release.notes, c.tree.notes)

	fmt.Printf("comparing %s with %s, from seed %d\n", c.tree.name, c.release.name, o.seed)
	end := time.Now().Add(o.length)
	var players sync.WaitGroup
	var played atomic.Uint64
	for range runtime.GOMAXPROCS(0) {
		players.Go(func() {
			if played.CompareAndSwap(0, 1) {
				c.compareSeed(o.seed)
			}
			for time.Now().Before(end) {
				c.compareSeed(o.seed + played.Add(1) - 1)
			}
		})
	}
	players.Wait()
	fmt.Printf("%d seeds: %d worse, %d with an intended difference, %d suspects that did not repeat\n",
		played.Load(), c.worse, c.excused, c.unconfirmed)
	if c.worse > 0 {
		return errors.New(c.tree.name + " is worse than " + c.release.name + "; repeat a seed with SEED=n")
	}
	return nil
}

// comparison is one run of seeds.
type comparison struct {
	options       options
	tree, release *side
	intended      []difference

	mu                          sync.Mutex // guards the output and what follows
	worse, excused, unconfirmed int
}

// compareSeed judges one seed, and prints it if it is a finding.
func (c *comparison) compareSeed(seed uint64) {
	w := workload.Generate(seed)
	player := func(s *side) playFunc {
		return func() (workload.Counts, error) { return s.play(seed, c.options.isLogged) }
	}
	v, err := judge(w, c.intended, player(c.tree), player(c.release))

	c.mu.Lock()
	defer c.mu.Unlock()
	var heading string
	switch {
	case err != nil:
		c.worse++
		heading = err.Error()
	case len(v.worse) > 0:
		c.worse++
		heading = "WORSE: " + strings.Join(v.worse, ", ")
	case v.rounds > 1:
		c.unconfirmed++
		heading = "not worse in every round"
	case v.excuse != "":
		c.excused++
		heading = "intended: " + v.excuse
	default:
		heading = "not worse"
	}
	if err != nil || len(v.worse) > 0 || c.options.length == 0 {
		fmt.Printf("\nseed %d: %s\n  %s\n", seed, heading, strings.ReplaceAll(w.String(), "\n", "\n  "))
		c.printCounts(w, v)
	}
}

func (c *comparison) printCounts(w workload.Workload, v verdict) {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	defer table.Flush()
	fmt.Fprintf(table, "of %d jobs\tlost\tdropped\tstranded\tfailed\tdoubled\treordered\tattempts\t\n", w.Jobs())
	row := func(name string, n workload.Counts) {
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t\n", name, n.Lost, n.Dropped, n.Stranded, n.Failed, n.Doubled, n.Reordered, n.Attempts)
	}
	row(c.tree.name, v.tree)
	row(c.release.name, v.release)
}
