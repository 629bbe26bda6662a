package components

import (
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// readLoop routes the component's events, and returns the reason for which the stream ends.
func (s *stream) readLoop(g *grpcStream) error {
	in := s.broker.newInlet(s.broker.options.Queue)
	finder := rules.NewFinder()
	for {
		r := incomings.Get().(*incoming)
		var err error
		if r.bytes, err = g.receive(r.bytes); err != nil {
			return err
		}
		if err := s.handleEvent(in, finder, r); err != nil {
			return err
		}
		for s.isPaused() {
			select {
			case <-s.resume:
			case <-g.ctx.Done():
				return g.ctx.Err()
			}
		}
	}
}

// incoming is an event from a stream, with the bytes that it aliases, until it has its outcome.
type incoming struct {
	stream *stream
	event  proto.Event
	bytes  []byte
}

var incomings = sync.Pool{New: func() any { return new(incoming) }}

// handleEvent parses r.bytes, checks that the event is the component's own, and routes it.
func (s *stream) handleEvent(in *inlet, f *rules.Finder, r *incoming) error {
	r.stream = s
	e := &r.event
	seen, err := e.Parse(r.bytes)
	if err != nil {
		return errNoEvent
	}
	s.heard(seen)
	if !e.HasContext || e.Context.Platform != s.broker.now.Load().objects.Platform || !e.HasSource || e.Source != s.id {
		return errForged
	}
	e.Source.BrokerID = s.broker.id.ID
	if e.Type == proto.TypeTelemetry && e.Category == proto.Message && e.HasTarget && e.Target == s.broker.id {
		return nil
	}
	if e.Category == proto.Response && s.broker.draining.Load() {
		s.broker.responding.Add(1)
		defer s.broker.responding.Add(-1)
	}
	if err := s.noteReceived(e); err != nil {
		return err
	}
	if trace := s.broker.traceRequest(e, s.remote); trace != nil {
		s.broker.sendTraced(in, f, e, viaStream, tracedSender{r, trace}, trace)
	} else {
		s.broker.send(in, f, e, viaStream, r)
	}
	in.flush()
	return nil
}

// answer takes the event's outcome, and tells the component of a request that failed.
func (r *incoming) answer(e *proto.Event, f *Failure) {
	s := r.stream
	s.noteOutcome()
	switch {
	case f == nil:
		// An event for a component was re-encoded, so the received bytes can be reused. The gateway
		// and the HTTP adapter may still be reading the bytes of their events.
		if e.Target.Type == objects.TypeKubeFox && e.Target.ID != s.broker.web.ID && cap(r.bytes) <= 16<<10 {
			r.stream = nil
			incomings.Put(r)
		}
	case e.Category == proto.Request && f.Code != codeTimeout:
		s.put(outgoing{msg: proto.AppendMatched(nil, s.broker.errorEvent(e, f), 0, nil, proto.D4), at: time.Now()})
	}
}

// noteReceived counts an event that has no outcome yet. A response also ends its pending request.
// If the stream has ended, noteReceived returns the reason, and the event must be dropped.
func (s *stream) noteReceived(e *proto.Event) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reason != nil {
		return s.reason
	}
	if e.Category == proto.Response {
		delete(s.pending.all, e.ParentID)
		if _, id := proto.RequestHead(s.sending); id == e.ParentID {
			s.answeredEarly = true
		}
	}
	s.received++
	s.unsettled++
	s.paused = s.paused || s.unsettled >= s.broker.options.Queue
	return nil
}

// noteOutcome counts an outcome, and resumes a paused reader once half of its events have an
// outcome. It may be called under a lock of the node.
func (s *stream) noteOutcome() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsettled--
	if s.paused && s.unsettled <= s.broker.options.Queue/2 {
		s.paused = false
		wake.Signal(s.resume)
	}
}

func (s *stream) isPaused() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.paused
}
