package routetable

import (
	"io"
	"iter"
	"os"
	"slices"
	"strings"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/base/regularfile"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// ScanFile is like [ReadFile], but needs less memory for a large table. A file of more than 1 MiB
// is returned packed: each route is checked as it is read and stored in a compact form, and the
// field Routes stays empty. A packed file can be counted, loaded, compared and written like any
// other. Only one goroutine may use it at a time, because the first table that loads it takes over
// its memory. The Change that loading it returns may be packed too, so read it with [Change.Lists].
//
// It serves the router itself.
func ScanFile(name string) (*File, error) {
	r, size, err := regularfile.Open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return ScanTable(name, r, size)
}

// ScanTable is [ScanFile] for a stream. size is the number of bytes to expect, or 0 if it is unknown.
//
// It serves the router itself.
func ScanTable(name string, r io.Reader, size int64) (*File, error) {
	data, err := readLimited(name, r, size, MaxFileBytes)
	if err != nil {
		return nil, err
	}
	// Nothing else refers to data, so it can become the text without a copy.
	return parseFile(name, unsafe.String(unsafe.SliceData(data), len(data)), len(data) > manyFileBytes)
}

// PackedFile is [Snapshot.File] without a copy of the routes. See [ScanFile] for packed files.
//
// It serves the router itself.
func (s *Snapshot) PackedFile(all bool) *File {
	f := &File{Match: s.match, HasMatch: true, hasRoutes: true, records: make([]record, 0, s.Len()), snapshot: s}
	known := newFinder(s)
	for rec := range s.records {
		if known.stores(rec) {
			f.records = append(f.records, rec)
		} else if all && isLive(rec.origin()) {
			f.live = append(f.live, plain(rec))
		}
	}
	return f
}

// Len returns the number of routes, whether the file is packed or not.
func (f *File) Len() int { return len(f.Routes) + len(f.records) }

// All yields the routes, whether the file is packed or not. The yielded Route is reused, so it is
// valid only until the next iteration.
func (f *File) All() iter.Seq[*Route] {
	return func(yield func(*Route) bool) {
		var r Route
		for i := range f.Len() {
			f.at(i, &r)
			if !yield(&r) {
				return
			}
		}
	}
}

// unpacked returns a copy of the routes, whether the file is packed or not.
func (f *File) unpacked() []Route {
	routes := make([]Route, f.Len())
	for i := range routes {
		f.at(i, &routes[i])
	}
	return routes
}

// at copies route i to r.
func (f *File) at(i int, r *Route) {
	if f.records == nil {
		*r = f.Routes[i]
	} else {
		f.records[i].decode(r)
		r.ID = 0
		r.pos = 0
	}
	if f.masked {
		r.Address = MaskUserinfo(r.Address)
	}
}

// Mask hides the credentials in the addresses that [File.All] yields and that the Write methods
// write.
//
// It serves the router itself.
func (f *File) Mask() { f.masked = true }

// DropText releases the text that the file was read from, and its comments. The routes stay.
//
// It serves the router itself.
func (f *File) DropText() {
	f.text = ""
	f.doc = nil
	f.comments = comments{}
	f.route = fileRoute{}
}

// routeScratch is reusable memory for compiling one route at a time.
type routeScratch struct {
	route    Route
	compiled compiled
	pattern  pattern.Pattern
	literal  pattern.PlainStorage
	wild     pattern.Scratch
}

// recompilePattern compiles the pattern of a record that was checked before.
func (w *routeScratch) recompilePattern(rec record) error {
	if rec.flags()&recWild == 0 {
		w.pattern.CompilePlain(&w.literal, rec.pattern())
	} else if !w.wild.Compile(&w.pattern, rec.pattern()) {
		p, err := pattern.Recompile(rec.pattern())
		if err != nil {
			return err
		}
		w.pattern = *p
	}
	return nil
}

// packer turns the routes of a file into records while the file is read. It notes what File.check
// needs of each route, because a route is compiled only once.
type packer struct {
	routeScratch
	chunks  [][]byte // the memory of the records; new records go into the last chunk
	buffer  []byte
	records []record
	hashes  []uint64 // the routeHash of each record

	empty     Snapshot            // a table without routes, for warnRoute
	warnings  []Warning           // warnings that concern a single route
	unindexed []int               // the routes whose patterns cannot be indexed
	names     []int               // the routes with a literal pattern that lead to a name
	targets   map[uint64]struct{} // the hashes of the names that they lead to
}

func newPacker(text string) *packer {
	// The second bound keeps a file of empty lines cheap.
	n := min(strings.Count(text, "\n")+1, len(text)/32)
	return &packer{records: make([]record, 0, n), hashes: make([]uint64, 0, n), targets: map[uint64]struct{}{}}
}

// compilePattern is pattern.Compile. The result is valid until the next call.
func (k *packer) compilePattern(text string) (*pattern.Pattern, error) {
	if len(text) > MaxTextBytes || !pattern.IsPlain(text) {
		return k.wild.CompileNew(&k.pattern, text)
	}
	k.pattern.CompilePlain(&k.literal, text)
	return &k.pattern, nil
}

// add packs a route that is compiled into k.compiled.
func (k *packer) add(route *Route) {
	r := &k.route
	*r = *route
	r.compiled = &k.compiled
	k.buffer = appendRecord(k.buffer[:0], r)
	last := len(k.chunks) - 1
	if last < 0 || len(k.buffer) > cap(k.chunks[last])-len(k.chunks[last]) {
		k.chunks = append(k.chunks, make([]byte, 0, max(chunkBytes, len(k.buffer))))
		last++
	}
	at := len(k.chunks[last])
	k.chunks[last] = append(k.chunks[last], k.buffer...)
	rec := record(slices.Clip(k.chunks[last][at:]))
	// A warning must not keep the whole text alive.
	r.Pattern = rec.pattern()
	r.Address = rec.address()
	// If many routes have a warning, allocate for all at once, since growing step by step leaves
	// much garbage.
	if len(k.warnings) > cap(k.records)/16 {
		k.warnings = slices.Grow(k.warnings, max(0, cap(k.records)-len(k.warnings)))
	}
	k.warnings = k.empty.warnRoute(k.warnings, r)
	if p := k.compiled.pattern; !p.IsPlain() && index.IsUnindexed(p) {
		k.unindexed = append(k.unindexed, len(k.records))
	}
	if name, ok := nextName(r); ok && len(k.compiled.pattern.Literals) > 0 {
		k.names = append(k.names, len(k.records))
		k.targets[index.Hash(name)] = struct{}{}
	}
	k.records = append(k.records, rec)
	k.hashes = append(k.hashes, routeHash(r.Pattern, k.compiled.key))
}

// checkPacked is the part of check that is specific to a packed file. It finds duplicate routes. It
// returns the few routes that can be part of a cycle, because another route leads to their name. It
// also returns the link routes, which could send a link to several hops.
func (f *File) checkPacked(e *edit) (names []record, err error) {
	k := f.packer
	f.records = k.records
	f.distinct = k.records
	f.Routes = nil
	f.packer = nil
	f.chunks = &fileChunks{list: k.chunks}
	seen := newSeen(len(k.records))
	repeated := map[int]bool{}
	var a, b Route
	for i, rec := range k.records {
		first := seen.put(i, k.hashes[i], func(o int) bool {
			return k.hashes[o] == k.hashes[i] && k.records[o].pattern() == rec.pattern() && sameAddress(k.records[o].address(), rec.address())
		})
		if first >= 0 {
			f.at(first, &a)
			f.at(i, &b)
			if err := e.twice(&a, &b); err != nil {
				return nil, err
			}
			repeated[i] = true
		}
	}
	if len(repeated) > 0 {
		f.distinct = make([]record, 0, len(k.records)-len(repeated))
		for i, rec := range k.records {
			if !repeated[i] {
				f.distinct = append(f.distinct, rec)
			}
		}
	}
	// Every route may have a warning, so avoid copying them.
	e.warn = slices.Insert(k.warnings, 0, e.warn...)
	if len(k.unindexed) > manyUnindexed {
		for _, i := range k.unindexed {
			e.warn = warnUnindexed(e.warn, decodeRecord(k.records[i], 0))
		}
	}
	names = []record{}
	for _, i := range k.names {
		rec := k.records[i]
		if _, reached := k.targets[index.Hash(rec.pattern())]; !repeated[i] && (reached || rec.flags()&recWild != 0) {
			names = append(names, rec)
		}
	}
	for _, rec := range f.distinct {
		if rec.isLink() {
			names = append(names, rec)
		}
	}
	return names, nil
}

// sameAddress reports whether two addresses have the same normal form.
func sameAddress(a, b string) bool { return a == b || key(a) == key(b) }
