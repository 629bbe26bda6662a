package forwarder

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A drained hop gets no new copies. It counts as down, so groups pick their other routes, and a
// copy that can go nowhere else is held in the hop's send queue until its timeout. Copies that were
// queued before the drain are still sent, unless the hop is stuck and another route can take them.
//
// A drain is stored as an object in the table. The node reacts to changes of these objects, not to
// the drain commands, so a restart and a rollback need no code of their own.

// isDrained reports whether a hop's address is drained.
func (hs *hopSet) isDrained(address string) bool {
	hs.node.mu.Lock()
	drains := hs.drains
	hs.node.mu.Unlock()
	h, ok := pick.ParseDrained(address)
	return ok && drains.Covers(h)
}

// drainedHop returns the hop and target of a peer's queue, in the form that drains use. It returns
// the zero value for a neighbour's queue.
func (q *sendQueue) drainedHop() pick.Drained {
	h, _ := pick.DrainedOf(&q.peer.endpoint)
	h.Target = q.target
	return h
}

// noteDrains reapplies the drains if a change of the table affects them.
func (hs *hopSet) noteDrains(c routetable.Change) {
	if slices.ContainsFunc(c.Objects, func(o routetable.ObjectChange) bool { return strings.HasPrefix(o.Name, pick.DrainPrefix) }) {
		hs.followDrains()
	}
}

// followDrains applies the table's drains to the send queues. A drain is in force when it returns.
// The caller may hold a connection's lock.
func (hs *hopSet) followDrains() {
	var undrained []*sendQueue
	hs.node.mu.Lock()
	hs.drains = pick.DrainsOf(hs.node.table.Snapshot())
	for q := range hs.queues {
		if hs.markDrained(q) {
			undrained = append(undrained, q)
		}
	}
	hs.node.mu.Unlock()
	hs.pruned.Add(1) // A plan may point to a retired queue, which was not marked.
	hs.node.clock.schedule(func() {
		for _, q := range undrained {
			q.sendHeld()
		}
	})
}

// markDrained updates q.drain, and reports whether a drain has ended. The caller holds Node.mu.
func (hs *hopSet) markDrained(q *sendQueue) (ended bool) {
	if len(hs.drains) == 0 || !hs.drains.Covers(q.drainedHop()) {
		return q.drain.Swap(0) != 0
	}
	if q.drain.Load() == 0 {
		q.drain.Store(hs.node.nextID.Add(1))
	}
	return false
}

func (q *sendQueue) isDrained() bool { return q.outboundLink != nil && q.drain.Load() != 0 }

// hold replaces add for a drained queue. It appends to back each copy that another route can take,
// and queues the rest.
func (q *sendQueue) hold(copies, back []*Copy) []*Copy {
	for _, cp := range copies {
		cp.queue = q
		cp.state = copyQueued
		if cp.hasAlternative() {
			cp.end(cause.Returned, nil)
			back = append(back, cp)
			continue
		}
		q.arriving++
		back = q.enqueue(cp, back)
	}
	return back
}

// holds reports whether a waiting copy arrived after the queue was drained. The caller holds the
// lock.
func (q *sendQueue) holds(cp *Copy) bool {
	by := cp.extras().heldBy
	return by != 0 && q.outboundLink != nil && by == q.drain.Load()
}

// sendHeld sends the copies that waited for the end of a drain. The caller holds no lock.
func (q *sendQueue) sendHeld() {
	q.mu.Lock()
	defer q.unlock()
	if q.busy.Load() > 0 && !q.retired {
		q.attach()
		q.peer.ensureConnected()
		q.sendWaiting()
	}
}

// countDrained returns how many of the queue's copies are held, and how many are still to be sent or
// settled. The caller holds no lock.
func (q *sendQueue) countDrained() (held, inFlight int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range q.waiting.count {
		if q.holds(q.waiting.at(i)) {
			held++
		}
	}
	return held, q.Busy() - held
}

// drainState describes a drain for operators.
type drainState struct {
	hop  pick.Drained
	held int // copies that wait for the end of the drain
	// inFlight counts the copies from before the drain that have no outcome yet, and the passed
	// links that have not moved yet.
	inFlight int
}

func (s drainState) state() string {
	if s.inFlight > 0 {
		return string(admin.HopDraining)
	}
	return string(admin.HopDrained)
}

// drainStates returns the drains, sorted by hop.
func (hs *hopSet) drainStates() (all []drainState) {
	hs.node.mu.Lock()
	drains := hs.drains
	queues := slices.Collect(maps.Keys(hs.queues))
	hs.node.mu.Unlock()
	queues = slices.DeleteFunc(queues, func(q *sendQueue) bool { return !q.isDrained() })
	for h := range drains {
		s := drainState{hop: h, inFlight: hs.node.passing.links.CountLinks(pick.Drains{h: true}.CoversTarget)}
		for _, q := range queues {
			if h.Covers(q.drainedHop()) {
				held, inFlight := q.countDrained()
				s.held += held
				s.inFlight += inFlight
			}
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b drainState) int { return cmp.Compare(a.hop.String(), b.hop.String()) })
	return all
}

// withDrains gives drained hops the state of their drain. A drain that matches no listed hop gets
// its own entry. Such a drain covers a single target, or a hop that has no connection.
func (hs *hopSet) withDrains(hops []HopState) []HopState {
	for _, d := range hs.drainStates() {
		listed := false
		for i := range hops {
			if h, _ := pick.ParseDrained(hops[i].Hop); h == d.hop {
				hops[i].State = d.state()
				listed = true
			}
		}
		if !listed {
			hops = append(hops, HopState{Hop: d.hop.String(), State: d.state(), Waiting: d.held + d.inFlight})
		}
	}
	return hops
}

// explainDrains lists the drained hops of an explanation.
func (hs *hopSet) explainDrains(x *routetable.Explanation) {
	hops := slices.Clone(x.Hops)
	for _, m := range x.Matches {
		hops = append(hops, m.Hop)
	}
	for _, hop := range hops {
		if hs.isDrained(hop) && !slices.Contains(x.Drained, hop) {
			x.Drained = append(x.Drained, hop)
		}
	}
}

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
func (e drainEntity) List() []Entity {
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
			var theirs Entity
			if i := slices.IndexFunc(members[name], func(x Entity) bool { return x["name"] == drain["name"] }); i >= 0 {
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

func (e drainEntity) ListLocal() (list []Entity) {
	for _, d := range e.node.hops.drainStates() {
		list = append(list, Entity{
			"name": d.hop.String(), "identity": pick.DrainPrefix + d.hop.String(),
			"state": d.state(), "inFlight": uint64(max(d.inFlight, 0)), "held": uint64(d.held),
		})
	}
	return list
}

func (e drainEntity) Operate(caller admin.Caller, operation string, arguments admin.Arguments) (map[string]any, error) {
	if err := caller.May(admin.RoleOperator, operation); err != nil {
		return nil, err
	}
	address, err := arguments.Text("hop")
	if err != nil {
		return nil, err
	}
	hop, err := readDrainedHop(address)
	if err != nil {
		return nil, err
	}
	command := admin.SetObject{Name: pick.DrainPrefix + hop.String(), Words: strings.ToLower(operation) + " " + quoteWord(hop.String())}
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

// previewDrains is the node's admin.DrainPreview.
func previewDrains(s *routetable.Snapshot) func(address string) bool {
	drains := pick.DrainsOf(s)
	return func(address string) bool {
		if len(drains) == 0 {
			return false
		}
		h, ok := pick.ParseDrained(address)
		return ok && drains.Covers(h)
	}
}

// readDrainedHop parses the hop that an operator names.
func readDrainedHop(address string) (pick.Drained, error) {
	const hint = "give a broker or a router as amqp://HOST:PORT, or one target at it as amqp://HOST:PORT/NAME"
	shown := routetable.MaskUserinfo(address)
	h, err := routetable.ParseHop(address)
	if err != nil {
		return pick.Drained{}, admin.Refuse(admin.StatusBadRequest, "hop %.200q is not an address: %s", shown, hint)
	}
	hop, ok := pick.DrainedOf(h)
	if !ok {
		return hop, admin.Refuse(admin.StatusBadRequest, "hop %.200q is not dialled, so it cannot be drained: %s", shown, hint)
	}
	if firstCapture(hop.String()) >= 0 {
		return hop, admin.Refuse(admin.StatusBadRequest, "hop %.200q has a capture: %s", shown, hint)
	}
	return hop, nil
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

// warnOfDrain returns warnings if starting or ending a drain will not do what the operator probably
// expects.
func (hs *hopSet) warnOfDrain(hop pick.Drained, drained bool) (warnings []string) {
	if drained {
		if !mayLeadTo(hs.node.table.Snapshot(), hop) {
			warnings = append(warnings, "no route leads to "+hop.String()+": compare it with the addresses in routectl list")
		}
		return warnings
	}
	for _, d := range hs.drainStates() {
		if d.hop != hop && (d.hop.Covers(hop) || hop.Covers(d.hop)) {
			warnings = append(warnings, d.hop.String()+" is still drained")
		}
	}
	return warnings
}

// mayLeadTo reports whether any route's address is the hop, or could expand to the hop when its
// captures are filled in.
func mayLeadTo(s *routetable.Snapshot, hop pick.Drained) bool {
	for r := range s.Routes() {
		fixed := r.Address
		captures := false
		if i := firstCapture(fixed); i >= 0 {
			fixed = fixed[:i]
			captures = true
		}
		to, ok := pick.ParseDrained(fixed)
		mayExpandToHop := captures && hop.Endpoint == to.Endpoint && strings.HasPrefix(hop.Target, to.Target)
		namesHop := ok && (hop.Covers(to) || mayExpandToHop)
		if r.DynamicHost || namesHop {
			return true
		}
	}
	return false
}
