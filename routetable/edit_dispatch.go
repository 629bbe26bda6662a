package routetable

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
)

// do applies one op to the edit. The verbs are described at the Table methods of the same names.
func (e *edit) do(op *Op) error {
	if op.IfRevision != nil && *op.IfRevision != e.base.revision {
		return &ConflictError{
			What:     fmt.Sprintf("the table is at revision %d, not %d", e.base.revision, *op.IfRevision),
			Hint:     "read it again",
			Revision: e.base.revision,
		}
	}
	e.packed = e.packed || op.Packed
	e.isDecoded = e.isDecoded || op.isDecoded
	switch op.Verb {
	case VerbAdd:
		return e.add(op, nil)
	case VerbInsert:
		return e.insert(op)
	case VerbSet:
		return e.set(op)
	case VerbReplace:
		return e.replace(op)
	case VerbReplaceAll:
		return e.replaceAll(op)
	case VerbDelete:
		return e.delete(op)
	case VerbDeletePattern:
		return e.deletePattern(op)
	case VerbClear:
		return e.clear(op)
	case VerbWithdraw:
		return e.withdraw(op)
	case VerbLoad:
		return e.load(op)
	case VerbMatch:
		if op.Match > MatchFirst {
			return &RefusedError{What: "unknown match mode", Where: "match", Hint: "use all or first"}
		}
		if op.Match == e.snapshot.match {
			e.note("match is %s already", op.Match)
		}
		e.snapshot.match = op.Match
		if e.snapshot.follows {
			e.setMatchOf(ownMatchMark, op.Match)
		}
		return nil
	case verbMirror:
		return e.mirror(op.delta)
	case VerbRollback:
		return e.rollback(op)
	case VerbObject:
		return e.object(op)
	}
	return &RefusedError{What: fmt.Sprintf("unknown verb %d", op.Verb)}
}

// routeOf returns the route that an op asks for, and the columns that it names.
func routeOf(op *Op) (*Route, ColumnSet) {
	r := new(Route)
	return r, r.fill(op)
}

// fill is like routeOf, but fills the empty route r.
func (r *Route) fill(op *Op) ColumnSet {
	named := namedColumns(op)
	r.Pattern = op.Route.Pattern
	r.Address = op.Route.Address
	r.Retry = -1
	copyColumns(r, &op.Route, named)
	if r.Retry < 0 {
		r.Retry = -1
	}
	r.Origin = op.Route.Origin
	r.Origin = cmp.Or(r.Origin, OriginOperator)
	r.line = op.Route.line
	r.column = op.Route.column
	return named
}

// key returns the normalised address, which distinguishes the routes of a pattern. An invalid
// address also has a key.
func key(text string) string {
	value := text
	if strings.IndexByte(text, '$') >= 0 {
		t := compileTemplate(text)
		if !t.literal {
			return templateKey(text)
		}
		value = t.value
	}
	var h address.Parsed
	if h.Parse(value) != nil {
		return "!" + text
	}
	return h.Key
}

func checkOrigin(origin string) error {
	if strings.HasSuffix(origin, "/") {
		return &RefusedError{What: "an origin does not end with /", Where: "origin"}
	}
	return nil
}
