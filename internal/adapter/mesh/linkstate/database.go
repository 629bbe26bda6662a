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

// Database holds the latest advertisements of every known router, including this one.
type Database struct {
	self      uint64
	seq       uint64
	origins   map[uint64]map[Key]Version
	weight    int                        // the sum of Weight over all entries
	withdrawn int                        // the weight of this router's withdrawals since its floor
	forged    bool                       // a peer has sent an advertisement in this router's name
	graph     map[uint64]map[uint64]bool // holds the links that each router advertises
	nodes     map[uint64]string          // holds the Node entry of each router
	takers    map[uint64]string          // holds the Taker entry of each router
}

// Key names something that a router advertises.
type Key struct {
	Kind Kind
	Name string // the FormatID of the other end, if the key names a Link
}

type Kind uint8

const (
	Topic Kind = iota
	Method
	Link
	Node     // names a router across restarts; only routers that retain publishes advertise it
	Floor    // voids all of the router's entries that have a lower sequence number
	Taker    // names a router that understands handovers
	Durable  // a Topic that the router may lead to a broker
	Retained // a Method that no connected component has exposed since it last connected

	// Only the members of a cluster send each other the kinds from here on.
	Subscribed // a Topic that the router leads to a peer
	Component  // names a connected component
	Pool       // the GROUP of connected components named GROUP@...
)

var floorKey = Key{Floor, "floor"}

// Version is the state of an entry. Alive is false for a withdrawn entry.
type Version struct {
	Seq   uint64
	Alive bool
}

// Advertisement is one statement of the router Origin about itself.
type Advertisement struct {
	Origin uint64
	Key
	Version
}

// Path leads to a router through the neighbour Via.
type Path struct {
	Via  uint64
	Hops int
}

// maxWeight bounds the database, so that a peer cannot fill memory with names. A topic may have two entries.
const maxWeight = 2 << 20

func New(self uint64) *Database {
	return &Database{
		self: self, origins: map[uint64]map[Key]Version{self: {}},
		graph: map[uint64]map[uint64]bool{}, nodes: map[uint64]string{}, takers: map[uint64]string{},
	}
}

// Advertise changes an entry of this router. ok is false if there is nothing new to send.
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

// manyWithdrawn is the least withdrawn weight that is worth a Refresh.
const manyWithdrawn = 1 << 12

// Refresh advertises this router's live entries again, followed by a floor below them, if many
// entries were withdrawn or any was forged. The floor makes all routers drop the rest.
func (db *Database) Refresh() (list []Advertisement) {
	if !db.forged && db.withdrawn < max(manyWithdrawn, len(db.origins[db.self])/2) {
		return nil
	}
	db.withdrawn = 0
	db.forged = false
	last := db.originate(floorKey, true)
	for key, v := range db.origins[db.self] {
		if v.Alive && key != floorKey {
			list = append(list, db.originate(key, true))
		}
	}
	db.dropBelowFloor(db.self)
	return append(list, last)
}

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
	if ad.Kind == Taker {
		db.takers[ad.Origin] = ad.Name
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

// Receive applies a neighbour's advertisements and returns the new ones, which are to be flooded. A
// new advertisement about this router is a forgery, and the next Refresh overrides it.
func (db *Database) Receive(list []Advertisement) (fresh []Advertisement) {
	raised := map[uint64]bool{}
	for _, ad := range list {
		entries := db.origins[ad.Origin]
		old, known := entries[ad.Key]
		stale := (known && ad.Seq <= old.Seq) || ad.Seq < entries[floorKey].Seq
		fits := known || db.weight < maxWeight || (entries != nil && ad.Key == floorKey)
		if ad.Origin == db.self && !stale {
			db.seq = max(db.seq, ad.Seq)
			db.forged = true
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

// All returns every entry. Floors come last, so that a receiver never drops a live entry briefly.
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

// Paths returns the path to each reachable router. It prefers the fewest hops, then the lowest
// neighbour id. Every hop is nearer to the destination than the last, so paths have no loops.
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
				if !found || (old.Hops == path.Hops && path.Via < old.Via) {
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

// neighboursOf returns the other ends of the links that both ends advertise.
func (db *Database) neighboursOf(at uint64) (list []uint64) {
	for to, says := range db.graph[at] {
		if says && db.graph[to][at] {
			list = append(list, to)
		}
	}
	slices.Sort(list)
	return list
}

// LinksOf returns the other ends of the links that a router advertises.
func (db *Database) LinksOf(origin uint64) (list []uint64) {
	for to, says := range db.graph[origin] {
		if says {
			list = append(list, to)
		}
	}
	return list
}

// Prune drops the other routers for which keep returns false.
func (db *Database) Prune(keep func(origin uint64) bool) {
	for origin, entries := range db.origins {
		if origin != db.self && !keep(origin) {
			for key := range entries {
				db.weight -= Weight(key.Name)
			}
			delete(db.origins, origin)
			delete(db.graph, origin)
			delete(db.nodes, origin)
			delete(db.takers, origin)
		}
	}
}

// FormatID returns a router id as 16 lower-case hexadecimal digits.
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

// Has reports whether a router advertises an entry.
func (db *Database) Has(origin uint64, key Key) bool { return db.origins[origin][key].Alive }

// NodeName returns the name that a router keeps across restarts, or "" if it advertises none.
func (db *Database) NodeName(origin uint64) string { return db.nodes[origin] }

// TakerName returns the Taker entry of a router, or "" if it advertises none.
func (db *Database) TakerName(origin uint64) string { return db.takers[origin] }

// Weight counts a long name as several, so that a limit on names also limits their bytes.
func Weight(name string) int { return 1 + len(name)/64 }
