package admin

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// In a cluster the operator's routes and the objects belong to a shared table, which the router's
// table mirrors. Core.commit sends their commands through the cluster's log. Commands about table
// files and learned routes stay local.

// Log orders the edits of a cluster.
type Log interface {
	// Propose makes the edits in order, and returns when each has its result.
	Propose([]*Proposal)
	// Sync returns when this router has applied every edit that was acknowledged anywhere before.
	Sync() error
	// Gather asks all members for their entities of a type; see Gather.
	Gather(kind string) map[string][]Entity
}

// Local is a Provider whose List combines the entities of all members of a cluster.
type Local interface {
	ListLocal() []Entity // the entities of this router alone
}

// Gather returns the result of each member's ListLocal for an entity type, by the member's name.
// The list is empty for a member that does not answer. Outside a cluster Gather returns nil.
func Gather(c *Core, kind string) map[string][]Entity {
	if c.log == nil {
		return nil
	}
	return c.log.Gather(kind)
}

// Proposal is an edit of the shared table.
type Proposal struct {
	Author     routetable.Author
	IfRevision *uint64

	// Plan returns the ops. If ReadsTable is set, it must be given the table to which the ops will
	// be applied.
	Plan       func(*routetable.Snapshot) ([]routetable.Op, error)
	ReadsTable bool

	Change routetable.Change
	Err    error
}

// Replicate makes the table of c a mirror of a shared table, which log edits. Call it before c is
// used. Like Mirror it is not a method, because the methods of Core are public API.
func Replicate(c *Core, shared *routetable.Table, log Log) {
	c.table.Follow(shared)
	c.shared = shared
	c.log = log
}

// Mirror applies ops of routetable.Change.Mirror, each as a change of its own.
func Mirror(c *Core, ops []routetable.Op, done func(i int, ch routetable.Change, err error)) {
	commands := make([]Command, len(ops))
	for i := range ops {
		commands[i] = mirror{&ops[i]}
	}
	c.commit(Caller{}, commands, done)
}

// Sync returns when the table has every edit that was acknowledged before, at any router of the
// cluster. Call it before deciding on an edit by what the table holds.
func (c *Core) Sync() error {
	if c.log == nil {
		return nil
	}
	return c.log.Sync()
}

// mirror carries a change of the shared table to the router's.
type mirror struct{ change *routetable.Op }

func (mirror) operation() string                                    { return "MIRROR" }
func (mirror) role() access.Role                                    { return access.RoleNone }
func (c mirror) op() (routetable.Op, error)                         { return *c.change, nil }
func (c mirror) plan(*routetable.Snapshot) ([]routetable.Op, error) { return one(c.op()) }

// scopeOf reports whether a command edits the shared table, and whether it edits this router's
// local routes.
func scopeOf(cmd Command) (shared, local bool) {
	origin := routetable.OriginSystem
	switch cmd := cmd.(type) {
	case Add, Insert, Replace, ReplaceAll, Split, Load, Rollback, undo, SetObject:
		return true, false
	case Renew:
		return len(cmd.Objects) > 0, len(cmd.Objects) == 0
	case Apply:
		for _, x := range cmd.Commands {
			s, l := scopeOf(x)
			shared = shared || s
			local = local || l
		}
		return shared || !local, local
	case Set:
		origin = cmd.Origin
	case Delete:
		origin = cmd.Origin
	case DeletePattern:
		origin = cmd.Origin
	case Clear:
		origin = cmd.Origin
	case Withdraw:
		origin = cmd.Origin
	}
	return routetable.Shared(origin), !routetable.Shared(origin)
}

// isShared reports whether a command goes through the cluster's log.
func (c *Core) isShared(cmd Command) bool {
	if c.log == nil {
		return false
	}
	shared, _ := scopeOf(cmd)
	return shared
}

// tableOf returns the table on which a command is decided.
func (c *Core) tableOf(cmd Command) *routetable.Table {
	if c.isShared(cmd) {
		return c.shared
	}
	return c.table
}

// nextRun returns how many of the commands can be committed together, and whether they are shared.
func (c *Core) nextRun(commands []Command) (n int, shared bool) {
	most := min(len(commands), maxBatch)
	if c.log == nil {
		return most, false
	}
	shared = c.isShared(commands[0])
	for n = 1; n < most && c.isShared(commands[n]) == shared; {
		n++
	}
	return n, shared
}

// commitShared is commit for commands of the shared table.
func (c *Core) commitShared(caller Caller, commands []Command, done func(i int, ch routetable.Change, err error)) {
	all := make([]Proposal, len(commands))
	var permitted []*Proposal
	for i, cmd := range commands {
		all[i] = c.proposalOf(caller, cmd)
		if all[i].Err == nil {
			permitted = append(permitted, &all[i])
		}
	}
	c.log.Propose(permitted)
	for i, p := range all {
		if renew, ok := commands[i].(Renew); ok && p.Err == nil {
			_, p.Err = c.Do(caller.WithoutRights(), Renew{Withdraw: renew.Withdraw, Rows: renew.Rows})
		}
		if p.Err == nil && !p.Change.Changed() {
			p.Change.Note = cmp.Or(p.Change.Note, nothingToDo) + c.localHint(commands[i])
		}
		done(i, p.Change, p.Err)
	}
}

func (c *Core) proposalOf(caller Caller, cmd Command) Proposal {
	p := Proposal{Author: c.authorOf(caller, cmd, c.options.Now()), Err: caller.may(cmd.role(), cmd.operation())}
	if _, local := scopeOf(cmd); local && p.Err == nil {
		p.Err = refuse(StatusBadRequest,
			"one change cannot edit both the cluster's routes and those of this router's files or connections: make it two")
	}
	switch x := cmd.(type) {
	case Apply:
		p.IfRevision = x.IfRevision
		cmd = Apply{Commands: x.Commands}
	case Renew:
		p.IfRevision = x.IfRevision
		cmd = Renew{Objects: x.Objects}
	case undo:
		p.ReadsTable = true
	case SetObject:
		p.ReadsTable = x.Check != nil
	}
	if p.Err == nil {
		p.Err = c.checkFileRoutes(cmd)
	}
	if p.Err == nil && isGuarded(cmd) {
		c.guardProposal(&p)
	}
	p.ReadsTable = p.ReadsTable || caller.Scope != nil || len(splits(cmd)) > 0 || len(c.namesOfWorkers(cmd)) > 0
	p.Plan = func(s *routetable.Snapshot) ([]routetable.Op, error) { return c.plan(caller, cmd, s) }
	return p
}

// localHint explains a delete that found nothing in the shared table, if this router has such a route.
func (c *Core) localHint(cmd Command) string {
	x, ok := cmd.(Delete)
	if !ok {
		return ""
	}
	// A pattern may have many receivers, and a hint is not worth reading all their routes.
	const most = 100
	rows, _ := c.table.Snapshot().RowsOf(x.Pattern, most)
	for _, r := range rows {
		if fileOf(r) != "" && addressKey(r.Address) == addressKey(x.Address) {
			return ": the route is from " + r.Origin + ", which is local to this router: edit that file"
		}
	}
	return ""
}
