package admin

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// The bounds of one HISTORY.
const (
	maxHistory     = 10_000
	defaultHistory = 100
)

// handleHistory answers with a list of maps, newest first. Each has the keys revision, at (a
// timestamp), user, from, command, added, removed and updated. The key gone is true if the revision
// can no longer be rolled back to. If the list was cut to fit a page, the property next is the
// value of before that gets the rest. With the argument pattern, patternHistory makes the list.
// With the argument summaries, the first small changes have that key; see summariesOf.
func (c *Core) handleHistory(caller Caller, a args) (answer, error) {
	before, _, err := a.Count("before")
	if err != nil {
		return answer{}, err
	}
	limit, given, err := a.Count("limit")
	if err != nil {
		return answer{}, err
	}
	switch {
	case !given:
		limit = defaultHistory
	case limit == 0 || limit > maxHistory:
		return answer{}, refuse(StatusBadRequest, "limit: %d: give a number from 1 to %d, and use before for older changes",
			limit, maxHistory)
	}
	answered := answer{status: StatusOK}.with("revision", c.table.Revision())
	if a.has("pattern") {
		if before != 0 {
			return answer{}, refuse(StatusBadRequest, "pattern, before: give one of them")
		}
		pattern, err := a.Text("pattern")
		if err != nil {
			return answer{}, err
		}
		answered.body = c.patternHistory(caller, pattern, int(limit))
		return answered, nil
	}
	var summaries map[uint64][]summary
	if isWanted, err := a.Flag("summaries"); err != nil {
		return answer{}, err
	} else if isWanted {
		summaries = c.recentSummaries(before)
	}
	list := []any{}
	room := maxPageBytes
	for _, r := range c.shared.History(before, int(limit)) {
		room -= 200 + len(r.User) + len(r.From) + 3*len(r.Command)
		if room < 0 && len(list) > 0 {
			answered = answered.with("next", list[len(list)-1].(map[string]any)["revision"])
			break
		}
		entry := revisionMap(r)
		if len(summaries[r.Revision]) > 0 {
			entry["summaries"] = summaryMaps(summaries[r.Revision])
		}
		list = append(list, entry)
	}
	answered.body = list
	return answered, nil
}

func revisionMap(r routetable.Revision) map[string]any {
	one := map[string]any{
		"revision": r.Revision, "at": wire.Timestamp(r.At.UnixMilli()), "user": r.User, "from": r.From, "command": r.Command,
		"added": uint64(r.Added), "removed": uint64(r.Removed), "updated": uint64(r.Updated),
	}
	purpose := r.Purpose()
	one["kind"] = string(purpose.Kind)
	if purpose.Move != "" {
		one["move"] = purpose.Move
		one["subject"] = purpose.Subject
	}
	if r.Objects > 0 {
		one["objects"] = uint64(r.Objects)
	}
	if r.Gone {
		one["gone"] = true
	}
	return one
}

// AtRevision returns a conflict unless the table is at the revision.
func AtRevision(s *routetable.Snapshot, want uint64) error {
	if s.Revision() == want {
		return nil
	}
	return &routetable.ConflictError{
		What: fmt.Sprintf("the table is at revision %d, not %d", s.Revision(), want), Hint: "read it again", Revision: s.Revision(),
	}
}

func (c *Core) handleRollback(caller Caller, a args) (answer, error) {
	revision, given, err := a.Count("revision")
	if err != nil {
		return answer{}, err
	}
	if !given {
		return answer{}, refuse(StatusBadRequest, "revision is missing: give a revision that the history lists")
	}
	ifRevision, ifRevisionErr := a.IfRevision()
	dryRun, dryRunErr := a.Flag("dryRun")
	force, forceErr := a.Flag("force")
	if err := cmp.Or(ifRevisionErr, dryRunErr, forceErr); err != nil {
		return answer{}, err
	}
	return c.change(caller, Rollback{To: revision, IfRevision: ifRevision, Force: force}, dryRun, fileWarnings{})
}

// maxDiffs bounds the diffs that are held for clients that page through them.
const maxDiffs = 4

// heldDiff is a diff that a client pages through.
type heldDiff struct {
	token    string
	user     string
	from, to any // a revision, or the name of a file
	diff     *routetable.PackedDiff
	watched  []routetable.Difference // a cluster's differences from watched files; listed after diff
	touched  time.Time
}

func (h *heldDiff) len() int { return h.diff.Len() + len(h.watched) }

func (h *heldDiff) at(i int) routetable.Difference {
	if i < h.diff.Len() {
		return h.diff.At(i)
	}
	return h.watched[i-h.diff.Len()]
}

// handleDiff answers with the differences between two tables. It compares the revisions a and b, or
// the current table with the text that a load has uploaded, which ends that load. The answer has
// these keys:
//   - from and to, which name the tables
//   - rows, each with change (added, removed, changed or moved), before and after
//   - match, a list of the two match modes, if they differ
//   - objects (see ObjectMaps), if any differ
//
// A long answer comes in pages. The arguments diff and offset ask for the next page.
func (c *Core) handleDiff(caller Caller, a args) (answer, error) {
	offset, _, err := a.Count("offset")
	if err != nil {
		return answer{}, err
	}
	token, err := a.Text("diff")
	if err != nil {
		return answer{}, err
	}
	var h *heldDiff
	if token != "" {
		h, err = c.findDiff(caller, token)
	} else {
		h, err = c.makeDiff(caller, a)
	}
	if err != nil {
		return answer{}, err
	}
	if offset > uint64(h.len()) {
		return answer{}, refuse(StatusBadRequest, "offset: %d is past the last of %d routes", offset, h.len())
	}
	rows := []any{}
	room := maxPageBytes
	next := int(offset)
	for ; next < h.len() && len(rows) < maxPageRows && room > 0; next++ {
		row, size := c.differenceMap(caller, new(h.at(next)))
		rows = append(rows, row)
		room -= size
	}
	collectAfterPage(len(rows))
	body := map[string]any{"from": h.from, "to": h.to, "rows": rows, "total": uint64(h.len())}
	if h.diff.MatchDiffer {
		body["match"] = []any{h.diff.Match[0].String(), h.diff.Match[1].String()}
	}
	if len(h.diff.Objects) > 0 {
		body["objects"] = ObjectMaps(h.diff.Objects)
	}
	if next < h.len() {
		c.keepDiff(h)
		body["diff"] = h.token
		body["next"] = uint64(next)
	} else {
		c.dropDiff(h)
	}
	return answer{status: StatusOK, body: body}, nil
}

func (c *Core) makeDiff(caller Caller, a args) (*heldDiff, error) {
	h := &heldDiff{user: caller.Identity()}
	session, err := a.Text("session")
	if err != nil {
		return nil, err
	}
	if session != "" {
		return h, c.diffFile(caller, session, h)
	}
	from, given, err := a.Count("a")
	if err != nil {
		return nil, err
	}
	if !given {
		return nil, refuse(StatusBadRequest, "a: missing: give the revisions a and b, or the session of a load")
	}
	to, given, err := a.Count("b")
	if err != nil {
		return nil, err
	}
	if !given {
		to = c.table.Revision()
	}
	h.from = from
	h.to = to
	defer collectOftenIf(isLarge(c.table.Snapshot()))()
	if h.diff, err = c.shared.PackedDiff(from, to); err != nil {
		return nil, err
	}
	return h, nil
}

// diffFile compares the table with the text that a load has uploaded, and ends the load.
func (c *Core) diffFile(caller Caller, session string, h *heldDiff) error {
	c.mu.Lock()
	x, err := c.loads.take(c.options.Now(), caller.Identity(), session)
	c.mu.Unlock()
	if err != nil {
		return err
	}
	defer x.limitGarbage(c.table.Snapshot())()
	f, err := x.parse(cmp.Or(x.source, "load"))
	if err != nil {
		return err
	}
	s := c.shared.Snapshot()
	own := c.table.Snapshot()
	h.from = s.Revision()
	h.to = cmp.Or(x.source, "-")
	if caller.masksLogins() {
		f = new(routetable.Scope).Unmask(f, own) // The empty scope knows no login.
	}
	part := own.ConfiguredPart(f, routetable.OriginOperator)
	if h.diff, err = s.PackedDiffFile(part); err != nil {
		return err
	}
	h.watched = c.watchedDifferences(f, part)
	h.diff.MatchDiffer = h.diff.MatchDiffer && f.Match != own.Match() // A member's watched file may have set it.
	narrowDiff(h.diff, caller.Scope)
	return nil
}

// ObjectMaps returns a map for each changed object, with the keys name and change (added, removed
// or changed).
func ObjectMaps(changes []routetable.ObjectChange) []any {
	list := make([]any, len(changes))
	for i, o := range changes {
		change := "changed"
		switch {
		case o.Before == "":
			change = "added"
		case o.After == "":
			change = "removed"
		}
		list[i] = map[string]any{"name": o.Name, "change": change}
	}
	return list
}

// differenceMap returns one entry of a diff, with masked logins, and its approximate size in bytes.
func (c *Core) differenceMap(caller Caller, d *routetable.Difference) (m map[string]any, size int) {
	caller = caller.asViewer()
	m = map[string]any{"change": "changed"}
	switch {
	case d.Before == nil:
		m["change"] = "added"
	case d.After == nil:
		m["change"] = "removed"
	case d.Moved:
		m["change"] = "moved"
	}
	if d.Before != nil {
		m["before"] = c.rowMap(caller, d.Before)
		size += rowSize(d.Before)
	}
	if d.After != nil {
		m["after"] = c.rowMap(caller, d.After)
		size += rowSize(d.After)
	}
	return m, size
}

// rowMap returns a route as a map. It omits most attributes that have their default value.
func (c *Core) rowMap(caller Caller, r *routetable.Route) map[string]any {
	m := map[string]any{
		"pattern": r.Pattern,
		"address": caller.ShownAddress(r.Address),
		"pick":    r.Pick.String(),
		"order":   int64(r.Order),
		"origin":  originOf(r),
	}
	if r.ID != 0 {
		m["identity"] = rowIdentity(r)
	}
	read := routeKind{c}.reader(caller, r, func() int { return 0 })
	for _, kv := range routetable.FormatColumns(r) {
		m[AttributeName(kv.Key)] = read(kv.Key)
	}
	return m
}

// rowSize returns the approximate size of a rowMap on the wire, in bytes.
func rowSize(r *routetable.Route) int {
	return 160 + len(r.Pattern) + len(r.Address) + len(r.Origin) + len(r.When) + len(r.Selector) + len(r.DeadLetter) + len(r.Note) + len(r.Name) + len(r.HashKey) + len(r.Capabilities)
}

func (c *Core) findDiff(caller Caller, token string) (*heldDiff, error) {
	now := c.options.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expireHeld(now)
	for _, h := range c.diffs {
		if h.token == token && h.user == caller.Identity() {
			h.touched = now
			return h, nil
		}
	}
	return nil, refuse(StatusNotFound, "diff: %q has expired (it lasts %v): start again without it", token, maxHeldIdle)
}

// keepDiff retains a diff for its next page. If too many are held, it evicts the least recently
// used one.
func (c *Core) keepDiff(h *heldDiff) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.touched = c.options.Now()
	if h.token != "" {
		return
	}
	var b [16]byte
	rand.Read(b[:])
	h.token = hex.EncodeToString(b[:])
	if len(c.diffs) >= maxDiffs {
		oldest := 0
		for i, x := range c.diffs {
			if x.touched.Before(c.diffs[oldest].touched) {
				oldest = i
			}
		}
		c.diffs = slices.Delete(c.diffs, oldest, oldest+1)
	}
	c.diffs = append(c.diffs, h)
}

func (c *Core) dropDiff(h *heldDiff) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.diffs = slices.DeleteFunc(c.diffs, func(x *heldDiff) bool { return x == h })
}
