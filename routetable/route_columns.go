package routetable

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/duration"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
)

// ColumnSet is a set of columns.
type ColumnSet uint32

// The columns. ColName is the name that an operator gave the route through management.
const (
	ColPick ColumnSet = 1 << iota
	ColBalance
	ColWeight
	ColHashKey
	ColOrder
	ColFallback
	ColOptional
	ColWhen
	ColTimeout
	ColRetry
	ColDynamicHost
	ColNote
	ColName
	ColCapabilities
	ColDurability
	ColSelector
	ColDeadLetter
	ColEncode
	ColMode
)

// AllColumns is the set of every column.
const AllColumns = ^ColumnSet(0)

// Names of picks and balances, by value.
var (
	pickNames    = [...]string{"all", "any", "first"}
	balanceNames = [...]string{"least-busy", "round-robin", "weighted", "hash"}
)

func (p Pick) String() string    { return nameOf(pickNames[:], int(p)) }
func (b Balance) String() string { return nameOf(balanceNames[:], int(b)) }

// MarshalText returns the value's name, such as "any".
func (p Pick) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// MarshalText returns the value's name, such as "round-robin".
func (b Balance) MarshalText() ([]byte, error) { return []byte(b.String()), nil }

// UnmarshalText sets p from a value's name. It returns an error for an unknown name.
func (p *Pick) UnmarshalText(text []byte) error {
	n, err := readName("pick", pickNames[:], string(text))
	*p = Pick(n)
	return err
}

// UnmarshalText sets b from a value's name. It returns an error for an unknown name.
func (b *Balance) UnmarshalText(text []byte) error {
	n, err := readName("balance", balanceNames[:], string(text))
	*b = Balance(n)
	return err
}

func nameOf(names []string, n int) string {
	if n < len(names) {
		return names[n]
	}
	return "?"
}

func readName(column string, names []string, text string) (int, error) {
	for i, name := range names {
		if strings.EqualFold(name, text) {
			return i, nil
		}
	}
	return 0, &RefusedError{What: "unknown " + column + " " + strconv.Quote(text), Where: column, Hint: "use " + strings.Join(names, ", ")}
}

// columnKind tells the file formats how to write a column's text.
type columnKind uint8

const (
	flagColumn   columnKind = iota // true or false; the name alone means true
	numberColumn                   // an integer
	wordColumn                     // a keyword or a duration, which YAML needs no quotes for
	textColumn                     // any text
)

// column describes one column. The code for files, commands, JSON, comparisons and edits is driven
// by these descriptions.
type column struct {
	name   string
	set    ColumnSet
	kind   columnKind
	parse  func(r *Route, value string) error
	isSet  func(r *Route) bool // the value is not the default
	format func(r *Route) string
	equal  func(a, b *Route) bool
	copy   func(dst, src *Route)
}

// columns lists the columns in canonical order. README.md says how to add one.
var columns = []column{
	keyword("pick", ColPick, pickNames[:], func(r *Route) *Pick { return &r.Pick }),
	keyword("balance", ColBalance, balanceNames[:], func(r *Route) *Balance { return &r.Balance }),
	integer("weight", ColWeight, 0, maxWeight, func(r *Route) *int { return &r.Weight }),
	freeText("hash-key", ColHashKey, func(r *Route) *string { return &r.HashKey }),
	integer("order", ColOrder, -maxOrder, maxOrder, func(r *Route) *int { return &r.Order }),
	boolean("fallback", ColFallback, func(r *Route) *bool { return &r.Fallback }),
	boolean("optional", ColOptional, func(r *Route) *bool { return &r.Optional }),
	freeText("when", ColWhen, func(r *Route) *string { return &r.When }),
	freeText("selector", ColSelector, func(r *Route) *string { return &r.Selector }),
	newColumn("timeout", ColTimeout, wordColumn, parseTimeout, time.Duration.String,
		func(r *Route) *time.Duration { return &r.Timeout }),
	retryColumn(),
	newColumn("dead-letter", ColDeadLetter, textColumn, parseDeadLetter, identity,
		func(r *Route) *string { return &r.DeadLetter }),
	boolean("dynamic-host", ColDynamicHost, func(r *Route) *bool { return &r.DynamicHost }),
	keyword("encode", ColEncode, encodingNames[:], func(r *Route) *Encoding { return &r.Encode }),
	newColumn("capabilities", ColCapabilities, textColumn, parseCapabilities, identity,
		func(r *Route) *string { return &r.Capabilities }),
	keyword("durability", ColDurability, durabilityNames[:], func(r *Route) *Durability { return &r.Durability }),
	keyword("mode", ColMode, modeNames[:], func(r *Route) *Mode { return &r.Mode }),
	freeText("note", ColNote, func(r *Route) *string { return &r.Note }),
	freeText("name", ColName, func(r *Route) *string { return &r.Name }),
}

// newColumn describes a column whose default is the zero value of its field.
func newColumn[T comparable](name string, set ColumnSet, kind columnKind,
	parse func(string) (T, error), format func(T) string, field func(*Route) *T) column {
	var zero T
	return column{
		name: name, set: set, kind: kind,
		parse:  func(r *Route, v string) (err error) { *field(r), err = parse(v); return err },
		isSet:  func(r *Route) bool { return *field(r) != zero },
		format: func(r *Route) string { return format(*field(r)) },
		equal:  func(a, b *Route) bool { return *field(a) == *field(b) },
		copy:   func(dst, src *Route) { *field(dst) = *field(src) },
	}
}

func boolean(name string, set ColumnSet, field func(*Route) *bool) column {
	parse := func(v string) (bool, error) { return parseBool(name, v) }
	return newColumn(name, set, flagColumn, parse, strconv.FormatBool, field)
}

func integer(name string, set ColumnSet, low, high int, field func(*Route) *int) column {
	parse := func(v string) (int, error) { return parseInt(name, v, low, high) }
	return newColumn(name, set, numberColumn, parse, strconv.Itoa, field)
}

func keyword[T ~uint8](name string, set ColumnSet, names []string, field func(*Route) *T) column {
	parse := func(v string) (T, error) { n, err := readName(name, names, v); return T(n), err }
	return newColumn(name, set, wordColumn, parse, func(v T) string { return nameOf(names, int(v)) }, field)
}

func freeText(name string, set ColumnSet, field func(*Route) *string) column {
	return newColumn(name, set, textColumn, func(v string) (string, error) { return v, nil }, identity, field)
}

func identity(s string) string { return s }

// retryColumn is the one column whose default is not zero: every negative value means none.
func retryColumn() column {
	c := newColumn("retry", ColRetry, numberColumn, parseRetry, strconv.Itoa, func(r *Route) *int { return &r.Retry })
	c.isSet = func(r *Route) bool { return r.Retry >= 0 }
	c.equal = func(a, b *Route) bool { return max(a.Retry, -1) == max(b.Retry, -1) }
	return c
}

// Bounds of the numbers in a route.
const (
	maxOrder  = 1<<31 - 1
	maxWeight = 1 << 20
	maxRetry  = 1 << 20
)

// ColumnNames lists the columns in canonical order, except for name.
//
// It serves the router itself.
func ColumnNames() []string {
	var names []string
	for _, c := range columns {
		if c.set != ColName {
			names = append(names, c.name)
		}
	}
	return names
}

func findColumn(name string) *column {
	for i := range columns {
		if columns[i].name == name {
			return &columns[i]
		}
	}
	return nil
}

// kindOfKey returns the kind of a key of a route. Pattern and address are text.
func kindOfKey(name string) columnKind {
	if c := findColumn(name); c != nil {
		return c.kind
	}
	return textColumn
}

func isFlag(name string) bool { return kindOfKey(name) == flagColumn }

// ResetColumn sets a column of op.Route to its default and marks it as named. It reports false, and
// changes nothing, if ColumnNames does not list name.
//
// It serves the router itself.
func ResetColumn(op *Op, name string) bool {
	c := findColumn(name)
	defaults := NewRoute("", "")
	if c == nil || c.set == ColName {
		return false
	}
	c.copy(&op.Route, &defaults)
	op.Columns |= c.set
	return true
}

// SetColumn sets a column of op.Route from its text and marks it as named. It accepts the texts
// that FormatColumns writes. An empty boolean is true, retry may be "none", and timeout is a Go
// duration.
//
// It serves the router itself.
func SetColumn(op *Op, name, value string) error {
	c := findColumn(name)
	if c == nil {
		return &RefusedError{What: "unknown column " + strconv.Quote(name), Hint: "the columns are " + strings.Join(ColumnNames(), ", ")}
	}
	if err := c.parse(&op.Route, value); err != nil {
		return err
	}
	op.Columns |= c.set
	return nil
}

// CheckPredicate returns an error if column is "when" or "selector" and text does not compile.
// [SetColumn] does not make this check. For other columns CheckPredicate returns nil.
//
// It serves the router itself.
func CheckPredicate(column, text string) (err error) {
	switch {
	case text == "":
	case column == "when":
		_, err = predicate.Compile(text)
	case column == "selector":
		_, err = predicate.CompileSelector(text)
	}
	return err
}

// KV is a column's name and text.
//
// It serves the router itself.
type KV struct{ Key, Value string }

// FormatColumns returns the columns of r that are not at their default, in canonical order.
//
// It serves the router itself.
func FormatColumns(r *Route) []KV {
	var kvs []KV
	for i := range columns {
		if c := &columns[i]; c.isSet(r) {
			kvs = append(kvs, KV{c.name, c.format(r)})
		}
	}
	return kvs
}

// MarshalJSON returns the route as an object keyed by column names. It always has pattern, address,
// pick, order, fallback, optional and origin, and the other columns where they are not the default.
// The id is left out.
func (r *Route) MarshalJSON() ([]byte, error) {
	const always = ColPick | ColOrder | ColFallback | ColOptional
	out := make([]byte, 0, 256)
	put := func(key, value string, kind columnKind) {
		out = append(append(append(out, `,"`...), key...), `":`...)
		if kind == flagColumn || kind == numberColumn {
			out = append(out, value...)
			return
		}
		quoted, _ := json.Marshal(value) // A string always encodes.
		out = append(out, quoted...)
	}
	put("pattern", r.Pattern, textColumn)
	put("address", r.Address, textColumn)
	for i := range columns {
		c := &columns[i]
		if c.set == ColNote {
			put("origin", cmp.Or(r.Origin, OriginOperator), textColumn)
		}
		if c.set&always != 0 || c.isSet(r) {
			put(c.name, c.format(r), c.kind)
		}
	}
	out[0] = '{'
	return append(out, '}'), nil
}

func parseInt(column, text string, low, high int) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < low || n > high {
		return 0, &RefusedError{What: fmt.Sprintf("%q is not a number from %d to %d", text, low, high), Where: column}
	}
	return n, nil
}

func parseBool(column, text string) (bool, error) {
	switch strings.ToLower(text) {
	case "", "true":
		return true, nil
	case "false":
		return false, nil
	}
	return false, &RefusedError{What: strconv.Quote(text) + " is neither true nor false", Where: column}
}

func parseTimeout(text string) (time.Duration, error) {
	d, err := duration.Parse(text)
	if err != nil || d < 0 {
		return 0, &RefusedError{
			What:  strconv.Quote(text) + " is not a duration from 0 to 2562047h",
			Where: "timeout",
			Hint:  "for example 500ms or 30s",
		}
	}
	return d, nil
}

func parseRetry(text string) (int, error) {
	if text == "none" || text == "" {
		return -1, nil
	}
	return parseInt("retry", text, 0, maxRetry)
}

// checkColumns refuses values that SetColumn would not have read.
func checkColumns(r *Route) error {
	switch {
	case int(r.Pick) >= len(pickNames):
		return &RefusedError{What: "unknown pick", Where: "pick"}
	case int(r.Balance) >= len(balanceNames):
		return &RefusedError{What: "unknown balance", Where: "balance"}
	case int(r.Mode) >= len(modeNames):
		return &RefusedError{What: "unknown mode", Where: "mode", Hint: "use " + strings.Join(modeNames[:], ", ")}
	case int(r.Encode) >= len(encodingNames):
		return &RefusedError{What: "unknown encode", Where: "encode", Hint: "use " + strings.Join(encodingNames[:], ", ")}
	case r.Weight < 0 || r.Weight > maxWeight:
		return &RefusedError{What: fmt.Sprintf("%d is not a number from 0 to %d", r.Weight, maxWeight), Where: "weight"}
	case r.Order < -maxOrder || r.Order > maxOrder:
		return &RefusedError{What: fmt.Sprintf("%d is not a number from %d to %d", r.Order, -maxOrder, maxOrder), Where: "order"}
	case r.Retry > maxRetry:
		return &RefusedError{What: fmt.Sprintf("%d is over %d", r.Retry, maxRetry), Where: "retry"}
	case r.Timeout < 0:
		return &RefusedError{What: "a timeout is not negative", Where: "timeout"}
	}
	for _, t := range []struct{ name, text string }{{"note", r.Note}, {"name", r.Name}, {"hash-key", r.HashKey}, {"origin", r.Origin}} {
		if len(t.text) > MaxTextBytes {
			return &RefusedError{What: "the text is longer than 64 KiB", Where: t.name}
		}
	}
	if _, err := parseDeadLetter(r.DeadLetter); err != nil {
		return err
	}
	if err := checkLinkRoute(r); err != nil {
		return err
	}
	return checkTarget(r)
}

// differingColumn returns the name of the first column of set in which a and b differ, or "".
func differingColumn(a, b *Route, set ColumnSet) string {
	for i := range columns {
		if c := &columns[i]; set&c.set != 0 && !c.equal(a, b) {
			return c.name
		}
	}
	return ""
}

// sameColumns reports whether a and b are equal in every column.
func sameColumns(a, b *Route) bool { return differingColumn(a, b, AllColumns) == "" }

// namedColumns returns the columns to which the caller gave a value: the columns in op.Columns, and
// the columns that are not zero in op.Route.
func namedColumns(op *Op) ColumnSet {
	set := op.Columns
	// Most routes have no column at all, which one comparison shows.
	r := &op.Route
	bare := Route{Pattern: r.Pattern, Address: r.Address, Origin: r.Origin, Retry: min(r.Retry, 0),
		ID: r.ID, line: r.line, column: r.column, compiled: r.compiled}
	if *r == bare {
		return set
	}
	for i := range columns {
		c := &columns[i]
		if c.isSet(&op.Route) && (c.set != ColRetry || op.Route.Retry != 0) {
			set |= c.set
		}
	}
	return set
}

// copyColumns copies the columns in set.
func copyColumns(dst, src *Route, set ColumnSet) {
	if set == 0 {
		return
	}
	for i := range columns {
		if set&columns[i].set != 0 {
			columns[i].copy(dst, src)
		}
	}
}
