package components

import (
	"bytes"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// pendingRequests holds the requests that a replica was sent and has not answered, by id. When its
// stream ends, their senders are told at once.
//
// Nothing reports that a sender has stopped waiting, so expired entries are swept as the map grows.
type pendingRequests struct {
	all     map[string]pendingRequest
	sweepAt int // the size of all at which the next sweep runs
}

// pendingRequest is the part of a request that is needed to answer it with an error.
type pendingRequest struct {
	head  []byte // an Event without its values
	until time.Time
}

// Requests beyond maxPending are not tracked, and wait for their ttl if the stream ends.
const (
	maxPending = 10_000
	minSweep   = 256
)

// add records a MatchedEvent that was sent, if it is a request. It may keep a reference to msg.
func (o *pendingRequests) add(msg []byte, at time.Time) {
	head, id := proto.RequestHead(msg)
	if head == nil {
		return
	}
	if len(o.all) >= max(o.sweepAt, minSweep) {
		maps.DeleteFunc(o.all, func(_ string, d pendingRequest) bool { return !d.until.After(at) })
		o.sweepAt = 2 * len(o.all)
	}
	if len(o.all) >= maxPending {
		return
	}
	if o.all == nil {
		o.all = map[string]pendingRequest{}
	}
	if len(msg) > 1<<10 {
		head = bytes.Clone(head)
		id = strings.Clone(id)
	}
	o.all[id] = pendingRequest{head, at.Add(time.Duration(proto.TTLOf(msg)))}
}

// takePending removes and returns the stream's pending requests.
func (s *stream) takePending() map[string]pendingRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.pending.all
	s.pending.all = nil
	return all
}

// hasExternalPending reports whether an adapter here, or a caller at another broker, waits for a
// response.
func (b *Broker) hasExternalPending() bool {
	if (b.others != nil && b.others.awaited.has(b.isExternal)) || b.responding.Load() > 0 {
		return true
	}
	b.streams.mu.Lock()
	defer b.streams.mu.Unlock()
	for _, s := range b.streams.all {
		if s.hasExternalPending() || (s.id.Type == objects.TypeHTTPAdapter && s.Busy() > 0) {
			return true
		}
	}
	return false
}

func (s *stream) hasExternalPending() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.pending.all {
		if s.broker.isExternal(d) {
			return true
		}
	}
	return false
}

// isExternal reports whether an unexpired request came from another broker or from an adapter.
// Requests of the gateway do not count, because Gateway.Close waits for them.
func (b *Broker) isExternal(d pendingRequest) bool {
	var e proto.Event
	if _, err := e.Parse(d.head); err != nil || !d.until.After(time.Now()) {
		return false
	}
	return e.Source.BrokerID != b.id.ID || (e.Source.Type == objects.TypeHTTPAdapter && e.Source != b.web)
}

// inherit takes over the pending requests of the stream that s replaces, since the same program may
// still answer them. It returns false if s has ended too.
func (s *stream) inherit(all map[string]pendingRequest) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reason != nil {
		return false
	}
	if s.pending.all == nil {
		s.pending.all = all
		return true
	}
	maps.Copy(s.pending.all, all)
	return true
}

// failPending fails the pending requests of a stream that has ended, unless its successor inherits
// them.
func (b *Broker) failPending(s *stream) {
	all := s.takePending()
	if len(all) == 0 {
		return
	}
	if errors.Is(s.reason, errReplaced) {
		if successor := b.streams.get(s.key); successor != nil && successor != s && successor.inherit(all) {
			return
		}
	}
	failure := fail(codeComponentGone, "its stream ended before it answered")
	if status, told := errors.AsType[*statusError](s.reason); told {
		failure = fail(codeComponentGone, "%s", status.message)
	}
	b.failRequests(all, failure)
}

// failRequests answers the unexpired requests with an error event.
func (b *Broker) failRequests(all map[string]pendingRequest, failure *Failure) {
	in := b.inlets.Get().(*inlet)
	defer b.inlets.Put(in)
	for _, d := range all {
		var e proto.Event
		left := time.Until(d.until)
		if _, err := e.Parse(d.head); err != nil || left <= 0 {
			continue
		}
		e.TTL = int64(left)
		b.sendDirect(in, b.errorEvent(&e, failure), routed{at: time.Now()}, nobody{})
	}
	in.flush()
}

// nobody is the sender of an event whose outcome is of no interest.
type nobody struct{}

func (nobody) answer(*proto.Event, *Failure) {}
