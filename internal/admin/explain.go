package admin

import (
	"cmp"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable"
)

// handleExplain answers what the table does with an address. The map has the keys that
// `routectl explain -o json` prints.
func (c *Core) handleExplain(caller Caller, a args) (answer, error) {
	address, addressErr := a.Text("address")
	target, targetErr := a.Text("target")
	_, propertiesErr := a.properties("properties")
	coversCluster, clusterErr := a.Flag("cluster")
	wantsExits, exitsErr := a.Flag("exits")
	echoes, echoesErr := a.Texts("echoes")
	passage, passageErr := a.passage()
	if err := cmp.Or(addressErr, targetErr, propertiesErr, clusterErr, exitsErr, echoesErr, passageErr); err != nil {
		return answer{}, err
	}
	properties, _ := a["properties"].(map[string]any)
	x := c.table.Snapshot().Explain(address, target, predicate.PropertiesOf(properties))
	x.Echoes = echoes
	x.Passage = passage
	var prediction pick.Prediction
	if c.options.Choose != nil {
		prediction = c.options.Choose(x)
	}
	body := explanationMap(x, caller.masksLogins())
	if prediction.Fate != "" {
		body["prediction"] = predictionMap(prediction)
	}
	if wantsExits {
		addExits(body, x)
	}
	c.addStandings(body["matches"].([]any), x, GatherRoutes(c, Gathering{IsLocal: !coversCluster, MaxAge: ConsolePause}))
	return answer{status: StatusOK, body: body}, nil
}

// addExits adds what routectl needs to follow the message to the next routers.
func addExits(body map[string]any, x *routetable.Explanation) {
	exits := []any{}
	for _, e := range x.Exits(nil) {
		exits = append(exits, map[string]any{
			"pattern": e.Pattern, "address": e.Address, "after": validText(e.After), "hop": e.Hop, "name": e.Name,
			"replacesAddress": e.ReplacesAddress, "optional": e.Optional, "fallback": e.Fallback, "picksOne": e.PicksOne,
			"standbyOf": e.StandbyOf, "site": validText(e.Site),
		})
	}
	table, _, _ := x.Lookup()
	body["exits"] = exits
	body["decides"] = table.TargetDecides(cmp.Or(x.Routed, x.Address))
	body["byFallback"] = x.Passage.ByFallback
	body["excuses"] = listOf(x.Passage.Excuses)
	body["leadsBack"] = x.Passage.LeadsBack
}

// passage reads what routectl says of a message that it follows.
func (a args) passage() (routetable.Passage, error) {
	unserved, unservedErr := a.Texts("unserved")
	isFromRouter, fromErr := a.Flag("fromRouter")
	isExcused, excusedErr := a.Flag("excused")
	isBack, backErr := a.Flag("back")
	p := routetable.Passage{Unserved: unserved, IsFromRouter: isFromRouter, IsBack: isBack, IsExcused: isExcused}
	return p, cmp.Or(unservedErr, fromErr, excusedErr, backErr)
}

// properties reads a map of scalars, and returns the canonical text of each value.
func (a args) properties(name string) (map[string]string, error) {
	if a[name] == nil {
		return nil, nil
	}
	m, ok := a[name].(map[string]any)
	if !ok {
		return nil, refuse(StatusBadRequest, "%s: must be a map, got %s", name, kindOf(a[name]))
	}
	out := make(map[string]string, len(m))
	for k, v := range m {
		out[k], ok = scalarText(v)
		if !ok {
			return nil, refuse(StatusBadRequest, "%s: %s: must be a scalar, got %s", name, k, kindOf(v))
		}
	}
	return out, nil
}

func explanationMap(x *routetable.Explanation, masked bool) map[string]any {
	matches := make([]any, len(x.Matches))
	for i, m := range x.Matches {
		address := m.Address
		result := m.Result
		if masked {
			address = routetable.MaskUserinfo(address)
			result = routetable.MaskUserinfo(result)
		}
		if address != m.Address && m.Problem != "" { // A capture may have moved the login to where no mask finds it.
			result = address
		}
		one := map[string]any{
			"pattern": m.Pattern, "address": address, "captures": listOf(m.Captures), "result": result,
			"pick": m.Pick.String(), "group": int64(m.Group), "fallback": m.Fallback, "optional": m.Optional, "used": m.Used,
		}
		if m.Problem != "" {
			one["problem"] = m.Problem
		} else {
			one["hop"] = m.Hop
		}
		if m.Warning != "" {
			one["warning"] = m.Warning
		}
		if m.StandsIn {
			one["standsIn"] = true
		}
		if m.Why != "" {
			one["why"] = m.Why
		}
		if m.Route.When != "" {
			one["when"] = m.Route.When
			one["origin"] = m.Route.Origin
		}
		if m.Selector != "" {
			one["selector"] = m.Selector
		}
		if m.DeadLetter != "" {
			one["deadLetter"] = m.DeadLetter
		}
		if m.Capabilities != "" {
			one["capabilities"] = m.Capabilities
		}
		if m.Durability != routetable.DurabilityNone {
			one["durability"] = m.Durability.String()
		}
		if m.Encode != routetable.EncodeNone {
			one["encode"] = m.Encode.String()
		}
		if m.Mode != routetable.ModeMessage {
			one["mode"] = m.Mode.String()
		}
		if m.Depth > 0 {
			one["depth"] = int64(m.Depth)
		}
		if m.Nowhere != "" {
			one["nowhere"] = m.Nowhere
		}
		if m.Chosen != nil {
			one["chosen"] = *m.Chosen
		}
		matches[i] = one
	}
	body := map[string]any{"address": x.Address, "revision": x.Revision, "matches": matches, "hops": listOf(x.Hops)}
	if x.Routed != "" {
		body["routed"] = x.Routed
	}
	if e := x.Emptied; e != nil {
		body["emptied"] = map[string]any{"pattern": e.Pattern, "revision": e.Revision, "at": wire.Timestamp(e.At.UnixMilli())}
	}
	if len(x.Next) > 0 {
		body["next"] = listOf(x.Next)
	}
	var arrivals []any
	for _, a := range x.Arrivals {
		arrivals = append(arrivals, map[string]any{"hop": a.Hop, "name": a.Name})
		body["arrivals"] = arrivals
	}
	if len(x.Drained) > 0 {
		body["drained"] = listOf(x.Drained)
	}
	if len(x.Near) > 0 {
		body["near"] = listOf(x.Near)
	}
	if x.Links != nil {
		body["links"] = linksMap(x.Links)
	}
	return body
}

// predictionMap has the keys of the prediction's JSON, and its sentence as text.
func predictionMap(p pick.Prediction) map[string]any {
	body := map[string]any{"fate": string(p.Fate), "text": validText(p.String())}
	for key, text := range map[string]string{"reason": p.Reason, "awaits": p.Awaits, "then": string(p.Then), "deadLetter": p.DeadLetter} {
		if text != "" {
			body[key] = validText(text)
		}
	}
	if len(p.Hops) > 0 {
		body["hops"] = listOf(p.Hops)
	}
	if p.Fate == pick.Waits {
		body["waitMillis"] = p.WaitMillis
	}
	if p.NeedsTarget {
		body["needsTarget"] = true
	}
	return body
}

func linksMap(x *routetable.LinkExplanation) map[string]any {
	fate := func(f routetable.LinkFate) map[string]any {
		m := map[string]any{"claim": f.Claim.String()}
		if len(f.Hops) > 0 {
			m["pattern"] = f.Pattern
			m["pick"] = f.Pick.String()
			m["hops"] = listOf(f.Hops)
		}
		return m
	}
	body := map[string]any{"senders": fate(x.Senders), "receivers": fate(x.Receivers)}
	if len(x.Standby) > 0 {
		body["standby"] = listOf(x.Standby)
	}
	var homes []any
	for _, h := range x.Homes {
		homes = append(homes, map[string]any{"listener": h.Listener, "name": h.Name, "hops": listOf(h.Hops)})
	}
	if len(homes) > 0 {
		body["homes"] = homes
	}
	return body
}

func sortedCounters(m map[string]uint64) []string { return slices.Sorted(maps.Keys(m)) }
