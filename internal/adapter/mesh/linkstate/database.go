package linkstate

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Database is what a router knows of all routers of its kind: what each has (topics that are subscribed to there, methods that are exposed) and whom it is
// linked to. It is pure. Each router tells of itself alone, by news that carry its mark and a number that only grows: the latest of a name wins, in
// whatever order and however often news come, so that all who are connected come to know the same. A router that starts anew has another mark.
//
// Where a router's things are reached is found on the graph of the links that both ends tell of: the way of the fewest hops, of equal ones that of the
// lowest marks. On such ways each hop is nearer to the goal than the one before, so nothing goes round in a ring.
type Database struct {
	self      uint64
	seq       uint64
	origins   map[uint64]map[Key]Version
	weight    int                        // their weight
	withdrawn int                        // the weight of those of this router that have ended since its floor
	forged    bool                       // somebody has told of this router what it has not said
	graph     map[uint64]map[uint64]bool // who says that it is linked to whom
	nodes     map[uint64]string          // who each is that tells
}

// Key is something that a router has: a topic, a method, or a link to another router.
type Key struct {
	Kind Kind
	Name string // of a link: the mark of the other end, as linkName has it
}

type Kind uint8

const (
	Topic Kind = iota
	Method
	Link
	Node  // who it is, in all its lives: told by those that keep what is published
	Floor // what it has told under a lower number holds no more
)

var floorKey = Key{Floor, "floor"}

// Version is the latest that is known of a thing.
type Version struct {
	Seq   uint64
	Alive bool
}

// Advertisement is one sentence of a router about itself.
type Advertisement struct {
	Origin uint64
	Key
	Version
}

// Path is how another router is reached.
type Path struct {
	Via  uint64 // the neighbour
	Hops int
}

// maxWeight bounds what is known: a peer that claims every name is told no to.
const maxWeight = 1 << 20

func New(self uint64) *Database {
	return &Database{self: self, origins: map[uint64]map[Key]Version{self: {}}, graph: map[uint64]map[uint64]bool{}, nodes: map[uint64]string{}}
}

// Advertise changes what this router has itself, and gives the news for its neighbours; ok is false where there are none.
func (db *Database) Advertise(key Key, alive bool) (ad Advertisement, ok bool) {
	if db.origins[db.self][key].Alive == alive {
		return ad, false
	}
	if !alive {
		db.withdrawn += Weight(key.Name)
	}
	return db.originate(key, alive), true
}

func (db *Database) originate(key Key, alive bool) Advertisement {
	db.seq++
	ad := Advertisement{db.self, key, Version{db.seq, alive}}
	db.put(ad)
	return ad
}

// manyWithdrawn is from when on it pays to forget what has ended.
const manyWithdrawn = 1 << 12

// Refresh lets all routers forget what has ended here, where that is much: it tells again what is there, and then a floor below that. Else topics that come
// and go would fill every atlas. In the same way it undoes what was forged in its name.
func (db *Database) Refresh() (list []Advertisement) {
	if !db.forged && db.withdrawn < max(manyWithdrawn, len(db.origins[db.self])/2) {
		return nil
	}
	db.withdrawn, db.forged = 0, false
	last := db.originate(floorKey, true)
	for key, v := range db.origins[db.self] {
		if v.Alive && key != floorKey {
			list = append(list, db.originate(key, true))
		}
	}
	db.dropBelowFloor(db.self)
	return append(list, last)
}

// dropBelowFloor drops what is below a router's floor.
func (db *Database) dropBelowFloor(origin uint64) {
	entries := db.origins[origin]
	below := entries[floorKey].Seq
	for key, v := range entries {
		if v.Seq >= below {
			continue
		}
		delete(entries, key)
		db.weight -= Weight(key.Name)
		if to, ok := ParseID(key.Name); ok && key.Kind == Link {
			delete(db.graph[origin], to)
		}
	}
}

func (db *Database) put(ad Advertisement) {
	entries := db.origins[ad.Origin]
	if entries == nil {
		entries = map[Key]Version{}
		db.origins[ad.Origin] = entries
	}
	if _, known := entries[ad.Key]; !known {
		db.weight += Weight(ad.Name)
	}
	entries[ad.Key] = ad.Version
	if ad.Kind == Node {
		db.nodes[ad.Origin] = ad.Name
	}
	if ad.Kind != Link {
		return
	}
	if to, ok := ParseID(ad.Name); ok {
		if db.graph[ad.Origin] == nil {
			db.graph[ad.Origin] = map[uint64]bool{}
		}
		db.graph[ad.Origin][to] = ad.Alive
	}
}

// Receive takes news from a neighbour, and gives those that are new, for the others. What is new about ourselves is forged.
func (db *Database) Receive(list []Advertisement) (fresh []Advertisement) {
	raised := map[uint64]bool{}
	for _, ad := range list {
		entries := db.origins[ad.Origin]
		old, known := entries[ad.Key]
		stale := known && ad.Seq <= old.Seq || ad.Seq < entries[floorKey].Seq
		fits := known || db.weight < maxWeight || entries != nil && ad.Key == floorKey
		if ad.Origin == db.self && !stale {
			db.seq, db.forged = max(db.seq, ad.Seq), true
		}
		if ad.Origin == db.self || stale || !fits {
			continue
		}
		db.put(ad)
		fresh = append(fresh, ad)
		if ad.Key == floorKey {
			raised[ad.Origin] = true
		}
	}
	for origin := range raised {
		db.dropBelowFloor(origin)
	}
	return fresh
}

// All is everything that is known, for a neighbour that is new. Floors come last, so that nothing that holds is gone for a moment.
func (db *Database) All() []Advertisement {
	var list, floors []Advertisement
	for origin, entries := range db.origins {
		for key, v := range entries {
			if key == floorKey {
				floors = append(floors, Advertisement{origin, key, v})
			} else {
				list = append(list, Advertisement{origin, key, v})
			}
		}
	}
	slices.SortFunc(list, func(x, y Advertisement) int {
		return cmp.Or(cmp.Compare(x.Origin, y.Origin), cmp.Compare(x.Seq, y.Seq))
	})
	return append(list, floors...)
}

// Paths finds how each router that can be reached is reached.
func (db *Database) Paths() map[uint64]Path {
	paths := map[uint64]Path{db.self: {}}
	for ring := []uint64{db.self}; len(ring) > 0; {
		var next []uint64
		for _, at := range ring {
			for _, to := range db.neighboursOf(at) {
				path := Path{paths[at].Via, paths[at].Hops + 1}
				if at == db.self {
					path.Via = to
				}
				old, found := paths[to]
				if !found {
					next = append(next, to)
				}
				if !found || old.Hops == path.Hops && path.Via < old.Via {
					paths[to] = path
				}
			}
		}
		slices.Sort(next)
		ring = next
	}
	delete(paths, db.self)
	return paths
}

// neighboursOf gives the other ends of links of which both ends tell.
func (db *Database) neighboursOf(at uint64) (list []uint64) {
	for to, says := range db.graph[at] {
		if says && db.graph[to][at] {
			list = append(list, to)
		}
	}
	slices.Sort(list)
	return list
}

// Prune drops routers that cannot be reached and are not in keep.
func (db *Database) Prune(keep func(origin uint64) bool) {
	for origin, entries := range db.origins {
		if origin != db.self && !keep(origin) {
			for key := range entries {
				db.weight -= Weight(key.Name)
			}
			delete(db.origins, origin)
			delete(db.graph, origin)
			delete(db.nodes, origin)
		}
	}
}

// FormatID is the name of the thing that a link is, by the mark of its other end.
func FormatID(id uint64) string { return fmt.Sprintf("%016x", id) }

// ParseID is the inverse of FormatID.
func ParseID(text string) (id uint64, ok bool) {
	if len(text) != 16 {
		return 0, false
	}
	id, err := strconv.ParseUint(text, 16, 64)
	return id, err == nil && !strings.ContainsAny(text, "ABCDEF")
}

// Len returns the number of routers that the database knows.
func (db *Database) Len() int { return len(db.origins) }

// Entries iterates over what a router has advertised, including withdrawn entries.
func (db *Database) Entries(origin uint64) iter.Seq2[Key, Version] {
	return maps.All(db.origins[origin])
}

// NodeName returns the name that a router keeps across restarts, or "" if it advertises none.
func (db *Database) NodeName(origin uint64) string { return db.nodes[origin] }

// Weight is for how many a name counts, so that a bound on their number bounds their bytes.
func Weight(name string) int { return 1 + len(name)/64 }
