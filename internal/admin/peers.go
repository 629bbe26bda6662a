package admin

import (
	"cmp"
	"errors"
	"slices"

	"github.com/fingerpost/fingerpost/internal/access"
)

// An acknowledged message waits for another router without a time limit, as it does for a broker. The peers list
// shows such routers, and the operation FORGET is the only way to discard what waits for one.

// Awaiter is an adapter whose acknowledged messages wait for other routers.
type Awaiter interface {
	// Awaited lists the routers that cannot accept such messages now, even if no message waits yet.
	Awaited() []AwaitedRouter

	// Forget discards the messages that wait for a router that Awaited lists, logs that, and
	// persists it. Later messages do not wait for the router until it returns. For any other name
	// the error is ErrNotAwaited or ErrReachable.
	Forget(name string) (discarded int, err error)
}

// The errors of an Awaiter.Forget that has changed nothing.
var (
	ErrNotAwaited = errors.New("no message waits for the router")
	ErrReachable  = errors.New("the router is reachable")
)

// AwaitedRouter is a router that messages wait for.
type AwaitedRouter struct {
	Name, Class, Hop string // the same values as in the list of peers
	Waiting          int    // the number of waiting messages
	IsRefusing       bool   // the router is reachable, but no longer accepts these messages
}

// Peers returns the Provider of other routers and of mesh components. list returns the peers that
// are or were connected.
func Peers(list func() []Entity, awaiters ...Awaiter) Provider { return peers{list, awaiters} }

// PeerEntity describes a peer. The hop is the address that routes use for it, if there is one.
func PeerEntity(id, name, class, hop, state, remote, nodeID string, waiting int) Entity {
	return Entity{
		"name": name, "identity": "peer/" + id, "class": class, "hop": hop, "state": state,
		"remote": remote, "nodeId": nodeID, "waiting": uint64(max(waiting, 0)),
	}
}

type peers struct {
	list     func() []Entity
	awaiters []Awaiter
}

func (peers) Type() string { return "peer" }
func (peers) Attributes() []string {
	return []string{"class", "hop", "state", "remote", "nodeId", "waiting", "user", "version", "since", "names"}
}
func (peers) Operations() []string { return []string{"FORGET"} }

// List returns the peers and the awaited routers. An awaited router with the name and class of a
// listed peer updates that peer's entity.
func (p peers) List() []Entity {
	list := p.list()
	listed := len(list)
	for _, a := range p.awaiters {
		for _, r := range a.Awaited() {
			e := PeerEntity(r.Class+"/"+r.Name, r.Name, r.Class, r.Hop, "unreachable", "", "", r.Waiting)
			if r.IsRefusing {
				e["state"] = "refused"
			}
			if i := slices.IndexFunc(list[:listed], func(x Entity) bool { return x["name"] == r.Name && x["class"] == r.Class }); i >= 0 {
				list[i]["state"] = e["state"]
				list[i]["waiting"] = e["waiting"]
			} else {
				list = append(list, e)
			}
		}
	}
	return list
}

// Operate has every adapter that waits for the named router forget it.
func (p peers) Operate(caller Caller, operation string, arguments Arguments) (map[string]any, error) {
	if err := caller.may(access.RoleOperator, operation); err != nil {
		return nil, err
	}
	name, err := arguments.required("name")
	if err != nil {
		return nil, err
	}
	var failure error
	total := 0
	isForgotten := false
	isReachable := false
	for _, a := range p.awaiters {
		switch discarded, err := a.Forget(name); {
		case errors.Is(err, ErrNotAwaited):
		case errors.Is(err, ErrReachable):
			isReachable = true
		default:
			total += discarded
			isForgotten = true
			failure = cmp.Or(failure, err)
		}
	}
	switch {
	case failure != nil:
		return nil, refuse(StatusInternal, "router %q is forgotten and its messages (%d) are discarded, but a restart may undo that: %v",
			name, total, failure)
	case isForgotten:
		return map[string]any{"name": name, "discarded": uint64(total)}, nil
	case isReachable || slices.ContainsFunc(p.list(), func(e Entity) bool { return e["name"] == name && e["state"] == "connected" }):
		return nil, refuse(StatusConflict, "%q is reachable: only an unreachable router can be forgotten", name)
	}
	return nil, refuse(StatusNotFound, "no messages wait for a router named %q: give the name of a peer whose state is unreachable or lost", name)
}
