package ctl

import (
	"cmp"
	"fmt"
	"maps"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// explanation is what a table does with one address.
type explanation struct {
	Address  string         `json:"address"`
	Revision uint64         `json:"revision"`
	Matches  []explainMatch `json:"matches"`
	Hops     []string       `json:"hops"`
	// the name that was looked up, if it differs from Address
	Routed string `json:"routed,omitempty"`
	// a pattern that matched, but has no route any more
	Emptied *emptied `json:"emptied,omitempty"`
	// patterns that nearly match, and why they do not
	Near    []string `json:"near,omitempty"`
	Next    []string `json:"next,omitempty"`    // the hops that the next message takes through other names
	Drained []string `json:"drained,omitempty"` // the hops that get no new copies

	// what becomes of the next message; only a running router says that
	Prediction *pick.Prediction `json:"prediction,omitempty"`

	// the names under which the bare hosts behind other names get their copies
	Arrivals []routetable.Arrival `json:"arrivals,omitempty"`
	// where link routes or a home send links
	Links *routetable.LinkExplanation `json:"links,omitempty"`
}

// emptied is a pattern whose last route was removed.
type emptied struct {
	Pattern  string `json:"pattern"`
	Revision uint64 `json:"revision"`
	At       string `json:"at"` // RFC 3339, UTC
}

// explainMatch is one route whose pattern matches. Exactly one of Hop and Problem is set.
type explainMatch struct {
	Pattern  string   `json:"pattern"`
	Address  string   `json:"address"`
	Captures []string `json:"captures"`
	Result   string   `json:"result"` // the raw expansion
	Hop      *string  `json:"hop,omitempty"`
	Problem  *string  `json:"problem,omitempty"`
	Warning  string   `json:"warning,omitempty"` // why the route cannot carry such a message
	Pick     string   `json:"pick"`
	Group    int      `json:"group"`
	Fallback bool     `json:"fallback"`
	Optional bool     `json:"optional"`
	Used     bool     `json:"used"`
	StandsIn bool     `json:"standsIn,omitempty"`
	Why      string   `json:"why,omitempty"`  // why the route is not used
	When     string   `json:"when,omitempty"` // the predicate; for a component's route, the rule
	Selector string   `json:"selector,omitempty"`
	Origin   string   `json:"origin,omitempty"` // the route's full origin; set only with When
	// Depth is how many names are followed, for a used route that leads to another name.
	Depth   int    `json:"depth,omitempty"`
	Nowhere string `json:"nowhere,omitempty"` // why a used route reaches no required hop
	Chosen  *bool  `json:"chosen,omitempty"`  // a running router would send the next message here

	DeadLetter string              `json:"deadLetter,omitempty"`
	Encode     routetable.Encoding `json:"encode,omitempty"`
	Mode       routetable.Mode     `json:"mode,omitempty"`

	// These two describe the target of the dialled link.
	Capabilities string                `json:"capabilities,omitempty"`
	Durability   routetable.Durability `json:"durability,omitempty"`

	admin.Standing
	Rate        float64   `json:"rate,omitempty"`
	LastError   string    `json:"lastError,omitempty"`
	LastErrorAt time.Time `json:"lastErrorAt,omitzero"`
}

// question is an address to explain, with the message properties for the routes' predicates, and
// the link's target.
type question struct {
	address    string
	properties map[string]any
	target     string
}

// ofRequest adds the default properties of an HTTP request for an address
// web:ENVIRONMENT/DEPLOYMENT/PATH: its path, its type and the method GET. It also gives header
// names the canonical form that rules use.
func (q *question) ofRequest() {
	name, ok := strings.CutPrefix(q.address, "web:")
	parts := strings.SplitN(name, "/", 3)
	if !ok || len(parts) < 3 {
		return
	}
	for k, v := range maps.Clone(q.properties) {
		if field, ok := strings.CutPrefix(k, "header:"); ok {
			delete(q.properties, k)
			q.properties["header:"+textproto.CanonicalMIMEHeaderKey(field)] = v
		}
	}
	for k, v := range map[string]string{"path": "/" + parts[2], "method": "GET", "type": "io.kubefox.http"} {
		if _, given := q.properties[k]; !given {
			q.properties[k] = v
		}
	}
}

func explainCommand(r *run) *cobra.Command {
	var properties, routers []string
	var follows bool
	var q question
	c := &cobra.Command{
		Use:   "explain ADDRESS",
		Short: "show which routes match an address, and where a message would go",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			q.address = argv[0]
			var err error
			if q.properties, err = parseProperties(properties, strings.HasPrefix(q.address, "web:")); err != nil {
				return err
			}
			if err := onWire("explain", properties...); err != nil {
				return err
			}
			q.ofRequest()
			if follows {
				return r.follow(c.Context(), q, routers)
			}
			if len(routers) > 0 {
				return usage("explain: --router needs --follow: to ask one router, give --url")
			}
			ed, err := r.editor(c.Context(), true)
			if err != nil {
				return err
			}
			defer ed.close()
			x, err := ed.explain(c.Context(), q)
			if err != nil {
				return err
			}
			if err := r.print(x, func(p *printer) { drawExplanation(p, x, q) }); err != nil {
				return err
			}
			if !x.routed() && !x.goesHome() {
				return silentNo
			}
			return nil
		},
	}
	c.Flags().StringArrayVar(&properties, "property", nil,
		"message property `K=V` for the routes' --selector, --when and --hash-key; K:int, K:float or K:bool gives it a type; may be repeated")
	c.Flags().StringVar(&q.target, "target", "", "the sending link's `TARGET`, which decides in place of ADDRESS")
	c.Flags().BoolVar(&follows, "follow", false, "ask the later routers too, and print the message's whole way")
	c.Flags().StringArrayVar(&routers, "router", nil, "with --follow, the `URL` of a further router that gets your login; may be repeated")
	return c
}

// routed reports whether a message to the address would find a required route that leads somewhere.
func (x explanation) routed() bool {
	return slices.ContainsFunc(x.Matches, func(m explainMatch) bool { return m.Used && !m.Optional && m.Problem == nil && m.Nowhere == "" })
}

// goesHome reports whether some listener has a home that gets the links that no route claims.
func (x explanation) goesHome() bool {
	return x.Links != nil && slices.ContainsFunc(x.Links.Homes, func(h routetable.Home) bool { return len(h.Hops) > 0 })
}

func drawExplanation(p *printer, x explanation, q question) {
	if len(x.Matches) == 0 && x.goesHome() { // The home is then the answer.
		drawHomes(p, x.Links)
	} else {
		defer drawHomes(p, x.Links)
	}
	defer drawLinks(p, x.Links)
	defer drawPrediction(p, x)
	if len(x.Matches) == 0 {
		text := strconv.Quote(x.Address) + ": no route matches"
		if x.Routed != "" && x.Routed == q.target {
			text = fmt.Sprintf("the link's target, %q, decides, and not the address %q: it has no receiver", q.target, x.Address)
		}
		if len(x.Address) > routetable.MaxTextBytes {
			text = fmt.Sprintf("an address of %d bytes matches nothing: at most %d KiB", len(x.Address), routetable.MaxTextBytes>>10)
		}
		p.line(fmt.Sprintf("%s (revision %d)", text, x.Revision))
		if e := x.Emptied; e != nil {
			p.line(fmt.Sprintf("route removed: the last route of %s was removed in revision %d, at %s",
				cell(e.Pattern), e.Revision, cell(e.At)))
		}
		if name, ok := strings.CutPrefix(x.Address, "web:"); ok && !strings.HasPrefix(name, "/") {
			p.line("the routes of an environment and a deployment are added by the first request that names them")
		}
		drawNear(p, x)
		return
	}
	defer drawNear(p, x)
	defer drawUnused(p, x)
	switch x.Routed {
	case "":
	case q.target:
		p.line(fmt.Sprintf("the link's target, %q, decides, and not the address %q", q.target, x.Address))
	default:
		p.line(fmt.Sprintf("no required route matches %s: using the name in it, %s", strconv.Quote(x.Address), strconv.Quote(x.Routed)))
	}
	p.columns("USED", "GROUP", "PICK", "PATTERN", "ADDRESS", "CAPTURES", "HOP", "ROLE")
	for _, m := range x.Matches {
		pick := pickCell(m.Pick, m.Fallback, m.Optional, m.Mode)
		hop := ""
		switch {
		case m.Hop != nil:
			hop = *m.Hop
		case m.Problem != nil:
			hop = "problem: " + *m.Problem
		}
		if p.wide && m.Result != hop {
			hop += " (" + m.Result + ")"
		}
		p.columns(m.usedCell(), strconv.Itoa(m.Group), pick, patternCell(m.Pattern), m.Address, strings.Join(m.Captures, " "), hop, roleCell(m.Role, m.DownReason))
	}
	drawTaken(p, x)
	for _, m := range x.Matches {
		drawTrouble(p, m.Pattern, m.Address, m.DownReason, m.LastError, m.LastErrorAt)
		if m.Warning != "" {
			p.line("warning: " + cell(m.Pattern) + " --> " + cell(m.Address) + ": " + cell(m.Warning))
		}
		if target := (&routetable.Route{Capabilities: m.Capabilities, Durability: m.Durability}).TargetColumns(); target != "" {
			p.line("target: " + cell(m.Pattern) + " --> " + cell(m.Address) + ": " + cell(target))
		}
		if m.Encode != routetable.EncodeNone {
			p.line("encode: " + cell(m.Pattern) + " --> " + cell(m.Address) + ": " + m.Encode.String())
		}
		if m.Selector != "" && m.Used {
			p.line("selector: " + cell(m.Pattern) + " --> " + cell(m.Address) + ": " + cell(m.Selector))
		}
		if m.DeadLetter != "" && m.Used {
			p.line("dead letters: " + cell(m.Pattern) + " --> " + cell(m.Address) + ": " + cell(m.DeadLetter))
		}
		if m.StandsIn {
			p.line("stands in: " + cell(m.Pattern) + " --> " + cell(m.Address) + ": used while the configured routes reach nobody")
		}
		if m.Depth > 0 {
			p.line(fmt.Sprintf("names: %s --> %s: %d deep of at most %d", cell(m.Pattern), cell(m.Address), m.Depth, routetable.MaxDepth))
		}
		if m.Nowhere != "" {
			p.line("leads nowhere: " + cell(m.Pattern) + " --> " + cell(m.Address) + ": " + cell(m.Nowhere))
		}
	}
	for _, hop := range x.Drained {
		p.line("drained: " + cell(hop))
	}
	if len(x.Hops) == 0 {
		p.line("no hop")
		return
	}
	p.line("hops: " + strings.Join(x.Hops, " "))
	for _, a := range x.Arrivals {
		p.line(fmt.Sprintf("arrives: at %s as %q", cell(a.Hop), a.Name))
	}
}

// drawPrediction says what becomes of the next message, unless the routes or the links show that.
func drawPrediction(p *printer, x explanation) {
	switch {
	case x.Prediction != nil && x.Prediction.Fate == pick.Passed, len(x.Matches) == 0:
	case x.Prediction != nil && x.Prediction.Fate != pick.Delivered:
		p.line("next message: " + cell(x.Prediction.String()))
	case len(x.Next) > 0:
		p.line("next message: " + strings.Join(x.Next, " "))
	}
}

// usedCell says whether a message would take the route now.
func (m *explainMatch) usedCell() string {
	switch kind := pick.RoleKind(m.Role); {
	case !m.Used:
		return "no"
	case kind == pick.RoleDown:
		return m.Role
	case m.Chosen != nil && *m.Chosen:
		return "chosen"
	case kind == pick.RoleStandby:
		return m.Role
	}
	return "yes"
}

// drawLinks says where the links of senders and of receivers lead. x may be nil.
func drawLinks(p *printer, x *routetable.LinkExplanation) {
	if x == nil {
		return
	}
	p.line("senders: " + describeFate(x.Senders))
	p.line("receivers: " + describeFate(x.Receivers))
	if len(x.Standby) > 0 {
		p.line("standby: passed links are also attached at " + cell(strings.Join(x.Standby, " or ")))
	}
}

// drawHomes says which links each listener passes to its home. x may be nil.
func drawHomes(p *printer, x *routetable.LinkExplanation) {
	if x == nil {
		return
	}
	var unclaimed []string
	if c := x.Senders.Claim; c == routetable.ClaimNone || c == routetable.ClaimFallback {
		unclaimed = append(unclaimed, "senders")
	}
	if x.Receivers.Claim != routetable.ClaimLink {
		unclaimed = append(unclaimed, "receivers")
	}
	for _, h := range x.Homes {
		switch {
		case len(h.Hops) == 0:
			p.line(fmt.Sprintf("at %s: clients are refused, because no route with mode link matches the home %s",
				cell(h.Listener), cell(h.Name)))
		case len(unclaimed) > 0:
			p.line(fmt.Sprintf("at %s: %s go home (%s), to %s",
				cell(h.Listener), strings.Join(unclaimed, " and "), cell(h.Name), cell(strings.Join(h.Hops, " or "))))
		}
	}
}

func describeFate(f routetable.LinkFate) string {
	where := cell(strings.Join(f.Hops, " or "))
	if len(f.Hops) > 1 {
		where += " (pick " + f.Pick.String() + ")"
	}
	switch f.Claim {
	case routetable.ClaimLink:
		return "links are passed to " + where
	case routetable.ClaimFallback:
		return "no route claims them; a fallback passes links to " + where
	case routetable.ClaimMessages:
		return "the router takes their messages, and routes each"
	}
	return "no route claims them"
}

// drawTaken prints which component rule a request matches. The first matching rule wins, whatever
// the routes' pick is.
func drawTaken(p *printer, x explanation) {
	if !strings.HasPrefix(x.Address, "web:") {
		return
	}
	for _, m := range x.Matches {
		if rule := cmp.Or(m.When, m.Selector); m.Used && !m.Optional && m.Problem == nil && rule != "" {
			p.line(strings.TrimSuffix("taken by: "+cell(rule)+", "+cell(m.Origin), ", "))
			return
		}
	}
}

// maxUnused bounds the unused routes whose reason is printed.
const maxUnused = 20

// drawUnused prints why each unused route is not used.
func drawUnused(p *printer, x explanation) {
	n := 0
	for _, m := range x.Matches {
		if m.Used || m.Why == "" {
			continue
		}
		n++
		if n > maxUnused {
			continue
		}
		p.line("not used: " + cell(m.Pattern) + " --> " + cell(m.Address) + ": " + cell(m.Why))
	}
	if n > maxUnused {
		p.line(fmt.Sprintf("and %d more that are not used", n-maxUnused))
	}
}

func drawNear(p *printer, x explanation) {
	for _, n := range x.Near {
		p.line("near: " + cell(n))
	}
}

// explanationOf converts the explanation of a local table file.
func explanationOf(t *routetable.Explanation) explanation {
	x := explanation{Address: t.Address, Revision: t.Revision, Hops: t.Hops, Routed: t.Routed, Near: t.Near, Next: t.Next, Arrivals: t.Arrivals, Links: t.Links}
	table, _, _ := t.Lookup()
	roles := pick.NewRoles(table, nil).OfExplanation(t)
	for i, m := range t.Matches {
		one := explainMatch{
			Pattern: m.Pattern, Address: m.Address, Captures: m.Captures, Result: m.Result, Pick: m.Pick.String(),
			Group: m.Group, Fallback: m.Fallback, Optional: m.Optional, Used: m.Used, Warning: m.Warning, Why: m.Why, Depth: m.Depth, Nowhere: m.Nowhere, Chosen: m.Chosen,
			Selector: m.Selector, DeadLetter: m.DeadLetter, Capabilities: m.Capabilities, Durability: m.Durability, Encode: m.Encode, Mode: m.Mode,
			StandsIn: m.StandsIn, Standing: admin.StandingOf(roles[i]),
		}
		if m.Route.When != "" {
			one.When = m.Route.When
			one.Origin = m.Route.Origin
		}
		if m.Problem != "" {
			one.Problem = &m.Problem
		} else {
			one.Hop = &m.Hop
		}
		x.Matches = append(x.Matches, one)
	}
	x.fill()
	return x
}

// fill makes absent lists empty ones.
func (x *explanation) fill() {
	if x.Matches == nil {
		x.Matches = []explainMatch{}
	}
	if x.Hops == nil {
		x.Hops = []string{}
	}
	for i := range x.Matches {
		if x.Matches[i].Captures == nil {
			x.Matches[i].Captures = []string{}
		}
	}
}

// parseProperties reads the --property flags of send and explain. In a request to components, a key
// such as query:string is a literal name, and its suffix is not a type.
func parseProperties(flags []string, request bool) (map[string]any, error) {
	if len(flags) == 0 && !request {
		return nil, nil
	}
	m := map[string]any{}
	for _, f := range flags {
		key, text, ok := strings.Cut(f, "=")
		if !ok || key == "" {
			return nil, usage("--property %q: give K=V", f)
		}
		if request && (strings.HasPrefix(key, "header:") || strings.HasPrefix(key, "query:")) {
			m[key] = text
			continue
		}
		name, value, err := routetable.ParseProperty(key, text)
		if err != nil {
			return nil, usage("--property %q: %v", f, err)
		}
		m[name] = value
	}
	return m, nil
}
