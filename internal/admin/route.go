package admin

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

const routeType = "route"

// rowAttributes are the attributes of a route that are not columns. They cannot be set.
// A QUERY gets the TrafficAttributes and the StandingAttributes only if it names them.
var rowAttributes = []string{"position", "revision", "matched", "copied", "delivered", "released", "dropped", "lastUsed"}

// routeKind presents the routes of the table as entities.
type routeKind struct{ core *Core }

func (routeKind) typeName() string { return routeType }

func (routeKind) attributes() []string {
	names := slices.Clone(entityAttributes)
	for _, column := range columnTable().names {
		names = append(names, columnTable().attribute[column])
	}
	return append(names, rowAttributes...)
}

func (routeKind) operations() []string { return []string{"CREATE", "READ", "UPDATE", "DELETE"} }

// rowIdentity returns a route's identity, which is stable while its pattern, address and origin
// are. It consists of the table's id for the route, which a replace in place keeps, and a hash of
// those three columns. The address is hashed in its normal form and without its login, because a
// viewer could test guesses against the hash.
func rowIdentity(r *routetable.Route) string {
	h := fnv.New32a()
	for _, s := range [...]string{r.Pattern, addressKey(routetable.MaskUserinfo(r.Address)), originOf(r)} {
		h.Write([]byte(s))
		h.Write([]byte{0})
	}
	return fmt.Sprintf("%s/%d-%08x", routeType, r.ID, h.Sum32())
}

// addressKey returns the normal form of an address, for comparing addresses.
func addressKey(address string) string {
	if h, err := routetable.ParseHop(address); err == nil {
		return h.Key
	}
	return address
}

// reader returns a function that reads one attribute of a route. It calls position only if that
// attribute is read.
func (k routeKind) reader(caller Caller, r *routetable.Route, position func() int) func(name string) any {
	var counters *RowCounters
	count := func(value func(*RowCounters) any) any {
		if k.core.options.RowCounters == nil {
			return nil // The node has no counters.
		}
		if counters == nil {
			x := k.core.options.RowCounters(r)
			counters = &x
		}
		return value(counters)
	}
	var traffic *Traffic
	return func(name string) any {
		switch name {
		case "name":
			return r.Name
		case "identity":
			return rowIdentity(r)
		case "type":
			return routeType
		case "pattern":
			return r.Pattern
		case "address":
			return caller.ShownAddress(r.Address)
		case "pick":
			return r.Pick.String()
		case "balance":
			return r.Balance.String()
		case "weight":
			return int64(r.Weight)
		case "hashKey", "hash-key":
			return r.HashKey
		case "order":
			return int64(r.Order)
		case "fallback":
			return r.Fallback
		case "optional":
			return r.Optional
		case "when":
			return r.When
		case "selector":
			return r.Selector
		case "timeout":
			if r.Timeout == 0 {
				return nil
			}
			return r.Timeout.String()
		case "retry":
			if r.Retry < 0 {
				return nil
			}
			return int64(r.Retry)
		case "deadLetter", "dead-letter":
			return r.DeadLetter
		case "dynamicHost", "dynamic-host":
			return r.DynamicHost
		case "encode":
			return r.Encode.String()
		case "capabilities":
			return r.Capabilities
		case "durability":
			return r.Durability.String()
		case "mode":
			return r.Mode.String()
		case "origin":
			return originOf(r)
		case "note":
			return r.Note
		case "position":
			return int64(position())
		case "revision":
			return k.core.rowRevision(r)
		case "matched":
			return count(func(c *RowCounters) any { return c.Matched })
		case "copied":
			return count(func(c *RowCounters) any { return c.Copied })
		case "delivered":
			return count(func(c *RowCounters) any { return c.Delivered })
		case "released":
			return count(func(c *RowCounters) any { return c.Released })
		case "dropped":
			return count(func(c *RowCounters) any { return c.Dropped })
		case "lastUsed":
			return count(func(c *RowCounters) any {
				if c.LastUsed.IsZero() {
					return nil
				}
				return c.LastUsed.UTC().Format(time.RFC3339Nano)
			})
		}
		if k.core.node().Traffic == nil || k.core.options.RowCounters == nil {
			return nil
		}
		if traffic == nil {
			traffic = new(k.core.node().Traffic.RouteTraffic(r.ID))
		}
		return traffic.Attribute(name)
	}
}

func originOf(r *routetable.Route) string {
	if r.Origin == "" {
		return routetable.OriginOperator
	}
	return r.Origin
}

// entity returns all attributes of a route.
func (k routeKind) entity(caller Caller, s *routetable.Snapshot, r *routetable.Route) Entity {
	read := k.reader(caller, r, func() int { return s.Position(r) + 1 })
	e := Entity{}
	for _, name := range k.attributes() {
		e[name] = read(name)
	}
	return e
}

// find returns the route with an identity, or else the first route with a name.
func (k routeKind) find(s *routetable.Snapshot, name, identity string) (*routetable.Route, error) {
	if identity != "" {
		digits, _, _ := strings.Cut(strings.TrimPrefix(identity, routeType+"/"), "-")
		if id, err := strconv.ParseUint(digits, 10, 64); err == nil && id != 0 {
			if r := s.Row(id); r != nil && rowIdentity(r) == identity {
				return r, nil
			}
		}
		return nil, notFound(routeType, name, identity)
	}
	if name != "" {
		if r := s.Named(name); r != nil {
			return r, nil
		}
	}
	return nil, notFound(routeType, name, identity)
}

func (k routeKind) read(caller Caller, name, identity string) (Entity, error) {
	s := k.core.table.Snapshot()
	r, err := k.find(s, name, identity)
	if err != nil {
		return nil, err
	}
	return k.entity(caller, s, r), nil
}

// create adds a route. If an equal route exists, it answers with 200 and leaves that route
// unchanged.
func (k routeKind) create(caller Caller, name string, attributes args) (answer, error) {
	a := answer{}.with("revision", k.core.table.Revision())
	if err := attributes.settable(nil); err != nil {
		return a, err
	}
	op, err := attributes.row(false)
	if err != nil {
		return a, err
	}
	if name == "" {
		if name, err = attributes.Text("name"); err != nil {
			return a, err
		}
	}
	if name != "" {
		r, err := k.find(k.core.table.Snapshot(), name, "")
		if err == nil && (r.Pattern != op.Route.Pattern || caller.ShownAddress(r.Address) != caller.ShownAddress(op.Route.Address)) {
			return a, refuse(StatusConflict, "name %q is already used by %s", name, rowIdentity(r))
		}
		op.Route.Name = name
		op.Columns |= routetable.ColName
	}
	ch, err := k.core.Do(caller, Add{Route: op.Route, Columns: op.Columns})
	a = a.with("revision", k.revisionAfter(ch, err))
	if err != nil {
		return a, err
	}
	s := k.core.table.Snapshot()
	if len(ch.Added) > 0 {
		a.status = StatusCreated
		a.body = map[string]any(k.entity(caller, s, ch.Added[0]))
		return a, nil
	}
	a.status = StatusOK
	a.text = ch.Note
	a.body = map[string]any{}
	if r := s.Find(op.Route.Pattern, op.Route.Address, routetable.OriginOperator); r != nil {
		a.body = map[string]any(k.entity(caller, s, r))
	}
	return a, nil
}

// revisionAfter returns the revision for the answer to a change.
func (k routeKind) revisionAfter(ch routetable.Change, err error) uint64 {
	if err != nil {
		return k.core.table.Revision()
	}
	return ch.Revision
}

// update sets columns of a route.
func (k routeKind) update(caller Caller, name, identity string, changes args) (answer, error) {
	a := answer{}.with("revision", k.core.table.Revision())
	s := k.core.table.Snapshot()
	r, err := k.find(s, name, identity)
	if err != nil {
		return a, err
	}
	current := k.reader(caller, r, func() int { return -1 })
	if err := changes.settable(current); err != nil {
		return a, err
	}
	op := routetable.Op{Route: routetable.NewRoute(r.Pattern, r.Address)}
	if err := changes.columns(&op); err != nil {
		return a, err
	}
	if changes.has("name") {
		if op.Route.Name, err = changes.Text("name"); err != nil {
			return a, err
		}
		op.Columns |= routetable.ColName
	}
	if op.Columns != 0 {
		if r.Mode == routetable.ModeLinkStandby && op.Columns&routetable.ColMode == 0 {
			op.Route.Mode = r.Mode // Another route may have the same address.
		}
		ch, err := k.core.Do(caller, Set{Route: op.Route, Columns: op.Columns, Origin: learnedOrigin(r)})
		a = a.with("revision", k.revisionAfter(ch, err))
		if err != nil {
			return a, err
		}
	}
	s = k.core.table.Snapshot()
	after := s.Row(r.ID)
	if after == nil {
		return a, notFound(routeType, name, identity)
	}
	a.status = StatusOK
	a.body = map[string]any(k.entity(caller, s, after))
	return a, nil
}

// learnedOrigin returns the origin that an edit of a learned route must name, or "" for any other
// route.
func learnedOrigin(r *routetable.Route) string {
	if routetable.Learned(originOf(r)) {
		return r.Origin
	}
	return ""
}

// remove deletes a route.
func (k routeKind) remove(caller Caller, name, identity string) (answer, error) {
	a := answer{}.with("revision", k.core.table.Revision())
	r, err := k.find(k.core.table.Snapshot(), name, identity)
	if err != nil {
		return a, err
	}
	ch, err := k.core.Do(caller, Delete{Pattern: r.Pattern, Address: r.Address, Origin: learnedOrigin(r), Mode: r.Mode})
	a = a.with("revision", k.revisionAfter(ch, err))
	if err != nil {
		return a, err
	}
	a.status = StatusNoContent
	a.body = map[string]any{}
	return a, nil
}

// settable refuses attributes that routes do not have, or that cannot be set. For an update,
// current returns the values of the existing route. A read-only attribute may then be sent back
// unchanged, because tools read an entity, change one value and send all of it.
func (a args) settable(current func(name string) any) error {
	for _, name := range sortedNames(a) {
		switch name {
		case "type", "identity", "name":
			continue
		}
		column, isColumn := ColumnName(name)
		if isColumn && (current == nil || !slices.Contains(identityColumns, column)) {
			continue
		}
		readOnly := isColumn || slices.Contains(rowAttributes, name)
		if !readOnly {
			return refuse(StatusBadRequest, "%s: no such attribute of type %s", name, routeType)
		}
		if current == nil || name == "position" || slices.Contains(rowAttributes, name) {
			if current != nil {
				continue // Counters change between the read and the update.
			}
			return refuse(StatusBadRequest, "%s: cannot be set", name)
		}
		was, _ := scalarText(current(name))
		if got, ok := scalarText(a[name]); !ok || got != was {
			return refuse(StatusBadRequest, "%s: cannot be changed: delete the route and create another", name)
		}
	}
	return nil
}
