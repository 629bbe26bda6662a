package admin

import (
	"errors"
	"slices"
	"strconv"
	"sync"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/routetable"
)

// Split makes the addresses the only required routes of a pattern, and shares its messages among
// them by weight. Optional and fallback routes that it does not name stay as they are. A hash group
// of message routes stays one.
type Split struct {
	Pattern string
	Shares  []Share
}

// Share is an address of a Split. With weight 0 it gets no route.
type Share struct {
	Address string
	Weight  int
}

func (Split) operation() string { return "SPLIT" }
func (Split) role() access.Role { return access.RoleOperator }

func (a args) split() (Command, error) {
	pattern, err := a.required("pattern")
	if err != nil {
		return nil, err
	}
	addresses, err := a.Texts("addresses")
	if err != nil {
		return nil, err
	}
	weights, err := a.Texts("weights")
	if err != nil {
		return nil, err
	}
	if len(addresses) == 0 || len(weights) != len(addresses) || len(addresses) > maxShares {
		return nil, refuse(StatusBadRequest, "addresses, weights: give 1 to %d addresses, and one weight for each", maxShares)
	}
	for _, name := range sortedNames(a) {
		if column, ok := ColumnName(name); ok && column != "pattern" {
			return nil, refuse(StatusBadRequest, "%s: a split takes no columns: use set for them", name)
		}
	}
	c := Split{Pattern: pattern}
	for i, address := range addresses {
		var op routetable.Op
		if err := setColumn(&op, "weight", weights[i]); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(c.Shares, hasAddress(address)) {
			return nil, refuse(StatusBadRequest, "%.200q is given twice: give each address one share", routetable.MaskUserinfo(address))
		}
		c.Shares = append(c.Shares, Share{address, op.Route.Weight})
	}
	if len(c.used()) == 0 {
		return nil, refuse(StatusBadRequest, "every share is 0: give one address a share, or use delete-pattern")
	}
	return c, nil
}

// These bound the addresses of a split, and the routes that its pattern may have, receivers included.
const (
	maxShares        = 100
	maxPatternRoutes = 100_000
)

// used returns the shares that get messages.
func (c Split) used() []Share {
	return slices.DeleteFunc(slices.Clone(c.Shares), func(x Share) bool { return x.Weight == 0 })
}

// words returns the command as an operator would type it.
func (c Split) words() string {
	text := "split " + shellword.QuoteDouble(c.Pattern)
	for _, x := range c.Shares {
		text += " " + shellword.QuoteDouble(routetable.MaskUserinfo(x.Address)+"="+strconv.Itoa(x.Weight))
	}
	return text
}

func (c Split) plan(s *routetable.Snapshot) ([]routetable.Op, error) {
	return planInTurn([]Command{c}, s)
}

// splits returns the splits among a command's edits.
func splits(cmd Command) (list []Split) {
	switch cmd := cmd.(type) {
	case Split:
		return []Split{cmd}
	case Apply:
		for _, x := range cmd.Commands {
			list = append(list, splits(x)...)
		}
	}
	return list
}

// planInTurn plans commands of which some are splits. A split reads the table, so it must see what the
// commands before it do to its pattern. It also becomes several ops, so the plan is rehearsed here,
// where an error can still be given the number of its command.
func planInTurn(commands []Command, s *routetable.Snapshot) ([]routetable.Op, error) {
	var ops []routetable.Op
	var commandOf []int // the index of each op's command
	numbered := func(i int, err error) error {
		if of, ok := errors.AsType[*routetable.OpError](err); ok {
			i = commandOf[of.Op]
			err = of.Err
		}
		if len(commands) == 1 || i < 0 {
			return err
		}
		status, text := statusOf(err)
		return refuseOp(status, i, "%s", text)
	}
	rowsOf := s.RowsOf
	draft := sync.OnceValue(s.Draft)
	drafted := 0 // the number of ops that the draft has
	for i, cmd := range commands {
		var more []routetable.Op
		var err error
		if split, ok := cmd.(Split); ok {
			for ; drafted < len(ops); drafted++ {
				if err := draft().Apply(ops[drafted]); err != nil {
					return nil, numbered(commandOf[drafted], err)
				}
				rowsOf = draft().RowsOf
			}
			more, err = split.ops(rowsOf)
		} else {
			more, err = cmd.plan(s)
		}
		if err != nil {
			return nil, numbered(i, err)
		}
		ops = append(ops, more...)
		commandOf = append(commandOf, slices.Repeat([]int{i}, len(more))...)
	}
	if _, err := s.After(ops...); err != nil {
		return nil, numbered(-1, err)
	}
	return ops, nil
}

// splitColumns are the columns that a split sets in the routes that it names.
const splitColumns = routetable.ColPick | routetable.ColBalance | routetable.ColWeight | routetable.ColHashKey |
	routetable.ColOrder | routetable.ColOptional | routetable.ColFallback

// splitPlan sorts the routes of a pattern by what a split does to them.
type splitPlan struct {
	Split
	first         *routetable.Route // the first required route; nil if there is none
	hashed        *routetable.Route // the first route of the hash group that the split keeps, or nil
	order         int               // the order column of the group
	kept, dropped []*routetable.Route
	fresh         []Share // the shares that have no route yet
	ops           []routetable.Op
}

// ops first resets the split's columns in the named routes and deletes the other routes, and then
// forms the group. So the group's old balance never conflicts with the new one.
func (c Split) ops(rowsOf func(pattern string, most int) ([]*routetable.Route, bool)) ([]routetable.Op, error) {
	routes, ok := rowsOf(c.Pattern, maxPatternRoutes)
	if !ok {
		return nil, refuse(StatusTooLarge, "the pattern has more than %d routes: use a load", maxPatternRoutes)
	}
	p := &splitPlan{Split: c, fresh: c.used()}
	for _, r := range routes {
		if routetable.Configured(r.Origin) && r.Mode != routetable.ModeLinkStandby {
			p.classify(r)
		}
	}
	isShared := func(r *routetable.Route) bool {
		return routetable.Configured(r.Origin) && isRequired(r) && r.Pick == routetable.PickAny
	}
	if i := slices.IndexFunc(routes, isShared); i >= 0 && hashesMessages(routes[i]) {
		p.hashed = routes[i]
	}
	if len(c.Shares) == 1 && c.Shares[0].Weight != 100 && len(p.dropped) > 0 {
		return nil, refuse(StatusBadRequest,
			"one address would get every message, whatever its share: name each address with its share, or give this one 100")
	}
	if err := p.addFresh(); err != nil {
		return nil, err
	}
	for _, r := range p.dropped {
		op := routetable.Op{Verb: routetable.VerbDelete, Route: routetable.NewRoute(c.Pattern, r.Address)}
		op.Route.Mode = r.Mode
		p.ops = append(p.ops, op)
	}
	for _, r := range p.kept {
		if !p.isPlain(r) {
			p.set(r.Address, routetable.WithOrder(p.order), func(op *routetable.Op) { op.Columns = splitColumns })
		}
	}
	p.formGroup()
	return p.ops, nil
}

func isRequired(r *routetable.Route) bool { return !r.Optional && !r.Fallback }

// hashesMessages reports whether a route has the kind of hash in which weights count.
func hashesMessages(r *routetable.Route) bool {
	return r.Balance == routetable.Hash && r.Mode == routetable.ModeMessage
}

// hasAddress returns a test for the share of an address.
func hasAddress(address string) func(Share) bool {
	key := addressKey(address)
	return func(x Share) bool { return addressKey(x.Address) == key }
}

func (p *splitPlan) classify(r *routetable.Route) {
	if isRequired(r) && p.first == nil {
		p.first = r
		p.order = r.Order
	}
	if i := slices.IndexFunc(p.fresh, hasAddress(r.Address)); i >= 0 {
		p.kept = append(p.kept, r)
		p.fresh = slices.Delete(p.fresh, i, i+1)
	} else if isRequired(r) {
		p.dropped = append(p.dropped, r)
	}
}

// isPlain reports whether a route has the defaults of splitColumns, and the order of the group.
func (p *splitPlan) isPlain(r *routetable.Route) bool {
	ungrouped := r.Pick == routetable.PickAll && r.Balance == routetable.LeastBusy && r.Weight == 0 && r.HashKey == ""
	return ungrouped && isRequired(r) && r.Order == p.order
}

// addFresh adds the new routes after the required ones that stay, so that the pattern keeps its place.
func (p *splitPlan) addFresh() error {
	op := routetable.Op{Verb: routetable.VerbAdd, Route: routetable.NewRoute(p.Pattern, ""), Columns: routetable.ColOrder}
	if p.first != nil {
		op.Verb = routetable.VerbInsert
		op.Anchor = p.Pattern
		op.AnchorAddress = p.first.Address
		op.Route.Order = p.order
		inherit(&op.Route, p.first, p.kept)
	}
	for _, r := range p.kept {
		if isRequired(r) {
			op.AnchorAddress = r.Address
		}
	}
	for _, x := range p.fresh {
		if err := checkLogins(p.Pattern, x.Address); err != nil {
			return err
		}
		op.Route.Address = x.Address
		p.ops = append(p.ops, op)
		op.AnchorAddress = x.Address
	}
	return nil
}

// formGroup sets the weights of the routes. A single route needs no group, except to keep its hash
// for the next split. It then gets no weight, so that a route which is added later gets an equal share.
func (p *splitPlan) formGroup() {
	var members []Share
	for _, r := range p.kept {
		members = append(members, p.Shares[slices.IndexFunc(p.Shares, hasAddress(r.Address))])
	}
	members = append(members, p.fresh...)
	balance := []routetable.Column{routetable.WithBalance(routetable.Weighted)}
	if p.hashed != nil {
		balance = []routetable.Column{routetable.WithBalance(routetable.Hash), routetable.WithHashKey(p.hashed.HashKey)}
	} else if len(members) == 1 {
		return
	}
	for i, x := range members {
		if len(members) == 1 {
			x.Weight = 0
		}
		p.set(x.Address, routetable.WithPick(routetable.PickAny), routetable.WithWeight(x.Weight))
		if i == 0 { // The others take the balance of the group that they join.
			p.set(x.Address, balance...)
		}
	}
}

func (p *splitPlan) set(address string, columns ...routetable.Column) {
	op := routetable.Op{Verb: routetable.VerbSet, Route: routetable.NewRoute(p.Pattern, address)}
	for _, column := range columns {
		column(&op)
	}
	p.ops = append(p.ops, op)
}

// inherit copies to a new route the delivery columns of the first kept required route, with which
// it will share messages. If no such route is kept, it copies only the mode of first, so that links
// are still passed.
func inherit(r, first *routetable.Route, kept []*routetable.Route) {
	r.Mode = first.Mode
	if i := slices.IndexFunc(kept, isRequired); i >= 0 {
		o := kept[i]
		r.Mode = o.Mode
		r.When = o.When
		r.Selector = o.Selector
		r.Timeout = o.Timeout
		r.Retry = o.Retry
		r.DeadLetter = o.DeadLetter
		r.Encode = o.Encode
		r.Capabilities = o.Capabilities
		r.Durability = o.Durability
	}
}
