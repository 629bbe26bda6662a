package predicate

import (
	"errors"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/route/refusal"
)

func mustCompile(t testing.TB, when, selector string) *When {
	t.Helper()
	w, err := CompileBoth(when, selector)
	if err != nil {
		t.Fatalf("%.200s %.200s: %v", when, selector, err)
	}
	return w
}

// payloadOf encodes a message with the given application properties.
func payloadOf(t testing.TB, m wire.Message, properties map[string]any) []byte {
	t.Helper()
	for name, v := range properties {
		m.ApplicationProperties = append(m.ApplicationProperties, wire.KV{Key: name, Value: v})
	}
	payload, err := m.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	return payload
}

func readerOf(t testing.TB, m wire.Message, properties map[string]any) func(string) (string, bool) {
	r := new(wire.PropertyReader)
	r.Reset(payloadOf(t, m, properties), nil)
	return r.Get
}

// evaluate tells false from unknown by also running the negation.
func evaluate(t *testing.T, selector string, property func(string) (string, bool)) truth {
	t.Helper()
	holds, fails := mustCompile(t, "", selector).Match(property), mustCompile(t, "", "NOT ("+selector+")").Match(property)
	if holds && fails {
		t.Errorf("%s holds, and so does its negation", selector)
	}
	if !holds && !fails {
		return isUnknown
	}
	return truthOf(holds)
}

var sample = map[string]any{
	"n": int32(57), "one": uint8(1), "neg": int16(-7), "least": int64(math.MinInt64), "most": int64(math.MaxInt64), "huge": uint64(math.MaxUint64),
	"odd": int64(1<<53 + 1), "f": float32(0.1), "d": 2.5, "nan": math.NaN(), "time": wire.Timestamp(1000), "yes": true, "no": false,
	"s": "it's", "t": "it's", "digits": "57", "empty": "", "größe": "é√x", "percent": "5%_", "sym": wire.Symbol("a"), "bin": []byte("a"),
	"char": wire.Char('√'), "id": wire.UUID{0xab}, "dec": wire.Decimal32{1}, "list": wire.List{int64(1)}, "nothing": nil,
	"a.b-c": "dotted", "and": "keyword", `q"`: "quote", "$_€1": "signs", "ın": "dotless", "lines": "a\nb",
}

func TestSelectorGrammar(t *testing.T) {
	t.Parallel()
	cases := map[truth][]string{
		isTrue: {
			// Literals.
			"n = 57", "57 = n", "n = +57", "n = 57L", "n = 57l", "n = 0x39", "n = 0X39L", "n = 071", "n = 0b111001", "n = 5_7", "n = 57.", "n = 57.0",
			"n = 5.7E1", "n = 570e-1", "n = .57e+2", "n = 57F", "n = 57d", "n = 0x1.c8p5", "n = 057.0", "0x1e+2 = 32", "0xFF = 255", "0x1d = 29", "0 = 0L",
			"least = -9223372036854775808", "least = -9223372036854775808L", "most = 9223372036854775807", "huge = 18446744073709551615",
			"0xFFFFFFFFFFFFFFFFL = -1", "least = 0x8000000000000000", "s = 'it''s'", "empty = ''", "'''' = ''''", `'\' <> ''`, "TRUE", "yes = true", "0e-999 = 0",
			// Names, keywords and white space.
			"n\t=\r\n57\f", "(n=57)and(yes)", "n bEtWeEn 1 AnD 57", "N is null", "größe = 'é√x'", `"a.b-c" = 'dotted'`, `"and" = 'keyword'`,
			`"q""" = 'quote'`, "$_€1 = 'signs'", "ın = 'dotless'", "nothing IS NULL", "android IS NULL", "empty IS NOT NULL",
			// Types.
			"one = 1.0", "neg < 0", "huge > most", "huge > -1", "huge < 18446744073709551616.0", "-huge > -18446744073709551616.0", "least < neg",
			"odd > 9007199254740992.0", "most < 9223372036854775808.0", "f = 0.1F", "f > 0.1", "d > 2", "d <= 2.5", "-0.0 = 0", "nan <> nan", "time = 1000",
			"s = t", "s <> digits", "yes <> no", "sym = 'a'", "bin = 'a'", "char = '√'", "id = 'ab000000-0000-0000-0000-000000000000'",
			"dec IS NOT NULL", "list IS NOT NULL", "yes", "NOT no", "(n > 1) = TRUE", "(n > 1 AND NOT yes) = (no OR n < 1)",
			// Arithmetic.
			"1 + 2 * 3 = 7", "(1 + 2) * 3 = 9", "10 - 2 - 3 = 5", "12 / 2 / 3 = 2", "7 / 2 = 3", "neg / 2 = -3", "7 / 2.0 = 3.5", "-neg = 7", "- -neg = -7",
			"n-1 = 56", "1 - -1 = 2", "-(n + 3) = -60", "f * 10 = 1", "f * 10.0 > 1", "odd + 1 = 9007199254740994", "most + 1 > most", "-least > most",
			"least / -1 = 9223372036854775808", "huge + huge > huge", "huge * huge > 3e38", "least - huge < least", "d / 0 > 1e308", "1 / -0.0 < 0",
			// Logic and the predicates.
			"yes OR no AND no", "NOT no AND yes", "NOT n = 1", "NOT NOT yes", "x = 1 OR yes", "n BETWEEN 57 AND 57 AND yes", "d BETWEEN one + 1 AND n",
			"n NOT BETWEEN 58 AND 99", "n NOT BETWEEN x AND 5", "s IN ('a', 'it''s')", "neg IN (-7.0)", "n IN (1, 2, 3, 'x', 5.7e1)", "s NOT IN ('a')",
			"n NOT IN ('57')", "s LIKE 'it%'", "s LIKE '%'", "empty LIKE '%%'", "größe LIKE '___'", "größe LIKE '%_√_%'", "lines LIKE 'a_b'",
			"percent LIKE '5!%!_' ESCAPE '!'", `percent LIKE '%\_' escape '\'`, "percent LIKE '5%%_' ESCAPE '%'", "größe LIKE 'é√√x' ESCAPE '√'", "n NOT LIKE '57'",
		},
		isFalse: {
			"FALSE", "no", "n", "n = '57'", "n <> '57'", "digits = 57", "digits > 1", "digits <= 100", "yes = 1", "yes <> 'true'", "1 = 'a'", "s >= t", "yes > no",
			"odd = 9007199254740992.0", "odd IN (1, 2, 3, 4, 9007199254740992.0)", "huge = -1", "f = 0.1", "nan = nan", "nan >= 0", "nan IN (0, 1, 2, 3, 4)",
			"dec = dec", "dec <> 1", "list = 1", "yes IN (1, 2, 3, 4, 5)", "x = 1 AND no", "(yes OR no) AND no", "n BETWEEN 99 AND 1", "n BETWEEN x AND 5",
			"s BETWEEN 1 AND 2", "s NOT BETWEEN 1 AND 2", "s LIKE 'IT%'", "s LIKE 'it'", "s LIKE 'it''s_'", "s LIKE 'it''%''s'", "s LIKE 'i..s'",
			"empty LIKE '_'", "n LIKE '%'", "s LIKE 'it!%' ESCAPE '!'", "n IS NULL", "x IS NOT NULL",
		},
		isUnknown: {
			"x", "x = 1", "x <> 1", "x = x", "nothing = 'a'", "x > 1", "x + 1 = 2", "-x < 0", "x = 1 AND yes", "x = 1 OR no", "NOT x = 1", "x IN ('a')",
			"x NOT IN ('a')", "x LIKE '%'", "x NOT LIKE 'a'", "x BETWEEN 1 AND 2", "x NOT BETWEEN 1 AND 2", "n BETWEEN x AND 99", "n / 0 = 1", "s + 1 > 0",
			"(x > 1) = FALSE",
		},
	}
	for _, property := range []func(string) (string, bool){PropertiesOf(sample), readerOf(t, wire.Message{}, sample)} {
		for want, selectors := range cases {
			for _, selector := range selectors {
				if got := evaluate(t, selector, property); got != want {
					t.Errorf("%s: got %d, want %d", selector, got, want)
				}
			}
		}
	}
}

func TestSelectorErrors(t *testing.T) {
	for _, c := range []struct {
		text   string
		column int
		want   string
	}{
		{"a =", 4, "expected a property name, a literal or (, found the end"}, {"= 1", 1, `found "="`}, {"a == 1", 4, `found "="`},
		{"amount != 5", 8, `expected an operator or the end, found "!" (write <> for not equal)`}, {"a = 1 && b", 7, "AND, OR and NOT"},
		{"a.b = 1", 2, "double quotes"}, {"a = NULL", 5, "IS NULL"}, {"é = 'é' b", 9, `found "b"`}, {"a = 1 = 2", 7, "or the end"}, {"a % 2 = 0", 3, `"%"`},
		{"(a = 1", 7, "expected ), found the end"}, {"a = 1)", 6, `found ")"`}, {"()", 2, "a literal"}, {"a AND", 6, "the end"}, {"and = 1", 1, `found "and"`},
		{"1 + 2", 6, "expected a comparison operator"}, {"'a' OR b", 5, "comparison operator"}, {"NOT 1", 6, "comparison operator"},
		{"a = 'x", 5, "not closed"}, {"a = 'x''", 5, "not closed"}, {`"a = 1`, 1, "not closed"}, {`a = ""`, 5, "property name"}, {"a = '\xff'", 6, "not UTF-8"},
		{"a > 'x'", 5, "found a string"}, {"'x' <= a", 1, "found a string"}, {"a < TRUE", 5, "found a boolean"}, {"a + 'x' = 1", 5, "found a string"},
		{"-'x' = a", 2, "found a string"}, {"(a = 1) * 2 = 2", 1, "found a boolean"}, {"a BETWEEN 'a' AND 'z'", 11, "found a string"},
		{"a BETWEEN 1 OR 2", 13, "expected AND"}, {"a NOT NULL", 7, "BETWEEN, IN or LIKE"}, {"a IS 1", 6, "expected NULL"}, {"1 IS NULL", 1, "before IS"},
		{"a IN 'x'", 6, "expected ("}, {"a IN ()", 7, "a string or a number"}, {"a IN ('x',)", 11, "a string or a number"}, {"a IN (b)", 7, "a string or a number"},
		{"a IN (-b)", 7, "a string or a number"}, {"a IN (TRUE)", 7, "a string or a number"}, {"a IN ('x' 'y')", 11, ", or )"}, {"a + 1 IN (2)", 1, "before IN"},
		{"a LIKE b", 8, "a pattern"}, {"a LIKE 'x' ESCAPE ''", 19, "one escape"}, {"a LIKE 'x' ESCAPE 'ab'", 19, "one escape"},
		{"a LIKE 'x!' ESCAPE '!'", 8, "ends with its escape"}, {"a LIKE '%" + strings.Repeat("_", maxLikePart+1) + "%'", 8, "1024"},
		{"a = 08", 5, "expected a number"}, {"a = 0x", 5, "expected a number"}, {"a = 1e", 5, "expected a number"}, {"a = 1.2.3", 5, "expected a number"},
		{"a = 1.5L", 5, "expected a number"}, {"a = 1_", 5, "expected a number"}, {"a = 0o7", 5, "expected a number"}, {"a = 1x", 5, "expected a number"},
		{"a = 18446744073709551616", 5, "out of range"}, {"a = 9223372036854775808L", 5, "out of range"}, {"a = -9223372036854775809L", 6, "out of range"},
		{"a = 1e999", 5, "out of range"}, {"a = 1e39F", 5, "out of range"}, {"a = 1e-999", 5, "out of range"},
		{strings.Repeat("(", 5000), 101, "too deep"}, {strings.Repeat("NOT ", 5000), 401, "too deep"}, {strings.Repeat("-", 5000), 101, "too deep"},
		{strings.Repeat("a", maxSelectorBytes+1), maxSelectorBytes + 1, "longer than 64 KiB"},
	} {
		var refused *refusal.Error
		_, err := CompileBoth("", c.text)
		if !errors.As(err, &refused) || refused.Where != "selector, column "+strconv.Itoa(c.column) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.40s: got %v, want column %d and %q", c.text, err, c.column, c.want)
		}
	}
}

func TestSelectorsAtTheLimits(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		strings.Repeat("x=1 OR ", 9000) + "yes", strings.Repeat("yes AND ", 8000) + "yes", strings.Repeat("n+", 9999) + "n = 570000",
		"n IN (" + strings.Repeat("1,", 9000) + "57)", strings.Repeat("(", 100) + "yes" + strings.Repeat(")=yes", 100), "", " \t\n",
	} {
		w := mustCompile(t, "", text)
		if property := PropertiesOf(sample); !w.Match(property) || len(NewIndex([]*When{w}).Append(nil, property)) != 1 {
			t.Errorf("%.40s does not hold", text)
		}
	}
}

func TestJMSHeaders(t *testing.T) {
	const defaults = "JMSPriority = 4 AND JMSDeliveryMode = 'NON_PERSISTENT' AND NOT JMSRedelivered AND JMSXDeliveryCount = 1 AND " +
		"JMSTimestamp = 0 AND JMSExpiration = 0 AND JMSType IS NULL AND JMSMessageID IS NULL"
	for _, c := range []struct {
		id       any
		selector string
	}{
		{nil, defaults},
		{"x", "JMSMessageID = 'x' AND JMSCorrelationID = 'x' AND JMSMessageID LIKE 'x' AND JMSMessageID IN ('ID:AMQP_NO_PREFIX:x')"},
		{"x", "NOT 'ID:AMQP_NO_PREFIX:x' <> JMSMessageID"},
		{"ID:x", "JMSMessageID = 'ID:x' AND JMSMessageID <> 'x'"},
		{"ID:AMQP_ULONG:7", "JMSMessageID = 'ID:AMQP_STRING:ID:AMQP_ULONG:7'"},
		{uint64(7), "JMSMessageID = 7 AND JMSCorrelationID = 'ID:AMQP_ULONG:7'"},
		{[]byte{0xab, 1}, "JMSMessageID = 'ID:AMQP_BINARY:AB01'"},
		{wire.UUID{0xab}, "JMSMessageID = 'ID:AMQP_UUID:AB000000-0000-0000-0000-000000000000' AND JMSCorrelationID LIKE 'ab0%'"},
	} {
		w := mustCompile(t, "", c.selector)
		if !w.Match(readerOf(t, wire.Message{Properties: &wire.Properties{MessageID: c.id, CorrelationID: c.id}}, nil)) ||
			!w.Match(PropertiesOf(map[string]any{"message-id": c.id, "JMSCorrelationID": c.id})) {
			t.Errorf("%s does not hold for the id %v", c.selector, c.id)
		}
	}
}

func TestPropertiesOfGoValues(t *testing.T) {
	type name string
	property := PropertiesOf(map[string]any{
		"uint": uint(7), "duration": time.Duration(5), "time": time.UnixMilli(9), "name": name("x"), "raw": "\xff", "id": [16]byte{1}, "other": struct{}{},
	})
	w := mustCompile(t, "Property(`uint`, `7`) && Property(`name`, `x`) && !Property(`other`, `{}`)",
		"uint = 7 AND duration = 5 AND time = 9 AND name = 'x' AND raw LIKE '_' AND id LIKE '01%' AND other IS NOT NULL")
	if !w.Match(property) {
		t.Errorf("%s does not hold", w)
	}
}

func TestSelectorTakesPlainTextsAsStrings(t *testing.T) {
	property := func(name string) (string, bool) { return "7", name == "n" }
	if selector := "n = '7' AND NOT n = 7 AND x IS NULL"; evaluate(t, selector, property) != isTrue {
		t.Errorf("%s does not hold", selector)
	}
}

func TestWhenKeepsItsCapturesBesideASelector(t *testing.T) {
	property := PropertiesOf(map[string]any{"path": "/a/7", "n": 1})
	for _, when := range []string{"Path(`/a/{id}`)", "Path(`/a/{id}`) || Path(`/a/{id}`) && All()"} {
		w := mustCompile(t, when, "NOT (x = 1 AND n = 2)")
		captures, _, _ := w.Capture(nil, property)
		if !w.Match(property) {
			t.Errorf("%s does not match, want a match", w)
		}
		if want := []Capture{{"id", "7"}}; !slices.Equal(captures, want) {
			t.Errorf("%s captures %v, want %v", w, captures, want)
		}
		if got, want := w.Cover("p/"), []string{"p/a/%"}; !slices.Equal(got, want) {
			t.Errorf("%s has the cover %q, want %q", w, got, want)
		}
	}
}

// likeRegexp is the naive form of a pattern whose escape character is "!".
func likeRegexp(pattern string) *regexp.Regexp {
	return regexp.MustCompile("^" + strings.NewReplacer("!%", "%", "!_", "_", "%", ".*", "_", ".").Replace(pattern) + "$")
}

func TestLikeAgreesWithRegexp(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	matches := 0
	for round := range 1500 {
		// A pattern is made from a text, so that long ones match too. Some parts span several words.
		size, percents := 8, 4
		if round%30 == 0 {
			size, percents = 300, 100
		}
		var text, pattern string
		for range random.IntN(size) {
			c := pick(random, "a", "a", "é", "%", "_")
			text += c
			switch {
			case random.IntN(percents) == 0:
				pattern += "%"
			case random.IntN(4) == 0:
				pattern += "_"
			case c == "%" || c == "_":
				pattern += "!" + c
			default:
				pattern += c
			}
		}
		p, err := compileLike(pattern, '!')
		if err != nil {
			t.Fatal(err)
		}
		naive := likeRegexp(pattern)
		for _, text := range []string{text, "a" + text, text + "é", strings.Replace(text, "é", "a", 1), strings.Replace(text, "aa", "a", 1)} {
			if got := p.match(text); got != naive.MatchString(text) {
				t.Fatalf("%q LIKE %q is %v", text, pattern, got)
			} else if got {
				matches++
			}
		}
	}
	if matches < 1500 {
		t.Errorf("only %d texts matched", matches)
	}
}

// A matcher that backtracks would never finish these.
func TestLikeDoesNotBacktrack(t *testing.T) {
	t.Parallel()
	property := PropertiesOf(map[string]any{"s": strings.Repeat("a", 50000)})
	for _, pattern := range []string{strings.Repeat("%a", 500) + "%b%", strings.Repeat("%a_", 500) + "%b%", "%" + strings.Repeat("a_", 500) + "b%"} {
		if mustCompile(t, "", "s LIKE '"+pattern+"'").Match(property) {
			t.Errorf("%.20s matches", pattern)
		}
	}
}

func FuzzSelector(f *testing.F) {
	for _, s := range []string{
		"n = 0x39 AND NOT (s LIKE 'i%!__' ESCAPE '!' OR x IS NULL)", `"a.b-c" IN ('x', -1.5e3F)`, "-n * (d + 1) / 0 NOT BETWEEN least AND huge", "(yes) = (x > 1)",
	} {
		f.Add(s)
	}
	property := PropertiesOf(sample)
	f.Fuzz(func(t *testing.T, text string) {
		w, err := CompileBoth("", text)
		if err != nil {
			var refused *refusal.Error
			if !errors.As(err, &refused) || !strings.HasPrefix(refused.Where, "selector, column ") {
				t.Fatalf("%q: %v", text, err)
			}
			return
		}
		holds := w.Match(property)
		if w.String() != "" && holds != (w.root.truth(property) == isTrue) {
			t.Fatalf("%q: the steps give %v, and the tree does not", text, holds)
		}
		if found := NewIndex([]*When{w}).Append(nil, property); holds != (len(found) == 1) {
			t.Fatalf("%q: the steps give %v, and the index %v", text, holds, found)
		}
	})
}
