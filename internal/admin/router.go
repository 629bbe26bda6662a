package admin

import (
	"cmp"
	"time"
)

// routerEntity is this node as an entity.
type routerEntity struct {
	core    *Core
	started time.Time
}

func (*routerEntity) Type() string { return "router" }

func (e *routerEntity) Attributes() []string {
	names := []string{"nodeId", "version", "uptime", "started", "revision", "generation", "rows"}
	if e.core.options.Counters != nil {
		names = append(names, sortedCounters(e.core.options.Counters())...)
	}
	return names
}

func (e *routerEntity) List() []Entity {
	s := e.core.table.Snapshot()
	x := Entity{
		"name": e.core.options.Name, "identity": "router/" + cmp.Or(e.core.options.NodeID, e.core.options.Name),
		"nodeId": e.core.options.NodeID, "version": e.core.options.Version,
		"uptime":   uint64(max(e.core.options.Now().Sub(e.started), 0) / time.Second), // seconds
		"started":  e.started.UTC().Format(time.RFC3339),
		"revision": s.Revision(), "generation": s.Generation(), "rows": uint64(s.Len()),
	}
	if e.core.options.Counters != nil {
		for name, n := range e.core.options.Counters() {
			x[name] = n
		}
	}
	return []Entity{x}
}

// ManagerProperty is the property of an open frame by which a client says that it only uses
// $management. A local admin who sets it is admitted even beyond the connection limits.
const ManagerProperty = "fingerpost-manager"
