package ctl

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// filter says which routes list prints.
type filter struct {
	admin.RouteFilter
	isBrief  bool // only the pattern, the address and the origin are needed
	hasRoles bool // also fetch the routes' roles
	counted  bool // also fetch their counters, and the rest of their standing

	coversCluster bool // also fetch their figures at the other members

	// prefix and search only shorten a router's answer, so the caller must still check each route.
	prefix string // the text that a pattern must begin with
	search string // see routetable.Search
}

func (f filter) takes(x *routetable.Route) bool { return f.Takes(x.Pattern, originOf(x)) }

// row is a route as list prints it.
type row struct {
	*routetable.Route
	count    *rowCount // nil for a table file, which has no counters
	standing admin.Standing
	cluster  *admin.ClusterFigures // nil outside a cluster, and with --local
}

// rowCount holds a route's counters since it was added or the router started. The names are the
// same as in the management entity.
type rowCount struct {
	Matched   uint64 `json:"matched"`            // messages that the route was used for
	Copied    uint64 `json:"copied"`             // copies handed to the hop
	Delivered uint64 `json:"delivered"`          // copies accepted; for a null route, messages discarded
	Released  uint64 `json:"released"`           // released or modified, or passed on to another route
	Dropped   uint64 `json:"dropped"`            // rejected, not taken, or not sent in time
	LastUsed  string `json:"lastUsed,omitempty"` // RFC 3339, UTC; empty if never used

	*admin.Traffic // nil if the router has sent none
}

// MarshalJSON writes the route's columns, followed by its counters and its standing if it has any.
func (x row) MarshalJSON() ([]byte, error) {
	text, err := x.Route.MarshalJSON()
	text = escapeControls(text)
	if err != nil || (x.count == nil && x.standing == admin.Standing{}) {
		return text, err
	}
	count, err := json.Marshal(struct {
		*rowCount
		admin.Standing
		Cluster *admin.ClusterFigures `json:"cluster,omitempty"`
	}{x.count, x.standing, x.cluster})
	if err != nil {
		return nil, err
	}
	return slices.Concat(bytes.TrimSuffix(text, []byte("}")), []byte(","), count[1:]), nil
}

// escapeControls escapes the characters that JSON allows unescaped, but that a YAML parser refuses
// or reads as a line break.
func escapeControls(text []byte) []byte {
	escaped := make([]byte, 0, len(text))
	for _, c := range string(text) {
		if (c >= 0x7f && c <= 0x9f) || c == 0xfeff || c == 0xfffe || c == 0xffff {
			escaped = fmt.Appendf(escaped, `\u%04x`, c)
		} else {
			escaped = utf8.AppendRune(escaped, c)
		}
	}
	return escaped
}

func originOf(x *routetable.Route) string { return cmp.Or(x.Origin, routetable.OriginOperator) }

func listCommand(r *run) *cobra.Command {
	var f filter
	var isLocal bool
	c := &cobra.Command{
		Use:   "list [PATTERN]",
		Short: "list the routes in table order, with their roles",
		Args:  arguments(cobra.MaximumNArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			f.OfPattern = c.Flags().Changed("pattern")
			if len(argv) > 0 {
				if f.OfPattern {
					return usage("list: PATTERN and --pattern: give one of them")
				}
				f.OfPattern = true
				f.Pattern = argv[0]
			}
			if f.Space != "" && f.Space != admin.PlainSpace && !slices.Contains(address.Schemes(), f.Space) {
				return usage("--space %q: plain, %s", f.Space, strings.Join(address.Schemes(), ", "))
			}
			ed, err := r.editor(c.Context(), true)
			if err != nil {
				return err
			}
			defer ed.close()
			f.hasRoles = true
			f.coversCluster = !isLocal
			f.counted = r.output != "table" || len(argv) > 0
			rows, err := ed.rows(c.Context(), f)
			if err != nil {
				return err
			}
			// No route has this exact pattern, so remove the stray characters that pasting may have
			// added.
			if len(rows) == 0 && f.OfPattern {
				if read, err := admin.ReadPasted(f.Pattern, false); err != nil {
					return usage("list: pattern: %v", err)
				} else if read != f.Pattern {
					f.Pattern = read
					if rows, err = ed.rows(c.Context(), f); err != nil {
						return err
					}
				}
			}
			if rows == nil {
				rows = []row{}
			}
			r.warnOfFiles(c.Context(), ed)
			r.warnOfMissingMembers(rows)
			defer r.nameMatchingPatterns(c.Context(), ed, f, rows)
			return r.print(rows, func(p *printer) { drawRows(p, rows) })
		},
	}
	c.Flags().BoolVar(&isLocal, "local", false, "in a cluster, show only this member's roles and figures, and ask no other")
	c.Flags().StringVar(&f.Pattern, "pattern", "", "list only the routes whose pattern is exactly `PATTERN`")
	c.Flags().StringVar(&f.Origin, "origin", "", "list only the routes of this `ORIGIN` and those below it: file includes file:NAME")
	c.Flags().StringVar(&f.Space, "space", "", "list only the patterns of this name `SPACE`: a scheme such as topic, or plain for none")
	return c
}

func drawRows(p *printer, rows []row) {
	if len(rows) == 0 {
		p.line("no routes")
		return
	}
	if p.wide {
		drawWideRows(p, rows)
		return
	}
	// The columns SELECTOR, TARGET and DEAD-LETTER appear only if some route has a value for them.
	selectors := slices.ContainsFunc(rows, func(x row) bool { return x.Selector != "" })
	targets := slices.ContainsFunc(rows, func(x row) bool { return x.TargetColumns() != "" })
	deadLetters := slices.ContainsFunc(rows, func(x row) bool { return x.DeadLetter != "" })
	hasTraffic := slices.ContainsFunc(rows, row.hasTraffic)
	line := func(pattern, address, pick, origin, selector, target, deadLetter string, standing []string, note string) {
		cells := []string{pattern, address, pick, origin}
		if selectors {
			cells = append(cells, selector)
		}
		if targets {
			cells = append(cells, target)
		}
		if deadLetters {
			cells = append(cells, deadLetter)
		}
		if !hasTraffic {
			standing = standing[:1]
		}
		p.columns(slices.Concat(cells, standing, []string{note})...)
	}
	line("PATTERN", "ADDRESS", "PICK", "ORIGIN", "SELECTOR", "TARGET", "DEAD-LETTER", []string{"ROLE", "RATE", "FAILED%", "TIME"}, "NOTE")
	for _, x := range rows {
		pick := pickCell(x.Pick.String(), x.Fallback, x.Optional, x.Mode)
		standing := []string{roleCell(x.figures().Role, x.figures().DownReason), x.rateCell(), x.failedShareCell(), timeCell(x.standing.OutcomeMillis)}
		line(patternCell(x.Pattern), x.Address, pick, originOf(x.Route), x.Selector, x.TargetColumns(), x.DeadLetter, standing, x.Note)
	}
	for _, x := range rows {
		if x.hasTraffic() {
			f := x.figures()
			drawTrouble(p, x.Pattern, x.Address, f.DownReason, f.LastError, f.LastErrorAt)
		}
	}
}

// pickCell returns a route's pick, with the columns that set its group apart.
func pickCell(pick string, isFallback, isOptional bool, mode routetable.Mode) string {
	if isFallback {
		pick += ",fallback"
	}
	if isOptional {
		pick += ",optional"
	}
	if mode != routetable.ModeMessage {
		pick += "," + mode.String()
	}
	return pick
}

func (x row) hasTraffic() bool { return x.count != nil && x.count.Traffic != nil }

func (x row) rateCell() string {
	if !x.hasTraffic() {
		return ""
	}
	if x.isMissingMessages() {
		return "-"
	}
	return perSecond(x.figures().Rate) + "/s"
}

// isMissingMessages reports whether messages come for a route that is down. Its rate counts them,
// although it delivers none.
func (x row) isMissingMessages() bool {
	f := x.figures()
	return f.DownReason != "" && f.Rate > 0
}

func (x row) failedShareCell() string {
	if !x.hasTraffic() || x.standing.Role == "" {
		return ""
	}
	f := x.figures()
	if f.FailedShare == 0 && (f.Unanswered || x.isMissingMessages()) { // 0% would say that all is well.
		return "-"
	}
	return shareCell(f.FailedShare)
}

// patternCell returns a pattern for a table cell. The empty pattern is shown as "".
func patternCell(pattern string) string {
	if pattern == "" {
		return `""`
	}
	return pattern
}

// drawWideRows prints the wide form, with the counters if the routes have them.
func drawWideRows(p *printer, rows []row) {
	counted := slices.ContainsFunc(rows, func(x row) bool { return x.count != nil })
	line := func(head []string, count []string, tail ...string) {
		if counted {
			head = append(head, count...)
		}
		p.columns(append(head, tail...)...)
	}
	line([]string{"PATTERN", "ADDRESS", "PICK", "ORDER", "ORIGIN"},
		[]string{"MATCHED", "COPIED", "DELIVERED", "RELEASED", "DROPPED", "LAST-USED", "RATE", "FAILED", "FAILED%", "TIME"}, "ROLE", "COLUMNS", "NOTE")
	for _, x := range rows {
		line([]string{patternCell(x.Pattern), x.Address, x.Pick.String(), strconv.Itoa(x.Order), originOf(x.Route)},
			append(x.count.cells(x.rateCell()), x.failedShareCell(), timeCell(x.standing.OutcomeMillis)), roleCell(x.figures().Role, x.figures().DownReason), otherColumns(x.Route), x.Note)
	}
}

// cells returns the counters as table cells, which are empty if c is nil.
func (c *rowCount) cells(rate string) []string {
	cells := make([]string, 8)
	if c == nil {
		return cells
	}
	for i, n := range [...]uint64{c.Matched, c.Copied, c.Delivered, c.Released, c.Dropped} {
		cells[i] = strconv.FormatUint(n, 10)
	}
	cells[5] = "never"
	if at, err := time.Parse(time.RFC3339Nano, c.LastUsed); err == nil {
		cells[5] = admin.TimeText(at)
	}
	if c.Traffic != nil {
		cells[6] = rate
		cells[7] = failuresCell(c.Outcomes)
	}
	return cells
}

// otherColumns returns the route's set columns that have no table column of their own in the wide
// form.
func otherColumns(x *routetable.Route) string {
	var parts []string
	for _, kv := range routetable.FormatColumns(x) {
		switch {
		case kv.Key == "pick", kv.Key == "order", kv.Key == "note", kv.Key == "origin":
		case kv.Value == "" || kv.Value == "true":
			parts = append(parts, kv.Key)
		case strings.ContainsAny(kv.Value, " \t;"):
			parts = append(parts, kv.Key+"="+strconv.Quote(kv.Value))
		default:
			parts = append(parts, kv.Key+"="+kv.Value)
		}
	}
	return strings.Join(parts, " ")
}

// readRows reads the lists of a QUERY answer into rows.
func readRows(body any) ([]row, error) {
	m, _ := body.(map[string]any)
	names := plainList(m["attributeNames"])
	results := plainList(m["results"])
	columns := make([]string, len(names)) // empty for an attribute that is not a column
	for i, name := range names {
		columns[i], _ = admin.ColumnName(fmt.Sprint(name))
	}
	rows := make([]row, 0, len(results))
	for _, one := range results {
		values := plainList(one)
		if len(values) != len(names) {
			return nil, unreachable("malformed response to QUERY: %d values for %d attributes", len(values), len(names))
		}
		op := routetable.Op{Route: routetable.NewRoute("", "")}
		x := row{Route: &op.Route}
		for i, column := range columns {
			if column == "" {
				name := fmt.Sprint(names[i])
				x.readCount(name, values[i])
				x.standing.SetAttribute(name, plain(values[i]))
				x.readCluster(name, values[i])
			} else if err := readColumn(&op, column, values[i]); err != nil {
				return nil, err
			}
		}
		if missing, isCluster := m["missingMembers"]; isCluster {
			x.completeCluster(plainList(missing))
		}
		rows = append(rows, x)
	}
	return rows, nil
}

// counterNames are the attributes of a route that are counters.
var counterNames = append([]string{"matched", "copied", "delivered", "released", "dropped", "lastUsed"}, admin.TrafficAttributes()...)

// readCount sets one counter of the route. A router without counters sends null.
func (x *row) readCount(name string, v any) {
	if v == nil || !slices.Contains(counterNames, name) {
		return
	}
	if x.count == nil {
		x.count = &rowCount{}
	}
	c := x.count
	n := uint64(wholeOr(v, 0))
	switch name {
	case "matched":
		c.Matched = n
	case "copied":
		c.Copied = n
	case "delivered":
		c.Delivered = n
	case "released":
		c.Released = n
	case "dropped":
		c.Dropped = n
	case "lastUsed":
		c.LastUsed = fmt.Sprint(plain(v))
	default:
		if c.Traffic == nil {
			c.Traffic = &admin.Traffic{}
		}
		admin.SetTrafficAttribute(c.Traffic, name, plain(v))
	}
}

// readColumn sets a column from one attribute of a route.
func readColumn(op *routetable.Op, column string, v any) error {
	if column == "" || v == nil {
		return nil
	}
	var text string
	switch v := v.(type) {
	case string:
		text = v
	case []byte: // text that is not UTF-8
		text = string(v)
	default:
		text = fmt.Sprint(plain(v))
	}
	switch column {
	case "pattern":
		op.Route.Pattern = text
	case "address":
		op.Route.Address = text
	case "origin":
		op.Route.Origin = text
	default:
		if text == "" || v == false || (column == "weight" && text == "0") {
			return nil // the default
		}
		if err := routetable.SetColumn(op, column, text); err != nil {
			return unreachable("malformed response to QUERY: %v", err)
		}
	}
	return nil
}

// plainList reads a list. go-amqp decodes AMQP lists as []any, and arrays as typed slices.
func plainList(v any) []any {
	if list, ok := v.([]any); ok {
		return list
	}
	list, _ := plain(v).([]any)
	return list
}
