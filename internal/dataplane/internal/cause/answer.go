package cause

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A router passes the errors of receivers on unchanged, so the previous router cannot tell from an
// error's condition and text where it originated. The router therefore adds the cause under
// causeKey, to the info of a rejection or to the annotations of a modified outcome. This entry is
// sent only to routers, and is trusted only from routers.
const causeKey = wire.Symbol("x-opt-fingerpost-cause")

// names holds the wire names of the causes that routers send each other.
var names = [...]string{
	Modified: "modified", Rejected: "rejected", BackPressure: "back-pressure", NoRouteAhead: "no-route",
	LoopAhead: "loop", ExpiredAhead: "expired", Lost: "lost", Crashed: "crashed",
	NoReceiverAhead: "no-receiver", ReleasedAhead: "released", HandedBack: "handed-back", Behind: "behind",
}

// Peer is the kind of hop that has given an answer.
type Peer uint8

// The kinds of hop.
const (
	Other Peer = iota // a client, or a broker of another make
	RabbitMQ
	Router // a Fingerpost router, or one of this router's adapters
	Member // a router of the same cluster
)

// Read returns the cause of a hop's outcome, and the state to pass on. A nil state means the
// cause's default.
func Read(s *wire.State, from Peer) (Cause, *wire.State) {
	switch {
	case s.Kind == wire.Accepted:
		return Accepted, nil
	case s.Kind == wire.Released:
		return Released, nil
	case s.Kind == wire.Modified && from >= Router:
		plain := *s
		if reason, ok := take(&plain.Annotations, reasonKey); ok {
			plain = *WithReason(&plain, reason)
		}
		if told, ok := takeCause(&plain.Annotations); ok && (told == Lost || told == Crashed) {
			return told, &plain
		}
		if from == Member && ReleasedBy(s) != nil {
			return Released, &wire.State{Kind: wire.Released, Annotations: s.Annotations}
		}
		return Modified, &plain
	case s.Kind == wire.Modified:
		return Modified, s
	case s.Error != nil && s.Error.Condition == wire.CondUnnamed: // Most senders cannot parse such an error.
		named := Rejection(s.Error.Condition, s.Error.Description)
		named.Error.Info = s.Error.Info
		return Rejected, named
	case s.Error != nil && from >= Router:
		return readFromRouter(*s.Error, from)
	case !deadletter.IsBackPressure(s.Error, from == RabbitMQ):
		return Rejected, s
	case s.Error == nil: // Only this router knows that RabbitMQ has answered, so it says what that means.
		return BackPressure, Rejection(wire.CondResourceLimitExceeded, "the queue is full or unavailable")
	}
	return BackPressure, s
}

func readFromRouter(e wire.Error, from Peer) (Cause, *wire.State) {
	told, ok := takeCause(&e.Info)
	s := &wire.State{Kind: wire.Rejected, Error: &e}
	if ok && told.Rule().State.Kind != wire.Modified {
		s.Kind = told.Rule().State.Kind // Released cannot carry a reason, so it travels as a rejection.
		return told, s
	}
	if i := slices.IndexFunc(rules[:], func(r Rule) bool { return r.Member == e.Condition }); i >= 0 && e.Condition != "" && from == Member {
		return Cause(i), nil
	}
	if deadletter.IsBackPressure(&e, false) { // An adapter names no cause.
		return BackPressure, s
	}
	return Rejected, s
}

// take removes an entry from a copy of the map, and returns its value as text.
func take(m *wire.Map, key wire.Symbol) (text string, ok bool) {
	value, ok := m.Get(string(key))
	if !ok {
		return "", false
	}
	*m = without(*m, key)
	if len(*m) == 0 {
		*m = nil
	}
	return fmt.Sprint(value), true
}

// takeCause removes causeKey from a copy of the map, and returns the cause that it names.
func takeCause(m *wire.Map) (_ Cause, ok bool) {
	name, _ := take(m, causeKey)
	i := slices.Index(names[:], name)
	return Cause(max(i, 0)), i > 0
}

func withoutCause(m wire.Map) wire.Map { return without(m, causeKey, releasedByKey) }

// without returns a copy of a map that lacks some keys.
func without(m wire.Map, keys ...wire.Symbol) wire.Map {
	return slices.DeleteFunc(slices.Clone(m), func(e wire.KV) bool {
		return slices.Contains(keys, wire.Symbol(fmt.Sprint(e.Key)))
	})
}

// lineBrokenKey marks the state of a copy that another router's source held when its link ended.
const lineBrokenKey = wire.Symbol("x-opt-fingerpost-line-broken")

// LineBroken returns the state of such a copy. A member passes it on unchanged.
func LineBroken() *wire.State {
	return &wire.State{Kind: wire.Modified, DeliveryFailed: true, Annotations: wire.Map{{Key: lineBrokenKey, Value: true}}}
}

// IsLineBroken reports whether a state comes from LineBroken.
func IsLineBroken(s *wire.State) bool {
	_, ok := s.Annotations.Get(string(lineBrokenKey))
	return ok
}

// releasedByKey lists the links at a member that have released a source's message. The outcome released
// cannot carry it, so the member answers modified.
const releasedByKey = wire.Symbol("x-opt-fingerpost-released-by")

// TellReleased returns the state that a member gets if the given links have released its message.
func TellReleased(links wire.List) *wire.State {
	return &wire.State{Kind: wire.Modified, Annotations: wire.Map{{Key: releasedByKey, Value: links}}}
}

// ReleasedBy returns the links that were given to TellReleased, or nil.
func ReleasedBy(s *wire.State) wire.List {
	value, _ := s.Annotations.Get(string(releasedByKey))
	links, _ := value.(wire.List)
	return links
}

// Tell returns the state that another router gets, with the cause added. A rejection without an
// error has no place for the cause.
func (c Cause) Tell(s *wire.State) *wire.State {
	told := *s
	switch {
	case s.Kind == wire.Modified && c == Modified:
		told.Annotations = withoutCause(s.Annotations)
	case s.Kind == wire.Modified && c == Crashed:
		told.Annotations = append(withoutCause(s.Annotations), wire.KV{Key: causeKey, Value: names[Crashed]})
	case s.Kind == wire.Modified:
		told.Annotations = append(withoutCause(s.Annotations), wire.KV{Key: causeKey, Value: names[Lost]})
	case s.Error != nil:
		e := *s.Error
		e.Info = append(withoutCause(e.Info), wire.KV{Key: causeKey, Value: names[cmp.Or(rules[c].Upstream, Rejected)]})
		told.Kind = wire.Rejected
		told.Error = &e
	}
	if s.Kind == wire.Modified && s.Error != nil {
		told.Annotations = append(told.Annotations, wire.KV{Key: reasonKey, Value: s.Error.Description})
	}
	return &told
}
