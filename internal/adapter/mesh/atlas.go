package mesh

import (
	"cmp"
	"slices"
)

// atlas is what a router knows of all routers of its kind: what each has (topics that are subscribed to there, methods that are exposed) and whom it is
// linked to. It is pure. Each router tells of itself alone, by news that carry its mark and a number that only grows: the latest of a name wins, in
// whatever order and however often news come, so that all who are connected come to know the same. A router that starts anew has another mark.
//
// Where a router's things are reached is found on the graph of the links that both ends tell of: the way of the fewest hops, of equal ones that of the
// lowest marks. On such ways each hop is nearer to the goal than the one before, so nothing goes round in a ring.
type atlas struct {
	self    uint64
	counter uint64
	origins map[uint64]map[thing]version
	things  int                        // their weight
	ended   int                        // the weight of those of this router that have ended since its floor
	belied  bool                       // somebody has told of this router what it has not said
	graph   map[uint64]map[uint64]bool // who says that it is linked to whom
	nodes   map[uint64]string          // who each is that tells
}

// thing is something that a router has: a topic, a method, or a link to another router.
type thing struct {
	kind thingKind
	name string // of a link: the mark of the other end, as linkName has it
}

type thingKind uint8

const (
	thingTopic thingKind = iota
	thingMethod
	thingLink
	thingNode  // who it is, in all its lives: told by those that keep what is published
	thingFloor // what it has told under a lower number holds no more
)

var floor = thing{thingFloor, "floor"}

// version is the latest that is known of a thing.
type version struct {
	number uint64
	alive  bool
}

// news is one sentence of a router about itself.
type news struct {
	origin uint64
	thing
	version
}

// way is how another router is reached.
type way struct {
	by   uint64 // the neighbour
	hops int
}

// maxThings bounds what is known: a peer that claims every name is told no to.
const maxThings = 1 << 20

func newAtlas(self uint64) *atlas {
	return &atlas{self: self, origins: map[uint64]map[thing]version{self: {}}, graph: map[uint64]map[uint64]bool{}, nodes: map[uint64]string{}}
}

// tell changes what this router has itself, and gives the news for its neighbours; ok is false where there are none.
func (a *atlas) tell(t thing, alive bool) (n news, ok bool) {
	if a.origins[a.self][t].alive == alive {
		return n, false
	}
	if !alive {
		a.ended += weightOf(t.name)
	}
	return a.say(t, alive), true
}

func (a *atlas) say(t thing, alive bool) news {
	a.counter++
	n := news{a.self, t, version{a.counter, alive}}
	a.put(n)
	return n
}

// manyEnded is from when on it pays to forget what has ended.
const manyEnded = 1 << 12

// renew lets all routers forget what has ended here, where that is much: it tells again what is there, and then a floor below that. Else topics that come
// and go would fill every atlas. In the same way it undoes what was forged in its name.
func (a *atlas) renew() (list []news) {
	if !a.belied && a.ended < max(manyEnded, len(a.origins[a.self])/2) {
		return nil
	}
	a.ended, a.belied = 0, false
	last := a.say(floor, true)
	for t, v := range a.origins[a.self] {
		if v.alive && t != floor {
			list = append(list, a.say(t, true))
		}
	}
	a.sink(a.self)
	return append(list, last)
}

// sink drops what is below a router's floor.
func (a *atlas) sink(origin uint64) {
	things := a.origins[origin]
	below := things[floor].number
	for t, v := range things {
		if v.number >= below {
			continue
		}
		delete(things, t)
		a.things -= weightOf(t.name)
		if to, ok := parseLinkName(t.name); ok && t.kind == thingLink {
			delete(a.graph[origin], to)
		}
	}
}

func (a *atlas) put(n news) {
	things := a.origins[n.origin]
	if things == nil {
		things = map[thing]version{}
		a.origins[n.origin] = things
	}
	if _, known := things[n.thing]; !known {
		a.things += weightOf(n.name)
	}
	things[n.thing] = n.version
	if n.kind == thingNode {
		a.nodes[n.origin] = n.name
	}
	if n.kind != thingLink {
		return
	}
	if to, ok := parseLinkName(n.name); ok {
		if a.graph[n.origin] == nil {
			a.graph[n.origin] = map[uint64]bool{}
		}
		a.graph[n.origin][to] = n.alive
	}
}

// hear takes news from a neighbour, and gives those that are new, for the others. What is new about ourselves is forged.
func (a *atlas) hear(list []news) (fresh []news) {
	raised := map[uint64]bool{}
	for _, n := range list {
		things := a.origins[n.origin]
		old, known := things[n.thing]
		stale := known && n.number <= old.number || n.number < things[floor].number
		fits := known || a.things < maxThings || things != nil && n.thing == floor
		if n.origin == a.self && !stale {
			a.counter, a.belied = max(a.counter, n.number), true
		}
		if n.origin == a.self || stale || !fits {
			continue
		}
		a.put(n)
		fresh = append(fresh, n)
		if n.thing == floor {
			raised[n.origin] = true
		}
	}
	for origin := range raised {
		a.sink(origin)
	}
	return fresh
}

// all is everything that is known, for a neighbour that is new. Floors come last, so that nothing that holds is gone for a moment.
func (a *atlas) all() []news {
	var list, floors []news
	for origin, things := range a.origins {
		for t, v := range things {
			if t == floor {
				floors = append(floors, news{origin, t, v})
			} else {
				list = append(list, news{origin, t, v})
			}
		}
	}
	slices.SortFunc(list, func(x, y news) int {
		return cmp.Or(cmp.Compare(x.origin, y.origin), cmp.Compare(x.number, y.number))
	})
	return append(list, floors...)
}

// ways finds how each router that can be reached is reached.
func (a *atlas) ways() map[uint64]way {
	ways := map[uint64]way{a.self: {}}
	for ring := []uint64{a.self}; len(ring) > 0; {
		var next []uint64
		for _, at := range ring {
			for _, to := range a.neighboursOf(at) {
				w := way{ways[at].by, ways[at].hops + 1}
				if at == a.self {
					w.by = to
				}
				old, found := ways[to]
				if !found {
					next = append(next, to)
				}
				if !found || old.hops == w.hops && w.by < old.by {
					ways[to] = w
				}
			}
		}
		slices.Sort(next)
		ring = next
	}
	delete(ways, a.self)
	return ways
}

// neighboursOf gives the other ends of links of which both ends tell.
func (a *atlas) neighboursOf(at uint64) (list []uint64) {
	for to, says := range a.graph[at] {
		if says && a.graph[to][at] {
			list = append(list, to)
		}
	}
	slices.Sort(list)
	return list
}

// forget drops routers that cannot be reached and are not in keep.
func (a *atlas) forget(keep func(origin uint64) bool) {
	for origin, things := range a.origins {
		if origin != a.self && !keep(origin) {
			for t := range things {
				a.things -= weightOf(t.name)
			}
			delete(a.origins, origin)
			delete(a.graph, origin)
			delete(a.nodes, origin)
		}
	}
}

// linkName is the name of the thing that a link is, by the mark of its other end.
func linkName(mark uint64) string {
	const digits = "0123456789abcdef"
	var b [16]byte
	for i := range b {
		b[i] = digits[mark>>(60-4*i)&15]
	}
	return string(b[:])
}

func parseLinkName(name string) (mark uint64, ok bool) {
	if len(name) != 16 {
		return 0, false
	}
	for i := 0; i < 16; i++ {
		c := name[i]
		switch {
		case c >= '0' && c <= '9':
			c -= '0'
		case c >= 'a' && c <= 'f':
			c -= 'a' - 10
		default:
			return 0, false
		}
		mark = mark<<4 | uint64(c)
	}
	return mark, true
}
