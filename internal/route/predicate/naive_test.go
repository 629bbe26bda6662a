package predicate

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// formula is a generated expression: its text, and a naive evaluator that shares no code with the
// compiled form. A value is nil (NULL or unknown), a bool, a string, a *big.Int or a float64.
type formula struct {
	text string
	eval func(message map[string]any) any
}

type generator struct{ *rand.Rand }

func pick[T any](random *rand.Rand, list ...T) T { return list[random.IntN(len(list))] }

func (g generator) name() string { return pick(g.Rand, "a", "b", "c") }

func (g generator) message() map[string]any {
	m := map[string]any{"query:q": JoinValues([]string{pick(g.Rand, "x", "1", "x\ny"), pick(g.Rand, "x", "xy")})}
	for range 4 {
		m[g.name()] = pick[any](g.Rand, nil, true, false, "x", "xy", "1", "", int64(0), int64(1), int64(1), int64(2), int64(-1), 1.0, 0.5, -1.0,
			int64(math.MinInt64), uint64(math.MaxUint64), int64(1<<53+1), float64(1<<53), float64(1<<64), math.NaN(), math.Inf(1))
	}
	return m
}

func naiveValue(v any) any {
	switch v := v.(type) {
	case int64:
		return big.NewInt(v)
	case uint64:
		return new(big.Int).SetUint64(v)
	}
	return v
}

func literalFormula(v any) formula {
	text := fmt.Sprint(v)
	switch v := v.(type) {
	case string:
		text = "'" + v + "'"
	case float64:
		text = strconv.FormatFloat(v, 'e', -1, 64)
	}
	return formula{text, func(map[string]any) any { return naiveValue(v) }}
}

func (g generator) property() formula {
	name := g.name()
	return formula{name, func(m map[string]any) any { return naiveValue(m[name]) }}
}

func (g generator) numeral() formula {
	return literalFormula(pick[any](g.Rand, int64(0), int64(1), int64(1), int64(2), int64(-1), 1.0, 0.5, int64(math.MinInt64), uint64(math.MaxUint64), float64(1<<53)))
}

func (g generator) literal() formula {
	return pick(g.Rand, g.numeral(), literalFormula(pick(g.Rand, "x", "xy", "1")))
}

func infix(a formula, operator string, b formula, apply func(a any, operator string, b any) any) formula {
	return formula{"(" + a.text + " " + operator + " " + b.text + ")", func(m map[string]any) any { return apply(a.eval(m), operator, b.eval(m)) }}
}

func negate(keyword string, f formula) formula {
	return formula{"(" + keyword + f.text + ")", func(m map[string]any) any {
		if v, ok := f.eval(m).(bool); ok {
			return !v
		}
		return nil
	}}
}

func naiveLogic(a any, operator string, b any) any {
	decisive := operator == "OR" || operator == "||"
	switch {
	case a == decisive || b == decisive:
		return decisive
	case a == nil || b == nil:
		return nil
	}
	return !decisive
}

// exact returns a number without rounding, or nil for NaN.
func exact(v any) (f *big.Float, isNumber bool) {
	switch v := v.(type) {
	case *big.Int:
		return new(big.Float).SetInt(v), true
	case float64:
		if math.IsNaN(v) {
			return nil, true
		}
		return big.NewFloat(v), true
	}
	return nil, false
}

func naiveCompare(a any, operator string, b any) any {
	x, xIsNumber := exact(a)
	y, yIsNumber := exact(b)
	switch {
	case a == nil || b == nil:
		return nil
	case x != nil && y != nil:
		return strings.Contains(operator, []string{"<", "=", ">"}[x.Cmp(y)+1])
	case xIsNumber && yIsNumber:
		return operator == "<>"
	case fmt.Sprintf("%T", a) != fmt.Sprintf("%T", b):
		return false
	}
	return operator == "=" && a == b || operator == "<>" && a != b
}

func naiveArithmetic(a any, operator string, b any) any {
	i, _ := a.(*big.Int)
	if j, _ := b.(*big.Int); i != nil && j != nil {
		if operator == "/" && j.Sign() == 0 {
			return nil
		}
		z := new(big.Int)
		if map[string]func(i, j *big.Int) *big.Int{"+": z.Add, "-": z.Sub, "*": z.Mul, "/": z.Quo}[operator](i, j); z.BitLen() <= 64 {
			return z
		}
	}
	var f [2]float64
	for n, v := range []any{a, b} {
		switch v := v.(type) {
		case *big.Int:
			f[n], _ = v.Float64()
		case float64:
			f[n] = v
		default:
			return nil
		}
	}
	return map[string]float64{"+": f[0] + f[1], "-": f[0] - f[1], "*": f[0] * f[1], "/": f[0] / f[1]}[operator]
}

func (g generator) number(depth int) formula {
	if depth == 0 || g.IntN(2) == 0 {
		return pick(g.Rand, g.property(), g.numeral())
	}
	return infix(g.number(depth-1), pick(g.Rand, "+", "-", "*", "/"), g.number(depth-1), naiveArithmetic)
}

func (g generator) selector(depth int) formula {
	switch n := g.IntN(8); {
	case depth == 0:
	case n < 5:
		return infix(g.selector(depth-1), pick(g.Rand, "AND", "AND", "OR"), g.selector(depth-1), naiveLogic)
	case n < 7:
		return negate("NOT ", g.selector(depth-1))
	default:
		return infix(g.selector(depth-1), pick(g.Rand, "=", "<>"), pick(g.Rand, g.property(), literalFormula(false)), naiveCompare)
	}
	p := g.property()
	switch g.IntN(12) {
	case 0, 1:
		return infix(g.number(2), pick(g.Rand, "=", "<>", "<", "<=", ">", ">="), g.number(1), naiveCompare)
	case 2:
		low, high := g.number(1), g.number(1)
		f := infix(infix(p, ">=", low, naiveCompare), "AND", infix(p, "<=", high, naiveCompare), naiveLogic)
		return formula{"(" + p.text + " BETWEEN " + low.text + " AND " + high.text + ")", f.eval}
	case 3, 4:
		f, list := literalFormula(false), []string(nil)
		for range 1 + g.IntN(7) {
			literal := g.literal()
			f, list = infix(f, "OR", infix(p, "=", literal, naiveCompare), naiveLogic), append(list, literal.text)
		}
		return formula{"(" + p.text + " IN (" + strings.Join(list, ", ") + "))", f.eval}
	case 5:
		pattern := pick(g.Rand, "x%", "_", "%y", "%_%", "")
		re := likeRegexp(pattern)
		return formula{"(" + p.text + " LIKE '" + pattern + "')", func(m map[string]any) any {
			if text, ok := p.eval(m).(string); p.eval(m) != nil {
				return ok && re.MatchString(text)
			}
			return nil
		}}
	case 6:
		return formula{"(" + p.text + " IS NULL)", func(m map[string]any) any { return p.eval(m) == nil }}
	case 7:
		return infix(p, "=", literalFormula(true), naiveCompare)
	}
	return infix(p, "=", g.literal(), naiveCompare)
}

func (g generator) when(depth int) formula {
	name, text := g.name(), pick(g.Rand, "x", "1", "true", "x\ny")
	switch n := g.IntN(8); {
	case depth > 0 && n < 4:
		return infix(g.when(depth-1), pick(g.Rand, "&&", "||"), g.when(depth-1), naiveLogic)
	case depth > 0 && n < 6:
		return negate("!", g.when(depth-1))
	case n == 0:
		return formula{fmt.Sprintf("Property(%q, `{}`)", name), func(m map[string]any) any { return m[name] != nil }}
	case n == 1:
		return formula{fmt.Sprintf("Query(`q`, %q)", text), func(m map[string]any) any {
			return slices.Contains(strings.Split(m["query:q"].(string), "\n"), JoinValues([]string{text}))
		}}
	}
	return formula{fmt.Sprintf("Property(%q, %q)", name, text), func(m map[string]any) any { return fmt.Sprint(m[name]) == text }}
}

func TestStepsAndIndexAgreeWithNaiveEvaluator(t *testing.T) {
	t.Parallel()
	always := formula{"", literalFormula(true).eval}
	held := 0
	for seed := range uint64(3) {
		g := generator{rand.New(rand.NewPCG(seed, 0))}
		var naive []formula
		var compiled []*When
		for range 400 {
			when, selector := pick(g.Rand, always, always, g.when(g.IntN(3))), pick(g.Rand, always, g.selector(1), g.selector(g.IntN(4)), g.selector(2))
			naive, compiled = append(naive, infix(when, "AND", selector, naiveLogic)), append(compiled, mustCompile(t, when.text, selector.text))
		}
		index := NewIndex(compiled)
		for range 40 {
			message := g.message()
			property := pick(g.Rand, PropertiesOf(message), readerOf(t, wire.Message{}, message))
			want := []int32{math.MaxInt32} // Append leaves what dst holds alone.
			for i, f := range naive {
				holds := f.eval(message) == true
				if compiled[i].Match(property) != holds {
					t.Fatalf("seed %d: %s on %#v: want %v", seed, f.text, message, holds)
				}
				if holds {
					want, held = append(want, int32(i)), held+1
				}
			}
			if got := index.Append([]int32{math.MaxInt32}, property); !slices.Equal(got, want) {
				t.Fatalf("seed %d: on %#v the index gives %v, want %v", seed, message, got, want)
			}
		}
	}
	if held < 5000 || held > 40000 {
		t.Errorf("%d of 48000 cases hold, so the generator is one-sided", held)
	}
}
