package move

import (
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// locate finds the broker that an address moves away from.
func (p *Plan) locate(a *Address) {
	seen := p.seen.of(a.Name)
	senders := p.placesOf(a, seen, true)
	receivers := p.placesOf(a, seen, false)
	isNew := func(at survey.Place) bool { return at.Hop == a.To.Hop }
	old := slices.DeleteFunc(slices.Concat(receivers, senders), isNew)
	old = slices.Compact(old)
	switch {
	case len(old) > 1 && slices.ContainsFunc(old, func(at survey.Place) bool { return at != old[0] }):
		p.refuse(fmt.Sprintf("%q is at several places: %s and %s", a.Name, describePlace(old[0]), describePlace(old[1])),
			"give it one link route first", a.Name)
	case len(old) > 0:
		a.From = old[0]
		a.hasReceiversAhead = len(receivers) > 0 && !slices.Contains(receivers, a.From)
	case len(senders) > 0 && senders[0].Address != a.To.Address && a.To.Address != a.Name:
		p.refuse(fmt.Sprintf("%q is at %s already, where it is called %q", a.Name, a.To.Hop, senders[0].Address),
			"move changes brokers and not names: take the steps by hand", a.Name)
	default:
		a.From = a.To
		a.stage = finished
		// After a manual edit of the routes, links may still be attached at the old broker.
		for _, e := range slices.Concat(seen.Senders, seen.Receivers) {
			if e.Hop != a.To.Hop && e.Links > 0 {
				a.From = survey.Place{Hop: e.Hop, Address: a.Name}
				a.stage = receiversMoved
			}
		}
	}
}

// placesOf returns where the table routes the senders or the receivers of an address. It does a
// lookup for each home (a listener's default link route) that the address's clients have used.
func (p *Plan) placesOf(a *Address, seen *survey.Address, isSender bool) (places []survey.Place) {
	ends := slices.Concat(seen.Senders, seen.Receivers)
	if len(ends) == 0 {
		for _, home := range p.homes() {
			ends = append(ends, survey.End{Way: survey.Way{Home: home}})
		}
	}
	for _, e := range ends {
		at, ok := p.placeFor(a, e.Way.Home, isSender)
		if !ok {
			at = survey.Place{Hop: e.Hop, Address: a.Name} // Its links stay where they are.
		}
		if at.Hop != "" && !slices.Contains(places, at) {
			places = append(places, at)
		}
	}
	return places
}

// homes returns the homes of the listeners, and "" for a listener without a home.
func (p *Plan) homes() []string { return append(slices.Clip(p.seen.Homes), "") }

// placeFor returns where the table routes a link of a client with the given home, which may be "".
func (p *Plan) placeFor(a *Address, home string, isSender bool) (_ survey.Place, ok bool) {
	name := a.sampleFor(a.patterns[0])
	lead := p.links.Lead(pick.Link{Address: name, Name: name, Home: home, IsSender: isSender})
	if _, claim := p.Table.LookupLink(name, isSender); claim == routetable.ClaimMessages {
		p.refuseMessageRoute(a.Name)
	}
	if len(lead.Places) == 0 {
		return survey.Place{}, false
	}
	isAtNew := func(at pick.Place) bool { return survey.HopName(at.Hop) == a.To.Hop }
	// The way back from a standby: the address leaves the other broker of its group.
	if others := slices.DeleteFunc(slices.Clone(lead.Places), isAtNew); len(others) > 0 {
		lead.Places = others
	}
	if len(lead.Places) > 1 {
		p.refuse(fmt.Sprintf("the group of %q leads the address to several brokers", lead.Group.Pattern),
			"give the address one link route, to the broker that has its messages", a.Name)
	}
	return p.wholeOf(a, survey.PlaceOf(lead.Places[0])), true
}

// placesOfUnseen returns where the table would route a sender to an address, for all listeners.
func (p *Plan) placesOfUnseen(name string) (places []survey.Place) {
	for _, home := range p.homes() {
		for _, at := range p.links.Lead(pick.Link{Address: name, Name: name, Home: home, IsSender: true}).Places {
			if !at.Route.DynamicHost {
				places = append(places, survey.PlaceOf(at))
			}
		}
	}
	return places
}

// leadsBack reports whether an end has links at its hop, or the table would route new links there.
func (p *Plan) leadsBack(e survey.End, isSender bool) bool {
	isThere := func(at pick.Place) bool { return survey.HopName(at.Hop) == e.Hop }
	return e.Links > 0 || (e.Way != survey.Way{} && slices.ContainsFunc(p.links.Lead(e.Way.Link(isSender)).Places, isThere))
}

// wholeOf returns at without the routing key, for an exchange, and without the ::QUEUE suffix, for
// an Artemis address with parts.
func (p *Plan) wholeOf(a *Address, at survey.Place) survey.Place {
	switch {
	case a.Kind == survey.Exchange:
		at.Address = survey.WithoutRoutingKey(at.Address)
	case len(p.seen.parts[a.Name]) > 0:
		at.Address, _ = survey.CutQueue(at.Address)
	}
	return at
}

// isSameQueue reports whether two places are equal, ignoring the ADDRESS:: before a queue's name.
func isSameQueue(qualified, plain survey.Place) bool {
	_, queue := survey.CutQueue(qualified.Address)
	return qualified == plain || (qualified.Hop == plain.Hop && queue == plain.Address)
}

func describePlace(at survey.Place) string { return fmt.Sprintf("%q at %s", at.Address, at.Hop) }

func (p *Plan) refuseMessageRoute(name string) {
	p.refuse("a message route leads the senders, so the router cannot tell when they have left",
		"replace it by a link route, or move the queue with a source", name)
}
