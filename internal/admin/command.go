package admin

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// Command is a request to edit the table, named after the protocol operation that it came from. It
// states only the caller's intent. Plan turns it into ops for a given table.
type Command interface {
	// operation returns the command's name, for error messages.
	operation() string
	// role returns the role that a caller needs. Commands of protocol adapters need none, because
	// the adapter has checked its own grants.
	role() access.Role
	plan(s *routetable.Snapshot) ([]routetable.Op, error)
}

// Add appends a route.
type Add struct {
	Route   routetable.Route
	Columns routetable.ColumnSet // see routetable.Op
}

// Insert puts a route before or after another.
type Insert struct {
	Route         routetable.Route
	Columns       routetable.ColumnSet
	Before        bool
	Anchor        string // a pattern
	AnchorAddress string // may be empty; see routetable.Op
}

// Set changes the named columns of a configured route, or of a learned route of Origin.
type Set struct {
	Route   routetable.Route
	Columns routetable.ColumnSet
	Origin  string
}

// Replace replaces the first route of a pattern in place. If the pattern has none, it adds the
// route.
type Replace struct {
	Route   routetable.Route
	Columns routetable.ColumnSet
}

// ReplaceAll replaces all routes of a pattern.
type ReplaceAll struct {
	Pattern   string
	Addresses []string

	// Route and Columns give the columns of every new route.
	Route   routetable.Route
	Columns routetable.ColumnSet
}

// Delete deletes one configured route, or one learned route of Origin.
type Delete struct {
	Pattern, Address, Origin string
	// distinguishes a standby route from another with the same address
	Mode routetable.Mode
}

// DeletePattern deletes the routes of a pattern.
type DeletePattern struct {
	Pattern, Origin string
}

// Clear deletes all configured routes, or the routes of Origin.
type Clear struct {
	Origin string
}

// Load replaces the configured routes with the routes of a table file, or merges the two.
type Load struct {
	File   *routetable.File
	Mode   routetable.LoadMode
	Source string // the name of the file, for the history; may be empty
	Force  bool   // apply the edit even if it undoes a move

	// Verbatim loads lines marked as learned like any other line. It is for editing a file without a router.
	Verbatim bool
}

// Apply applies several commands as one change. If IfRevision is not nil, the table must be at that
// revision.
type Apply struct {
	Commands   []Command
	IfRevision *uint64
	// Words is the history's text for the larger command that this change is part of. The audit log
	// has the edits themselves.
	Words string
}

// Rollback restores the configured routes and the match mode of revision To, as a new change.
// IfRevision, if not nil, is the revision that the caller saw.
type Rollback struct {
	To         uint64
	IfRevision *uint64
	Force      bool // apply the edit even if it undoes a move
}

// LoadFiles brings the routes of the router's own table files up to date. No client can send it.
type LoadFiles struct {
	Ops   []routetable.Op   // loads and withdrawals of file: origins, and the match mode
	Marks map[string]string // the checksum of each file, stored with its routes
	Text  string            // the history entry
}

// AddSystem adds a route that the router itself needs. No client can send it.
type AddSystem struct {
	Route routetable.Route
}

// Subscribe adds a learned route from Pattern to Address, for an attached receiver, a peer or a
// component. The route lasts until its Origin is withdrawn.
type Subscribe struct {
	Origin   string
	Pattern  string // may have wildcards; quote a literal name with routetable.QuotePattern
	Address  string
	Pick     routetable.Pick
	Order    int
	Optional bool // the route is a tap: it gets copies, and does not affect the outcome
	Fallback bool
	Selector string
	Note     string
}

// Resubscribe gives a route that Subscribe has added other columns, in one edit.
type Resubscribe Subscribe

// Unsubscribe deletes a route that Subscribe has added.
type Unsubscribe struct {
	Origin, Pattern, Address string
}

// Withdraw deletes the routes of an origin, or of all origins below a prefix that ends in a slash.
type Withdraw struct {
	Origin string
}

func (Add) operation() string           { return "ADD" }
func (Insert) operation() string        { return "INSERT" }
func (Set) operation() string           { return "SET" }
func (Replace) operation() string       { return "REPLACE" }
func (ReplaceAll) operation() string    { return "REPLACE-ALL" }
func (Delete) operation() string        { return "DELETE-ROUTE" }
func (DeletePattern) operation() string { return "DELETE-PATTERN" }
func (Clear) operation() string         { return "CLEAR" }
func (Load) operation() string          { return "LOAD" }
func (Apply) operation() string         { return "APPLY" }
func (Rollback) operation() string      { return "ROLLBACK" }
func (LoadFiles) operation() string     { return "LOAD-FILES" }
func (AddSystem) operation() string     { return "ADD-SYSTEM" }
func (Subscribe) operation() string     { return "SUBSCRIBE" }
func (Resubscribe) operation() string   { return "SUBSCRIBE" }
func (Unsubscribe) operation() string   { return "UNSUBSCRIBE" }
func (Withdraw) operation() string      { return "WITHDRAW" }

func (Add) role() access.Role           { return access.RoleOperator }
func (Insert) role() access.Role        { return access.RoleOperator }
func (Set) role() access.Role           { return access.RoleOperator }
func (Replace) role() access.Role       { return access.RoleOperator }
func (ReplaceAll) role() access.Role    { return access.RoleOperator }
func (Delete) role() access.Role        { return access.RoleOperator }
func (DeletePattern) role() access.Role { return access.RoleOperator }
func (Clear) role() access.Role         { return access.RoleOperator }
func (Load) role() access.Role          { return access.RoleOperator }
func (Rollback) role() access.Role      { return access.RoleOperator }
func (LoadFiles) role() access.Role     { return access.RoleNone }
func (AddSystem) role() access.Role     { return access.RoleNone }
func (Subscribe) role() access.Role     { return access.RoleNone }
func (Resubscribe) role() access.Role   { return access.RoleNone }
func (Unsubscribe) role() access.Role   { return access.RoleNone }

func (c Apply) role() access.Role {
	role := access.RoleOperator
	for _, x := range c.Commands {
		role = max(role, x.role())
	}
	return role
}

// role requires an operator for a configured origin. A learned origin is withdrawn by its adapter,
// which needs no role.
func (c Withdraw) role() access.Role {
	if routetable.Learned(strings.TrimSuffix(c.Origin, "/")) {
		return access.RoleNone
	}
	return access.RoleOperator
}

// Plan returns the ops that carry out a command on the table s. It is pure.
func Plan(cmd Command, s *routetable.Snapshot) ([]routetable.Op, error) {
	return cmd.plan(s)
}

func (c Add) plan(*routetable.Snapshot) ([]routetable.Op, error) {
	if err := checkLogins(c.Route.Pattern, c.Route.Address); err != nil {
		return nil, err
	}
	return []routetable.Op{{Verb: routetable.VerbAdd, Route: c.Route, Columns: c.Columns}}, nil
}

func (c Insert) plan(*routetable.Snapshot) ([]routetable.Op, error) {
	if err := checkLogins(c.Route.Pattern, c.Route.Address); err != nil {
		return nil, err
	}
	return []routetable.Op{{
		Verb: routetable.VerbInsert, Route: c.Route, Columns: c.Columns,
		Before: c.Before, Anchor: c.Anchor, AnchorAddress: c.AnchorAddress,
	}}, nil
}

func (c Set) plan(*routetable.Snapshot) ([]routetable.Op, error) {
	return []routetable.Op{{Verb: routetable.VerbSet, Route: c.Route, Columns: c.Columns, Origin: c.Origin}}, nil
}

func (c Replace) plan(*routetable.Snapshot) ([]routetable.Op, error) {
	if err := checkLogins(c.Route.Pattern, c.Route.Address); err != nil {
		return nil, err
	}
	return []routetable.Op{{Verb: routetable.VerbReplace, Route: c.Route, Columns: c.Columns}}, nil
}

func (c ReplaceAll) plan(*routetable.Snapshot) ([]routetable.Op, error) {
	if err := checkLogins(c.Pattern, c.Addresses...); err != nil {
		return nil, err
	}
	op := routetable.Op{Verb: routetable.VerbReplaceAll, Route: routetable.NewRoute("", ""), Addresses: c.Addresses}
	if c.Columns != 0 {
		op.Route = c.Route
		op.Columns = c.Columns
	}
	op.Route.Pattern = c.Pattern
	return []routetable.Op{op}, nil
}

func (c Delete) plan(*routetable.Snapshot) ([]routetable.Op, error) {
	op := routetable.Op{Verb: routetable.VerbDelete, Route: routetable.NewRoute(c.Pattern, c.Address), Origin: c.Origin}
	op.Route.Mode = c.Mode
	return []routetable.Op{op}, nil
}

func (c DeletePattern) plan(*routetable.Snapshot) ([]routetable.Op, error) {
	return []routetable.Op{{Verb: routetable.VerbDeletePattern, Route: routetable.NewRoute(c.Pattern, ""), Origin: c.Origin}}, nil
}

func (c Clear) plan(*routetable.Snapshot) ([]routetable.Op, error) {
	return []routetable.Op{{Verb: routetable.VerbClear, Origin: c.Origin, Packed: routetable.Configured(c.Origin)}}, nil
}

func (c Load) plan(s *routetable.Snapshot) ([]routetable.Op, error) {
	if r := c.File.FirstWithBadLogin(); r != nil {
		return nil, checkLogins(r.Pattern, r.Address)
	}
	f := c.File
	restored := []routetable.Op(nil)
	if !c.Verbatim {
		f, restored = s.ConfiguredPart(f, routetable.OriginOperator), s.RestoreOps(f)
	}
	op := f.Op(c.Mode)
	op.Packed = true // A small file may replace a large table.
	return append([]routetable.Op{op}, restored...), nil
}

func (c Apply) plan(s *routetable.Snapshot) ([]routetable.Op, error) {
	// The table checks the revision again, but in a batch it would prefix the error with an op's
	// number.
	if want := c.IfRevision; want != nil {
		if err := AtRevision(s, *want); err != nil {
			return nil, err
		}
	}
	ops, err := c.ops(s)
	if c.IfRevision == nil || len(ops) == 0 {
		return ops, err
	}
	ops = slices.Clone(ops)
	ops[0].IfRevision = c.IfRevision
	return ops, nil
}

func (c Apply) ops(s *routetable.Snapshot) (ops []routetable.Op, err error) {
	if len(splits(c)) > 0 {
		return planInTurn(c.Commands, s)
	}
	for i, x := range c.Commands {
		more, err := x.plan(s)
		if err != nil && len(c.Commands) == 1 {
			return nil, err
		} else if err != nil {
			return nil, refuseOp(StatusBadRequest, i, "%v", err)
		}
		ops = append(ops, more...)
	}
	return ops, nil
}

func (c Rollback) plan(*routetable.Snapshot) ([]routetable.Op, error) {
	return []routetable.Op{{Verb: routetable.VerbRollback, To: c.To, IfRevision: c.IfRevision, Packed: true}}, nil
}

func (c LoadFiles) plan(*routetable.Snapshot) ([]routetable.Op, error) {
	ops := slices.Clone(c.Ops)
	for i := range ops {
		ops[i].Packed = true
	}
	return ops, nil
}

func (c AddSystem) plan(*routetable.Snapshot) ([]routetable.Op, error) {
	c.Route.Origin = routetable.OriginSystem
	return []routetable.Op{{Verb: routetable.VerbAdd, Route: c.Route, Columns: routetable.ColOptional}}, nil
}

func (c Subscribe) plan(*routetable.Snapshot) ([]routetable.Op, error) { return one(c.op()) }

func (c Subscribe) op() (routetable.Op, error) {
	if !routetable.Learned(c.Origin) {
		return routetable.Op{}, refuse(StatusBadRequest, "SUBSCRIBE: %q is not an origin of learned routes", c.Origin)
	}
	r := routetable.NewRoute(c.Pattern, c.Address)
	r.Origin = c.Origin
	r.Pick = c.Pick
	r.Order = c.Order
	r.Optional = c.Optional
	r.Fallback = c.Fallback
	r.Selector = c.Selector
	r.Note = c.Note
	return routetable.Op{Verb: routetable.VerbAdd, Route: r, Columns: routetable.ColPick}, nil
}

func (c Resubscribe) plan(s *routetable.Snapshot) ([]routetable.Op, error) {
	removal, err := Unsubscribe{Origin: c.Origin, Pattern: c.Pattern, Address: c.Address}.plan(s)
	if err != nil {
		return nil, err
	}
	addition, err := Subscribe(c).op()
	return append(removal, addition), err
}

func (c Unsubscribe) plan(*routetable.Snapshot) ([]routetable.Op, error) {
	if !routetable.Learned(c.Origin) {
		return nil, refuse(StatusBadRequest, "UNSUBSCRIBE: %q is not an origin of learned routes", c.Origin)
	}
	return []routetable.Op{{Verb: routetable.VerbDelete, Route: routetable.NewRoute(c.Pattern, c.Address), Origin: c.Origin}}, nil
}

func (c Withdraw) plan(*routetable.Snapshot) ([]routetable.Op, error) { return one(c.op()) }

func (c Withdraw) op() (routetable.Op, error) {
	if strings.TrimSuffix(c.Origin, "/") == "" {
		return routetable.Op{}, refuse(StatusBadRequest, "WITHDRAW: origin: missing")
	}
	return routetable.Op{Verb: routetable.VerbWithdraw, Origin: c.Origin}, nil
}

func one(op routetable.Op, err error) ([]routetable.Op, error) {
	if err != nil {
		return nil, err
	}
	return []routetable.Op{op}, nil
}
