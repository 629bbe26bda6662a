package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/recent"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// membersEvery is how often the members are asked for their status, which Counts uses.
const membersEvery = 5 * time.Second

// Finder lists the problems of one router.
type Finder struct {
	// Log gets a line when a problem begins, and when it has ended. Set it before Watch.
	Log *slog.Logger

	core   *admin.Core
	node   *dataplane.Node
	passed admin.PassedLinks
	routes admin.RouteObserver
	more   []func() []problem.Problem

	members atomic.Pointer[[]admin.Entity]    // the members' latest answers; never nil
	split   atomic.Pointer[[]problem.Problem] // the problems of split addresses; never nil
	waiting atomic.Pointer[waitingMoves]      // never nil

	nearNames nearNames
	record    *record
	sightings sightings

	own      recent.Value[[]problem.Problem] // see list
	asked    recent.Value[[]admin.Entity]    // see askMembers
	answered recent.Value[[]problem.Problem] // see answerMember
	others   recent.Value[[]admin.MemberAnswer[[]problem.Problem]]
	records  recent.Value[[]admin.MemberAnswer[memberRecord]]
}

// Register exposes a node's problems as entities of its core. Problems that only show over time are
// found only while Watch runs. more lists the problems that the node does not know of.
func Register(core *admin.Core, node *dataplane.Node, more ...func() []problem.Problem) *Finder {
	f := &Finder{core: core, node: node, passed: admin.PassedLinksOf(core), routes: admin.RouteObserverOf(core), more: more}
	f.Log = slog.New(slog.DiscardHandler)
	f.record = newRecord(time.Now())
	f.members.Store(new([]admin.Entity))
	f.split.Store(new([]problem.Problem))
	f.waiting.Store(new(waitingMoves))
	core.Register(admin.ProblemList(f.list))
	admin.SetProblemFinder(core, f)
	admin.AnswerMembers(core, subjectProblems, f.answerMember)
	admin.AnswerMembers(core, subjectRecord, f.answerRecord)
	return f
}

// Watch records the problems, checks for stuck moves, waiting moves and split addresses, and polls the
// members, until ctx ends.
func (f *Finder) Watch(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { f.watchAddresses(ctx) }) // It may block on an unresponsive member.
	running.Go(func() { f.watchWaitingMoves(ctx) })
	running.Go(func() { f.keepRecord(ctx) })
	if f.core.Provider("member") != nil {
		running.Go(func() { f.watchMembers(ctx) })
	}
	for range wake.Every(ctx.Done(), time.Second) {
		f.passed.WatchMoves()
	}
}

func (f *Finder) keepRecord(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(recordEvery):
			f.find(f.lastMembers())
			f.record.advance(time.Now(), f.Log)
		}
	}
}

func (f *Finder) watchMembers(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(membersEvery):
			f.askMembers(0)
		}
	}
}

// askMembers asks the members for their status, unless their answers are newer than maxAge, and stores
// the answers. An unresponsive member delays it.
func (f *Finder) askMembers(maxAge time.Duration) []admin.Entity {
	return f.asked.Get(maxAge, func() []admin.Entity {
		members := f.entities("member")
		f.members.Store(&members)
		return members
	})
}

func (f *Finder) lastMembers() []admin.Entity { return *f.members.Load() }

// Kind is the key by which problems are counted.
type Kind struct{ Type, Severity string }

// Peer names a silent peer by the type and the name of its problem.
type Peer struct{ Type, Name string }

// Counts counts the problems by kind. It uses the members' latest answers and does not wait for new
// ones. Types without a problem get a count of zero, so that their series exist. It also says how
// long each silent peer has been silent.
func (f *Finder) Counts() (counts map[Kind]int, silent map[Peer]time.Duration) {
	counts = map[Kind]int{}
	silent = map[Peer]time.Duration{}
	for _, name := range problem.Types() {
		counts[Kind{name, problem.SeverityError}] = 0
		counts[Kind{name, problem.SeverityWarning}] = 0
	}
	for _, p := range listOf(f.find(f.lastMembers()), maxOfType) {
		counts[Kind{p.Type, p.Severity}]++
		if p.Silent > 0 {
			silent[Peer{p.Type, strings.ToValidUTF8(p.Name, "?")}] = p.Silent
		}
	}
	return counts, silent
}

// SplitAddresses counts the addresses whose senders and receivers have long been at different brokers.
func (f *Finder) SplitAddresses() int { return len(*f.split.Load()) }

// WaitingAddresses counts the addresses whose move has long waited for routectl.
func (f *Finder) WaitingAddresses() int { return f.waiting.Load().addresses }

// list returns the errors, then the warnings. Concurrent callers share one list, because anybody
// may request /health, and in a cluster each new list queries every member.
func (f *Finder) list() []problem.Problem {
	return f.own.Get(0, func() []problem.Problem { return listOf(f.find(f.askMembers(0)), maxOfType) })
}

// find returns the problems of this router, and those that show in the members' status. It records
// them too, so that nobody sees a problem that the record lacks.
func (f *Finder) find(memberEntities []admin.Entity) []*cause {
	var notInForce []problem.Problem
	for _, list := range f.more {
		notInForce = append(notInForce, list()...)
	}
	sources := f.entities("source")
	files := f.entities("file")
	links := f.node.Links()
	others := slices.Concat(
		judgeAll(problem.TypeFile, files, judgeFile), judgeAll(problem.TypeFile, files, judgeDrift), f.unwellHops(), f.passed.Problems(), f.waiting.Load().problems, *f.split.Load(),
		judgeAll(problem.TypeSource, sources, judgeSource), f.judge(problem.TypeUnrouted, f.unroutedJudge()), f.unwellRoutes(), stalled(f.core.Table().Snapshot(), links),
		f.routes.AbsentWorkers(), f.node.SameIDs(), f.node.RefusedReceivers())
	f.locateReceivers(others, links)
	others = withoutUnroutedOfDown(f.explainUnrouted(others))
	members := foldMembers(judgeAll(problem.TypeMember, memberEntities, judgeMember))
	members = withoutRepeats(members, others)
	others = f.withJoin(foldWithCarriers(withoutHopsOf(members, others), sources))
	all := slices.Concat(notInForce, admin.HomeProblems(f.core, f.core.Table().Snapshot()),
		f.tightMemory(), pausedSessions(links), members, orphanedCarriers(sources, memberEntities), orphanedSources(sources, memberEntities),
		judgeAll(problem.TypeSource, sources, judgeSetAside), others)
	causes := causesOf(time.Now(), f.core.Table().Snapshot(), problem.Report{Own: all}.Widest(), f.record.openSince())
	return f.record.note(time.Now(), causes)
}

func (f *Finder) entities(kind string) []admin.Entity {
	provider := f.core.Provider(kind)
	if provider == nil {
		return nil
	}
	return provider.List()
}

func (f *Finder) judge(kind string, verdict func(admin.Entity) problem.Problem) []problem.Problem {
	return judgeAll(kind, f.entities(kind), verdict)
}

// judgeAll returns the problems among the entities of a type. verdict returns an empty severity for
// a healthy entity.
func judgeAll(kind string, entities []admin.Entity, verdict func(admin.Entity) problem.Problem) (all []problem.Problem) {
	for _, e := range entities {
		if p := verdict(e); p.Severity != "" {
			p.Type = kind
			p.Name = attribute(e, "name")
			all = append(all, p)
		}
	}
	return all
}

func (f *Finder) tightMemory() []problem.Problem {
	budget := f.node.Budget()
	if !budget.Tight() {
		return nil
	}
	reason := fmt.Sprintf("messages occupy %d of %d MiB, so senders get less credit", budget.Used()>>20, budget.Limit()>>20)
	return []problem.Problem{{Severity: problem.SeverityWarning, Type: problem.TypeMemory, Name: "limits.memory", State: "tight", Reason: reason}}
}

// pausedSessions returns the senders whose waiting messages stop the other links of their sessions.
func pausedSessions(links []dataplane.Link) (all []problem.Problem) {
	for _, l := range links {
		if l.PausesSession < stalledAfter {
			continue
		}
		all = append(all, problem.Problem{
			Severity: problem.SeverityError, Type: problem.TypeMemory, State: "paused", Since: time.Now().Add(-l.PausesSession),
			Name:   fmt.Sprintf("sender to %s, on connection %d", cmp.Or(l.Address, "any address"), l.Connection),
			Reason: fmt.Sprintf("its %d waiting messages hold too much memory, so its session's other links wait too", l.InFlight),
			Advice: "give this sender a session of its own, or raise limits.memory",
		})
	}
	return all
}
