package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/ctl/way"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

type liveStep = way.Step[*liveRouter]

// follower is the running routers as one message meets them.
type follower struct {
	ctx      context.Context // bounds the whole walk
	question question
	routers  *liveRouters
	answers  map[liveQuestion]*liveAnswer
	behind   map[liveQuestion]hopEnd // keyed by hop
}

type liveQuestion struct {
	router *liveRouter
	name   string
}

// liveAnswer is what a router has answered about a name.
type liveAnswer struct {
	explanation
	Exits   []routetable.Exit `json:"exits"`
	Decides bool              `json:"decides"`
	err     error
}

// follow prints the whole way of a message. The routers at urls get the caller's login too.
func (r *run) follow(ctx context.Context, q question, urls []string) error {
	bounded, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	routers, err := r.openRouters(bounded, urls)
	if err != nil {
		return err
	}
	defer routers.close()
	f := follower{bounded, q, routers, map[liveQuestion]*liveAnswer{}, map[liveQuestion]hopEnd{}}
	name := cmp.Or(q.target, q.address)
	if err := f.answer(routers.named[0], name).err; err != nil {
		return err
	}
	tree := f.describe(way.Walk(&f, routers.named[0], name))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	for _, router := range routers.named {
		if router.err != nil && !router.isReported {
			fmt.Fprintf(r.env.Stderr, "warning: --router %s: %s\n", router.url, oneLine(whyNotAsked(router.err)))
		}
	}
	if err := r.print(tree, func(p *printer) { tree.draw(p, "", true) }); err != nil {
		return err
	}
	switch {
	case tree.isStuck:
		return silentNo
	case tree.isIncomplete:
		return &fault{status: exitUnreachable}
	}
	return nil
}

func (f *follower) Ask(router *liveRouter, name string) way.Answer {
	a := f.answer(router, name)
	return way.Answer{Exits: a.Exits, Decides: a.Decides}
}

func (f *follower) answer(router *liveRouter, name string) *liveAnswer {
	key := liveQuestion{router, name}
	if f.answers[key] == nil {
		f.answers[key] = f.explain(router, name, nil)
	}
	return f.answers[key]
}

// explain asks a router about a name. Its prediction leaves out the hops in echoes.
func (f *follower) explain(router *liveRouter, name string, echoes []any) *liveAnswer {
	arguments := map[string]any{"address": f.question.address, "properties": f.question.properties, "exits": true, "echoes": echoes}
	if name != f.question.address {
		arguments["target"] = name
	}
	a := &liveAnswer{}
	a.err = router.ask(f.ctx, func(ctx context.Context) error {
		reply, err := (&remote{caller: router.manager}).ask(ctx, "EXPLAIN", arguments)
		if err != nil {
			return err
		}
		return decode(reply.body, a)
	})
	if a.err == nil && a.Exits == nil {
		a.deriveExits(name)
	}
	return a
}

// deriveExits completes the answer of a router of release 0.12.0, which names no route behind other names.
func (a *liveAnswer) deriveExits(name string) {
	for _, hop := range a.Hops {
		exit := routetable.Exit{Pattern: name, Address: hop, Hop: hop}
		for _, m := range slices.Backward(a.Matches) {
			if m.Used && m.Hop != nil && *m.Hop == hop {
				exit = routetable.Exit{
					Pattern: m.Pattern, Address: routetable.MaskUserinfo(m.Address), Hop: hop,
					Optional: m.Optional, Fallback: m.Fallback, PicksOne: m.Pick != routetable.PickAll.String(),
				}
			}
		}
		if h, err := routetable.ParseHop(hop); err == nil && h.Host != "" {
			exit.Name = h.Name
		}
		a.Exits = append(a.Exits, exit)
	}
	a.Decides = slices.ContainsFunc(a.Matches, func(m explainMatch) bool { return !m.Optional && !m.Fallback })
}

func (f *follower) Follow(from *liveStep, exit routetable.Exit) (*liveRouter, string, bool) {
	key := liveQuestion{from.Router, exit.Hop}
	end, isKnown := f.behind[key]
	if !isKnown {
		end = f.routers.findEnd(f.ctx, from.Router, exit.Hop)
		f.behind[key] = end
	}
	if end.source != nil {
		return end.router, cmp.Or(end.source.text("to"), from.Name), true
	}
	return end.router, "", end.router != nil
}

// followedRouter is one step of the way, as it is printed.
type followedRouter struct {
	Router     string           `json:"router"`
	URL        string           `json:"url"`
	Version    string           `json:"version"`
	Name       string           `json:"name"`               // the name under which the copy arrives
	RoutedBy   string           `json:"routedBy,omitempty"` // set if the message's own address decides instead
	Prediction *pick.Prediction `json:"prediction,omitempty"`
	Stop       string           `json:"stop,omitempty"` // why the router has not answered
	Routes     []followedRoute  `json:"routes"`

	isStuck      bool // the message waits or fails, here or later
	isIncomplete bool // a router here or later could not be asked
}

// followedRoute is one branch of a step.
type followedRoute struct {
	routetable.Exit
	Role       string          `json:"role,omitempty"`
	DownReason string          `json:"downReason,omitempty"`
	Kind       way.Kind        `json:"kind"`
	Receiver   string          `json:"receiver,omitempty"` // what is attached at a link: hop
	LeadsTo    string          `json:"leadsTo,omitempty"`  // the name of the router behind the hop
	Stop       string          `json:"stop,omitempty"`     // why the way is not followed, and what to give
	Next       *followedRouter `json:"next,omitempty"`
}

// describe adds what the routers say to a step and to those that follow it.
func (f *follower) describe(s *liveStep) *followedRouter {
	x := &followedRouter{Router: s.Router.name, URL: s.Router.url, Version: s.Router.manager.version, Name: s.Arrives, Routes: []followedRoute{}}
	if s.Name != s.Arrives {
		x.RoutedBy = s.Name
	}
	a := f.answer(s.Router, s.Name)
	if echoes := echoesOf(s); echoes != nil && a.Prediction != nil {
		a = f.explain(s.Router, s.Name, echoes)
	}
	if a.err != nil {
		x.Stop = s.Router.describeStop(a.err)
		x.isIncomplete = true
		return x
	}
	x.Prediction = a.Prediction
	if p := a.Prediction; p != nil && p.Awaits == "route:"+s.Name { // The message's own address only stands in for a receiver.
		x.Prediction = new(*p)
		x.Prediction.Awaits = "route:" + s.Arrives
	}
	if s.IsExcused() {
		x.Prediction = &pick.Prediction{Fate: pick.Discarded, Reason: "this copy only leads back, and a receiver has the message"}
	}
	x.isStuck = s.IsLast()
	if x.Prediction != nil {
		x.isStuck = x.Prediction.Fate == pick.Waits || x.Prediction.Fate == pick.Fails
	}
	choices, stuckChoices := 0, 0
	for _, b := range s.Branches {
		route := f.describeBranch(s, b, a)
		x.Routes = append(x.Routes, route)
		isStuck := b.Kind == way.Endless || (route.Next != nil && route.Next.isStuck)
		x.isIncomplete = x.isIncomplete || f.behind[liveQuestion{s.Router, b.Hop}].isRouterMissed || (route.Next != nil && route.Next.isIncomplete)
		switch {
		case b.Optional, b.Kind == way.Echo:
		case !b.PicksOne:
			x.isStuck = x.isStuck || isStuck
		case isStuck || route.DownReason != "": // The group passes over such a route.
			stuckChoices++
			fallthrough
		default:
			choices++
		}
	}
	x.isStuck = x.isStuck || (choices > 0 && stuckChoices == choices)
	return x
}

// echoesOf returns the hops of a step that only lead back, as the argument of EXPLAIN.
func echoesOf(s *liveStep) (hops []any) {
	for _, b := range s.Branches {
		switch {
		case b.Kind != way.Echo:
		case b.ReplacesAddress:
			hops = append(hops, b.Hop+"/"+b.Name)
		default:
			hops = append(hops, b.Hop)
		}
	}
	return hops
}

func (f *follower) describeBranch(s *liveStep, b way.Branch[*liveRouter], a *liveAnswer) followedRoute {
	end := f.behind[liveQuestion{s.Router, b.Hop}]
	route := followedRoute{Exit: b.Exit, Kind: b.Kind, Receiver: end.receiver, Stop: end.stop}
	isRoute := func(m explainMatch) bool { return m.Used && m.Hop != nil && *m.Hop == b.Hop }
	if i := slices.IndexFunc(a.Matches, isRoute); i >= 0 && b.Kind != way.Echo {
		route.Role = a.Matches[i].Role
		route.DownReason = a.Matches[i].DownReason
	}
	if route.DownReason != "" && !end.isRouterMissed { // Whatever is behind the hop, it gets nothing now.
		route.Stop = ""
	}
	if end.router != nil {
		route.LeadsTo = end.router.name
	}
	switch b.Kind {
	case way.Onward:
		route.Next = f.describe(b.Next)
	case way.Cut:
		route.Stop = "the way has too many steps"
	}
	return route
}

// maxDrawnReceivers bounds the receivers of one router in the tree. JSON has all.
const maxDrawnReceivers = 10

// draw prints a step and those that follow it. Every text may be a far router's, so each line is escaped.
func (x *followedRouter) draw(p *printer, indent string, isFirst bool) {
	head := fmt.Sprintf("%s (%s): %q", x.Router, x.URL, x.Name)
	if x.RoutedBy != "" {
		head += fmt.Sprintf(", routed by its own address %q,", x.RoutedBy)
	}
	p.line(indent + oneLine(strings.TrimSuffix(head+x.describeFate(isFirst), ",")))
	if x.Stop != "" {
		p.line(indent + "not followed: " + oneLine(x.Stop))
	}
	receivers := 0
	routes := slices.DeleteFunc(slices.Clone(x.Routes), func(route followedRoute) bool {
		if route.Receiver == "" || route.Next != nil || route.Stop != "" {
			return false
		}
		receivers++
		return receivers > maxDrawnReceivers
	})
	hidden := len(x.Routes) - len(routes)
	for i, route := range routes {
		fork, below := "├─ ", "│  "
		if i == len(routes)-1 && hidden == 0 {
			fork, below = "└─ ", "   "
		}
		p.line(indent + fork + oneLine(route.String()))
		if route.Stop != "" {
			p.line(indent + below + "not followed: " + oneLine(route.Stop))
		}
		if route.Next != nil {
			route.Next.draw(p, indent+below, false)
		}
	}
	if hidden > 0 {
		p.line(indent + "└─ and " + plural(hidden, "more receiver"))
	}
}

// describeFate returns the end of a step's first line. How long a message waits is mostly decided where
// it has entered, so a later router's time is left out.
func (x *followedRouter) describeFate(isFirst bool) string {
	switch p := x.Prediction; {
	case p == nil && x.Stop == "" && !slices.ContainsFunc(x.Routes, func(r followedRoute) bool { return !r.Optional && r.Kind != way.Echo }):
		return " has no receiver"
	case p == nil, p.Fate == pick.Delivered:
		return ""
	case p.Fate == pick.Waits && !isFirst:
		return fmt.Sprintf(" waits for %s (%s)", p.Awaits, pick.DownText(p.Reason))
	default:
		return " " + p.String()
	}
}

func (x followedRoute) String() string {
	text := patternCell(x.Pattern) + " --> " + x.Address
	if x.After != "" {
		text = x.After + ", then " + text
	}
	if x.Hop != x.Address && strings.Contains(x.Address, "$") {
		text += " = " + x.Hop
	}
	var notes []string
	switch {
	case x.DownReason != "":
		notes = append(notes, "down: "+pick.DownText(x.DownReason))
	case x.PicksOne && x.Role != "":
		notes = append(notes, x.Role)
	}
	if x.Fallback {
		notes = append(notes, "fallback")
	}
	if x.Optional {
		notes = append(notes, "optional")
	}
	if notes != nil {
		text += " (" + strings.Join(notes, ", ") + ")"
	}
	switch {
	case x.Kind == way.Echo:
		return text + ": leads back to " + x.LeadsTo + ", which has routed it"
	case x.Kind == way.Repeated:
		return text + ": goes on at " + x.LeadsTo + " as above"
	case x.Kind == way.Endless:
		return text + ": rejected as a loop, since it keeps returning to " + x.LeadsTo
	case x.Receiver != "":
		return text + ": " + x.Receiver
	}
	return text
}
