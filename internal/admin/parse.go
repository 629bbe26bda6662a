package admin

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/routetable"
)

// maxApplyOps bounds one APPLY; a larger change is a load.
const maxApplyOps = 100_000

// AttributeName returns a column's name in $management, which is in camel case.
func AttributeName(column string) string {
	var b strings.Builder
	upper := false
	for _, r := range column {
		switch {
		case r == '-':
			upper = true
		case upper:
			b.WriteString(strings.ToUpper(string(r)))
			upper = false
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// ColumnName returns the column for an attribute name of $management. It also accepts the column's
// own name, such as hash-key.
func ColumnName(attribute string) (column string, ok bool) {
	column, ok = columnTable().column[attribute]
	return column, ok
}

// identityColumns are the columns that identify a route.
var identityColumns = []string{"pattern", "address", "origin"}

// columnTable holds the columns by both of their names, in the order of a listing: pattern, address,
// the others, origin, note. It never changes.
var columnTable = sync.OnceValue(func() (t struct {
	names     []string          // the column names, in order
	attribute map[string]string // column → attribute
	column    map[string]string // either → column
}) {
	t.names = []string{"pattern", "address"}
	for _, c := range routetable.ColumnNames() {
		if c != "note" {
			t.names = append(t.names, c)
		}
	}
	t.names = append(t.names, "origin", "note")
	t.attribute = map[string]string{}
	t.column = map[string]string{}
	for _, c := range t.names {
		t.attribute[c] = AttributeName(c)
		t.column[c], t.column[t.attribute[c]] = c, c
	}
	return t
})

// ParseCommand builds a command from the operation and the arguments of a management request on the
// table. routectl and the router both use it, so they agree on what a command means.
func ParseCommand(operation string, arguments map[string]any) (Command, error) {
	a := args(arguments)
	cmd, err := parseCommand(strings.ToUpper(operation), a)
	if err != nil {
		return nil, err
	}
	ifRevision, err := a.IfRevision()
	if err != nil {
		return nil, err
	}
	if ifRevision == nil {
		return cmd, nil
	}
	if batch, ok := cmd.(Apply); ok {
		batch.IfRevision = ifRevision
		return batch, nil
	}
	return Apply{Commands: []Command{cmd}, IfRevision: ifRevision}, nil
}

// commandArguments are the arguments of commands that are not columns.
var commandArguments = []string{
	"operation", "verb", "type", "name", "identity", "ifRevision", "dryRun",
	"before", "after", "anchorAddress", "addresses", "weights", "ops", "command",
}

// known refuses an argument that no command has, so that a misspelt column is not silently ignored.
func (a args) known() error {
	for _, name := range slices.Sorted(maps.Keys(a)) {
		if _, ok := ColumnName(name); !ok && !slices.Contains(commandArguments, name) {
			return refuse(StatusBadRequest, "%s: no such argument", name)
		}
	}
	return nil
}

func parseCommand(operation string, a args) (Command, error) {
	if err := a.known(); err != nil {
		return nil, err
	}
	switch operation {
	case "ADD":
		op, err := a.row(false)
		return Add{Route: op.Route, Columns: op.Columns}, err
	case "INSERT":
		return a.insert()
	case "SET":
		return a.set()
	case "REPLACE":
		op, err := a.row(false)
		return Replace{Route: op.Route, Columns: op.Columns}, err
	case "REPLACE-ALL":
		return a.replaceAll()
	case "SPLIT":
		return a.split()
	case "DELETE-ROUTE", "DELETE":
		pattern, address, err := a.patternAndAddress()
		if err != nil {
			return nil, err
		}
		mode, err := a.mode()
		if err != nil {
			return nil, err
		}
		origin, err := a.Text("origin")
		return Delete{Pattern: pattern, Address: address, Origin: origin, Mode: mode}, err
	case "DELETE-PATTERN":
		pattern, err := a.required("pattern")
		if err != nil {
			return nil, err
		}
		origin, err := a.Text("origin")
		return DeletePattern{Pattern: pattern, Origin: origin}, err
	case "CLEAR":
		origin, err := a.Text("origin")
		return Clear{Origin: origin}, err
	case "WITHDRAW":
		origin, err := a.required("origin")
		return Withdraw{Origin: origin}, err
	case "APPLY":
		return a.batch()
	}
	return nil, refuse(StatusNotImplemented, "%s: no such command", operation)
}

// required reads a string argument that must be present, but may be empty.
func (a args) required(name string) (string, error) {
	if a[name] == nil {
		return "", refuse(StatusBadRequest, "%s: missing", name)
	}
	return a.Text(name)
}

func (a args) patternAndAddress() (pattern, address string, err error) {
	if pattern, err = a.required("pattern"); err != nil {
		return "", "", err
	}
	if v, there := a["address"]; there && v == nil {
		return pattern, routetable.NullAddress, nil // a null address discards
	}
	address, err = a.required("address")
	return pattern, address, err
}

// row reads a route: its pattern, its address and the columns that are given. Unless anyOrigin is
// set, it refuses any origin other than operator.
func (a args) row(anyOrigin bool) (routetable.Op, error) {
	pattern, address, err := a.patternAndAddress()
	if err != nil {
		return routetable.Op{}, err
	}
	op := routetable.Op{Route: routetable.NewRoute(pattern, address)}
	if origin, err := a.Text("origin"); err != nil {
		return op, err
	} else if origin != "" && origin != routetable.OriginOperator && !anyOrigin {
		return op, refuse(StatusBadRequest, "origin: routes that are added here have the origin operator; only the router sets %q", origin)
	}
	if a.has("name") {
		if op.Route.Name, err = a.Text("name"); err != nil {
			return op, err
		}
		op.Columns |= routetable.ColName
	}
	err = a.columns(&op)
	return op, err
}

// columns sets on op the columns that a has. Null means the column's default.
func (a args) columns(op *routetable.Op) error {
	for _, column := range columnTable().names {
		if slices.Contains(identityColumns, column) {
			continue
		}
		v, there := a[columnTable().attribute[column]]
		if !there {
			v, there = a[column]
		}
		if !there {
			continue
		}
		if err := setColumn(op, column, v); err != nil {
			return err
		}
	}
	return nil
}

// setColumn sets one column of op from a value of a request.
func setColumn(op *routetable.Op, column string, v any) error {
	if v == nil {
		return resetColumn(op, column)
	}
	text, ok := scalarText(v)
	if !ok {
		return refuse(StatusBadRequest, "%s: got %s", AttributeName(column), kindOf(v))
	}
	if _, isText := textOf(v); column == "timeout" && !isText {
		text += "ms" // a number is milliseconds, as everywhere in AMQP
	}
	if err := routetable.SetColumn(op, column, text); err != nil {
		return &Error{Status: StatusBadRequest, Text: err.Error(), Err: err}
	}
	return nil
}

// resetColumn makes op set a column to its default value.
func resetColumn(op *routetable.Op, column string) error {
	if !routetable.ResetColumn(op, column) {
		return refuse(StatusBadRequest, "%s: cannot be null", AttributeName(column))
	}
	return nil
}

func (a args) insert() (Command, error) {
	op, err := a.row(false)
	if err != nil {
		return nil, err
	}
	c := Insert{Route: op.Route, Columns: op.Columns}
	if a.has("before") == a.has("after") {
		return nil, refuse(StatusBadRequest, "before, after: give one of them, the pattern of a route")
	}
	side := "after"
	c.Before = a.has("before")
	if c.Before {
		side = "before"
	}
	if c.Anchor, err = a.Text(side); err != nil {
		return nil, err
	}
	c.AnchorAddress, err = a.Text("anchorAddress")
	return c, err
}

func (a args) set() (Command, error) {
	op, err := a.row(true)
	if err != nil {
		return nil, err
	}
	if op.Columns == 0 {
		return nil, refuse(StatusBadRequest, "no column given: name the columns to change")
	}
	origin, err := a.Text("origin")
	return Set{Route: op.Route, Columns: op.Columns, Origin: origin}, err
}

func (a args) replaceAll() (Command, error) {
	pattern, err := a.required("pattern")
	if err != nil {
		return nil, err
	}
	list, ok := a["addresses"].([]any)
	if !ok {
		return nil, refuse(StatusBadRequest, "addresses: must be a list of strings, got %s", kindOf(a["addresses"]))
	}
	c := ReplaceAll{Pattern: pattern}
	for _, v := range list {
		if v == nil {
			v = routetable.NullAddress
		}
		address, ok := textOf(v)
		if !ok {
			return nil, refuse(StatusBadRequest, "addresses: must be a list of strings, got %s in it", kindOf(v))
		}
		c.Addresses = append(c.Addresses, address)
	}
	if len(c.Addresses) == 0 {
		return nil, refuse(StatusBadRequest, "addresses: empty: use DELETE-PATTERN to delete all routes of a pattern")
	}
	op := routetable.Op{Route: routetable.NewRoute(pattern, "")}
	err = a.columns(&op)
	c.Route = op.Route
	c.Columns = op.Columns
	return c, err
}

// mode reads the column mode, for a command that takes no other.
func (a args) mode() (routetable.Mode, error) {
	var op routetable.Op
	err := setColumn(&op, "mode", a["mode"])
	return op.Route.Mode, err
}

func (a args) batch() (Command, error) {
	list, ok := a["ops"].([]any)
	if !ok {
		return nil, refuse(StatusBadRequest, "ops: must be a list of maps, got %s", kindOf(a["ops"]))
	}
	if len(list) > maxApplyOps {
		return nil, refuse(StatusTooLarge, "ops: %d: at most %d in one APPLY: use a load", len(list), maxApplyOps)
	}
	words, err := ReadCommand(Arguments(a))
	if err != nil {
		return nil, err
	}
	c := Apply{Commands: make([]Command, 0, len(list)), Words: words}
	for i, v := range list {
		m, ok := v.(map[string]any)
		if !ok {
			return nil, refuseOp(StatusBadRequest, i, "must be a map, got %s", kindOf(v))
		}
		word, err := args(m).Text("operation")
		if err == nil && word == "" {
			word, err = args(m).Text("verb")
		}
		if err != nil {
			return nil, refuseOp(StatusBadRequest, i, "%v", err)
		}
		switch word = strings.ToUpper(word); word {
		case "":
			return nil, refuseOp(StatusBadRequest, i, "operation: missing")
		case "APPLY":
			return nil, refuseOp(StatusBadRequest, i, "APPLY inside of APPLY")
		}
		cmd, err := parseCommand(word, m)
		if err != nil {
			status, _ := statusOf(err)
			return nil, refuseOp(status, i, "%s: %v", word, err)
		}
		c.Commands = append(c.Commands, cmd)
	}
	return c, nil
}
