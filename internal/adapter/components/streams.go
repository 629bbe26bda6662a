package components

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// streams holds the open streams, and resolves the addresses of the scheme grpc.
type streams struct {
	mu  sync.Mutex
	all map[string]*stream // keyed by stream.key
}

// Outlet finds the stream of a hop.
func (x *streams) Outlet(hop *routetable.Hop, _ *routetable.Route, _ string) dataplane.Outlet {
	if s := x.get(hop.Name); s != nil {
		return s
	}
	return nil
}

func (x *streams) get(key string) *stream {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.all[key]
}

// of returns the stream of a replica, or nil. It does not allocate for a key of the usual length.
func (x *streams) of(replica *proto.Component) *stream {
	key := replica.AppendKey(make([]byte, 0, 128))
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.all[string(key)]
}

// put adds a stream, and returns the one with the same key that it replaces.
func (x *streams) put(s *stream) (old *stream) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.all == nil {
		x.all = map[string]*stream{}
	}
	old = x.all[s.key]
	x.all[s.key] = s
	return old
}

// remove removes the stream, unless another has replaced it.
func (x *streams) remove(s *stream) (removed bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.all[s.key] != s {
		return false
	}
	delete(x.all, s.key)
	return true
}

func (x *streams) list() []*stream {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Collect(maps.Values(x.all))
}

// Stream describes a replica's stream to an operator.
type Stream struct {
	Hop     string // the stream's address in routes
	Name    string // the component's address and the replica's id
	Remote  string
	Waiting int // events in its send queue
	Full    bool

	Account        string
	Secure         bool // the connection uses TLS
	Since          time.Time
	Received, Sent uint64 // events
}

// CloseStream ends the stream of a hop, and reports whether there was one. The component may reconnect.
func (b *Broker) CloseStream(hop string) bool {
	key, ok := strings.CutPrefix(hop, "grpc:")
	s := b.streams.get(key)
	if !ok || s == nil {
		return false
	}
	s.end(&statusError{codes.Unavailable, "closed by an operator"})
	return true
}

// Streams returns up to most open streams, sorted by hop.
func (b *Broker) Streams(most int) []Stream {
	list := b.streams.list()
	slices.SortFunc(list, func(x, y *stream) int { return strings.Compare(x.key, y.key) })
	all := make([]Stream, 0, min(len(list), most))
	for _, s := range list[:cap(all)] {
		x := Stream{
			Hop: "grpc:" + s.key, Name: s.id.Address() + "/" + s.id.ID, Remote: s.remote,
			Waiting: s.Busy(), Account: s.account, Secure: s.secure, Since: s.since,
		}
		s.mu.Lock()
		x.Received = s.received
		x.Sent = s.sent
		s.mu.Unlock()
		x.Full = x.Waiting >= b.options.Queue
		all = append(all, x)
	}
	return all
}

// expire drops expired events from the send queues until the broker shuts down. A component that
// has stopped reading would otherwise hold their memory for as long as it stays connected.
func (b *Broker) expire() {
	b.every(time.Second, func() {
		for _, s := range b.streams.list() {
			s.expire(time.Now())
		}
	})
}
