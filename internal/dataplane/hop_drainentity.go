package dataplane

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// drainEntity is the entity type drain of the management endpoint. Its operations DRAIN and UNDRAIN
// take the arguments hop and dryRun.
type drainEntity struct{ node *Node }

// OnlyReads implements admin.Reader.
func (drainEntity) OnlyReads(a admin.Arguments) bool {
	dryRun, _ := a.Flag("dryRun")
	return dryRun
}

func (drainEntity) Type() string         { return "drain" }
func (drainEntity) Attributes() []string { return []string{"state", "inFlight", "held", "waitingFor"} }
func (drainEntity) Operations() []string { return []string{"DRAIN", "UNDRAIN"} }

// List adds up the copies at all members of a cluster. waitingFor names the members that have copies
// in flight, do not have the drain yet, or do not answer.
func (e drainEntity) List() []admin.Entity {
	drains := e.ListLocal()
	if len(drains) == 0 {
		return nil
	}
	members := admin.Gather(e.node.core, e.Type())
	if members == nil {
		return drains
	}
	for _, drain := range drains {
		var inFlight, held uint64
		var waitingFor []string
		for _, name := range slices.Sorted(maps.Keys(members)) {
			var theirs admin.Entity
			if i := slices.IndexFunc(members[name], func(x admin.Entity) bool { return x["name"] == drain["name"] }); i >= 0 {
				theirs = members[name][i]
			}
			sent, _ := theirs["inFlight"].(uint64)
			kept, _ := theirs["held"].(uint64)
			inFlight += sent
			held += kept
			if theirs == nil || sent > 0 {
				waitingFor = append(waitingFor, name)
			}
		}
		drain["inFlight"] = inFlight
		drain["held"] = held
		drain["waitingFor"] = strings.Join(waitingFor, ", ")
		drain["state"] = drainState{inFlight: len(waitingFor)}.state()
	}
	return drains
}

func (e drainEntity) ListLocal() (list []admin.Entity) {
	for _, d := range e.node.hops.drainStates() {
		list = append(list, admin.Entity{
			"name": d.hop.String(), "identity": pick.DrainPrefix + d.hop.String(),
			"state": d.state(), "inFlight": uint64(max(d.inFlight, 0)), "held": uint64(d.held),
		})
	}
	return list
}

func (e drainEntity) Operate(caller admin.Caller, operation string, arguments admin.Arguments) (map[string]any, error) {
	if err := caller.May(access.RoleOperator, operation); err != nil {
		return nil, err
	}
	address, err := arguments.Text("hop")
	if err != nil {
		return nil, err
	}
	if address != strings.TrimSpace(address) && !isKnownAsWritten(e.node.table.Snapshot(), address) {
		if err := trimTyped(map[string]*string{"hop": &address}); err != nil {
			return nil, err
		}
	}
	hop, err := readDrainedHop(address)
	if operation == "DRAIN" {
		table := e.node.table.Snapshot()
		err = cmp.Or(checkDrainedWord(table, address, hop), err, checkDrainedName(table, hop))
	}
	if err != nil {
		return nil, err
	}
	command := admin.SetObject{Name: pick.DrainPrefix + hop.String(), Words: strings.ToLower(operation) + " " + shellword.QuoteDouble(hop.String())}
	if operation == "DRAIN" {
		command.Text = "drained"
	}
	if dryRun, err := arguments.Flag("dryRun"); err != nil {
		return nil, err
	} else if dryRun {
		return e.dryRun(caller, command, hop)
	}
	before := e.node.table.Snapshot()
	change, err := e.node.core.Do(caller, command)
	if err != nil {
		return nil, err
	}
	warnings := append([]any{}, admin.LinkWarnings(e.node.core, before, change)...)
	for _, w := range e.node.hops.warnOfDrain(hop, operation == "DRAIN") {
		warnings = append(warnings, w)
	}
	return map[string]any{"hop": hop.String(), "changed": len(change.Objects) > 0, "revision": change.Revision, "warnings": warnings}, nil
}

// dryRun returns the result of an edit's dry run, with the attributes hop and changed added.
func (e drainEntity) dryRun(caller admin.Caller, command admin.SetObject, hop pick.Drained) (map[string]any, error) {
	body, err := admin.DryRun(e.node.core, caller, command)
	if err != nil {
		return nil, err
	}
	warnings, _ := body["warnings"].([]any)
	for _, w := range e.node.hops.warnOfDrain(hop, command.Text != "") {
		warnings = append(warnings, w)
	}
	body["hop"] = hop.String()
	body["changed"] = body["objects"] != nil
	body["warnings"] = warnings
	body["dryRun"] = true
	return body, nil
}

// isKnownAsWritten reports whether a drain, a route or a receiver has exactly this address. White space
// at its end then belongs to it.
func isKnownAsWritten(s *routetable.Snapshot, address string) bool {
	hop, ok := pick.ParseDrained(address)
	if !ok {
		return false
	}
	for r := range s.Routes() {
		if r.Address == address || drainOfRoute(r) == hop {
			return true
		}
	}
	return pick.DrainsOf(s)[hop]
}

// readDrainedHop parses the hop that an operator names.
func readDrainedHop(address string) (pick.Drained, error) {
	const hint = "give a broker or a router as amqp://HOST:PORT, one target at it as amqp://HOST:PORT/NAME, or a name's receivers as route:NAME"
	shown := routetable.MaskUserinfo(address)
	if _, err := routetable.ParseHop(address); err != nil {
		return pick.Drained{}, admin.Refuse(admin.StatusBadRequest, "hop %.200q is not an address: %s", shown, hint)
	}
	hop, ok := pick.ParseDrained(address)
	if !ok {
		return hop, admin.Refuse(admin.StatusBadRequest, "hop %.200q is not dialled, so it cannot be drained: %s", shown, hint)
	}
	if firstCapture(hop.String()) >= 0 {
		return hop, admin.Refuse(admin.StatusBadRequest, "hop %.200q has a capture: %s", shown, hint)
	}
	return hop, nil
}

// checkDrainedWord refuses a bare word that is no route's host, since the operator has probably meant a
// name. A URL may be drained before it has a route. hop is zero if the word is no address.
func checkDrainedWord(s *routetable.Snapshot, word string, hop pick.Drained) error {
	if isNamed, _ := leadsTo(s, hop); isNamed || strings.Contains(word, ":") {
		return nil
	}
	advice := "give a broker as amqp://HOST:PORT, or a name's receivers as route:NAME"
	if hasReceivers(s, word) {
		advice = "to pause the receivers of that name, run routectl drain " + shellword.Quote("route:"+word)
	}
	return admin.Refuse(admin.StatusBadRequest, "no route leads to a host %.200q: %s", routetable.MaskUserinfo(word), advice)
}

// checkDrainedName refuses a name whose messages would go on although its receivers are drained.
func checkDrainedName(s *routetable.Snapshot, hop pick.Drained) error {
	name, isName := hop.Name()
	if !isName {
		return nil
	}
	if scheme, isReserved := address.ReservedScheme(name); isReserved {
		return admin.Refuse(admin.StatusBadRequest, "%.200q cannot be drained: the names of %s: also have subscribers of other protocols", name, scheme)
	}
	for _, m := range s.Explain(name, "", nil).Matches {
		r := m.Route
		mayTake := m.Used || r.Predicate() != nil
		if mayTake && !r.Optional && !r.Fallback && drainOfRoute(r) != hop {
			return admin.Refuse(admin.StatusBadRequest, "%.200q cannot be drained, since its route %.200s --> %.200s would go on: "+
				"drain a name that has only its own receivers, or a hop", name, r.Pattern, routetable.MaskUserinfo(r.Address))
		}
	}
	return nil
}

// drainOfRoute returns the drain that would cover a receiver's route. It is zero for any other route.
func drainOfRoute(r *routetable.Route) pick.Drained {
	if !strings.HasPrefix(r.Address, "link:") {
		return pick.Drained{}
	}
	return pick.ReceiversOf(r.Pattern, r.Optional)
}

func hasReceivers(s *routetable.Snapshot, name string) bool {
	routes, _ := s.RowsOf(literalPattern(name), math.MaxInt)
	return slices.ContainsFunc(routes, func(r *routetable.Route) bool { return drainOfRoute(r) != pick.Drained{} })
}

// firstCapture returns the index of the first $0 to $9 in an address, or -1.
func firstCapture(address string) int {
	for i := 0; i+1 < len(address); i++ {
		if address[i] == '$' && '0' <= address[i+1] && address[i+1] <= '9' {
			return i
		}
	}
	return -1
}

// leadsTo reports whether any route's address is the hop, or could expand to the hop when its captures are
// filled in. If none does, mayBe reports that some route takes its host from a capture.
func leadsTo(s *routetable.Snapshot, hop pick.Drained) (isNamed, mayBe bool) {
	for r := range s.Routes() {
		fixed := r.Address
		captures := false
		if i := firstCapture(fixed); i >= 0 {
			fixed = fixed[:i]
			captures = true
		}
		to, ok := pick.ParseDrained(fixed)
		mayExpandToHop := captures && hop.Endpoint == to.Endpoint && strings.HasPrefix(hop.Target, to.Target)
		if ok && (hop.Covers(to) || mayExpandToHop) {
			return true, false
		}
		mayBe = mayBe || r.DynamicHost
	}
	return false, mayBe
}
