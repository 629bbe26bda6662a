package components

import (
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// dialects remembers which encoding of values each component uses. A component may never send a
// value. The only sign of its dialect is then that it drops a stream on which it received the other
// dialect, and reconnects with the same id.
type dialects struct {
	mu sync.Mutex // a leaf
	// known maps a group to its known dialect, and a replica's key to the dialect to try next.
	known map[string]proto.Dialect
}

// maxDialects limits the size of dialects.known. At the limit the map is cleared.
const maxDialects = 10_000

func (x *dialects) note(key string, d proto.Dialect) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.known == nil || len(x.known) >= maxDialects {
		x.known = map[string]proto.Dialect{}
	}
	x.known[key] = d
}

// of returns the initial dialect for a replica's stream, or D4 if nothing is known.
func (x *dialects) of(c *proto.Component) proto.Dialect {
	x.mu.Lock()
	defer x.mu.Unlock()
	if d, ok := x.known[c.Key()]; ok {
		return d
	}
	return x.known[c.Group()]
}

// isKit reports whether a registration comes from KubeFox's Go kit. The kit does not identify
// itself, but it uses grpc-go and registers with a ttl of just under five seconds. The kit is known
// to reconnect, and to have a fixed read limit.
func isKit(agent []string, registration *proto.Event) bool {
	ttl := time.Duration(registration.TTL)
	return len(agent) == 1 && strings.HasPrefix(agent[0], "grpc-go/") && ttl > 4*time.Second && ttl < 5*time.Second
}

// makesCalls reports whether an adapter makes external calls. KubeFox's own adapter up to v0.7
// leaves them to the broker, and would not answer.
func (s *stream) makesCalls() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.isKit || s.dialect != proto.D3
}

// maxKitMessage is the largest message that the kit reads, whatever its event size limit is. A
// longer message ends its stream and fails all its pending requests.
const maxKitMessage = 4 << 20

var errTooLarge = errors.New("larger than the component's maximum message size")

// isTooLarge reports whether a MatchedEvent exceeds the message limit, or the kit's read limit. The
// caller holds mu.
func (s *stream) isTooLarge(msg []byte) bool {
	most := s.broker.maxMessage()
	if s.isKit {
		most = min(most, maxKitMessage)
	}
	return len(msg) > most/8 && len(s.inDialect(msg)) > most
}

// chooseDialect sets the dialect from the setting, the values in the registration, or what is
// already known. It must be called before the stream is shared.
//
// It returns the env for the answer to the registration. For a kit, the env holds a probe value
// that only one dialect can read: 1 as JSON is invalid protobuf, and as protobuf is invalid UTF-8.
// A wrong choice then fails a connection attempt before the kit reports itself healthy, instead of
// failing a request. An adapter needs no probe, because it sends values before it receives any.
func (s *stream) chooseDialect(setting string, seen proto.Dialects) (env []proto.Entry) {
	s.fixed = setting != ""
	if s.fixed {
		s.learned = true
		if setting == "D3" {
			s.dialect = proto.D3
		}
		return nil
	}
	s.dialect = s.broker.dialects.of(&s.id)
	s.learn(seen)
	if s.learned || !s.isKit || s.id.Type != objects.TypeKubeFox {
		return nil
	}
	s.probed = true
	s.tried = time.Now()
	return []proto.Entry{{Key: "dialect", Value: []byte("1")}}
}

// heard records that the component sent an event, and learns the dialect from its values, if any.
func (s *stream) heard(seen proto.Dialects) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spoke = true
	s.learn(seen)
}

// learn adopts the dialect of the values seen, or else the dialect of a probe that the component
// has accepted. The caller holds mu.
func (s *stream) learn(seen proto.Dialects) {
	d := s.dialect
	switch {
	case s.fixed:
		return
	case seen.D3 && !seen.D4:
		d = proto.D3
	case seen.D4 && !seen.D3:
		d = proto.D4
	case !s.probed:
		return
	}
	if !s.learned || d != s.dialect {
		s.dialect = d
		s.learned = true
		s.broker.dialects.note(s.id.Group(), d)
		s.broker.dialects.note(s.key, d)
	}
}

// balking is the time within which a component drops a stream after receiving values that it cannot
// read.
const balking = 5 * time.Second

// guess makes the replica's next stream try the other dialect, if this stream ended right after its
// first values and the component sent nothing. The guess does not extend to the group, because the
// process may simply have been killed. For the same reason its requests are not resent: it may have
// started to process them.
func (s *stream) guess() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.learned || s.spoke || time.Since(s.tried) > balking || errors.Is(s.reason, errReplaced) || errors.Is(s.reason, errShutdown) {
		return
	}
	other := proto.D3
	name := "D3"
	if s.dialect == proto.D3 {
		other = proto.D4
		name = "D4"
	}
	s.broker.dialects.note(s.key, other)
	s.broker.warn(s.id.Group(), "component disconnected after its first values: if it could not read them, put the setting on its identity in components.yaml",
		"component", s.id.Address(), "setting", "dialect: "+name)
}

// inDialect re-encodes a MatchedEvent in the stream's dialect. The caller holds mu.
func (s *stream) inDialect(msg []byte) []byte {
	if s.dialect == proto.D4 {
		return msg
	}
	var m proto.Matched
	var e proto.Event
	if m.Parse(msg) != nil {
		return msg
	}
	if _, err := e.Parse(m.Event); err != nil {
		return msg
	}
	return proto.AppendMatched(nil, &e, m.RouteID, m.Env, s.dialect)
}
