package admin

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// SeenAddress is the address of a recent message.
type SeenAddress struct {
	Address string // the message's own address, or else the target of its link
	Target  string // the target of its link, if the message also has an address
	At      time.Time
}

// These bound the lists in the answer to a dry run.
const (
	maxPreviewRows  = 1000 // of the removed routes, of the updated ones and of the added ones
	maxRerouted     = 1000
	maxDestinations = 20 // per address
)

// dryRun answers what a command would do. The answer is the one that the change would get, with
// these extra keys:
//
//	diff           the first routes that would change, as DIFF lists them
//	summaries      the change of the first patterns in roles: pattern and text
//	match          the match mode before and after, if it would change
//	shares         for weighted patterns whose shares would change: pattern, address, before and after, in percent
//	moreShares     whether shares may lack some
//	seenBy         in a cluster, the name of this member: it knows only its own recent addresses
//	seen           the number of recent addresses that were examined
//	rerouted       addresses that would go elsewhere, latest first: address, lastSeen, before and after
//	reroutedTotal  their number, of which rerouted lists at most maxRerouted
//	receivers      for each entry of before and after that is a receiver: its route's pattern and address, and conditions
//	movingLinks    the number of passed links that would move, if any; warnings says what that would break
func (c *Core) dryRun(caller Caller, cmd Command, warnings fileWarnings) (answer, error) {
	if err := c.refuseEdit(cmd); err != nil {
		return answer{}, err
	}
	if seen := revisionSeen(cmd); seen != nil && *seen > c.table.Revision() { // Another member may have acknowledged it.
		if err := c.Sync(); err != nil {
			return answer{}, err
		}
	}
	if err := c.checkFileRoutes(cmd); err != nil {
		return answer{}, err
	}
	defer c.limitGarbage(cmd)()
	r, err := c.tableOf(cmd).Rehearse(func(s *routetable.Snapshot) ([]routetable.Op, error) { return c.plan(caller, cmd, s) })
	if err != nil {
		return answer{}, err
	}
	if !r.Change.Changed() {
		r.Change.Note = cmp.Or(r.Change.Note, nothingToDo)
	}
	change := r.Change
	local := r
	// Messages are also routed by this router's files and receivers.
	if c.isShared(cmd) && r.Before != r.After {
		mirror := []routetable.Op{r.After.Mirror()}
		if local, err = c.table.Rehearse(func(*routetable.Snapshot) ([]routetable.Op, error) { return mirror, nil }); err != nil {
			return answer{}, err
		}
		change.Warnings = routetable.MirroredWarnings(change.Warnings, local.Change.Warnings)
	}
	a := warnings.answer(caller.asViewer(), change)
	body := a.body.(map[string]any)
	addWarnings(body, warnOfObjects(cmd, change.Objects)...)
	body["diff"] = c.differences(caller, r.Change.Lists())
	body["summaries"] = summaryMaps(c.summariesOf(r.Before, r.After, changedPatterns(r.Change.Lists()), maxSummaries))
	if before, after := r.Before.Match(), r.After.Match(); before != after {
		body["match"] = []any{before.String(), after.String()}
	}
	if c.log != nil {
		body["seenBy"] = c.options.Name
	}
	before := c.viewOf(local.Before)
	after := c.viewOf(local.After)
	if shares, isCut := changedShares(before, after, r.Change.Lists()); len(shares) > 0 {
		body["shares"] = shares
		body["moreShares"] = isCut
	}
	c.addRerouted(body, before, after)
	c.warnOfHops(a, r.Change)
	if local.Before != local.After {
		c.newLinkReview(local.Before).rehearse(a, r.Change, local.After)
		addWarnings(body, c.editWarnings(cmd, change, local.Before, local.After)...)
		c.addNewWarnings(a, local.Before, local.After)
	}
	return a, nil
}

// DryRun returns the body of the answer to the dry run of a command, for the operations of providers.
func DryRun(c *Core, caller Caller, cmd Command) (map[string]any, error) {
	if err := caller.may(cmd.role(), cmd.operation()); err != nil {
		return nil, err
	}
	a, err := c.dryRun(caller, cmd, fileWarnings{})
	body, _ := a.body.(map[string]any)
	return body, err
}

// revisionSeen returns the revision on which a command is conditional, or nil.
func revisionSeen(cmd Command) *uint64 {
	switch cmd := cmd.(type) {
	case Apply:
		return cmd.IfRevision
	case Rollback:
		return cmd.IfRevision
	}
	return nil
}

// differences returns the first routes of a change.
func (c *Core) differences(caller Caller, l routetable.ChangeLists) []any {
	first := func(list routetable.RouteList) (routes []*routetable.Route) {
		for r := range list.All() {
			routes = append(routes, new(*r))
			if len(routes) == maxPreviewRows {
				break
			}
		}
		return routes
	}
	var all []routetable.Difference
	for _, r := range first(l.Removed) {
		all = append(all, routetable.Difference{Before: r})
	}
	before := first(l.Before)
	for i, r := range first(l.Updated) {
		all = append(all, routetable.Difference{Before: before[i], After: r, Moved: sameColumns(before[i], r)})
	}
	for _, r := range first(l.Added) {
		all = append(all, routetable.Difference{After: r})
	}
	rows := []any{}
	for i, room := 0, maxPageBytes; i < len(all) && room > 0; i++ {
		row, size := c.differenceMap(caller, &all[i])
		rows = append(rows, row)
		room -= size
	}
	return rows
}

// sameColumns reports whether two routes differ at most in their place in the table.
func sameColumns(a, b *routetable.Route) bool {
	x, _ := a.MarshalJSON()
	y, _ := b.MarshalJSON()
	return bytes.Equal(x, y)
}

// addRerouted adds to an answer the recent addresses that the tables before and after route
// differently.
func (c *Core) addRerouted(body map[string]any, before, after tableView) {
	seen := c.node().Recent()
	slices.SortFunc(seen, func(a, b SeenAddress) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Address, b.Address)) })
	rerouted := []any{}
	total := uint64(0)
	room := maxPageBytes
	addresses := map[string]bool{}
	reported := map[string]bool{}
	receivers := map[string]any{}
	for _, x := range seen {
		addresses[x.Address] = true
		if before.Snapshot == after.Snapshot || reported[x.Address] {
			continue
		}
		routes := map[string]any{}
		was := destinationsOf(before, x, routes)
		will := destinationsOf(after, x, routes)
		if slices.Equal(was, will) {
			continue
		}
		reported[x.Address] = true // Links with different targets may have sent to it.
		total++
		if len(rerouted) == maxRerouted || room < 0 {
			continue
		}
		was, will = shorten(was, will), shorten(will, was)
		room -= len(x.Address) + len(strings.Join(was, "")) + len(strings.Join(will, ""))
		for _, text := range slices.Concat(was, will) {
			if routes[text] != nil {
				receivers[text] = routes[text]
				room -= 100 + 2*len(text)
			}
		}
		address := validText(x.Address)
		if strings.Contains(address, "://") {
			address = routetable.MaskUserinfo(address)
		}
		rerouted = append(rerouted, map[string]any{
			"address": address, "lastSeen": wire.Timestamp(x.At.UnixMilli()), "before": listOf(was), "after": listOf(will),
		})
	}
	body["seen"] = uint64(len(addresses))
	body["rerouted"] = rerouted
	body["reroutedTotal"] = total
	if len(receivers) > 0 {
		body["receivers"] = receivers
	}
}

// shorten returns at most maxDestinations entries of a sorted list. If it has to cut, it keeps the
// entries that the other list lacks.
func shorten(list, other []string) []string {
	if len(list) <= maxDestinations {
		return list
	}
	list = slices.DeleteFunc(slices.Clone(list), func(d string) bool {
		_, shared := slices.BinarySearch(other, d)
		return shared
	})
	return append(list[:min(len(list), maxDestinations-1)], "and others")
}

// destinationsOf returns the hops that a message may reach, sorted. A hop that gets only some messages
// has its share and its conditions in parentheses. The properties of the message are not known.
// For each hop that is a receiver, it adds the parts of that text to receivers.
func destinationsOf(s tableView, seen SeenAddress, receivers map[string]any) []string {
	w := destinationWalk{view: s, followed: map[string]bool{}, receivers: receivers}
	w.follow(seen.Address, seen.Target, reach{table: s.Snapshot, share: 1})
	slices.Sort(w.found)
	return slices.Compact(w.found)
}

// destinationWalk follows the routes of an address through the names that they lead to.
type destinationWalk struct {
	view      tableView
	followed  map[string]bool // the names already followed, so that each is looked up once
	found     []string
	receivers map[string]any // keyed by an entry of found
}

// reach says which of an address's messages get as far as a route.
type reach struct {
	table      *routetable.Snapshot // without the routes that are spent
	share      float64              // the fraction of the messages, by weight; 1 without weights
	conditions []string
	depth      int // how many names were followed
}

func (w *destinationWalk) follow(name, target string, outer reach) {
	groups := map[int][]routetable.Explained{}
	x := outer.table.Explain(name, target, nil)
	roles := map[uint64]pick.Role{}
	for i, role := range w.view.roles.OfExplanation(x) {
		switch m := x.Matches[i]; {
		case m.StandsIn && role.Kind == pick.RoleStandby:
			w.arrive(m, reach{outer.table, 1, append(slices.Clone(outer.conditions), "standby"), outer.depth})
		case m.Problem == "" && m.Used:
			roles[m.Route.ID] = role
			groups[m.Group] = append(groups[m.Group], m)
		case m.Problem == "" && m.Route.Predicate() != nil:
			roles[m.Route.ID] = w.view.roles.Of(m.Route)
			groups[m.Group] = append(groups[m.Group], m)
		}
	}
	for _, number := range slices.Sorted(maps.Keys(groups)) {
		w.followGroup(groups[number], roles, outer)
	}
}

func (w *destinationWalk) followGroup(matches []routetable.Explained, roles map[uint64]pick.Role, outer reach) {
	group := make([]member, len(matches))
	for i, m := range matches {
		group[i] = member{m.Route, roles[m.Route.ID].Kind == pick.RoleDown}
	}
	for i, share := range sharesOf(group) {
		m := matches[i]
		r := reach{outer.table, outer.share, slices.Clone(outer.conditions), outer.depth}
		switch {
		case group[i].isDown:
			r.share = 1
			if reason := pick.DownText(roles[m.Route.ID].DownReason); !slices.Contains(r.conditions, reason) {
				r.conditions = append(r.conditions, reason)
			}
		case share == 0:
			r.share = 1
			r.conditions = append(r.conditions, "standby")
		case isWeighted(group):
			r.share *= share
		case share < 1:
			r.conditions = append(r.conditions, "shared")
		}
		if m.Optional {
			r.conditions = append(r.conditions, "optional")
		}
		for _, predicate := range []string{m.Route.When, m.Selector} {
			if predicate != "" {
				r.conditions = append(r.conditions, "if "+predicate)
			}
		}
		w.arrive(m, r)
	}
}

func (w *destinationWalk) arrive(m routetable.Explained, r reach) {
	if hop, err := routetable.ParseHop(m.Result); err == nil && hop.IsName() {
		if name := hop.LookupName(); r.depth < routetable.MaxDepth && !w.followed[name] {
			w.followed[name] = true
			r.depth++
			r.table = r.table.Behind(m.Route, name)
			w.follow(name, "", r)
		}
		return
	}
	if r.share < 1 {
		r.conditions = slices.Insert(r.conditions, 0, pick.PercentText(r.share))
	}
	text := m.Hop
	if len(r.conditions) > 0 {
		text += " (" + strings.Join(r.conditions, ", ") + ")"
	}
	text = validText(text)
	w.found = append(w.found, text)
	if strings.HasPrefix(m.Hop, "link:") && !strings.HasPrefix(m.Pattern, access.ReplyPrefix) {
		w.receivers[text] = map[string]any{"pattern": clip(m.Pattern), "address": m.Hop, "conditions": validText(strings.Join(r.conditions, ", "))}
	}
}
