package move

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// A move leaves a route for each address. Once the home is at the same broker, such a route only does
// harm: a standby that is added to the home misses the address, and the next retirement is refused.
// So the last step of a retirement deletes the routes without which nothing would go elsewhere:
//
//	MAIN   --> amqp://new           stays, with the note that guards the retirement
//	orders --> amqp://new/orders    is deleted
//	carts  --> amqp://new/baskets   stays, because it renames

// Tidying says what becomes of the routes that moves have left.
type Tidying struct {
	Deleted []string   `json:"deleted"` // addresses, sorted
	Kept    []Omission `json:"kept"`

	ops []routetable.Op
}

// leftover is the routes that a finished move has left for one address.
type leftover struct {
	name   string
	routes []*routetable.Route
}

// leftoversOf returns the leftovers of a table, by name.
func leftoversOf(table *routetable.Snapshot) map[string]*leftover {
	all := map[string]*leftover{}
	for r := range table.Routes() {
		from, isNote := strings.CutPrefix(r.Note, finishedPrefix)
		if !isNote || r.Mode != routetable.ModeLink || !strings.Contains(from, "://") {
			continue
		}
		name, _, ok := guard.CutWildcard(r.Pattern)
		if !ok {
			continue
		}
		if all[name] == nil {
			all[name] = &leftover{name: name}
		}
		all[name].routes = append(all[name].routes, r)
	}
	return all
}

// Tidying returns what the last step will do, or would do now.
func (x *Retirement) Tidying() Tidying {
	table := x.Table
	if after, err := table.After(x.opsToLeadHomesAway()...); err == nil {
		table = after
	}
	t := Tidying{Deleted: []string{}, Kept: []Omission{}}
	going := leftoversOf(table)
	keepIf := func(whyKept func(*leftover) string) (hasKept bool) {
		for name, l := range going {
			if reason := whyKept(l); reason != "" {
				t.Kept = append(t.Kept, Omission{name, reason})
				delete(going, name)
				hasKept = true
			}
		}
		return hasKept
	}
	keepIf(x.newNeeds(table).whyNeeded)
	// A route that stays may in turn be uncovered by another's deletion.
	for hasKept := true; hasKept; {
		t.Deleted = slices.AppendSeq(t.Deleted[:0], maps.Keys(going))
		slices.Sort(t.Deleted)
		t.ops = nil
		for _, name := range t.Deleted {
			for _, r := range going[name].routes {
				t.ops = append(t.ops, deletionOf(r))
			}
		}
		without, err := table.After(t.ops...)
		hasKept = keepIf(func(l *leftover) string {
			if err != nil {
				return err.Error()
			}
			return x.whyNotCovered(l, table, without)
		})
	}
	slices.SortFunc(t.Kept, func(a, b Omission) int { return cmp.Compare(a.Address, b.Address) })
	return t
}

// needs knows the names to which the router itself sends messages. Those follow a link route, but
// have no home.
type needs struct {
	*Retirement
	byName   map[string]string // the reason for each name
	byPrefix map[string]string // likewise, for the text before the first capture of a route's address
}

func (x *Retirement) newNeeds(table *routetable.Snapshot) needs {
	n := needs{Retirement: x, byName: map[string]string{}, byPrefix: map[string]string{}}
	const getsLetters = "dead letters go to it"
	n.byName[x.seen.DeadLetter] = getsLetters
	for r := range table.Routes() {
		n.byName[r.DeadLetter] = getsLetters
		name, isName := strings.CutPrefix(r.Address, "route:")
		if !isName {
			continue
		}
		if prefix, _, hasCapture := strings.Cut(name, "$"); hasCapture {
			n.byPrefix[prefix] = fmt.Sprintf("the route of %q may lead to it", r.Pattern)
		} else {
			n.byName[name] = fmt.Sprintf("the route of %q leads to it", r.Pattern)
		}
	}
	for _, s := range x.Sources {
		if isDeleted := s.IsCarrier && s.Place().Hop == x.Old; !isDeleted {
			n.byName[cmp.Or(s.To, s.Place().Address)] = fmt.Sprintf("the source %s leads to it", s.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(n.byName)) { // The routes of an address also serve its keys and parts.
		whole, _ := survey.CutQueue(name)
		if survey.KindOfName(name) == survey.Exchange {
			whole = survey.WithoutRoutingKey(name)
		}
		n.byName[whole] = cmp.Or(n.byName[whole], n.byName[name])
	}
	return n
}

// whyNeeded returns why a leftover stays wherever the homes lead, or "".
func (n needs) whyNeeded(l *leftover) string {
	if reason := n.byName[l.name]; reason != "" {
		return reason
	}
	for _, prefix := range slices.Sorted(maps.Keys(n.byPrefix)) {
		if strings.HasPrefix(l.name, prefix) || strings.HasPrefix(prefix, l.name+"/") {
			return n.byPrefix[prefix]
		}
	}
	route := l.routes[0]
	_, isOfOtherSystem := address.ReservedScheme(l.name)
	// Artemis takes an address that it creates for a topic, unless the link says otherwise.
	isNewToArtemis := n.Features[n.New].Product == survey.Artemis && n.Features[n.Old].Product != survey.Artemis
	switch file := n.Files[route.Pattern]; {
	case isOfOtherSystem:
		return "another system sends to it"
	case isNewToArtemis && route.Capabilities != "" && n.seen.of(l.name).HasKindless:
		return fmt.Sprintf("only the route tells Artemis that it is a %s", route.Capabilities)
	case file != "" && len(n.seen.Members) > 1:
		return fmt.Sprintf("it is in the table file %s, which no edit of the cluster changes", file)
	}
	return ""
}

// whyNotCovered returns how some client of a leftover would fare differently without it, or "".
func (x *Retirement) whyNotCovered(l *leftover, with, without *routetable.Snapshot) string {
	seen := x.seen.of(l.name)
	homes := x.seen.Homes
	if seen.HasHomeless || len(homes) == 0 {
		homes = x.homes()
	}
	var ways []survey.Way
	for _, r := range l.routes {
		_, wildcard, _ := guard.CutWildcard(r.Pattern)
		ways = append(ways, survey.Way{Address: l.name + wildcard, Name: l.name + wildcard})
	}
	for _, e := range slices.Concat(seen.Senders, seen.Receivers) {
		ways = append(ways, e.Way)
	}
	for _, home := range homes {
		for _, way := range ways {
			way.Home = home
			for _, isSender := range []bool{false, true} {
				now := pick.Links{Snapshot: with}.Lead(way.Link(isSender))
				then := pick.Links{Snapshot: without}.Lead(way.Link(isSender))
				if !areAlike(now, then) {
					return describeDifference(home, now, then)
				}
			}
		}
	}
	return ""
}

// areAlike reports whether two leads have the same brokers, logins, names and kinds. At a home, the
// client itself gives the kind.
func areAlike(now, then pick.Lead) bool {
	return slices.EqualFunc(now.Places, then.Places, func(a, b pick.Place) bool {
		isSameKind := then.Way == pick.ToHome || b.Route.Capabilities == "" || a.Route.Capabilities == b.Route.Capabilities
		return brokerOf(a.Hop) == brokerOf(b.Hop) && a.Address == b.Address && isSameKind
	})
}

// brokerOf returns a hop without its name, in a form that can be compared.
func brokerOf(h *routetable.Hop) routetable.Hop {
	return routetable.Hop{Scheme: h.Scheme, User: h.User, Password: h.Password, Host: h.Host, Port: h.Port}
}

func describeDifference(home string, now, then pick.Lead) string {
	switch {
	case home == "" && then.Way != pick.ByLinkRoute:
		return "a client without a home uses it"
	case then.Way == pick.ByLinkRoute:
		return fmt.Sprintf("the route of %q would take it", then.Group.Pattern)
	case then.Way != pick.ToHome:
		return "a message route would take its senders"
	case len(now.Places) == 1 && len(then.Places) == 1 && brokerOf(now.Places[0].Hop) == brokerOf(then.Places[0].Hop):
		return "its route renames it"
	}
	return fmt.Sprintf("the home %s leads elsewhere, or with another login", home)
}
