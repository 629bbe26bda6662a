// Command bench measures the router and the routing table. Every figure is reported beside a
// yardstick from the same run. README.md describes the method and the flags.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

// settings are the flags that the suites read.
type settings struct {
	count       int           // rounds
	turn        time.Duration // length of one turn of a timed workload
	rows        int           // routes in the large table
	connections int           // idle connections
	links       int           // idle links
	dir         string        // scratch directory, removed on exit
	router      func() string // returns the path of the router, and builds it on first use
	workloads   []string      // the only workloads that the suites of the load generator run; empty is all
	against     string        // path of the router that the suites release and bulk compare with

	operations   *regexp.Regexp // selects the rows of the suite trouble
	seed         uint64         // of their inputs
	counted      *regexp.Regexp // selects the rows of the suite release-instructions
	countsDir    string         // keeps Cachegrind's files; may be empty
	idleRoutectl func() float64 // returns the peak memory of a routectl that does nothing
}

// memoryRounds limits the rounds of memory figures, which take long and vary little.
func (s settings) memoryRounds() int { return min(s.count, 3) }

type suite struct {
	name string
	run  func(settings) []figure
}

// suites are listed in the order of RESULTS.md, which has one table for each.
var suites = []suite{
	{"amqp", workloads("literal", "idle")},
	{"quiet", workloads("connections")},
	{"dialled", workloads("hops")},
	{"chain", measureChain},
	{"nats", measureNATS},
	{"pools", measurePools},
	{"groups", measureGroups},
	{"trouble", measureGrowth},
	{"predicates", workloads("predicates")},
	{"wildcards", workloads("wildcards")},
	{"transports", workloads("transports")},
	{"link-routes", measureLinkRoutes},
	{"haproxy-messages", measurePassedMessages},
	{"haproxy-connections", measurePassedClients},
	{"haproxy-idle", measureIdleClients},
	{"haproxy-burst", measureIdleAfterBurst},
	{"haproxy-tls", measurePassedTLS},
	{"brokers", measureBrokers},
	{"members", measureMembers},
	{"clients", measureClients},
	{"release", measureRelease},
	{"release-instructions", measureInstructions},
	{"join", measureJoin},
	{"release-colossus", measureReleaseColossus},
	{"release-cluster", measureReleaseCluster},
	{"release-sharing", measureReleaseSharing},
	{"release-idle", measureReleaseIdle},
	{"relay", measureRelay},
	{"events", measureEvents},
	{"mesh", measureMesh},
	{"components", measureComponents},
	{"load", measureLoad},
	{"memory", measureMemory},
	{"hot", measureHot},
	{"uniform", measureUniform},
	{"peers", measurePeers},
	{"edit", measureEdits},
	{"durable", measureDurable},
	{"cluster", measureClusterEdits},
	{"bulk", measureBulk},
}

func main() {
	if runPart(os.Args[1:]) {
		return
	}
	var s settings
	flag.IntVar(&s.count, "count", 5, "rounds; a figure is their median")
	flag.DurationVar(&s.turn, "duration", 300*time.Millisecond, "length of one turn")
	flag.IntVar(&s.rows, "rows", 1_000_000, "routes in the large table")
	flag.IntVar(&s.connections, "idle-connections", 10_000, "number of idle connections")
	flag.IntVar(&s.links, "idle-links", 100_000, "number of idle links")
	flag.StringVar(&s.against, "against", "", "`path` of the router that the suites release and bulk compare with")
	flag.Func("workload", "of the load generator's workloads, run only these `names`, separated by commas", func(names string) error {
		s.workloads = strings.Split(names, ",")
		return (&load.Suite{Only: s.workloads}).Check()
	})
	s.operations = regexp.MustCompile("")
	flag.TextVar(s.operations, "operation", s.operations, "of the suite trouble, run only the rows that match this `regexp`")
	s.counted = regexp.MustCompile("")
	flag.TextVar(s.counted, "counted", s.counted, "of the suite release-instructions, run only the rows whose names match this `regexp`")
	flag.StringVar(&s.countsDir, "keep-counts", "", "`directory` in which release-instructions keeps its files, for cg_diff and cg_annotate")
	flag.Uint64Var(&s.seed, "seed", 1, "seed of the inputs of the suite trouble")
	router := flag.String("router", "", "`path` of the router to measure (default: build ../cmd/router)")
	dir := flag.String("dir", "", "`directory` on the disk to measure (default: the temporary directory)")
	quick := flag.Bool("quick", false, "smoke test: 10,000 routes, few idle connections and short turns")
	only := flag.String("only", "", "run the suites whose names match this `regexp`")
	asJSON := flag.Bool("json", false, "print JSON instead of Markdown")
	page := flag.String("update", "", "also rewrite the tables in this Markdown `file`")
	pgo := flag.String("pgo", "", "profile this tree's router, in place of -router, and write the profile to this `file`")
	flag.Parse()
	if *quick {
		s.rows = 10_000
		s.turn = 100 * time.Millisecond
		s.connections = 1000
		s.links = 10_000
	}
	chosen, err := regexp.Compile(*only)
	if err != nil || s.rows < 100 || min(s.count, s.connections, s.links) < 1 || s.turn <= 0 || flag.NArg() > 0 {
		usage("-only takes a regular expression, -rows is at least 100, other numbers are positive, and there are no arguments")
	}
	selected := slices.DeleteFunc(suites, func(x suite) bool {
		// A round of bulk takes more than a minute, and the others need what "make broker" installs.
		isOptional := x.name == "bulk" || x.name == "brokers" || strings.HasPrefix(x.name, "haproxy")
		if isOptional && *only == "" {
			return true
		}
		return !chosen.MatchString(x.name) || ((strings.HasPrefix(x.name, "release") || x.name == "bulk") && s.against == "")
	})
	if !slices.ContainsFunc(operations, func(op operation) bool { return s.operations.MatchString(op.what) }) {
		usage("-operation " + s.operations.String() + " selects no row; RESULTS.md lists them")
	}
	if len(selected) == 0 {
		usage("-only " + *only + " selects no suite; README.md lists them, and release and bulk need -against")
	}

	exitOnSignal()
	s.dir = must(os.MkdirTemp(*dir, "fingerpost-bench-"))
	atExit(func() { os.RemoveAll(s.dir) })
	s.router = sync.OnceValue(func() string { return findRouter(*router, s.dir) })
	if *pgo != "" {
		s.router = sync.OnceValue(func() string { return buildProfilingRouter(s) })
	}
	s.idleRoutectl = sync.OnceValue(func() float64 { return launch{Args: []string{"version"}}.run(s)[1] })
	emit := func(name, text string) {
		if !*asJSON {
			fmt.Println(block(name, text))
		}
		switch {
		case *page == "":
		case (len(s.workloads) > 0 || s.operations.String() != "") && name != "machine":
			check(updateRows(*page, name, text))
		default:
			check(updatePage(*page, name, text))
		}
	}
	emit("machine", machine())
	results := map[string][]figure{}
	var excesses []error
	for _, x := range selected {
		start := time.Now()
		results[x.name] = x.run(s)
		fmt.Fprintf(os.Stderr, "%s: %.0f s\n", x.name, time.Since(start).Seconds())
		emit(x.name, markdown(results[x.name]))
		for _, f := range results[x.name] {
			if f.exceedsLimit() {
				excesses = append(excesses, fmt.Errorf("%s: %s: the ratio is over %v", f.What, f.Column, f.Limit))
			}
		}
	}
	if *pgo != "" {
		check(os.WriteFile(*pgo, mergeProfiles(s.dir), 0o644))
	}
	if *asJSON {
		fmt.Printf("%s\n", must(json.MarshalIndent(results, "", "  ")))
	}
	exit(min(len(excesses), 1), excesses...)
}

func usage(text string) {
	fmt.Fprintln(os.Stderr, "bench:", text)
	os.Exit(2)
}

// findRouter returns path, or builds this tree's router and routectl in dir if path is empty.
func findRouter(path, dir string) string {
	if path == "" {
		path = must(filepath.Abs(filepath.Join(dir, "router")))
		build := exec.Command("go", "build", "-C", "..", "-o", filepath.Dir(path), "./cmd/router", "./cmd/routectl")
		build.Stderr = os.Stderr
		check(build.Run())
	}
	return path
}
