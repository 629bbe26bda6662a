package admin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/pick"
	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// CanaryPlan says whether a canary can be judged, and what taking it back has to restore.
type CanaryPlan struct {
	Refusals  []string `json:"refusals,omitempty"`
	IsDialled bool     `json:"dialled"` // the new address leads to a hop that the router dials

	Note       string `json:"note,omitempty"`       // the old route's note, which a promotion keeps
	DownReason string `json:"downReason,omitempty"` // set if the new address has all messages already, and is down

	// These are the CanaryColumns of the two routes before the first step, without the defaults.
	// OldBefore is nil if the history does not have them, and NewBefore if there was no such route.
	OldBefore map[string]string `json:"oldBefore"`
	NewBefore map[string]string `json:"newBefore"`
}

// CanaryColumns returns the columns that the steps of a canary change. They are those of splitColumns.
func CanaryColumns() []string {
	return slices.DeleteFunc(routetable.ColumnNames(), func(name string) bool {
		var op routetable.Op
		return !routetable.ResetColumn(&op, name) || op.Columns&splitColumns == 0
	})
}

func (c *Core) planCanary(caller Caller, table *routetable.Snapshot, name canaryRoutes, members []CanaryMember) (*CanaryPlan, error) {
	p := &CanaryPlan{Refusals: name.refusals(table)}
	for _, m := range members {
		p.Refusals = append(p.Refusals, m.Refusals...)
	}
	slices.Sort(p.Refusals)
	p.Refusals = slices.Compact(p.Refusals)
	if len(p.Refusals) > 0 {
		return p, nil
	}
	if name.old == nil {
		p.DownReason = c.findDownReason(table, name.new)
		return p, nil
	}
	p.Note = name.old.Note
	// Any share shows whether the caller may make the split, and where the new route would lead.
	ops, err := c.plan(caller, Split{name.pattern, []Share{{name.old.Address, 1}, {name.address, 1}}}, table)
	if err != nil {
		return nil, err
	}
	after, err := table.After(ops...)
	if err != nil {
		return nil, err
	}
	route := findCanaryRoutes(after, name.pattern, name.address).new
	hop, err := routetable.ParseHop(route.Address)
	if err != nil && !route.HasCaptures() {
		p.Refusals = []string{fmt.Sprintf("%s leads nowhere (%v): give route:NAME or an AMQP URL", routetable.MaskUserinfo(name.address), err)}
		return p, nil
	}
	p.IsDialled = hop == nil || leadsToDialledHop(after, hop)
	if name.share() == 0 { // A canary that is down while it is under way has to be taken back.
		if reason := c.findDownReason(after, route); reason != "" {
			p.Refusals = []string{fmt.Sprintf("%s is down (%s): start the new version first", routetable.MaskUserinfo(name.address), reason)}
		}
	}
	if before, isKnown := c.findBeforeCanary(name); isKnown {
		p.OldBefore = canaryColumnsOf(before.old)
		p.NewBefore = canaryColumnsOf(before.new)
	}
	return p, nil
}

// findDownReason returns why a route is down, or "". It probes a dialled hop that counts as up.
func (c *Core) findDownReason(table *routetable.Snapshot, route *routetable.Route) string {
	reason := c.node().Observer.Observe(table).Roles().Of(route).DownReason
	hop, err := routetable.ParseHop(route.Address)
	if reason == pick.DownNoReceiver && err == nil && leadsToDialledHop(table, hop) {
		reason = "" // Only a message can tell whether another router's receiver has attached since its last answer.
	}
	if reason != "" || route.HasCaptures() {
		return reason
	}
	if err == nil && !hop.IsName() {
		err = c.node().Canary.Probe(hop)
	}
	switch {
	case err == nil:
		return ""
	case !strings.Contains(route.Address, ":"):
		return err.Error() + "; it is read as a host, and a name is written route:NAME"
	}
	return err.Error()
}

func leadsToDialledHop(table *routetable.Snapshot, hop *routetable.Hop) bool {
	if !hop.IsName() {
		return true
	}
	return slices.ContainsFunc(table.Resolve(nil, table.Inner(nil, hop, nil), nil, nil), func(x routetable.Candidate) bool {
		return x.Hop != nil && x.Hop.Host != "" && !x.Route.Optional
	})
}

// findBeforeCanary returns the name's routes as they were when the old one last had all messages.
func (c *Core) findBeforeCanary(name canaryRoutes) (before canaryRoutes, isKnown bool) {
	if name.share() == 0 {
		return name, true
	}
	for change := range c.changesOf(name.pattern) {
		past, err := c.shared.Rehearse(Rollback{To: change.Revision - 1}.plan)
		if err != nil {
			break
		}
		before = findCanaryRoutes(past.After, name.pattern, name.address)
		if before.old == nil || addressKey(before.old.Address) != addressKey(name.old.Address) {
			break
		}
		if before.share() == 0 {
			return before, true
		}
	}
	return before, false
}

func canaryColumnsOf(r *routetable.Route) map[string]string {
	if r == nil {
		return nil
	}
	columns := map[string]string{}
	for _, column := range routetable.FormatColumns(r) {
		if slices.Contains(CanaryColumns(), column.Key) {
			columns[column.Key] = column.Value
		}
	}
	return columns
}

// refusals says why the name's routes allow no canary, and what to do.
func (x canaryRoutes) refusals(table *routetable.Snapshot) (all []string) {
	passesLinks := slices.ContainsFunc(x.all, func(r *routetable.Route) bool { return r.Mode != routetable.ModeMessage })
	if name, isLiteral := pattern.LiteralOf(x.pattern); isLiteral {
		_, claim := table.LookupLink(name, true)
		passesLinks = passesLinks || claim == routetable.ClaimLink
	}
	switch {
	case passesLinks:
		all = append(all, "the name has a link route, whose outcomes the router does not see: use routectl move")
	case len(x.required) == 0:
		all = append(all, "the name has no required route to compare with: add one to the old version, such as route:NAME-old")
	case x.old == nil && x.share() < 1:
		all = append(all, fmt.Sprintf("the name has %d required routes, and a canary replaces one: "+
			"put the pool or the failover behind a name of its own, and route to it with route:NAME", len(x.required)))
	}
	if lacking := x.lackingColumns(); len(lacking) > 0 {
		all = append(all, "the new address has a route already, which differs from the old one in "+strings.Join(lacking, ", ")+
			": delete that route, and the canary adds one with the old route's columns")
	}
	addresses := []string{x.address}
	if x.old != nil {
		addresses = append(addresses, x.old.Address)
	}
	for _, address := range addresses {
		if scheme, isReserved := routeaddress.ReservedScheme(address); addressKey(address) == addressKey(routetable.NullAddress) {
			all = append(all, "null discards messages, so it has no outcomes to judge: use routectl split")
		} else if isReserved && scheme != "route" {
			all = append(all, address+" is another system's address, whose outcomes cannot be judged: use routectl split")
		}
	}
	return all
}

// lackingColumns returns what a promotion would lose if the new address has an optional or a fallback route,
// since a split keeps that route's own columns. A filter that only the new route has counts too.
func (x canaryRoutes) lackingColumns() []string {
	if x.old == nil || x.new == nil || isRequired(x.new) {
		return nil
	}
	nameOf := func(column string) string { name, _, _ := strings.Cut(column, "="); return name }
	isFilter := func(column string) bool { return nameOf(column) == "when" || nameOf(column) == "selector" }
	lacking := slices.DeleteFunc(lostColumns(x.old, []*routetable.Route{x.new}), func(column string) bool {
		return slices.Contains(CanaryColumns(), nameOf(column))
	})
	for _, column := range lostColumns(x.new, []*routetable.Route{x.old}) {
		if isFilter(column) {
			lacking = append(lacking, column)
		}
	}
	return lacking
}

// localRefusals is refusals for the routes that other members may lack.
func (x canaryRoutes) localRefusals() (all []string) {
	for _, r := range x.all {
		switch {
		case fileOf(r) != "" && (isRequired(r) || r == x.new):
			all = append(all, "the name has a route of the watched file "+fileOf(r)+
				": set the shares in that file, or take the route out of it and use routectl add")
		case routetable.Learned(r.Origin) && !r.Optional:
			all = append(all, "a receiver is attached to the name itself, outside any split: "+
				"attach each version to a name of its own, and route to it with route:NAME")
		}
	}
	return slices.Compact(all)
}
