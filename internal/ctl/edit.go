package ctl

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// columnFlag is one of the COLUMNS of add, insert, set, replace and replace-all.
type columnFlag struct {
	name, usage string
	bare        bool // may be given without a value, meaning true
}

var columnFlags = []columnFlag{
	{name: "mode", usage: "what the route forwards, `message|link|link-senders|link-standby`: messages (default), whole links, only the links of senders, or nothing while it prepares a move"},
	{name: "pick", usage: "which routes of the pattern get a message, `all|any|first`: each (default), one, or the first reachable"},
	{name: "balance", usage: "`MODE` of --pick any: least-busy (default), round-robin, weighted or hash"},
	{name: "weight", usage: "with --balance weighted or hash, get `N` shares of the messages; 0 counts as 1 and does not stop traffic"},
	{name: "hash-key", usage: "with --balance hash, the message `PROPERTY` to hash (default: group-id)"},
	{name: "order", usage: "sort key `N`: routes are ordered by it, and then by position"},
	{name: "fallback", usage: "use the route only if no other required route matches", bare: true},
	{name: "optional", usage: "give the route a copy that does not affect the sender's outcome", bare: true},
	{name: "when", usage: "use the route only for messages that satisfy `PREDICATE`, such as 'Property(\"colour\", \"blue\")'"},
	{name: "selector", usage: "use the route only for messages that match the JMS `SELECTOR`, such as \"amount > 1000\""},
	{name: "timeout", usage: "delivery timeout of the route, a `DURATION` (default: limits.deliveryTimeout)"},
	{name: "retry", usage: "retry a delivery at most `N` times (default: until the timeout)"},
	{name: "dead-letter", usage: "send the route's failed messages to the `NAME` (default: deadLetter of the configuration)"},
	{name: "dynamic-host", usage: "allow the address to take its host from the message", bare: true},
	{name: "encode", usage: "how captured text such as $1 is written into the address, `none|percent`: as it is (default), or percent-encoded"},
	{name: "capabilities", usage: "target capabilities to ask a broker for, `NAME,...`, such as queue; empty for none"},
	{name: "durability", usage: "target durability `MODE` to ask a broker for: none, configuration or unsettled-state"},
	{name: "note", usage: "free `TEXT` to store with the route"},
}

// bareValue is the value of a flag that may be given without one. The column validates it later.
type bareValue string

func (v *bareValue) String() string { return string(*v) }
func (v *bareValue) Type() string   { return "bool" } // The help then shows no value.
func (v *bareValue) Set(s string) error {
	*v = bareValue(s)
	return nil
}

// addColumnFlags registers the column flags. columns returns the flags that were set, by their
// management names.
func addColumnFlags(f *pflag.FlagSet) (columns func() map[string]any) {
	for _, c := range columnFlags {
		if c.bare {
			f.Var(new(bareValue), c.name, c.usage)
			f.Lookup(c.name).NoOptDefVal = "true"
		} else {
			f.String(c.name, "", c.usage)
		}
	}
	return func() map[string]any {
		m := map[string]any{}
		for _, c := range columnFlags {
			if f.Changed(c.name) {
				m[admin.AttributeName(c.name)] = text(f.Lookup(c.name).Value.String())
			}
		}
		return m
	}
}

// editCommands returns the commands that edit routes. Each builds one edit and passes it to sink,
// which either applies it (r.edit) or collects it for an apply file.
func editCommands(sink func(context.Context, edit) error) []*cobra.Command {
	verb := func(use, short, operation string, argCount cobra.PositionalArgs, words func(argv []string) (map[string]any, error)) *cobra.Command {
		return &cobra.Command{
			Use: use, Short: short, Args: arguments(argCount),
			RunE: func(c *cobra.Command, argv []string) error {
				m, err := words(argv)
				if err != nil {
					return err
				}
				if f := c.Flags().Lookup("origin"); f != nil && f.Changed {
					m["origin"] = text(f.Value.String())
				}
				if f := c.Flags().Lookup("mode"); f != nil && f.Changed {
					m["mode"] = text(f.Value.String())
				}
				e := edit{operation: operation, arguments: m, ifRevision: wantedRevision(c)}
				if f := c.Flags().Lookup("dry-run"); f != nil {
					e.dryRun = f.Value.String() == "true"
				}
				if err := e.check(); err != nil {
					return err
				}
				return sink(c.Context(), e)
			},
		}
	}

	var addColumns, insertColumns, setColumns, replaceColumns, replaceAllColumns func() map[string]any
	add := verb("add PATTERN ADDRESS", "append a route", "ADD", cobra.ExactArgs(2), func(argv []string) (map[string]any, error) {
		return rowArguments(argv, addColumns()), nil
	})
	addColumns = addColumnFlags(add.Flags())

	var before, after, anchorAddress string
	insert := verb("insert PATTERN ADDRESS --before|--after PATTERN", "insert a route before or after another", "INSERT", cobra.ExactArgs(2), func(argv []string) (map[string]any, error) {
		m := rowArguments(argv, insertColumns())
		switch {
		case (before == "") == (after == ""):
			return nil, usage("insert: give --before PATTERN or --after PATTERN, and not both")
		case before != "":
			m["before"] = text(before)
		default:
			m["after"] = text(after)
		}
		if anchorAddress != "" {
			m["anchorAddress"] = text(anchorAddress)
		}
		return m, nil
	})
	insertColumns = addColumnFlags(insert.Flags())
	insert.Flags().StringVar(&before, "before", "", "insert before the first route of this `PATTERN`")
	insert.Flags().StringVar(&after, "after", "", "insert after the last route of this `PATTERN`")
	insert.Flags().StringVar(&anchorAddress, "address", "", "insert next to the route of that pattern that has this `ADDRESS`")

	set := verb("set PATTERN ADDRESS --COLUMN VALUE...", "change the columns of a route", "SET", cobra.ExactArgs(2), func(argv []string) (map[string]any, error) {
		columns := setColumns()
		if len(columns) == 0 {
			return nil, usage("set: no column given: name the columns to change, as in --pick any")
		}
		return rowArguments(argv, columns), nil
	})
	setColumns = addColumnFlags(set.Flags())
	addOrigin(set)

	replace := verb("replace PATTERN ADDRESS", "replace the first route of a pattern in place, or add one", "REPLACE", cobra.ExactArgs(2), func(argv []string) (map[string]any, error) {
		return rowArguments(argv, replaceColumns()), nil
	})
	replaceColumns = addColumnFlags(replace.Flags())

	replaceAll := verb("replace-all PATTERN ADDRESS...", "replace all routes of a pattern", "REPLACE-ALL", cobra.MinimumNArgs(2), func(argv []string) (map[string]any, error) {
		addresses := make([]any, 0, len(argv)-1)
		for _, a := range argv[1:] {
			addresses = append(addresses, text(a))
		}
		m := replaceAllColumns()
		m["pattern"] = text(argv[0])
		m["addresses"] = addresses
		return m, nil
	})
	replaceAllColumns = addColumnFlags(replaceAll.Flags())

	split := verb("split PATTERN ADDRESS=SHARE...",
		"share the messages of a pattern among addresses, as for a canary", "SPLIT", cobra.MinimumNArgs(2), splitArguments)
	del := verb("delete PATTERN ADDRESS", "delete one route", "DELETE-ROUTE", cobra.ExactArgs(2), func(argv []string) (map[string]any, error) {
		return rowArguments(argv, nil), nil
	})
	addOrigin(del)
	del.Flags().String("mode", "", "the route's `MODE`, if a standby route shares its address")
	deletePattern := verb("delete-pattern PATTERN", "delete all routes of a pattern", "DELETE-PATTERN", cobra.ExactArgs(1), func(argv []string) (map[string]any, error) {
		return map[string]any{"pattern": text(argv[0])}, nil
	})
	addOrigin(deletePattern)
	clearAll := verb("clear", "delete all configured routes, or those of one origin", "CLEAR", cobra.ExactArgs(0), func([]string) (map[string]any, error) {
		return map[string]any{}, nil
	})
	addOrigin(clearAll)
	for _, c := range []*cobra.Command{deletePattern, clearAll} {
		c.Flags().Bool("dry-run", false, "show what would be deleted, and change nothing")
	}
	for _, c := range []*cobra.Command{add, insert, set, replace, replaceAll, split, del} {
		c.Flags().Bool("dry-run", false, "show what would change, and change nothing")
	}

	return []*cobra.Command{add, insert, set, replace, replaceAll, split, del, deletePattern, clearAll}
}

// completeColumns registers shell completion for the columns that have a fixed set of values.
func completeColumns(c *cobra.Command) {
	for flag, values := range flagValues {
		if c.Flags().Lookup(flag) != nil {
			c.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
		}
	}
}

var flagValues = map[string][]string{
	"mode":       {"message", "link", "link-senders", "link-standby"},
	"pick":       {"all", "any", "first"},
	"balance":    {"least-busy", "round-robin", "weighted", "hash"},
	"encode":     {"none", "percent"},
	"durability": {"none", "configuration", "unsettled-state"},
}

// addOrigin gives a command the flag that makes it act on the routes of one origin, even a learned
// one.
func addOrigin(c *cobra.Command) {
	c.Flags().String("origin", "", "act on the routes of this `ORIGIN`, even if they are learned")
}

// addIfRevision gives a command the flag that makes its change a compare-and-set.
func addIfRevision(c *cobra.Command) {
	c.Flags().Uint64("if-revision", 0, "refuse the change unless the table is at this `REVISION`")
}

// wantedRevision returns the value of --if-revision, or nil if it was not given.
func wantedRevision(c *cobra.Command) *uint64 {
	revision, err := c.Flags().GetUint64("if-revision")
	if err != nil || !c.Flags().Changed("if-revision") {
		return nil
	}
	return &revision
}

// text converts an argument for a management request. It returns a string, or binary if s is not
// UTF-8, since a pattern may have any bytes.
func text(s string) any {
	if !utf8.ValidString(s) {
		return []byte(s)
	}
	return s
}

// carried refuses an address that no AMQP message or link can have.
func carried(verb, address string) error {
	if !utf8.ValidString(address) {
		return usage("%s: the address %q is not UTF-8: AMQP has no such address", verb, address)
	}
	return nil
}

func rowArguments(argv []string, columns map[string]any) map[string]any {
	m := map[string]any{"pattern": text(argv[0]), "address": text(argv[1])}
	maps.Copy(m, columns)
	return m
}

// check validates the edit's arguments before anything is opened. An error is a usage error, not a
// refused change.
func (e edit) check() error {
	if _, err := admin.ParseCommand(e.operation, e.arguments); err != nil {
		return e.wrong(err)
	}
	for _, column := range []string{"when", "selector"} {
		text, _ := e.arguments[column].(string)
		if err := routetable.CheckPredicate(column, text); err != nil {
			return e.wrong(err)
		}
	}
	return nil
}

func (e edit) wrong(err error) error {
	return becauseOf(err, usage("%s: %v", verbOf(e.operation), err))
}

// edit applies one edit and prints what it did.
func (r *run) edit(ctx context.Context, e edit) error {
	p := &pasteReader{run: r}
	defer p.close()
	if err := p.read(ctx, e); err != nil {
		return err
	}
	ed, err := p.open(ctx)
	if err != nil {
		return err
	}
	note := inheritedNote(ctx, ed, e)
	x, err := ed.apply(ctx, []edit{e}, applyOptions{dryRun: e.dryRun, ifRevision: e.ifRevision})
	if err != nil {
		return err
	}
	if note != "" && x.Updated > 0 {
		fmt.Fprintf(r.env.Stderr, "the route keeps its note %q: --note gives it another\n", note)
	}
	if x.Note == "nothing to delete" {
		x.Note += describeOtherRoutes(ctx, ed, e)
	}
	x.Warnings = append(x.Warnings, e.pasted().Warnings()...)
	return r.printResult(x)
}

// describeOtherRoutes returns a hint for a delete that has missed. It names the pattern's routes at the
// same hop, or else any of its routes. It returns "" if there is none, or if the table cannot be read.
func describeOtherRoutes(ctx context.Context, ed editor, e edit) string {
	pattern, _ := e.arguments["pattern"].(string)
	address, hasAddress := e.arguments["address"].(string)
	if !hasAddress {
		return ""
	}
	rows, _ := ed.rows(ctx, filter{Pattern: pattern, OfPattern: true})
	meant, isDialled := pick.ParseEndpoint(address)
	var all, atHop []string
	for _, x := range rows {
		if !routetable.Configured(x.Origin) {
			continue
		}
		shown := routetable.MaskUserinfo(x.Address)
		all = append(all, shown)
		if hop, _ := pick.ParseEndpoint(x.Address); isDialled && hop.Endpoint == meant.Endpoint {
			atHop = append(atHop, shown)
		}
	}
	if all == nil {
		return ""
	}
	if atHop != nil {
		all = atHop
	}
	return fmt.Sprintf(": %s leads to %s", patternCell(pattern), problem.ListSome(all))
}

// inheritedNote returns the note that a replace would hand on to another address, of which it may
// not be true. It returns "" if there is none, or if the table cannot be read.
func inheritedNote(ctx context.Context, ed editor, e edit) string {
	pattern, isText := e.arguments["pattern"].(string)
	if e.operation != "REPLACE" || e.arguments["note"] != nil || !isText {
		return ""
	}
	rows, _ := ed.rows(ctx, filter{Pattern: pattern, OfPattern: true})
	first := slices.IndexFunc(rows, func(x row) bool { return routetable.Configured(originOf(x.Route)) })
	if first < 0 || e.arguments["address"] == rows[first].Address {
		return ""
	}
	return rows[first].Note
}

func (r *run) printResult(x result) error {
	if x.Warnings == nil {
		x.Warnings = []string{}
	}
	var value any = x
	isPlan := x.DryRun && x.hasRevision
	if isPlan {
		value = struct {
			Revision uint64 `json:"revision"` // printed even if it is 0
			result
		}{x.Revision, x}
	}
	return r.print(value, func(p *printer) {
		for _, w := range x.Warnings {
			p.line("warning: " + w)
		}
		if x.Undone > 0 {
			p.line(fmt.Sprintf("this takes back revision %d", x.Undone))
		}
		if isPlan {
			p.line(fmt.Sprintf("to make just this change, give --if-revision %d", x.Revision))
		}
		if x.preview != nil {
			x.preview.draw(p, x.Added+x.Updated+x.Removed)
		}
		p.line(x.summary())
	})
}

// summary returns the result in one line.
func (x result) summary() string {
	var parts []string
	for _, n := range []struct {
		count int
		what  string
	}{{x.Added - x.moved, "added"}, {x.Updated + x.moved, "changed"}, {x.Removed - x.moved, "removed"}} {
		if n.count > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n.count, n.what))
		}
	}
	if len(x.Objects) > 0 {
		parts = append(parts, plural(len(x.Objects), "object")+" changed")
	}
	if len(parts) == 0 {
		parts = append(parts, "nothing changed")
	}
	s := strings.Join(parts, ", ")
	if x.Note != "" {
		s += ": " + x.Note
	}
	if x.DryRun {
		return "dry run: " + s
	}
	if x.Revision == 0 {
		return s
	}
	return fmt.Sprintf("%s (revision %d)", s, x.Revision)
}
