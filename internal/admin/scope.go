package admin

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// plan returns the ops by which a caller's command changes the table s. Edits, proposals to a cluster
// and dry runs all get their ops here, so that none of them can leave the caller's scope, undo
// a move, or give the workers' jobs to a copying route.
func (c *Core) plan(caller Caller, cmd Command, s *routetable.Snapshot) ([]routetable.Op, error) {
	ops, err := unmask(cmd, caller.Scope, s).plan(s)
	if err != nil || len(ops) == 0 {
		return nil, err
	}
	ops, err = caller.Scope.Confine(c.tableOf(cmd), s, ops)
	if err == nil && isGuarded(cmd) {
		err = c.checkMoves(cmd, s, ops)
	}
	if err == nil {
		err = c.checkWorkers(cmd, s, ops)
	}
	if err != nil {
		return nil, err
	}
	return ops, nil
}

// unmask puts the real logins into a command's addresses, where they are hidden from the scope.
// scope may be nil. The command's result then cannot depend on a guess at such a login.
func unmask(cmd Command, scope *routetable.Scope, s *routetable.Snapshot) Command {
	if scope == nil {
		return cmd
	}
	mend := func(pattern string, address *string) { *address = scope.UnmaskAddress(pattern, *address, s) }
	switch c := cmd.(type) {
	case Add:
		mend(c.Route.Pattern, &c.Route.Address)
		return c
	case Insert:
		mend(c.Route.Pattern, &c.Route.Address)
		mend(c.Anchor, &c.AnchorAddress)
		return c
	case Set:
		mend(c.Route.Pattern, &c.Route.Address)
		return c
	case Replace:
		mend(c.Route.Pattern, &c.Route.Address)
		return c
	case Delete:
		mend(c.Pattern, &c.Address)
		return c
	case ReplaceAll:
		c.Addresses = slices.Clone(c.Addresses)
		for i := range c.Addresses {
			mend(c.Pattern, &c.Addresses[i])
		}
		return c
	case Split:
		c.Shares = slices.Clone(c.Shares)
		for i := range c.Shares {
			mend(c.Pattern, &c.Shares[i].Address)
		}
		return c
	case Load:
		// A load may not restore a component's learned routes.
		c.File = s.ConfiguredPart(scope.Unmask(c.File, s), routetable.OriginOperator)
		return c
	case Apply:
		c.Commands = slices.Clone(c.Commands)
		for i, x := range c.Commands {
			c.Commands[i] = unmask(x, scope, s)
		}
		return c
	}
	return cmd
}

// mayAffectAll refuses a scoped caller. It guards everything other than routes, since that affects
// all users.
func (c Caller) mayAffectAll(what string) error {
	if c.Scope != nil {
		return refuse(StatusForbidden, "%s affects all users, so it needs an operator without an edit list", what)
	}
	return nil
}

// masksLogins reports whether the caller sees *** for the logins in addresses. With the password of another
// team's route, a scoped operator could go around its edit-to list. It sees no reply address either.
func (c Caller) masksLogins() bool { return c.Role < access.RoleOperator || c.Scope != nil }

// WithoutRights returns the caller for what the router does on a client's behalf, such as the route of
// a receiver. That needs no role, lies outside any scope, and is not an edit for the audit log.
func (c Caller) WithoutRights() Caller {
	return Caller{User: c.User, HasToken: c.HasToken, Remote: c.Remote, Via: c.Via}
}

// narrowDiff removes from the diff against a file everything that a scoped load would not change.
func narrowDiff(d *routetable.PackedDiff, scope *routetable.Scope) {
	if scope == nil {
		return
	}
	d.MatchDiffer = false
	d.DeleteFunc(func(x routetable.Difference) bool { return x.After == nil && !scope.Covers(x.Before.Pattern) })
}
