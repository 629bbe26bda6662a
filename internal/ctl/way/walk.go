package way

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/loopmark"
	"github.com/fingerpost/fingerpost/routetable"
)

// Network is a set of routers. R identifies one of them, and a cluster is one router.
type Network[R comparable] interface {
	// Ask says what a router does with a name. It is called repeatedly with the same arguments.
	Ask(router R, name string) Answer
	// Follow returns the router behind an exit. It reports false if the way ends at the exit's hop.
	// If the hop is a source of that router, pulledAs is the name that the source gives the message.
	Follow(from *Step[R], exit routetable.Exit) (router R, pulledAs string, ok bool)
}

// Answer is what a router does with a name.
type Answer struct {
	Exits []routetable.Exit
	// Decides reports whether the name, as a link's target, outranks the message's own address.
	Decides bool
	// ByFallback reports whether only fallbacks lead to the required hops. The message may then come back.
	ByFallback bool
}

// Step is one pass of a copy through a router.
type Step[R comparable] struct {
	Router R
	// Arrives is the name under which the copy arrives. A receiver of that name gets it.
	Arrives string
	// Name is the name by which the router routes it. That is Arrives, or the message's own address.
	Name     string
	Branches []Branch[R]
	// IsBack reports that the message has left this router by a fallback before, under the same name.
	IsBack bool

	Previous   *Step[R] // nil at the first router
	own        string   // the message's own address
	taken      routetable.Exit
	isPulled   bool      // a source brings the copy, even if its router has had the message
	byFallback bool      // see Answer.ByFallback
	byDefault  bool      // its only copy takes a route with the pattern *
	before     routerSet // the routers on the way to this step
	after      routerSet // its own router, and those that its branches come to
}

// Kind says how a branch goes on.
type Kind string

// The kinds of branches.
const (
	Ends     Kind = "ends"     // the hop is not a router that can be asked
	Onward   Kind = "onward"   // Next is the following step
	Echo     Kind = "echo"     // Next is an earlier step of this way, so the router makes no copy
	Skipped  Kind = "skipped"  // the route is the standby of an echo, or the message has taken it before it came back
	Repeated Kind = "repeated" // Next is a step of another way, which the copy takes too
	Endless  Kind = "endless"  // the hop rejects the copy, which keeps returning under new names
	Cut      Kind = "cut"      // the walk has reached maxSteps or maxReturns
)

// Branch is the way of one exit.
type Branch[R comparable] struct {
	routetable.Exit
	Kind Kind
	Next *Step[R]
	// IsUnserved reports that the router behind an echo has only passed the message on, by a fallback or a * route.
	IsUnserved bool
}

// IsTaken reports whether the router may make a copy for the branch.
func (b Branch[R]) IsTaken() bool { return b.Kind != Echo && b.Kind != Skipped }

// A wide fan-out has a step for each copy at each router, so a walk may be long. Routers that both
// rename and fan out in a circle end it sooner, by the steps that return to a router of their way.
const (
	maxSteps   = 100_000
	maxReturns = 1000
)

// exactSteps is the number of steps after which a step is repeated, even if its echoes may differ. The
// ways through a mesh of routers are too many to list.
const exactSteps = 100

// Walk returns the way of a message that enters at a router. Where two ways meet, and go on alike, they
// share their steps.
func Walk[R comparable](network Network[R], router R, name string) *Step[R] {
	w := walker[R]{network: network, steps: map[stepKey[R]]*Step[R]{}, sets: map[R]routerSet{}}
	first := &Step[R]{Router: router, Arrives: name, Name: name, own: name}
	w.visit(first)
	return first
}

type walker[R comparable] struct {
	network Network[R]
	steps   map[stepKey[R]]*Step[R]
	count   int
	returns int
	sets    map[R]routerSet
}

// routerSet has a bit for each router of a walk. Beyond 64 routers, some share one.
type routerSet uint64

func (w *walker[R]) setOf(router R) routerSet {
	if w.sets[router] == 0 {
		w.sets[router] = 1 << (len(w.sets) % 64)
	}
	return w.sets[router]
}

type stepKey[R comparable] struct {
	router             R
	arrives, name, own string
	isPulled, isBack   bool
}

func (s *Step[R]) key() stepKey[R] {
	return stepKey[R]{s.Router, s.Arrives, s.Name, s.own, s.isPulled, s.IsBack}
}

func (w *walker[R]) visit(s *Step[R]) {
	w.steps[s.key()] = s
	w.count++
	s.after = w.setOf(s.Router)
	answer := w.network.Ask(s.Router, s.Name)
	s.byFallback = answer.ByFallback
	s.byDefault = answer.hasOnlyDefaultRoute()
	s.Branches = make([]Branch[R], 0, len(answer.Exits))
	for _, exit := range answer.Exits {
		b := Branch[R]{Exit: exit, Kind: Skipped}
		if !s.skips(exit) {
			b.Kind, b.Next = w.take(s, exit)
			b.IsUnserved = b.Kind == Echo && (b.Next.byDefault || s.leftByFallback(b.Next, exit))
		}
		s.Branches = append(s.Branches, b)
	}
}

// skips reports whether the router leaves an exit out, wherever it leads. s has the branches before that exit.
func (s *Step[R]) skips(exit routetable.Exit) bool {
	if s.IsBack && (exit.Fallback || exit.Optional) {
		return true
	}
	return exit.StandbyOf != "" && slices.ContainsFunc(s.Branches, func(first Branch[R]) bool {
		return first.Hop == exit.StandbyOf && first.Kind == Echo && !first.IsUnserved
	})
}

// leftByFallback reports whether an earlier step has only passed the copy on by a fallback. The copy leaves s by exit.
func (s *Step[R]) leftByFallback(earlier *Step[R], exit routetable.Exit) bool {
	for ; s != earlier; s = s.Previous {
		exit = s.taken
	}
	return earlier.byFallback && !exit.Optional
}

// take follows one exit of a step.
func (w *walker[R]) take(from *Step[R], exit routetable.Exit) (Kind, *Step[R]) {
	router, pulledAs, ok := w.network.Follow(from, exit)
	if !ok {
		return Ends, nil
	}
	next := Step[R]{Router: router, Arrives: from.Name, Previous: from, own: from.own, taken: exit}
	if exit.Name != "" {
		next.Arrives = exit.Name
	}
	if exit.ReplacesAddress {
		next.own = next.Arrives
	}
	if pulledAs != "" {
		next.Arrives = pulledAs
		next.own = pulledAs
		next.isPulled = true
	}
	next.before = from.before | w.setOf(from.Router)
	from.after |= w.setOf(router)
	passes := from.countPasses(router)
	w.chooseName(&next, passes > 0)
	if earlier := from.findPass(router, next.Name); earlier != nil && (!next.isPulled || earlier.isPulled) {
		if next.isPulled || from.byFallback || exit.Optional || !from.leftByFallback(earlier, exit) {
			return Echo, earlier
		}
		next.IsBack = true
	}
	switch other := w.steps[next.key()]; {
	case passes >= loopmark.MaxPasses:
		return Endless, nil
	case other != nil && (other.after&(other.before|next.before) == 0 || w.count >= exactSteps): // Neither way has echoes.
		from.after |= other.after
		return Repeated, other
	case w.count >= maxSteps, w.returns >= maxReturns:
		return Cut, nil
	case passes > 0 && !next.IsBack:
		w.returns++
	}
	s := new(next)
	w.visit(s)
	from.after |= s.after
	return Onward, s
}

// chooseName chooses between the target of a copy's link and the message's own address, as a router
// does on a link from another router.
func (w *walker[R]) chooseName(s *Step[R], hasReturned bool) {
	s.Name = s.Arrives
	if s.Arrives == s.own {
		return
	}
	switch target := w.network.Ask(s.Router, s.Arrives); {
	case hasReturned && (target.hasRoute() || s.Previous.findPass(s.Router, s.own) != nil):
		s.own = s.Arrives // The own address has led away from here, so later routers forget it too.
	case !target.Decides && w.network.Ask(s.Router, s.own).hasRoute():
		s.Name = s.own
	}
}

func (a Answer) hasOnlyDefaultRoute() bool {
	required := slices.DeleteFunc(slices.Clone(a.Exits), func(x routetable.Exit) bool { return x.Optional })
	return !slices.ContainsFunc(required, func(x routetable.Exit) bool { return x.Pattern != "*" || (len(required) > 1 && !x.PicksOne) })
}

func (a Answer) hasRoute() bool {
	return slices.ContainsFunc(a.Exits, func(x routetable.Exit) bool { return !x.Optional })
}

// countPasses returns how often the way up to s passes a router.
func (s *Step[R]) countPasses(router R) (n int) {
	for ; s != nil; s = s.Previous {
		if s.Router == router {
			n++
		}
	}
	return n
}

// findPass returns the step on the way up to s in which a router has routed by a name, or nil.
func (s *Step[R]) findPass(router R, name string) *Step[R] {
	for s != nil && (s.Router != router || s.Name != name) {
		s = s.Previous
	}
	return s
}

// All yields s and the steps that follow it, each once.
func (s *Step[R]) All(yield func(*Step[R]) bool) { s.all(yield) }

func (s *Step[R]) all(yield func(*Step[R]) bool) bool {
	if !yield(s) {
		return false
	}
	for _, b := range s.Branches {
		if b.Kind == Onward && !b.Next.all(yield) {
			return false
		}
	}
	return true
}

// Taken returns the exit of the previous router that has led to s.
func (s *Step[R]) Taken() routetable.Exit { return s.taken }

// IsLast reports whether no required copy leaves the router, so that it needs a receiver of its own.
func (s *Step[R]) IsLast() bool {
	return !slices.ContainsFunc(s.Branches, func(b Branch[R]) bool { return !b.Optional && b.IsTaken() })
}

// Circle returns the steps that an echo of s closes to a circle, in the message's order. It returns nil if
// one of their routes is a fallback, which only stands in for a receiver, or is optional. It also does if one of
// the routers fans the message out.
func (s *Step[R]) Circle(echo Branch[R]) (steps []*Step[R]) {
	for exit := echo.Exit; !exit.Fallback && !exit.Optional && !s.fansOut(); exit, s = s.taken, s.Previous {
		steps = append(steps, s)
		if s == echo.Next {
			slices.Reverse(steps)
			return steps
		}
	}
	return nil
}

// fansOut reports whether the router's routes make several copies of a message that enters there.
func (s *Step[R]) fansOut() bool {
	copies := 0
	picks := 0
	for _, b := range s.Branches {
		if b.PicksOne && !b.Optional {
			picks = 1
		} else {
			copies++
		}
	}
	return copies+picks > 1
}
