package routetable

import (
	"fmt"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// add appends a route. If place is not nil, it gives the route its position instead.
func (e *edit) add(op *Op, place func(*Route)) error {
	w := &struct {
		Route
		compiled compiled
	}{}
	r := &w.Route
	named := r.fill(op)
	if err := checkOrigin(r.Origin); err != nil {
		return err
	}
	p, err := pattern.Compile(r.Pattern)
	if err != nil {
		return err
	}
	if err := e.compileInto(&w.compiled, r, p); err != nil {
		return err
	}
	if old := e.find(r.Pattern, r.compiled.key, r.Origin); old != nil {
		if c := differingColumn(old, r, named); c != "" {
			return &ConflictError{
				What:     fmt.Sprintf("%s --> %s already exists with another %s", arrowField(old.Pattern), arrowField(MaskUserinfo(old.Address)), c),
				Hint:     "use set to change its columns",
				Revision: e.base.revision,
			}
		}
		e.note("already there")
		return nil
	}
	if err := e.joinGroup(r, named); err != nil {
		return err
	}
	if place != nil {
		place(r)
	} else {
		r.pos = e.lastPos()
	}
	e.put(r)
	return nil
}

// joinGroup gives r the balance of the "pick any" group that it joins. It returns an error if the
// op names a different balance.
func (e *edit) joinGroup(r *Route, named ColumnSet) error {
	if r.Pick != PickAny {
		return nil
	}
	first := e.groupFirst(r)
	if first == nil {
		return nil
	}
	if (named&ColBalance != 0 && r.Balance != first.Balance) || (named&ColHashKey != 0 && hashKey(r) != hashKey(first)) {
		hint := "set it on the group's first route"
		if isLive(first.Origin) { // The balance of a live connection's route cannot be set.
			hint = "a competing consumer is the group's first route: detach it, or attach it to another name and route to that"
		}
		return &RefusedError{
			What:  fmt.Sprintf("the group of %s has balance %s", arrowField(r.Pattern), balanceText(first)),
			Where: "balance", Hint: hint,
		}
	}
	r.Balance = first.Balance
	r.HashKey = first.HashKey
	return nil
}

func balanceText(r *Route) string {
	if k := hashKey(r); k != "" {
		return r.Balance.String() + " by " + k
	}
	return r.Balance.String()
}

func (e *edit) insert(op *Op) error {
	want := ""
	if op.AnchorAddress != "" {
		want = key(op.AnchorAddress)
	}
	// A configured route is preferred as the anchor.
	anchor := e.edge(op.Anchor, want, true, !op.Before)
	if anchor == nil && want != "" {
		anchor = e.edge(op.Anchor, keyFor(ModeLinkStandby, want), true, !op.Before)
	}
	if anchor == nil {
		anchor = e.edge(op.Anchor, want, false, !op.Before)
	}
	if anchor == nil {
		return fmt.Errorf("insert beside %s: %w", arrowField(op.Anchor), ErrNotFound)
	}
	with := *op
	if namedColumns(op)&ColOrder == 0 {
		with.Route.Order = anchor.Order
	}
	return e.add(&with, func(r *Route) { r.pos = e.posBeside(anchor, op.Before) })
}
