package events

import (
	"encoding/binary"
	"maps"
	"slices"
	"sort"

	"github.com/fingerpost/fingerpost/internal/base/memory"
)

const (
	chunkBytes = 256 << 10
	headBytes  = 29  // an entry's header: time, seq, kind, origin, body length, durable
	kindCost   = 512 // bytes charged for each kind that has events
	runCost    = 24  // bytes charged for each run
	refCost    = 10  // bytes charged for each event's entry in kind.places
)

// chunk is a block of the ring's memory. Its used part never changes, so a replay can read it
// without the lock.
type chunk struct {
	data  []byte // the whole block; set at creation
	start int64  // the total size of all earlier chunks

	// The sequencer's lock guards these fields.
	used   int   // bytes
	newest int64 // the time of its last event
	runs   []run // one run for each kind that has events in the chunk
}

// run counts the events of one kind in a chunk, so that the chunk can be dropped without reading
// it.
type run struct {
	kind  *kind
	count int
}

// entry is an event in the ring.
type entry struct {
	at     int64  // the event's time, in Unix nanoseconds
	seq    uint64 // the sequence number at the event's origin, or 0
	kind   uint32
	origin uint32 // index in Router.origins of the event's first router; 0 is this router
	body   []byte // the JSON members except op, type, direction and time

	isDurable bool // the sender wanted an answer
}

func entryAt(b []byte) entry {
	size := binary.LittleEndian.Uint32(b[24:])
	return entry{
		at: int64(binary.LittleEndian.Uint64(b)), seq: binary.LittleEndian.Uint64(b[8:]),
		kind: binary.LittleEndian.Uint32(b[16:]), origin: binary.LittleEndian.Uint32(b[20:]),
		body: b[headBytes : headBytes+size], isDurable: b[28] != 0,
	}
}

// place locates an event by the number of its chunk and the offset in that chunk.
type place uint64

func (p place) split() (chunk uint64, offset uint32) { return uint64(p >> 32), uint32(p) }

// ring retains the events of the replay window in order, as far as its memory allows. The
// sequencer's lock guards it.
//
// Invariant: within a kind, both places and times increase.
type ring struct {
	window int64       // nanoseconds
	max    int         // bytes
	forget func(*kind) // called when a kind's last event is dropped; may be nil

	leaving func(*chunk) // called before a chunk is dropped; may be nil

	meter  memory.Meter // counts bytes
	end    int64        // the total size of all chunks ever allocated
	chunks []*chunk     // the oldest first
	first  uint64       // the number of chunks[0]
	bytes  int          // estimated memory use
	count  int
	kinds  []*kind // indexed by id; nil is a free id
	free   []uint32
	adding *kind // the kind of the event being added, which must not be forgotten

	dropped uint64 // events dropped within the window for lack of memory
	evicted uint64 // events that expired
}

// kind is one type of event in one direction.
type kind struct {
	typ      string
	response bool
	address  string // event:req/TYPE, event:res/TYPE
	head     []byte // frame prefix: `{"op":"event","type":TYPE,"direction":D,"time":"`
	bodyHead []byte // AMQP body prefix: `{"type":TYPE,"time":"`
	id       uint32
	named    bool    // the kind has an id in the ring
	places   []place // where its events are in the ring
	in       *chunk  // the chunk of its latest event
	run      int     // the kind's index in the runs of that chunk

	plan plan // the cached routes
}

func newKind(typ string, response bool) *kind {
	k := &kind{typ: typ, response: response, address: addressOf(typ, response)}
	k.head = append(appendText(append(k.head, `{"op":"event","type":`...), typ), `,"direction":"`...)
	k.head = append(append(k.head, directionOf(response)...), `","time":"`...)
	k.bodyHead = append(appendText(append(k.bodyHead, `{"type":`...), typ), `,"time":"`...)
	return k
}

func addressOf(typ string, response bool) string {
	if response {
		return "event:res/" + typ
	}
	return "event:req/" + typ
}

func directionOf(response bool) string {
	if response {
		return "response"
	}
	return "request"
}

// add stores an event whose body is appended by write. n must be at least the body's length.
func (r *ring) add(k *kind, at int64, origin uint32, seq uint64, isDurable bool, n int, write func([]byte) []byte) (body []byte) {
	r.adding = k
	c := r.room(headBytes + n)
	r.adding = nil
	if !k.named {
		r.nameKind(k)
	}
	from := c.used
	b := binary.LittleEndian.AppendUint64(c.data[:from], uint64(at))
	b = binary.LittleEndian.AppendUint64(b, seq)
	b = binary.LittleEndian.AppendUint32(b, k.id)
	b = binary.LittleEndian.AppendUint32(b, origin)
	b = binary.LittleEndian.AppendUint32(b, 0)
	b = append(b, 0)
	if isDurable {
		b[from+28] = 1
	}
	b = write(b)
	binary.LittleEndian.PutUint32(b[from+24:], uint32(len(b)-from-headBytes))
	c.used = len(b)
	c.newest = at
	if k.in != c {
		k.in = c
		k.run = len(c.runs)
		c.runs = append(c.runs, run{kind: k})
		r.bytes += runCost
	}
	c.runs[k.run].count++
	k.places = append(k.places, place((r.first+uint64(len(r.chunks))-1)<<32|uint64(from)))
	r.count++
	r.bytes += refCost
	r.meter.Set(r.bytes)
	return b[from+headBytes:]
}

// room returns a chunk that has n free bytes.
func (r *ring) room(n int) *chunk {
	if last := len(r.chunks) - 1; last >= 0 && len(r.chunks[last].data)-r.chunks[last].used >= n {
		return r.chunks[last]
	}
	c := &chunk{data: make([]byte, max(n, chunkBytes)), start: r.end}
	r.makeRoom(len(c.data))
	r.end += int64(len(c.data))
	r.chunks = append(r.chunks, c)
	r.bytes += len(c.data)
	return c
}

// makeRoom drops the oldest chunks until n more bytes are within the ring's limit and the budget's.
func (r *ring) makeRoom(n int) {
	most := r.meter.WindowLimit(r.max)
	for r.bytes+n > most && len(r.chunks) > 0 && (n > 0 || len(r.chunks) > 1) {
		r.dropped += uint64(r.dropFirst())
	}
}

// start returns the bytes of all chunks that were dropped.
func (r *ring) start() int64 {
	if len(r.chunks) == 0 {
		return r.end
	}
	return r.chunks[0].start
}

func (r *ring) nameKind(k *kind) {
	if n := len(r.free); n > 0 {
		k.id = r.free[n-1]
		r.free = r.free[:n-1]
		r.kinds[k.id] = k
	} else {
		k.id = uint32(len(r.kinds))
		r.kinds = append(r.kinds, k)
	}
	k.named = true
	r.bytes += kindCost
}

// evict forgets the chunks all of whose events are older than the window.
func (r *ring) evict(now int64) {
	for len(r.chunks) > 0 && r.chunks[0].newest < now-r.window {
		r.evicted += uint64(r.dropFirst())
	}
}

// dropFirst drops the oldest chunk, and returns the number of events in it.
func (r *ring) dropFirst() (n int) {
	c := r.chunks[0]
	if r.leaving != nil {
		r.leaving(c)
	}
	for _, of := range c.runs {
		n += of.count
		k := of.kind
		k.places = k.places[of.count:]
		if len(k.places) == 0 {
			r.unnameKind(k)
		}
	}
	r.chunks = slices.Clone(r.chunks[1:]) // a view may still be reading the old slice
	r.first++
	r.count -= n
	r.bytes -= len(c.data) + n*refCost + len(c.runs)*runCost
	r.meter.Set(r.bytes)
	return n
}

// unnameKind frees the id of a kind that has no events left.
func (r *ring) unnameKind(k *kind) {
	k.places = nil
	k.named = false
	k.in = nil
	r.kinds[k.id] = nil
	r.free = append(r.free, k.id)
	r.bytes -= kindCost
	if r.forget != nil && k != r.adding {
		r.forget(k)
	}
}

// view is a snapshot of the ring's events of one kind, oldest first. It also includes the kinds
// whose events are routed on to that kind's address. It is read without the lock, and keeps its
// chunks alive.
type view struct {
	kind    *kind // only its immutable fields are read
	others  map[uint32]*kind
	places  []place
	chunks  []*chunk
	first   uint64
	origins []string
	isMail  bool // The view reads the chunks of the mailboxes.
}

// view returns the events of a kind that are within the window at now, and no older than from.
func (r *ring) view(k *kind, from, now int64) view {
	v := view{kind: k, places: k.places, chunks: r.chunks, first: r.first}
	from = max(from, now-r.window)
	v.places = v.places[sort.Search(len(v.places), func(i int) bool { return v.at(i).at >= from }):]
	if len(v.places) == 0 {
		return view{}
	}
	return v
}

func (v *view) at(i int) entry {
	c, offset := v.places[i].split()
	return entryAt(v.chunks[c-v.first].data[offset:])
}

// next removes and returns the oldest event of the view.
func (v *view) next() entry {
	e := v.at(0)
	v.places = v.places[1:]
	return e
}

// of returns the kind of an event of the view.
func (v *view) of(e entry) *kind {
	if k := v.others[e.kind]; k != nil {
		return k
	}
	return v.kind
}

// merge combines two views that were taken of one ring at the same moment. w must have only one
// kind.
func (v view) merge(w view) view {
	switch {
	case len(w.places) == 0:
		return v
	case len(v.places) == 0:
		return w
	}
	v.others = maps.Clone(v.others)
	if v.others == nil {
		v.others = map[uint32]*kind{}
	}
	v.others[w.kind.id] = w.kind
	v.places = slices.Concat(v.places, w.places)
	slices.Sort(v.places)
	return v
}
