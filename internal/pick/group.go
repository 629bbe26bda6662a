package pick

import (
	"sync/atomic"

	"github.com/fingerpost/fingerpost/routetable"
)

// Group is the rule by which a group of routes shares messages. Its members are numbered from 0,
// in table order. Neighbours with the same `order` form a tier. The zero Group gives every member
// a copy. A Group is safe for concurrent use.
type Group struct {
	pick    routetable.Pick
	balance routetable.Balance

	// PreferFirst makes least-busy take the first of equally idle members, instead of each in turn.
	PreferFirst bool

	members  []member
	cursor   *Cursor
	schedule *schedule // the turns of the first tier in a weighted balance
	hashKey  hashKey

	spans     []span // where each member signals its readiness; nil until Watch
	unwatched *board // the board of the members that have no signal

	// signalless holds the indexes of the members that have no signal.
	signalless []int
}

type member struct {
	tierStart int // the index of the first member of the same tier
	tierEnd   int // the index after the last member of the same tier
	weight    int
	seed      uint64 // identifies the member's route in a hash balance
}

// Cursor is a group's position in its rotation. The caller keeps one for the first route of each
// group, so that all senders and all plans share the rotation. The zero Cursor is ready for use.
type Cursor struct {
	turn     atomic.Uint32
	schedule atomic.Pointer[schedule] // saves New from computing the same schedule again
}

// CopyFrom moves the cursor to the position of another.
func (c *Cursor) CopyFrom(other *Cursor) {
	c.turn.Store(other.turn.Load())
	c.schedule.Store(other.schedule.Load())
}

// All reports whether every route of g gets a copy. Otherwise one route does.
func All(g *routetable.Group) bool { return g.Pick == routetable.PickAll }

// New returns the rule of g. The members are the matches of g that lead to a hop; there must be at
// least one, unless All(g).
func New(g *routetable.Group, members []routetable.Match, cursor *Cursor) Group {
	if All(g) {
		return Group{}
	}
	p := Group{pick: g.Pick, cursor: cursor, members: make([]member, len(members))}
	if g.Pick == routetable.PickAny {
		p.balance = g.Balance
		p.hashKey = newHashKey(g.HashKey)
	}
	end := len(members)
	for i := end - 1; i >= 0; i-- {
		r := members[i].Route
		// A first group is an any group in which every member is a tier of its own.
		if g.Pick == routetable.PickFirst || r.Order != members[end-1].Route.Order {
			end = i + 1
		}
		p.members[i] = member{tierEnd: end, weight: max(r.Weight, 1)}
		if p.balance == routetable.Hash {
			p.members[i].seed = seedOf(&members[i])
		}
	}
	for i := 1; i < len(members); i++ {
		p.members[i].tierStart = i
		if p.SameTier(i-1, i) {
			p.members[i].tierStart = p.members[i-1].tierStart
		}
	}
	if p.balance == routetable.Weighted {
		p.schedule = cursor.scheduleFor(p.members[:end])
	}
	return p
}

// NewForLinks is New for passed links. Their hash ignores weights, and takes each address with its
// captured text. That must not change, since a durable subscription lives at one broker.
func NewForLinks(g *routetable.Group, members []routetable.Match, cursor *Cursor) Group {
	p := New(g, members, cursor)
	if p.ByKey() {
		for i := range p.members {
			p.members[i].weight = 1
			p.members[i].seed = hashText(members[i].Hop.Key)
		}
	}
	return p
}

// All reports whether every member gets a copy. Otherwise Choose picks the member that does.
func (g *Group) All() bool { return g.pick == routetable.PickAll }

// Competing reports whether the members are interchangeable.
func (g *Group) Competing() bool { return g.pick == routetable.PickAny }

// ReusesCopies reports whether the group makes no copy of a message that one of its hops already
// gets by another required route. In a hash group the key alone chooses.
func (g *Group) ReusesCopies() bool { return g.Competing() && !g.ByKey() }

// ByLoad reports whether the choice depends on how busy the members are.
func (g *Group) ByLoad() bool { return g.Competing() && g.balance == routetable.LeastBusy }

// ByKey reports whether the choice depends on Input.Property.
func (g *Group) ByKey() bool { return g.balance == routetable.Hash }

// KeyOf returns the hash of the key by which a group with ByKey chooses.
func (g *Group) KeyOf(property func(name string) (string, bool)) uint64 {
	return g.hashKey.hash(property)
}

// SameTier reports whether members i and j have the same priority.
func (g *Group) SameTier(i, j int) bool { return g.members[i].tierEnd == g.members[j].tierEnd }

// ActiveTier returns the members, lo up to but not including hi, among which Choose would pick now.
func (g *Group) ActiveTier(up func(member int) bool) (lo, hi int) {
	for ; lo < len(g.members); lo = hi {
		hi = g.members[lo].tierEnd
		for i := lo; i < hi; i++ {
			if up(i) {
				return lo, hi
			}
		}
	}
	return 0, 1
}

// Input is what a choice depends on besides the routes. No function is called unless the group's
// rule needs it, and none is retained.
type Input struct {
	Up       func(member int) bool                     // whether the member's hop can take a copy now
	Busy     func(member int) (unsettled int, up bool) // includes Up, which saves a call for each member
	Property func(name string) (string, bool)
	Tried    Tried
	DryRun   bool // leaves the rotation where it is, so that the next real choice is the same

	// Loads is empty, or has a Load or nil for each member. It only saves calls of Busy.
	// Invariant: Busy(i) >= BusyPerCopy * the copies of Loads[i].
	Loads       []*Load
	BusyPerCopy int

	// Owner returns the member in [lo, hi) at which least-busy begins its search in a turn. If it is
	// nil, each member has one turn in a round.
	Owner func(turn uint32, lo, hi int) int
}

// Choose returns the member that gets a message. It picks from the first tier that has a member
// which is up and was not tried. If there is no such member, a new message goes to member 0 and
// waits there, and for a message that was tried the result is -1. Choose does not allocate.
func (g *Group) Choose(in *Input) int {
	var n uint64 // the message's turn, counted from 1, or the hash of its key
	switch {
	case g.balance == routetable.Hash:
		n = g.KeyOf(in.Property)
	case !g.Competing() || len(g.members) == 1 || (g.PreferFirst && g.ByLoad()):
	case in.DryRun:
		n = uint64(g.cursor.turn.Load() + 1)
	default:
		n = uint64(g.cursor.turn.Add(1))
	}
	for lo, hi := 0, 0; lo < len(g.members); lo = hi {
		hi = g.members[lo].tierEnd
		i := -1
		switch {
		case hi-lo == 1:
			if in.usable(lo) {
				i = lo
			}
		case g.balance == routetable.LeastBusy && g.IsWatching():
			i = g.leastBusyOfMany(in, lo, hi, uint32(n))
		case g.balance == routetable.RoundRobin && hi-lo > MaxSmall:
			i = g.roundRobinOfMany(in, lo, hi, uint32(n))
		case g.balance == routetable.LeastBusy:
			i = leastBusy(in, lo, hi, uint32(n))
		case g.balance == routetable.RoundRobin:
			i = roundRobin(in, lo, hi, uint32(n))
		case g.balance == routetable.Weighted:
			i = g.weighted(in, lo, hi, uint32(n))
		default:
			i = g.byHash(in, lo, hi, n)
		}
		if i >= 0 {
			return i
		}
	}
	if !in.Tried.IsEmpty() {
		return -1
	}
	return 0
}

func (in *Input) usable(i int) bool { return !in.Tried.Has(i) && in.Up(i) }

func (in *Input) owner(turn uint32, lo, hi int) int {
	if in.Owner != nil {
		return in.Owner(turn, lo, hi)
	}
	return lo + int(turn%uint32(hi-lo))
}
