package routetable

import (
	"errors"
	"slices"
)

// Confine returns the ops that make an edit within the scope, for the table t at the snapshot s. A
// clear and a load are narrowed to the routes of the scope, and keep the match mode. Confine then
// makes the edit on a copy, and returns a *ScopeError if anything outside the scope differs
// afterwards. It also returns the errors of the edit itself.
//
// The result is valid only for s, so call Confine from the Plan function of a [Request]. Like
// [Table.Rehearse], Confine takes time in proportion to the size of the table.
func (sc *Scope) Confine(t *Table, s *Snapshot, ops []Op) ([]Op, error) {
	if sc == nil {
		return ops, nil
	}
	var past history
	if slices.ContainsFunc(ops, func(op Op) bool { return op.Verb == VerbRollback }) {
		// The history ends at this snapshot. IfRevision below pins the ops to it.
		s, past = t.published()
		ops = slices.Clone(ops)
		if ops[0].IfRevision == nil {
			ops[0].IfRevision = new(s.revision)
		}
	}
	e := s.newRehearsal(past)
	var confined []Op
	for i := range ops {
		narrowed, err := sc.rehearseOp(e, &ops[i])
		if err != nil && len(ops) > 1 {
			return nil, &OpError{i, ops[i].Verb, err}
		} else if err != nil {
			return nil, err
		}
		confined = append(confined, narrowed...)
	}
	_, change, err := e.run(nil)
	if err == nil {
		err = sc.checkChange(change)
	}
	if err != nil {
		return nil, err
	}
	return confined, nil
}

// checkChange is the check that every confined edit passes, whatever its verbs.
func (sc *Scope) checkChange(c Change) error {
	l := c.Lists()
	for _, list := range [...]RouteList{l.Removed, l.Before} {
		for r := range list.All() {
			if err := sc.checkPattern(r); err != nil {
				return err
			}
		}
	}
	for r := range l.Updated.All() {
		if Learned(r.Origin) { // Only its order and weight can change.
			continue
		}
		if err := sc.checkRoute(r); err != nil {
			return err
		}
	}
	for r := range l.Added.All() {
		if err := sc.checkRoute(r); err != nil {
			return err
		}
	}
	switch {
	case c.MatchSet:
		return &ScopeError{"a change of the match mode needs an operator without an edit list"}
	case len(c.Objects) > 0:
		return &ScopeError{"a change of " + arrowField(shown(c.Objects[0].Name)) + " needs an operator without an edit list"}
	}
	return nil
}

// rehearseOp narrows an op, and applies the result to e.
func (sc *Scope) rehearseOp(e *edit, op *Op) (ops []Op, err error) {
	switch op.Verb {
	case VerbClear:
		ops = sc.deletions(e.snapshot, func(rec record) bool { return isCleared(rec.origin(), op.Origin) })
	case VerbLoad:
		if ops, err = sc.narrowLoad(e, op); err != nil {
			return nil, err
		}
	default:
		err := e.do(op)
		if _, isMalformed := errors.AsType[*RefusedError](err); !isMalformed {
			if refusal := sc.checkOp(op); refusal != nil {
				return nil, refusal
			}
		}
		return []Op{*op}, err
	}
	if len(ops) == 0 { // An op that changes nothing, to carry the revision.
		ops = []Op{{Verb: VerbLoad, Mode: LoadMerge}}
	}
	ops[0].IfRevision = op.IfRevision
	ops[0].Packed = op.Packed
	for i := range ops {
		if err := e.do(&ops[i]); err != nil {
			return nil, err
		}
	}
	return ops, nil
}

// checkOp refuses an op that names a route outside the scope, even if it would change nothing. The
// refusal of a batch thus names the first such op.
func (sc *Scope) checkOp(op *Op) error {
	switch op.Verb {
	case VerbAdd, VerbInsert, VerbReplace:
		return sc.checkRoute(&op.Route)
	case VerbSet, VerbReplaceAll, VerbDelete, VerbDeletePattern:
		return sc.checkPattern(&op.Route)
	}
	return nil
}

// isCleared reports whether a clear op whose Origin is cleared removes a route with the given
// origin.
func isCleared(origin, cleared string) bool {
	if cleared == "" {
		return Configured(origin)
	}
	return isOfOrigin(origin, cleared)
}

// deletions returns the ops that delete the scope's routes that satisfy the predicate is.
func (sc *Scope) deletions(s *Snapshot, is func(record) bool) (ops []Op) {
	for rec := range s.records {
		if is(rec) && sc.Covers(rec.pattern()) {
			op := Op{Verb: VerbDelete, Route: NewRoute(rec.pattern(), rec.address()), Origin: rec.origin()}
			op.Route.Mode = rec.mode()
			ops = append(ops, op)
		}
	}
	return ops
}
