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

	// These are as in routetable.Passage.
	ByFallback bool     `json:"byFallback"`
	Excuses    []string `json:"excuses"`
	LeadsBack  bool     `json:"leadsBack"`

	err error
}

// passage is what a router would know of a copy that has come along a way: see routetable.Passage.
type passage struct {
	echoes, unserved  []any
	isBack, isExcused bool
}

// passageOf returns the passage of the copy of a step.
func passageOf(s *liveStep, isExcused bool) passage {
	p := passage{isBack: s.IsBack, isExcused: isExcused}
	for _, b := range s.Branches {
		switch {
		case b.IsUnserved:
			p.unserved = append(p.unserved, namedHop(b.Exit))
		case b.Kind == way.Echo:
			p.echoes = append(p.echoes, namedHop(b.Exit))
		}
	}
	return p
}

// namedHop returns the hop of an exit as a router's plan has it.
func namedHop(exit routetable.Exit) string {
	if exit.ReplacesAddress {
		return exit.Hop + "/" + exit.Name
	}
	return exit.Hop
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
	tree := f.describe(way.Walk(&f, routers.named[0], name), false)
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
	return way.Answer{Exits: a.Exits, Decides: a.Decides, ByFallback: a.ByFallback}
}

func (f *follower) answer(router *liveRouter, name string) *liveAnswer {
	key := liveQuestion{router, name}
	if f.answers[key] == nil {
		f.answers[key] = f.explain(router, name, passage{})
	}
	return f.answers[key]
}

// explain asks a router about a name.
func (f *follower) explain(router *liveRouter, name string, p passage) *liveAnswer {
	arguments := map[string]any{
		"address": f.question.address, "properties": f.question.properties, "exits": true,
		"echoes": p.echoes, "unserved": p.unserved, "back": p.isBack, "excused": p.isExcused,
		"fromRouter": router != f.routers.named[0],
	}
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
	return a
}

func (f *follower) Follow(from *liveStep, exit routetable.Exit) (*liveRouter, string, bool) {
	key := liveQuestion{from.Router, exit.Hop}
	end, isKnown := f.behind[key]
	switch {
	case exit.Site != "":
		end = hopEnd{receiver: "receivers at the site " + exit.Site}
	case !isKnown:
		end = f.routers.findEnd(f.ctx, from.Router, exit.Hop)
	}
	f.behind[key] = end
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
	leadsBack    bool // the copy is excused, and only leads back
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
// isExcused says that the copy does not count if it only leads back.
func (f *follower) describe(s *liveStep, isExcused bool) *followedRouter {
	x := &followedRouter{Router: s.Router.name, URL: s.Router.url, Version: s.Router.manager.version, Name: s.Arrives, Routes: []followedRoute{}}
	if s.Name != s.Arrives {
		x.RoutedBy = s.Name
	}
	a := f.answer(s.Router, s.Name)
	passed := passageOf(s, isExcused)
	if a.err == nil && (isExcused || s.IsBack || passed.echoes != nil || passed.unserved != nil) {
		a = f.explain(s.Router, s.Name, passed)
	}
	if a.err == nil {
		x.Routes, a = f.describeBranches(s, passed, a)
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
	x.leadsBack = a.LeadsBack
	x.isStuck = x.Prediction != nil && (x.Prediction.Fate == pick.Waits || x.Prediction.Fate == pick.Fails)
	choices, stuckChoices := 0, 0
	for i, b := range s.Branches {
		route := x.Routes[i]
		isStuck := b.Kind == way.Endless || (route.Next != nil && route.Next.isStuck)
		x.isIncomplete = x.isIncomplete || f.behind[liveQuestion{s.Router, b.Hop}].isRouterMissed || (route.Next != nil && route.Next.isIncomplete)
		switch {
		case b.Optional, !b.IsTaken():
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

// describeBranches returns the routes of a step, and the router's last answer. If an excused copy only leads back, the
// router routes the message without that hop, so it is asked again.
func (f *follower) describeBranches(s *liveStep, passed passage, a *liveAnswer) ([]followedRoute, *liveAnswer) {
	routes := []followedRoute{}
	known := len(passed.echoes)
	for _, b := range s.Branches {
		route := f.describeBranch(s, b, a)
		routes = append(routes, route)
		if route.Next != nil && route.Next.leadsBack {
			passed.echoes = append(passed.echoes, namedHop(b.Exit))
		}
	}
	if len(passed.echoes) > known {
		a = f.explain(s.Router, s.Name, passed)
	}
	return routes, a
}

func (f *follower) describeBranch(s *liveStep, b way.Branch[*liveRouter], a *liveAnswer) followedRoute {
	if b.Kind == way.Skipped {
		return followedRoute{Exit: b.Exit, Kind: b.Kind}
	}
	end := f.behind[liveQuestion{s.Router, b.Hop}]
	route := followedRoute{Exit: b.Exit, Kind: b.Kind, Receiver: end.receiver, Stop: end.stop}
	isRoute := func(m explainMatch) bool { return m.Used && m.Hop != nil && *m.Hop == b.Hop }
	if i := slices.IndexFunc(a.Matches, isRoute); i >= 0 && b.Kind != way.Echo {
		route.Role = a.Matches[i].Role
		route.DownReason = a.Matches[i].DownReason
	}
	if route.DownReason == pick.DownNoReceiver && b.Next != nil { // The next router knows better than its last answer.
		route.Role = ""
		route.DownReason = ""
	}
	if route.DownReason != "" && !end.isRouterMissed { // Whatever is behind the hop, it gets nothing now.
		route.Stop = ""
	}
	if end.router != nil {
		route.LeadsTo = end.router.name
	}
	switch b.Kind {
	case way.Onward:
		route.Next = f.describe(b.Next, slices.Contains(a.Excuses, b.Hop))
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
	case p == nil, p.Fate == pick.Delivered:
		return ""
	case p.Fate == pick.Waits && !isFirst:
		return fmt.Sprintf(" waits for %s (%s)", p.Awaits, pick.DownText(p.Reason))
	case p.Fate == pick.Fails && p.DeadLetter == "" && !isFirst: // An earlier router may try again.
		return " fails: " + p.Reason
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
	case x.Kind == way.Skipped && x.StandbyOf != "":
		return text + ": not taken, like the first route"
	case x.Kind == way.Skipped:
		return text + ": not taken again"
	case x.Kind == way.Repeated:
		return text + ": goes on at " + x.LeadsTo + " as above"
	case x.Kind == way.Endless:
		return text + ": rejected as a loop, since it keeps returning to " + x.LeadsTo
	case x.Receiver != "":
		return text + ": " + x.Receiver
	}
	return text
}
