package cause

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A sender sees only its own router, so the error of a later one says where it arose. These entries of its
// info hold the facts from which each router on the way back writes the description anew.
const (
	routersKey = wire.Symbol("routers") // their names, in the order in which the message has passed them
	reasonKey  = wire.Symbol("x-opt-fingerpost-reason")

	// A receiver's own rejection reaches the sender unchanged. Between routers it has rejectedAtKey, with the name of the
	// receiver's router. A rejection without an error gets one for that way, which has noErrorKey.
	rejectedAtKey = wire.Symbol("x-opt-fingerpost-rejected-at")
	noErrorKey    = wire.Symbol("x-opt-fingerpost-no-error")

	// echoKey holds the node ids of the router that has found a loop, and of the member of its cluster that has
	// had the message.
	echoKey = wire.Symbol("x-opt-fingerpost-echo")
)

// Locate returns a state whose error names a router: as the place of the failure if that is the router's own,
// and as a part of the way if it arose at a later one. A receiver's error stays as it is.
func (c Cause) Locate(s *wire.State, router string) *wire.State {
	if s.Error == nil {
		return s
	}
	e := *s.Error
	value, _ := e.Info.Get(string(routersKey))
	later, _ := value.(wire.List)
	reason, hasReason := e.Info.Get(string(reasonKey))
	switch {
	case hasReason:
	case c < Returned && c != HandedBack: // The first router to hand a message back gives the reason.
		return s
	default:
		reason = e.Description
		later = nil
	}
	routers := append(wire.List{router}, later...)
	names := make([]string, len(routers))
	for i, name := range routers {
		names[i] = fmt.Sprint(name)
	}
	last := len(names) - 1
	e.Description = fmt.Sprintf("%v (at %s)", reason, names[last])
	if last > 0 {
		e.Description = fmt.Sprintf("%v (at %s, by way of %s)", reason, names[last], strings.Join(names[:last], " --> "))
	}
	e.Info = slices.DeleteFunc(slices.Clone(e.Info), isPlace)
	if i := slices.IndexFunc(e.Info, isEcho); i >= 0 && c != Loop {
		e.Info[i].Value = wire.List{"", ""} // A later pass has found it, even if that was at this router.
	}
	e.Info = append(e.Info, wire.KV{Key: routersKey, Value: routers}, wire.KV{Key: reasonKey, Value: reason})
	located := *s
	located.Error = &e
	return &located
}

// RouterOf returns the router that Locate has named as the place of a failure, or "".
func RouterOf(s *wire.State) string {
	if s.Error == nil {
		return ""
	}
	value, _ := s.Error.Info.Get(string(routersKey))
	routers, _ := value.(wire.List)
	if len(routers) == 0 {
		return ""
	}
	return fmt.Sprint(routers[len(routers)-1])
}

// WithRejectedAt adds a router's name, unless that is empty, to a rejection that names no place.
func WithRejectedAt(s *wire.State, router string) *wire.State {
	if s.Kind != wire.Rejected || router == "" || RouterOf(s) != "" {
		return s
	}
	e := *cmp.Or(s.Error, &wire.Error{Condition: CondRejected, Description: noError, Info: wire.Map{{Key: noErrorKey, Value: true}}})
	e.Info = append(slices.Clone(e.Info), wire.KV{Key: rejectedAtKey, Value: router})
	return &wire.State{Kind: wire.Rejected, Error: &e}
}

// TakeRejectedAt is the reverse of WithRejectedAt.
func TakeRejectedAt(s *wire.State) (_ *wire.State, router string) {
	if s.Error == nil {
		return s, ""
	}
	e := *s.Error
	name, ok := take(&e.Info, rejectedAtKey)
	if !ok {
		return s, ""
	}
	if _, hadNoError := e.Info.Get(string(noErrorKey)); hadNoError {
		return rejected, name
	}
	return &wire.State{Kind: s.Kind, Error: &e}, name
}

func isPlace(entry wire.KV) bool { return entry.Key == routersKey || entry.Key == reasonKey }

func isEcho(entry wire.KV) bool { return entry.Key == echoKey }

// PlaceOf returns the entries of an error's info that say where it arose.
func PlaceOf(info wire.Map) wire.Map {
	return slices.DeleteFunc(slices.Clone(info), func(entry wire.KV) bool { return !isPlace(entry) && !isEcho(entry) })
}

// IsLackAhead reports whether a later router has said that a name lacks a receiver, or that its hop takes nothing.
// That concerns the name, and the hop and the route that lead to that router are healthy.
func (c Cause) IsLackAhead(s *wire.State) bool {
	isLack := c == NoRouteAhead || c == NoReceiverAhead || c == ReleasedAhead
	return isLack && s != nil && s.Error != nil && slices.ContainsFunc(s.Error.Info, isPlace)
}

// noticeKey is the property of a flow frame that says why a link's messages wait at a later router.
const noticeKey = wire.Symbol("x-opt-fingerpost-waiting")

// Notice returns the properties of a flow frame by which a router passes on a state's error, with its own name.
func Notice(s *wire.State, router string) wire.Map {
	e := HandedBack.Locate(s, router).Error
	return append(e.Info, wire.KV{Key: noticeKey, Value: e.Description})
}

// ReadNotice is the reverse of Notice. It returns nil for other properties.
func ReadNotice(properties wire.Map) *wire.State {
	value, _ := properties.Get(string(noticeKey))
	description, ok := value.(string)
	if !ok {
		return nil
	}
	s := ReleasedFor(description)
	s.Error.Info = PlaceOf(properties)
	return s
}

// Echo says who has refused a message that it has routed before.
type Echo struct {
	Router string // a node id
	Member string // that of the member of its cluster that has routed the message, which may be Router itself
}

// Rejection returns the state that tells the previous router of the echo.
func (x Echo) Rejection(text string) *wire.State {
	s := Rejection(CondLoop, text)
	s.Error.Info = wire.Map{{Key: echoKey, Value: wire.List{x.Router, x.Member}}}
	return s
}

// EchoOf returns the echo of which a rejection tells, if any.
func EchoOf(s *wire.State) (x Echo, ok bool) {
	if s == nil || s.Error == nil {
		return x, false
	}
	value, _ := s.Error.Info.Get(string(echoKey))
	ids, _ := value.(wire.List)
	if len(ids) != 2 {
		return x, false
	}
	return Echo{fmt.Sprint(ids[0]), fmt.Sprint(ids[1])}, true
}

// WithReason returns the state modified with a reason, which AMQP cannot carry. Tell makes it an annotation.
func WithReason(modified *wire.State, reason string) *wire.State {
	s := *modified
	s.Error = &wire.Error{Condition: deadletter.CondModified, Description: reason}
	return &s
}

// ReleasedFor returns the state released with a reason, which AMQP cannot carry. Tell makes it a rejection.
func ReleasedFor(reason string) *wire.State {
	return &wire.State{Kind: wire.Released, Error: &wire.Error{Condition: condReleased, Description: reason}}
}
