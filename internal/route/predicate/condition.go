package predicate

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// condition is what a test of a selector needs besides its kind and its key.
type condition struct {
	literals []value         // testIn: the property must equal one of these, which are canonical
	set      *valueMap[bool] // testIn: the literals, if they are many
	like     *likePattern    // testLike

	left, right *operand // testCompare
	relation    relation
}

// maxListed is the number of literals up to which comparing each beats hashing.
const maxListed = 4

// operand is an expression that has a value.
type operand struct {
	kind    operandKind
	literal value
	key     string // the typed name of a property
	terms   []term // arithmetic, from left to right; a long chain needs no recursion
	logic   *expr  // a condition, which may also be compared with a boolean
}

type operandKind uint8

const (
	operandLiteral operandKind = iota
	operandProperty
	operandArithmetic
	operandLogic
)

// term is an operand with the operator before it. The first term has no operator.
type term struct {
	operator byte
	*operand
}

func (o *operand) eval(property func(string) (string, bool)) value {
	switch o.kind {
	case operandLiteral:
		return o.literal
	case operandProperty:
		return readValue(property, o.key)
	case operandArithmetic:
		v := o.terms[0].eval(property)
		for _, t := range o.terms[1:] {
			v = calculate(v, t.operator, t.eval(property))
		}
		return v
	}
	if t := o.logic.truth(property); t != isUnknown {
		return boolValue(t == isTrue)
	}
	return value{}
}

// truth evaluates a condition of a selector that is used as a value. All others run as steps.
func (n *expr) truth(property func(string) (string, bool)) truth {
	if n.kind == 'p' {
		return n.test.truth(property)
	}
	t := n.operands[0].truth(property)
	for _, next := range n.operands[1:] {
		if n.kind == '&' {
			t = min(t, next.truth(property))
		} else {
			t = max(t, next.truth(property))
		}
	}
	if n.kind == '!' {
		return -t
	}
	return t
}

// truth evaluates a test of a selector.
func (t *test) truth(property func(string) (string, bool)) truth {
	c := t.condition
	if t.kind == testCompare {
		return compare(c.left.eval(property), c.relation, c.right.eval(property))
	}
	v := readValue(property, t.key)
	switch {
	case t.kind == testNull:
		return truthOf(v.Kind == wire.ScalarNull)
	case v.Kind == wire.ScalarNull:
		return isUnknown
	case t.kind == testLike:
		return truthOf(v.Kind == wire.ScalarText && c.like.match(v.Text))
	case c.set != nil:
		return truthOf(c.set.get(canonical(v)))
	}
	return truthOf(slices.Contains(c.literals, canonical(v)))
}
