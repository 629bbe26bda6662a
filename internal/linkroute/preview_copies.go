package linkroute

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// A sender is either passed to a broker, or its messages are routed. So a route that is meant for a
// copy takes all the messages of a queue if it is required, and gets none if it is optional. The
// checks here read only the tables and the survey, since the links may have moved already.

// maxCopyWarnings bounds the warnings of an edit whose wildcard concerns many queues.
const maxCopyWarnings = 10

// warnOfCopies returns the warnings that hold after the edit, and did not before.
func (p *preview) warnOfCopies(edit admin.LinkEdit) (warnings []string) {
	note := func(text string) {
		if len(warnings) < maxCopyWarnings && !slices.Contains(warnings, text) {
			warnings = append(warnings, text)
		}
	}
	used := waysOf(edit.Survey)
	for _, w := range used {
		if text := p.after.starvationOf(w); text != "" && text != p.before.starvationOf(w) {
			note(text)
		}
	}
	isReported := map[uint64]bool{}
	for _, w := range append(used, p.likelyWays(edit.Optional)...) {
		for _, route := range p.after.idleMirrorsOf(w) {
			isSame := func(r *routetable.Route) bool { return r.Pattern == route.Pattern && r.Address == route.Address }
			if !isReported[route.ID] && !slices.ContainsFunc(p.before.idleMirrorsOf(w), isSame) {
				isReported[route.ID] = true
				note(p.after.describeIdleMirror(w, route))
			}
		}
	}
	return warnings
}

// addressUse is a way to an address, and the kind of that address.
type addressUse struct {
	survey.Way
	kind survey.Kind
}

// waysOf returns the ways by which the survey's links were routed.
func waysOf(report *survey.Report) (ways []addressUse) {
	for _, a := range report.Addresses {
		for _, end := range slices.Concat(a.Senders, a.Receivers) {
			if end.Way != (survey.Way{}) {
				ways = append(ways, addressUse{end.Way, a.Kind})
			}
		}
	}
	return slices.Compact(ways)
}

// likelyWays returns the ways of clients that may come to use the patterns. A wildcard stands for
// itself. Names that have a scheme, or receivers at the router, are not taken for queues of a home.
func (p *preview) likelyWays(patterns []string) (ways []addressUse) {
	p.router.mu.Lock()
	homes := p.router.homes
	p.router.mu.Unlock()
	for _, name := range patterns {
		ways = append(ways, addressUse{survey.Way{Address: name, Name: name}, survey.Queue})
		_, hasScheme := address.ReservedScheme(name)
		if hasScheme || slices.ContainsFunc(p.after.LookupUncached(nil, name, nil), pick.HasRequired) {
			continue
		}
		for _, home := range homes {
			ways = append(ways, addressUse{survey.Way{Home: home, Address: name, Name: name}, survey.Queue})
		}
	}
	return ways
}

// starvationOf returns a warning if message routes take the senders of a queue, and do not lead all
// their messages to where its receivers are passed. Otherwise it returns "".
func (v *view) starvationOf(w addressUse) string {
	_, claim, name := v.ClaimOf(w.Link(true))
	if claim != routetable.ClaimMessages || pick.IsManagement(name) {
		return ""
	}
	queues := v.Lead(w.Link(false)).Places
	if len(queues) == 0 {
		return ""
	}
	groups := v.LookupUncached(nil, name, nil)
	for _, end := range v.Resolve(nil, groups, nil, nil) {
		isQueue := func(q pick.Place) bool {
			return q.Hop.HasServerOf(end.Hop) && q.Address == cmp.Or(end.Hop.Name, name)
		}
		if end.End == routetable.EndHop && slices.ContainsFunc(queues, isQueue) {
			return ""
		}
	}
	loss := "its receivers would get none of their messages"
	remedy := routeToQueue(name, queues[0], w.kind)
	if !slices.ContainsFunc(groups, pick.HasRequired) {
		remedy += ", with --fallback if it should get only those"
		loss = "messages that match no selector or condition would be rejected"
	}
	return fmt.Sprintf("message routes take the senders of %q away from the queue at %s, so %s: to keep the queue, %s",
		clip(w.Name), survey.PlaceOf(queues[0]).Hop, loss, remedy)
}

// idleMirrorsOf returns the configured optional routes of an address whose senders are passed.
func (v *view) idleMirrorsOf(w addressUse) (routes []*routetable.Route) {
	if len(v.Lead(w.Link(true)).Places) == 0 {
		return nil
	}
	for _, m := range v.Explain(w.Name, "", nil).Matches {
		if m.Optional && routetable.Configured(m.Route.Origin) {
			routes = append(routes, m.Route)
		}
	}
	return routes
}

func (v *view) describeIdleMirror(w addressUse, route *routetable.Route) string {
	lead := v.Lead(w.Link(true))
	remedy := routeToQueue(w.Name, lead.Places[0], w.kind)
	if lead.Way == pick.ByLinkRoute && !lead.Group.Fallback {
		remedy = "let the broker make it, or let the senders use a name that has a message route to each queue"
	}
	return fmt.Sprintf("the optional route %s --> %s gets no copy from senders of %q, whose links are passed to %s: for a copy, %s",
		clip(route.Pattern), clip(routetable.MaskUserinfo(route.Address)), clip(w.Name), survey.PlaceOf(lead.Places[0]).Hop, remedy)
}

// routeToQueue says how to lead the messages of a name to a queue. The route's link does not have the
// senders' capability, so the route must name a topic as one.
func routeToQueue(name string, queue pick.Place, kind survey.Kind) string {
	target := queue.Address
	if _, isLiteral := pattern.LiteralOf(name); !isLiteral && target == name {
		target = "$0"
	}
	words := []string{"add", clip(name), survey.PlaceOf(queue).Hop + "/" + clip(target)}
	if kind == survey.Topic {
		words = append(words, "--capabilities", string(kind))
	}
	return "add a message route to the queue: " + guard.Command(words...)
}

// warnOfSendList warns if the edit gives a sender to the message routes, which its client may not use.
func (p *preview) warnOfSendList(l *link) {
	c := l.client
	if !l.isSender || !c.login.isBrokers {
		return
	}
	_, before, _ := p.before.ClaimOf(l.subject.question(c.home.name))
	_, after, name := p.after.ClaimOf(l.subject.question(c.home.name))
	grants, _ := c.listFor(true)
	if before != after && after == routetable.ClaimMessages && !l.isAnonymous() && !grants.Allow(name) {
		p.warn("new senders of %q would be refused, since they log in at the broker: put the name on the listener's send list", clip(name))
	}
}
