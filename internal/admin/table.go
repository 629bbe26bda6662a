package admin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	tableType     = "table"
	tableName     = "main"
	tableIdentity = "table/main"
)

// tableOperation is one operation of the entity type table.
type tableOperation struct {
	role    access.Role
	changes bool // the answer includes the revision
	edits   bool // the operation is a single edit, which AnswerAll may batch
	run     func(c *Core, caller Caller, a args) (answer, error)
}

var tableOperations = map[string]tableOperation{
	"ADD":            {access.RoleOperator, true, true, command("ADD")},
	"INSERT":         {access.RoleOperator, true, true, command("INSERT")},
	"SET":            {access.RoleOperator, true, true, command("SET")},
	"REPLACE":        {access.RoleOperator, true, true, command("REPLACE")},
	"REPLACE-ALL":    {access.RoleOperator, true, true, command("REPLACE-ALL")},
	"SPLIT":          {access.RoleOperator, true, true, command("SPLIT")},
	"DELETE-ROUTE":   {access.RoleOperator, true, true, command("DELETE-ROUTE")},
	"DELETE-PATTERN": {access.RoleOperator, true, true, command("DELETE-PATTERN")},
	"CLEAR":          {access.RoleOperator, true, true, command("CLEAR")},
	"WITHDRAW":       {access.RoleOperator, true, true, command("WITHDRAW")},
	"APPLY":          {access.RoleOperator, true, true, command("APPLY")},
	// needs an operator, except for a DIFF
	"LOAD-BEGIN":    {access.RoleViewer, true, false, (*Core).handleLoadBegin},
	"LOAD-CHUNK":    {access.RoleViewer, false, false, (*Core).handleLoadChunk},
	"LOAD-COMMIT":   {access.RoleOperator, true, false, (*Core).handleLoadCommit},
	"LOAD-ABORT":    {access.RoleViewer, true, false, (*Core).handleLoadAbort},
	"EXPLAIN":       {access.RoleViewer, false, false, (*Core).handleExplain},
	"STORE":         {access.RoleViewer, false, false, (*Core).handleStore},
	"LINT":          {access.RoleViewer, false, false, (*Core).handleLint},
	"TEST":          {access.RoleViewer, false, false, (*Core).handleTest},
	"DIFF":          {access.RoleViewer, false, false, (*Core).handleDiff},
	"HISTORY":       {access.RoleViewer, false, false, (*Core).handleHistory},
	"SURVEY":        {access.RoleViewer, false, false, (*Core).handleSurvey},
	"FORGET-SURVEY": {access.RoleOperator, true, false, (*Core).handleForgetSurvey},
	"PROBLEMS":      {access.RoleViewer, false, false, (*Core).handleProblems},

	"ENDED-PROBLEMS": {access.RoleViewer, false, false, (*Core).handleEndedProblems},
	"CALLER":         {access.RoleViewer, false, false, (*Core).handleCaller},
	"CANARY":         {access.RoleOperator, false, false, (*Core).handleCanary},
	"CLIENTS":        {access.RoleOperator, false, false, (*Core).handleClients},
	"QUEUES":         {access.RoleViewer, false, false, (*Core).handleQueues},
	"TRY":            {access.RoleOperator, false, false, (*Core).handleTry},
	"BACKLOG":        {access.RoleViewer, false, false, (*Core).handleBacklog},
	"FEATURES":       {access.RoleViewer, false, false, (*Core).handleFeatures},
	"ROLLBACK":       {access.RoleOperator, true, false, (*Core).handleRollback},
	"UNDO":           {access.RoleOperator, true, false, (*Core).handleUndo},
	"WATCH":          {access.RoleViewer, false, false, nil},   // handleTable passes the whole request to handleWatch
	"TRACE":          {access.RoleOperator, false, false, nil}, // handled likewise by handleTrace
}

// ChangesTable reports whether an operation of the entity type table changes something.
func ChangesTable(operation string) bool { return tableOperations[operation].changes }

// command returns the handler of an edit operation, which makes the edit or its dry run.
func command(operation string) func(*Core, Caller, args) (answer, error) {
	return func(c *Core, caller Caller, a args) (answer, error) {
		cmd, dryRun, err := parseEdit(operation, a)
		if err != nil {
			return answer{}, err
		}
		return c.change(caller, cmd, dryRun, fileWarnings{})
	}
}

// change runs a command or its dry run. The answer has the given warnings after its own.
func (c *Core) change(caller Caller, cmd Command, dryRun bool, warnings fileWarnings) (answer, error) {
	if err := CheckWhens(cmd, c.table.Snapshot()); err != nil {
		return answer{}, err
	}
	if dryRun {
		return c.dryRun(caller, cmd, warnings)
	}
	before := c.table.Snapshot()
	ch, err := c.Do(caller, cmd)
	if err != nil {
		return answer{}, err
	}
	a := warnings.answer(caller, ch)
	after := c.table.Snapshot()
	addWarnings(a.body.(map[string]any), c.editWarnings(cmd, ch, before, after)...)
	c.addNewWarnings(a, before, after)
	c.warnOfHops(a, ch)
	c.newLinkReview(before).warn(a, ch)
	return a, nil
}

func parseEdit(operation string, a args) (cmd Command, dryRun bool, err error) {
	if cmd, err = ParseCommand(operation, a); err == nil {
		dryRun, err = a.Flag("dryRun")
	}
	return cmd, dryRun, err
}

// maxChangeRows bounds the routes that the answer to a change lists. maxPageBytes bounds their
// size.
const maxChangeRows = 100

// changeAnswer returns the answer to a change, with counts, the note, the warnings and the first
// routes.
func changeAnswer(caller Caller, ch routetable.Change) answer {
	rows := []any{}
	room := maxPageBytes
	l := ch.Lists()
	for _, part := range []struct {
		what string
		list routetable.RouteList
	}{{"removed", l.Removed}, {"updated", l.Updated}, {"added", l.Added}} {
		for r := range part.list.All() {
			room -= rowSize(r)
			if len(rows) == maxChangeRows || room < 0 {
				break
			}
			rows = append(rows, map[string]any{
				"change": part.what, "identity": rowIdentity(r),
				"pattern": r.Pattern, "address": caller.ShownAddress(r.Address), "origin": originOf(r),
			})
		}
	}
	note := ShortNote(ch.Note)
	body := map[string]any{
		"revision": ch.Revision, "generation": ch.Generation,
		"added": uint64(l.Added.Len()), "removed": uint64(l.Removed.Len()), "updated": uint64(l.Updated.Len()),
		"note": note, "warnings": warningTexts(ch.Warnings, 0), "rows": rows,
	}
	if len(ch.Objects) > 0 {
		body["objects"] = ObjectMaps(ch.Objects)
	}
	return answer{status: StatusOK, text: note, body: body}.with("revision", ch.Revision)
}

// ShortNote removes the repeats from a change's note, which has one part for each op of a batch.
func ShortNote(note string) string {
	var parts []string
	times := map[string]int{}
	for part := range strings.SplitSeq(note, "; ") {
		times[part]++
		if times[part] == 1 {
			parts = append(parts, part)
		}
	}
	if len(parts) > maxNoteParts {
		parts = append(parts[:maxNoteParts], "and more")
	}
	for i, part := range parts {
		if n := times[part]; n > 1 {
			parts[i] = fmt.Sprintf("%s (%d times)", part, n)
		}
	}
	return strings.Join(parts, "; ")
}

const maxNoteParts = 10

// modeDiff is the mode of a load that is only compared with the table by DIFF, and never committed.
// Viewers may use it.
const modeDiff = "diff"

// maxSource bounds the name of a file, in bytes.
const maxSource = 256

func (c *Core) handleLoadBegin(caller Caller, a args) (answer, error) {
	mode, err := a.Text("mode")
	if err != nil {
		return answer{}, err
	}
	switch mode {
	case "":
		mode = "replace"
	case "replace", "merge", modeDiff:
	default:
		return answer{}, refuse(StatusBadRequest, "mode %q: replace, merge or diff", mode)
	}
	if mode != modeDiff {
		if err := caller.may(access.RoleOperator, "LOAD-BEGIN"); err != nil {
			return answer{}, err
		}
	}
	ifRevision, err := a.IfRevision()
	if err != nil {
		return answer{}, err
	}
	source, err := a.Text("source")
	if err != nil {
		return answer{}, err
	}
	if len(source) > maxSource {
		return answer{}, refuse(StatusBadRequest, "source: %d bytes: at most %d", len(source), maxSource)
	}
	c.mu.Lock()
	id, err := c.loads.begin(c.options.Now(), caller, mode, source, ifRevision)
	c.mu.Unlock()
	if err != nil {
		return answer{}, err
	}
	return answer{status: StatusOK, body: map[string]any{
		"session": id, "mode": mode, "maxChunk": uint64(maxChunkBytes), "maxFile": uint64(MaxLoadBytes),
	}}, nil
}

func (c *Core) handleLoadChunk(caller Caller, a args) (answer, error) {
	id, err := a.required("session")
	if err != nil {
		return answer{}, err
	}
	text, ok := a["text"].([]byte)
	if !ok {
		s, isText := textOf(a["text"])
		if !isText {
			return answer{}, refuse(StatusBadRequest, "text: must be a string or binary, got %s", kindOf(a["text"]))
		}
		text = []byte(s)
	}
	c.mu.Lock()
	total, err := c.loads.chunk(c.options.Now(), caller, id, text)
	c.mu.Unlock()
	if err != nil {
		return answer{}, err
	}
	if total > maxChunkBytes {
		memory.CollectIfDue() // Each chunk leaves several copies of itself.
	}
	return answer{status: StatusOK, body: map[string]any{"session": id, "bytes": uint64(total)}}, nil
}

// handleLoadCommit parses the uploaded text and loads it as one change. It ends the load, even if
// that fails.
func (c *Core) handleLoadCommit(caller Caller, a args) (answer, error) {
	id, idErr := a.required("session")
	dryRun, dryRunErr := a.Flag("dryRun")
	force, forceErr := a.Flag("force")
	strict, strictErr := a.Flag("strict")
	if err := cmp.Or(idErr, dryRunErr, forceErr, strictErr); err != nil {
		return answer{}, err
	}
	c.mu.Lock()
	x, err := c.loads.take(c.options.Now(), caller.Identity(), id)
	c.mu.Unlock()
	if err != nil {
		return answer{}, err
	}
	if x.mode == modeDiff {
		return answer{}, refuse(StatusBadRequest, "LOAD-COMMIT: the load was begun for a DIFF")
	}
	defer x.limitGarbage(c.table.Snapshot())()
	f, err := x.parse("") // The client knows the file's name.
	if err != nil {
		return answer{}, err
	}
	if f.Empty() && x.mode != "merge" {
		return answer{}, NoRouteInFile()
	}
	if f.Listing() { // A listing has no match mode, so the table keeps its own.
		f.Match = c.table.Snapshot().Match()
	}
	cmd := Load{File: f, Source: x.source, Force: force}
	if x.mode == "merge" {
		cmd.Mode = routetable.LoadMerge
	}
	warnings := takeWarnings(f)
	if warnings.failures, err = c.testLoad(caller, cmd, strict); err != nil {
		return answer{}, err
	}
	return c.changeByLoad(caller, Apply{Commands: []Command{cmd}, IfRevision: x.ifRev}, dryRun, warnings)
}

func (c *Core) handleLoadAbort(caller Caller, a args) (answer, error) {
	id, err := a.required("session")
	if err != nil {
		return answer{}, err
	}
	c.mu.Lock()
	_, err = c.loads.take(c.options.Now(), caller.Identity(), id)
	c.mu.Unlock()
	return answer{status: StatusOK}, err
}

// storePageBytes bounds the text of one STORE page.
const storePageBytes = 1 << 20

// handleStore answers with one page of the table in arrow form. Pages end at line ends. The answer
// has the keys text, snapshot and offset, and next, the offset of the following page, if there is
// one. On the first page, omitted has a sentence for each kind of thing that the text lacks. In a
// cluster the text has the routes of watched files only with the argument withFiles.
func (c *Core) handleStore(caller Caller, a args) (answer, error) {
	all, err := a.Flag("all")
	if err != nil {
		return answer{}, err
	}
	offset, _, err := a.Count("offset")
	if err != nil {
		return answer{}, err
	}
	h, err := c.hold(a)
	if err != nil {
		return answer{}, err
	}
	withFiles, err := a.Flag("withFiles")
	if err != nil {
		return answer{}, err
	}
	form := storeForm{all: all, withFiles: withFiles, masked: caller.masksLogins()}
	stored, err := c.storeText(h, form)
	if err != nil {
		return answer{}, err
	}
	text := stored.text
	if offset > uint64(len(text)) {
		return answer{}, refuse(StatusBadRequest, "offset: %d is past the end of the table's text (%d bytes)", offset, len(text))
	}
	body := map[string]any{"snapshot": h.token(), "offset": offset, "revision": h.snapshot.Revision(), "size": uint64(len(text))}
	if offset == 0 {
		if omitted := c.omissions(caller, h.snapshot, stored.files); len(omitted) > 0 {
			body["omitted"] = listOf(omitted)
		}
	}
	page := text[offset:]
	if len(page) > storePageBytes {
		page = page[:storePageBytes]
		if end := strings.LastIndexByte(page, '\n'); end >= 0 {
			page = page[:end+1]
		}
		body["next"] = offset + uint64(len(page))
		memory.CollectIfDue()
	} else {
		c.dropText(h, form)
	}
	body["text"] = page
	return answer{status: StatusOK, body: body}.with("snapshot", h.token()), nil
}

// maxLintRows bounds the routes that LINT checks, at some microseconds each. For a larger table,
// store it and lint the file.
const maxLintRows = 2_000_000

func (c *Core) handleLint(caller Caller, _ args) (answer, error) {
	s := c.table.Snapshot()
	if s.Len() > maxLintRows {
		return answer{}, refuse(StatusTooLarge, "LINT: the table has %d routes, and the router checks at most %d: use routectl store FILE, then routectl lint FILE",
			s.Len(), maxLintRows)
	}
	defer collectOftenIf(isLarge(s))()
	list := []any{}
	room := maxPageBytes
	more := 0
	for w := range s.Warnings() {
		room -= len(w.Pattern) + len(w.Address) + len(w.What)
		if len(list) == maxPageRows || room < 0 {
			more++
			continue
		}
		list = append(list, caller.shownWarning(w))
	}
	body := map[string]any{"warnings": list}
	// Advice has a key of its own, because it does not fail a check.
	var advice []any
	for _, w := range slices.Concat(UnusableLogins(c, s.Routes()), guard.MissingStandbys(s, c.homeNames()), MixedPicks(s)) {
		if len(advice) < maxChangeRows {
			advice = append(advice, caller.shownWarning(w))
		}
	}
	if advice != nil {
		body["advice"] = advice
	}
	if more > 0 {
		body["more"] = uint64(more)
	}
	return answer{status: StatusOK, body: body}, nil
}

// shownWarning returns a warning of LINT as the caller may see it.
func (c Caller) shownWarning(w routetable.Warning) map[string]any {
	// Clone the strings, so that the route can be collected.
	return map[string]any{"pattern": strings.Clone(w.Pattern), "address": strings.Clone(c.ShownAddress(w.Address)), "what": w.What}
}

// handleTest checks expect tests against the running table. The argument expect is a list of maps
// with address and hops, and optionally target and properties. The answer lists the tests that
// fail.
func (c *Core) handleTest(_ Caller, a args) (answer, error) {
	list, ok := a["expect"].([]any)
	if !ok {
		return answer{}, refuse(StatusBadRequest, "expect: must be a list of maps, got %s", kindOf(a["expect"]))
	}
	if len(list) > maxPageRows {
		return answer{}, refuse(StatusTooLarge, "expect: %d: at most %d", len(list), maxPageRows)
	}
	var expect []routetable.Expect
	for i, v := range list {
		m, ok := v.(map[string]any)
		if !ok {
			return answer{}, refuse(StatusBadRequest, "expect %d: must be a map, got %s", i+1, kindOf(v))
		}
		e, err := readExpect(m)
		if err != nil {
			return answer{}, refuse(StatusBadRequest, "expect %d: %v", i+1, err)
		}
		expect = append(expect, e)
	}
	failures := []any{}
	for _, f := range routetable.CheckExpect(c.table.Snapshot(), expect) {
		failures = append(failures, map[string]any{
			"address": f.Expect.Address, "expected": listOf(f.Expect.Hops), "got": listOf(f.Got), "what": f.Msg,
		})
	}
	return answer{status: StatusOK, body: map[string]any{"checked": uint64(len(expect)), "failures": failures}}, nil
}

func readExpect(m args) (routetable.Expect, error) {
	var e routetable.Expect
	var err error
	if e.Address, err = m.required("address"); err != nil {
		return e, err
	}
	if e.Target, err = m.Text("target"); err != nil {
		return e, err
	}
	if e.Properties, err = m.properties("properties"); err != nil {
		return e, err
	}
	hops, ok := m["hops"].([]any)
	if !ok && m["hops"] != nil {
		return e, errors.New("hops: must be a list of strings")
	}
	for _, h := range hops {
		s, ok := textOf(h)
		if !ok {
			return e, errors.New("hops: must be a list of strings")
		}
		e.Hops = append(e.Hops, s)
	}
	return e, nil
}

func sortedNames(a args) []string { return slices.Sorted(maps.Keys(a)) }

// tableEntity is the table as an entity.
type tableEntity struct{ core *Core }

func (*tableEntity) Type() string { return tableType }

func (*tableEntity) Attributes() []string {
	return []string{"match", "rows", "revision", "generation"}
}

// Operations returns the table's operations, other than the standard ones of entities.
func (*tableEntity) Operations() []string {
	return slices.Sorted(maps.Keys(tableOperations))
}

func (t *tableEntity) List() []Entity {
	s := t.core.table.Snapshot()
	return []Entity{{
		"name": tableName, "identity": tableIdentity, "match": s.Match().String(),
		"rows": uint64(s.Len()), "revision": s.Revision(), "generation": s.Generation(),
	}}
}
