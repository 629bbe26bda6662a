package ctl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// remote is the table of a running router, behind AMQP Management.
type remote struct {
	caller caller

	omitted []string // the router's warnings about what the last store left out
}

// pageRows is how many entities a query asks for at once. The router holds a whole page in memory, but
// finds the roles of a large group anew for each page.
const pageRows = 5000

// chunkBytes is the most that one LOAD-CHUNK carries.
const chunkBytes = 1 << 20

func (t *remote) close() { t.caller.close() }

// ask calls an operation of the table. A refusal gets the exit status 1.
func (t *remote) ask(ctx context.Context, operation string, arguments map[string]any) (reply, error) {
	return t.do(ctx, call{operation: operation, kind: "table", name: "main", body: arguments})
}

func (t *remote) do(ctx context.Context, q call) (reply, error) {
	a, err := t.caller.call(ctx, q)
	if status, ok := errors.AsType[*statusError](err); ok {
		if status.status == 500 {
			return a, failure("%s: the router failed: %v: see its log", verbOf(q.operation), status)
		}
		return a, &fault{status: exitNo, text: status.Error(), err: status}
	}
	return a, err
}

// verbOf returns the name of the routectl command that an operation belongs to.
func verbOf(operation string) string {
	switch {
	case strings.HasPrefix(operation, "LOAD-"):
		return "load"
	case operation == "DELETE-ROUTE":
		return "delete"
	}
	return strings.ToLower(operation)
}

func (t *remote) apply(ctx context.Context, edits []edit, o applyOptions) (result, error) {
	if len(edits) == 1 && o == (applyOptions{}) {
		return t.change(ctx, edits[0].operation, edits[0].arguments)
	}
	ops := make([]any, len(edits))
	for i, e := range edits {
		op := map[string]any{"operation": e.operation}
		maps.Copy(op, e.arguments)
		ops[i] = op
	}
	return t.change(ctx, "APPLY", map[string]any{"ops": ops, "dryRun": o.dryRun, "ifRevision": o.ifRevision, "command": o.command})
}

// change calls an operation that changes the table, or its dry run.
func (t *remote) change(ctx context.Context, operation string, arguments map[string]any) (result, error) {
	a, err := t.ask(ctx, operation, arguments)
	if err != nil {
		return result{}, err
	}
	return readResult(a, arguments["dryRun"] == true)
}

func readResult(a reply, isDryRun bool) (x result, err error) {
	m, ok := a.body.(map[string]any)
	if !ok {
		return x, unreachable("the router's response to a change is malformed: it is not a map")
	}
	x = result{DryRun: isDryRun, hasRevision: true}
	if m["seen"] != nil {
		x.preview = &preview{}
		if x.Diff, err = readDifferenceRows([]differenceRow{}, m["diff"]); err != nil {
			return x, err
		}
	}
	err = decode(without(m, "diff"), &x)
	x.Revision = uint64(wholeOr(a.properties["revision"], int64(x.Revision)))
	return x, err
}

func wholeOr(v any, otherwise int64) int64 {
	if n, ok := whole(v); ok {
		return n
	}
	return otherwise
}

func (t *remote) load(ctx context.Context, f *routetable.File, o loadOptions) (result, error) {
	session, err := t.upload(ctx, f, o)
	if err != nil {
		return result{}, err
	}
	o.tell("the router checks and loads %s", plural(f.Len(), "route"))
	x, err := t.commit(ctx, session, o)
	if err != nil {
		return result{}, err
	}
	told := x.Warnings
	// The router may have got rewritten routes, and then cannot give all of these warnings.
	for _, w := range f.Notices() {
		if text := w.String(); !slices.Contains(told, text) {
			x.Warnings = append(x.Warnings, text)
		}
	}
	return x, nil
}

// commit has the router load what was sent.
func (t *remote) commit(ctx context.Context, session string, o loadOptions) (result, error) {
	// An interrupt can no longer stop the load. The router applies all or nothing, and its answer
	// says which.
	told := make(chan struct{})
	unheard := context.AfterFunc(ctx, func() {
		defer close(told)
		if o.say != nil {
			o.say("interrupted, but the router already has the whole file: waiting for the result (a second interrupt does not wait)")
		}
	})
	x, err := t.change(context.WithoutCancel(ctx), "LOAD-COMMIT", map[string]any{
		"session": session,
		"dryRun":  o.dryRun,
		"strict":  o.strict,
		"force":   o.force,
	})
	if !unheard() {
		<-told
	}
	if err != nil {
		t.abort(ctx, session)
		if f, ok := errors.AsType[*fault](err); ok && f.status == exitUnreachable {
			f.text += ": the result of the load is unknown: check routectl history"
		}
	}
	return x, err
}

func (t *remote) matchMode(ctx context.Context) (routetable.MatchMode, error) {
	a, err := t.do(ctx, call{operation: "READ", kind: "table", name: "main"})
	if err != nil {
		return 0, err
	}
	return routetable.ParseMatchMode(stringOf(a.body, "match"))
}

func (o loadOptions) tell(format string, args ...any) {
	if o.progress != nil {
		o.progress(fmt.Sprintf(format, args...))
	}
}

// upload sends the routes of f to the router as an uncommitted load, and returns its session. After
// an error or an interrupt the session has ended.
func (t *remote) upload(ctx context.Context, f *routetable.File, o loadOptions) (session string, err error) {
	session, maxFile, err := t.begin(ctx, o)
	if err != nil {
		return "", err
	}
	// With the file's own text, the router names the file's lines. A listing lacks the match mode for a diff.
	if size := int64(len(o.text)); size > 0 && size <= maxFile && (!f.Listing() || o.mode != "diff") {
		return session, t.sendFile(ctx, session, bytes.NewReader(o.text), size, o)
	}
	write := func(w io.Writer) error {
		if f.Len() == 0 && !f.Empty() { // Only YAML can say that a table is meant to have no route.
			return f.WriteYAML(w)
		}
		if err := f.WriteRows(w); err != nil {
			return err
		}
		return f.WriteExpect(w)
	}
	lines := 0
	return session, t.send(ctx, session, write, func(chunk []byte) {
		lines += bytes.Count(chunk, []byte{'\n'})
		o.tell("sent %d%% of %s", min(100, int64(lines)*100/int64(max(1, f.Len()))), plural(f.Len(), "route"))
	})
}

// sourceName returns the name of a file as the history records it.
func sourceName(name string) string {
	name = filepath.Base(name)
	if len(name) > 200 {
		name = name[:200]
	}
	return strings.ToValidUTF8(name, "?")
}

// abort frees the load's memory at the router, without waiting for its timeout. It ignores errors,
// because the caller already has one to report.
func (t *remote) abort(ctx context.Context, session string) {
	t.ask(context.WithoutCancel(ctx), "LOAD-ABORT", map[string]any{"session": session})
}

func stringOf(body any, name string) string {
	m, _ := body.(map[string]any)
	s, _ := m[name].(string)
	return s
}

func (t *remote) store(ctx context.Context, all bool) (*routetable.File, error) {
	return t.readStore(ctx, map[string]any{"all": all})
}

// readStore reads the pages of STORE, all of one snapshot.
func (t *remote) readStore(ctx context.Context, arguments map[string]any) (*routetable.File, error) {
	var text net.Buffers
	size := 0
	t.omitted = nil
	for {
		a, err := t.ask(ctx, "STORE", arguments)
		if err != nil {
			return nil, err
		}
		m, _ := a.body.(map[string]any)
		for _, sentence := range plainList(m["omitted"]) {
			t.omitted = append(t.omitted, fmt.Sprint(plain(sentence)))
		}
		page, ok := m["text"].([]byte)
		if !ok {
			page = []byte(stringOf(m, "text"))
		}
		page = t.withoutOwn(page) // Pages end at line ends.
		text = append(text, page)
		size += len(page)
		next, more := m["next"]
		if !more || next == nil {
			break
		}
		arguments = maps.Clone(arguments)
		arguments["snapshot"] = m["snapshot"]
		arguments["offset"] = next
	}
	f, err := routetable.ScanTable("the router's table", &text, int64(size))
	if err != nil {
		return nil, failure("store: failed to parse the router's table: %v", err)
	}
	return f, nil
}

func (t *remote) explain(ctx context.Context, q question) (explanation, error) {
	arguments := map[string]any{"address": text(q.address), "properties": q.properties}
	if q.target != "" {
		arguments["target"] = text(q.target)
	}
	a, err := t.ask(ctx, "EXPLAIN", arguments)
	if err != nil {
		return explanation{}, err
	}
	var x explanation
	err = decode(a.body, &x)
	x.fill()
	return x, err
}

// withoutOwn drops the comment line that has the route of this connection's own reply address.
func (t *remote) withoutOwn(text []byte) []byte {
	own := []byte(" " + t.caller.replyTo() + " ")
	at := bytes.Index(text, own)
	if at < 0 { // In a viewer's export all reply routes are masked alike.
		at = bytes.Index(text, []byte(routetable.MaskSecrets(string(own))))
	}
	if at < 0 {
		return text
	}
	start := bytes.LastIndexByte(text[:at], '\n') + 1
	end := bytes.IndexByte(text[at:], '\n') + at + 1
	if text[start] != '#' || end == at {
		return text
	}
	return slices.Concat(text[:start], text[end:])
}

// rowAttributes are the attributes of a route that list shows.
func rowAttributes() []any {
	names := []any{"name", "pattern", "address", "origin"}
	for _, c := range routetable.ColumnNames() {
		names = append(names, admin.AttributeName(c))
	}
	return names
}

// rows pages through one snapshot with QUERY. It leaves out the route of this connection's own
// reply address.
func (t *remote) rows(ctx context.Context, f filter) ([]row, error) {
	var rows []row
	own, _ := routetable.QuotePattern(t.caller.replyTo())
	q := call{
		operation:  "QUERY",
		name:       "self",
		kind:       "org.amqp.management",
		properties: map[string]any{"entityType": "route", "count": int32(pageRows)},
	}
	for name, value := range map[string]string{"pattern": f.Pattern, "origin": f.Origin, "space": f.Space, "prefix": f.prefix, "search": f.search} {
		if value != "" || (name == "pattern" && f.OfPattern) {
			q.properties[name] = text(value)
		}
	}
	names := rowAttributes()
	if f.isBrief {
		names = []any{"pattern", "address", "origin"}
	} else if f.counted {
		for _, name := range slices.Concat(counterNames, admin.StandingAttributes()) {
			names = append(names, name)
		}
	} else if f.hasRoles {
		names = append(names, "role", "downReason")
	}
	if f.coversCluster {
		names = append(names, admin.ClusterAttribute)
	}
	q.body = map[string]any{"attributeNames": names}
	for offset := 0; ; {
		q.properties["offset"] = int32(offset)
		a, err := t.do(ctx, q)
		if err != nil {
			return nil, err
		}
		page, err := readRows(a.body)
		if err != nil {
			return nil, err
		}
		offset += len(page)
		for _, x := range page {
			if own == "" || x.Pattern != own {
				rows = append(rows, x)
			}
		}
		if total, ok := whole(a.properties["total"]); len(page) == 0 || !ok || offset >= int(total) {
			return rows, nil
		}
		q.properties["snapshot"] = a.properties["snapshot"]
	}
}
