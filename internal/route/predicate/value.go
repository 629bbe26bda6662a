package predicate

import (
	"cmp"
	"math"
	"math/bits"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// value is the value of an expression in a selector. The zero value is NULL.
type value = wire.Scalar

// truth is a result of three-valued logic. In this order AND is the minimum and OR the maximum.
type truth int8

const (
	isFalse   truth = -1
	isUnknown truth = 0
	isTrue    truth = 1
)

func truthOf(holds bool) truth {
	if holds {
		return isTrue
	}
	return isFalse
}

func textValue(s string) value { return value{Kind: wire.ScalarText, Text: s} }

func boolValue(b bool) value {
	if b {
		return value{Kind: wire.ScalarBool, Bits: 1}
	}
	return value{Kind: wire.ScalarBool}
}

func integerValue(negative bool, magnitude uint64) value {
	return value{Kind: wire.ScalarInteger, Negative: negative && magnitude != 0, Bits: magnitude}
}

func floatValue(kind wire.ScalarKind, f float64) value {
	if kind == wire.ScalarFloat {
		f = float64(float32(f))
	}
	return value{Kind: kind, Bits: math.Float64bits(f)}
}

func isNumber(v value) bool { return v.Kind >= wire.ScalarInteger }

func isNatural(v value) bool { return v.Kind == wire.ScalarInteger && !v.Negative }

func toFloat(v value) float64 {
	switch {
	case v.Kind != wire.ScalarInteger:
		return math.Float64frombits(v.Bits)
	case v.Negative:
		return -float64(v.Bits)
	}
	return float64(v.Bits)
}

// canonical returns the one form of all values that equal v: a whole number becomes an integer.
func canonical(v value) value {
	if v.Kind < wire.ScalarFloat {
		return v
	}
	return canonicalFloat(v)
}

func canonicalFloat(v value) value {
	if f := toFloat(v); f == math.Trunc(f) && math.Abs(f) < 1<<64 {
		return integerValue(f < 0, uint64(math.Abs(f)))
	}
	v.Kind = wire.ScalarDouble
	return v
}

// relation is a comparison operator, as the set of the orders for which it holds.
type relation uint8

const (
	less relation = 1 << iota
	equal
	greater
	unordered // two strings or booleans differ, or a number is NaN
	same      // two strings or booleans are the same

	equals  = equal | same
	differs = less | greater | unordered
)

// compare applies a comparison operator. Values of unlike types are in no relation.
func compare(a value, r relation, b value) truth {
	switch {
	case a.Kind == wire.ScalarNull || b.Kind == wire.ScalarNull:
		return isUnknown
	case isNumber(a) && isNumber(b):
		return truthOf(r&orderOf(a, b) != 0)
	case a.Kind != b.Kind || a.Kind == wire.ScalarOther:
		return isFalse
	case a.Bits == b.Bits && a.Text == b.Text:
		return truthOf(r&same != 0)
	}
	return truthOf(r&unordered != 0)
}

// orderOf compares two numbers exactly.
func orderOf(a, b value) relation {
	a = canonical(a)
	b = canonical(b)
	var sign int
	if a.Kind == wire.ScalarInteger && b.Kind == wire.ScalarInteger {
		sign = cmp.Compare(a.Bits, b.Bits)
		if a.Negative != b.Negative {
			sign = 1
		}
		if a.Negative {
			sign = -sign
		}
		return less << (sign + 1)
	}
	x := toFloat(a)
	y := toFloat(b)
	if math.IsNaN(x) || math.IsNaN(y) {
		return unordered
	}
	// An integer that rounds to the other number has been rounded away from zero, to ±2^64.
	sign = cmp.Compare(x, y)
	if sign == 0 && a.Kind != b.Kind {
		sign = 1
		if (a.Kind == wire.ScalarInteger) == (x > 0) {
			sign = -1
		}
	}
	return less << (sign + 1)
}

// calculate applies one of + - * / with Java's numeric promotion. The result is NULL if an operand is
// no number, or if an integer is divided by zero. An integer beyond 64 bits becomes a double.
func calculate(a value, operator byte, b value) value {
	if !isNumber(a) || !isNumber(b) {
		return value{}
	}
	kind := max(a.Kind, b.Kind)
	if kind == wire.ScalarInteger {
		if v, fits := calculateIntegers(a, operator, b); fits {
			return v
		}
		kind = wire.ScalarDouble
	}
	x := toFloat(floatValue(kind, toFloat(a)))
	y := toFloat(floatValue(kind, toFloat(b)))
	switch operator {
	case '+':
		return floatValue(kind, x+y)
	case '-':
		return floatValue(kind, x-y)
	case '*':
		return floatValue(kind, x*y)
	}
	return floatValue(kind, x/y)
}

func calculateIntegers(a value, operator byte, b value) (v value, fits bool) {
	switch operator {
	case '*':
		high, low := bits.Mul64(a.Bits, b.Bits)
		return integerValue(a.Negative != b.Negative, low), high == 0
	case '/':
		if b.Bits == 0 {
			return value{}, true
		}
		return integerValue(a.Negative != b.Negative, a.Bits/b.Bits), true
	case '-':
		b.Negative = !b.Negative
	}
	switch {
	case a.Negative == b.Negative:
		sum, carry := bits.Add64(a.Bits, b.Bits, 0)
		return integerValue(a.Negative, sum), carry == 0
	case a.Bits >= b.Bits:
		return integerValue(a.Negative, a.Bits-b.Bits), true
	}
	return integerValue(b.Negative, b.Bits-a.Bits), true
}

// valueMap is a map whose keys are canonical values. The common kinds have maps with faster keys.
type valueMap[T any] struct {
	texts    map[string]T
	naturals map[uint64]T
	others   map[value]T
}

func (m *valueMap[T]) get(key value) T {
	switch {
	case key.Kind == wire.ScalarText:
		return m.texts[key.Text]
	case isNatural(key):
		return m.naturals[key.Bits]
	}
	return m.others[key]
}

func (m *valueMap[T]) put(key value, element T) {
	switch {
	case key.Kind == wire.ScalarText:
		put(&m.texts, key.Text, element)
	case isNatural(key):
		put(&m.naturals, key.Bits, element)
	default:
		put(&m.others, key, element)
	}
}

func put[K comparable, T any](m *map[K]T, key K, element T) {
	if *m == nil {
		*m = map[K]T{}
	}
	(*m)[key] = element
}
