package routetable

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/route/refusal"
)

// Verb is what an Op does to the table.
type Verb uint8

// The verbs. Each is described at the [Table] method of the same name. VerbLoad is
// [Table.LoadFile], VerbMatch is [Table.SetMatch], and VerbObject sets the text of an object (see
// [ObjectChange]).
const (
	VerbAdd Verb = iota
	VerbInsert
	VerbSet
	VerbReplace
	VerbReplaceAll
	VerbDelete
	VerbDeletePattern
	VerbClear
	VerbWithdraw
	VerbLoad
	VerbMatch
	VerbRollback
	VerbObject
)

var verbNames = [...]string{"add", "insert", "set", "replace", "replace-all", "delete", "delete-pattern", "clear", "withdraw", "load", "match", "rollback", "object"}

func (v Verb) String() string {
	if int(v) < len(verbNames) {
		return verbNames[v]
	}
	return fmt.Sprintf("verb(%d)", uint8(v))
}

// LoadMode says what a load does with the routes that the table already has.
type LoadMode uint8

// The load modes.
const (
	// LoadReplace replaces the existing routes with the file's. See [Table.LoadFile] for which
	// routes it removes.
	LoadReplace LoadMode = iota
	// LoadMerge keeps the existing routes. A route that is also in the file gets the file's
	// columns.
	LoadMerge
)

// MatchMode says which routes are used when several patterns match a plain name.
type MatchMode uint8

// The match modes. The zero value is MatchAll.
const (
	// MatchAll uses every matching route.
	MatchAll MatchMode = iota
	// MatchFirst uses only the routes of the first matching pattern, as Qpid Messenger does.
	MatchFirst
)

func (m MatchMode) String() string {
	if m == MatchFirst {
		return "first"
	}
	return "all"
}

// ParseMatchMode reads "all" or "first".
//
// It serves the router itself.
func ParseMatchMode(text string) (MatchMode, error) {
	switch text {
	case "all":
		return MatchAll, nil
	case "first":
		return MatchFirst, nil
	}
	return 0, &RefusedError{What: fmt.Sprintf("match mode %q", text), Hint: "use all or first"}
}

// Op is one table edit. Verb decides which fields are used; the others are ignored.
type Op struct {
	// Verb is the kind of edit.
	Verb Verb
	// Route gives the pattern, address, columns and origin. Its ID and Name may be left empty.
	Route Route

	// Columns names the columns to which the caller gave a value. For add, insert and replace, a
	// non-zero column of Route also counts as named. Only a deliberate zero value, such as retry 0
	// or order 0, needs its bit.
	Columns ColumnSet

	// Before makes an insert put the route before the anchor. Otherwise it goes after the anchor.
	Before bool
	// Anchor is the pattern of the route beside which an insert puts the new route.
	Anchor string
	// AnchorAddress is the address of the anchor route. If it is empty, the anchor is the pattern's
	// first route with Before, and its last route otherwise.
	AnchorAddress string

	// Addresses lists the new addresses for VerbReplaceAll.
	Addresses []string

	// Origin selects routes by their origin. With VerbDelete, VerbDeletePattern, VerbClear and
	// VerbSet, the op applies to the learned routes of exactly this origin. With VerbWithdraw it is
	// the origin to remove, or a prefix of origins if it ends with "/". With VerbLoad it is the
	// origin of the loaded routes, and empty means the operator.
	Origin string

	// Routes holds the routes for VerbLoad.
	Routes []Route
	// compiled holds the compiled forms of Routes, if they come from a file. Each is used only if
	// it still matches its route.
	compiled []*compiled
	// once says that Routes has no duplicates, provided that all of compiled still matches.
	once bool
	// records replaces Routes for a packed file. The records are checked and have no duplicates.
	records []record
	chunks  *fileChunks // the memory of records, or nil
	// Mode says whether VerbLoad replaces or merges.
	Mode LoadMode
	// Match is the new match mode for VerbMatch, and for VerbLoad if SetMatch is true.
	Match MatchMode
	// SetMatch makes VerbLoad also set the match mode.
	SetMatch bool

	// TakeOver applies to a load with an Origin. If it is true, an operator's route that the load
	// also contains gets that origin and the columns of the load. Otherwise such a route stays as
	// it is, with a warning.
	TakeOver bool

	// To is the revision that VerbRollback restores.
	To uint64

	// Object and Text are the name and the new text of the object for VerbObject. An empty Text
	// deletes the object.
	Object, Text string

	// Packed says that the caller reads the Change by [Change.Lists]. An edit of many routes, such as a
	// clear or a rollback, then need not decode them. The load of a packed file implies it.
	Packed bool

	delta     *delta // set by Change.Mirror and Snapshot.Mirror
	isDecoded bool   // ReadOps made the op

	// IfRevision, if not nil, is the revision that the caller last saw. If the table is at another
	// revision, the op fails with a *ConflictError.
	IfRevision *uint64
}

// Change describes what [Table.Apply] did. Its routes are immutable and shared. The load of a
// packed file (see [ScanFile]) may leave the four lists of routes empty; [Change.Lists] always has
// them.
type Change struct {
	// Revision is the table's revision after the change.
	Revision uint64
	// Generation is the table's generation after the change.
	Generation uint64
	// Added lists the new routes.
	Added []*Route
	// Removed lists the routes that were removed.
	Removed []*Route
	// Updated lists the changed routes, as they are after the change.
	Updated []*Route
	// Before lists the routes of Updated as they were before the change, in the same order.
	Before []*Route
	// Objects lists the changed objects, sorted by name.
	Objects []ObjectChange
	// MatchSet reports whether the match mode changed.
	MatchSet bool
	// Note says why nothing was done, or what else was done, such as "already there" or "nothing to
	// delete". It may be empty.
	Note string
	// Warnings lists what the edit did that is allowed but probably not intended.
	Warnings []Warning

	moved  []record     // the routes of which only the position has changed
	delta  *delta       // used by Mirror; set if the table has a mirror
	packed *ChangeLists // if set, replaces Added, Removed, Updated and Before

	ranksModes bool // see Snapshot.ranksModes
}

// Changed reports whether the change altered the table.
func (c Change) Changed() bool {
	return len(c.Added)+len(c.Removed)+len(c.Updated)+len(c.Objects) > 0 || c.MatchSet || c.packed != nil
}

// ErrNotFound is wrapped in the error of a set whose route does not exist, and of an insert whose
// anchor does not exist.
var ErrNotFound = errors.New("no such route")

// RefusedError reports an edit that asks for something no table may hold. The table is unchanged.
// Its fields are the strings What (the fault), Where (the field, or the line and column) and Hint
// (what to do); the last two may be empty. *RefusedError implements error.
type RefusedError = refusal.Error

// ConflictError reports an edit that conflicts with the table's current state. Either the route
// exists with other columns, or the table is no longer at the revision that the caller saw. Read
// the table again before retrying.
type ConflictError struct {
	// What describes the conflict.
	What string
	// Hint says what to do. It may be empty.
	Hint string
	// Revision is the table's current revision.
	Revision uint64
}

func (e *ConflictError) Error() string {
	if e.Hint != "" {
		return e.What + " (" + e.Hint + ")"
	}
	return e.What
}

// Warning describes something in a table that is allowed but probably not intended.
type Warning struct {
	// Line is the route's line in the file that it was read from, or 0.
	Line int `json:"line,omitempty"`
	// Pattern and Address identify the route.
	Pattern string `json:"pattern"`
	Address string `json:"address"`
	// What is the text of the warning.
	What string `json:"what"`

	isUnroutedName bool
	isLonePick     bool
}

// IsLonePick reports whether no other route has the route's pick, so that it gets every message.
//
// It serves the router itself.
func (w Warning) IsLonePick() bool { return w.isLonePick }

// IsUnroutedName reports whether the route leads to a name that no route matches. That is no mistake
// if receivers will attach at the name.
//
// It serves the router itself.
func (w Warning) IsUnroutedName() bool { return w.isUnroutedName }

// String formats the warning as one line, with long texts truncated and credentials masked.
func (w Warning) String() string {
	s := fmt.Sprintf("%s --> %s: %s", arrowField(shown(maskPasswords(w.Pattern))), arrowField(shown(MaskUserinfo(w.Address))), shown(maskPasswords(w.What)))
	if w.Line > 0 {
		s = fmt.Sprintf("line %d: %s", w.Line, s)
	}
	return s
}

// maxShown is the number of bytes to which shown truncates a text for a message. A text may have 64
// KiB.
const maxShown = 300

func shown(s string) string {
	if len(s) <= maxShown {
		return s
	}
	return cut(s, maxShown) + "…"
}

// JoinWarnings concatenates lists of warnings and removes duplicates. Warnings that differ only in
// Line count as duplicates, because a file reports a warning with its line and the table reports it
// without.
//
// It serves the router itself.
func JoinWarnings(lists ...[]Warning) []Warning {
	all := []Warning{}
	said := map[Warning]bool{}
	for _, list := range lists {
		for _, w := range list {
			same := w
			same.Line = 0
			if !said[same] {
				said[same] = true
				all = append(all, w)
			}
		}
	}
	return all
}

// Column sets one column of an op. It is an option for [Table.Add] and the other single edits.
type Column func(*Op)

// WithPick sets the pick.
func WithPick(p Pick) Column { return func(o *Op) { o.Route.Pick = p; o.Columns |= ColPick } }

// WithBalance sets the balance.
func WithBalance(b Balance) Column {
	return func(o *Op) { o.Route.Balance = b; o.Columns |= ColBalance }
}

// WithWeight sets the route's relative share of the messages under the balances Weighted and Hash.
func WithWeight(n int) Column { return func(o *Op) { o.Route.Weight = n; o.Columns |= ColWeight } }

// WithHashKey sets the property that balance hash uses.
func WithHashKey(k string) Column {
	return func(o *Op) { o.Route.HashKey = k; o.Columns |= ColHashKey }
}

// WithOrder sets the order.
func WithOrder(n int) Column { return func(o *Op) { o.Route.Order = n; o.Columns |= ColOrder } }

// WithFallback sets whether the route is a fallback.
func WithFallback(b bool) Column {
	return func(o *Op) { o.Route.Fallback = b; o.Columns |= ColFallback }
}

// WithOptional sets whether the route is optional.
func WithOptional(b bool) Column {
	return func(o *Op) { o.Route.Optional = b; o.Columns |= ColOptional }
}

// WithWhen sets the predicate.
func WithWhen(text string) Column { return func(o *Op) { o.Route.When = text; o.Columns |= ColWhen } }

// WithSelector sets the JMS selector, such as "amount > 1000".
func WithSelector(text string) Column {
	return func(o *Op) { o.Route.Selector = text; o.Columns |= ColSelector }
}

// WithDeadLetter sets the name that the route's failed messages are sent to.
func WithDeadLetter(name string) Column {
	return func(o *Op) { o.Route.DeadLetter = name; o.Columns |= ColDeadLetter }
}

// WithTimeout sets the delivery timeout.
func WithTimeout(d time.Duration) Column {
	return func(o *Op) { o.Route.Timeout = d; o.Columns |= ColTimeout }
}

// WithRetry sets the number of retries. -1 leaves it unset, so the router's default applies.
func WithRetry(n int) Column { return func(o *Op) { o.Route.Retry = n; o.Columns |= ColRetry } }

// WithDynamicHost lets the route take its host from the message.
func WithDynamicHost(b bool) Column {
	return func(o *Op) { o.Route.DynamicHost = b; o.Columns |= ColDynamicHost }
}

// WithEncode sets how captured text is written into the address.
func WithEncode(e Encoding) Column {
	return func(o *Op) { o.Route.Encode = e; o.Columns |= ColEncode }
}

// WithMode sets whether the route forwards messages or passes links.
func WithMode(m Mode) Column {
	return func(o *Op) { o.Route.Mode = m; o.Columns |= ColMode }
}

// WithCapabilities sets the capabilities of the dialled link's target, such as "queue".
func WithCapabilities(names ...string) Column {
	list := strings.Join(names, ",")
	if normal, err := parseCapabilities(list); err == nil { // The edit refuses a bad list.
		list = normal
	}
	return func(o *Op) { o.Route.Capabilities = list; o.Columns |= ColCapabilities }
}

// WithDurability sets the durability of the dialled link's target.
func WithDurability(d Durability) Column {
	return func(o *Op) { o.Route.Durability = d; o.Columns |= ColDurability }
}

// WithNote sets the note.
func WithNote(s string) Column { return func(o *Op) { o.Route.Note = s; o.Columns |= ColNote } }

// WithOrigin sets the origin. For add, insert and replace, it is the origin of the new route. For
// the other verbs, it selects the learned routes that the op applies to.
func WithOrigin(origin string) Column {
	return func(o *Op) { o.Route.Origin = origin; o.Origin = origin }
}

// WithRevision makes the edit a compare-and-set. It fails with a *ConflictError unless the table is
// at that revision.
func WithRevision(revision uint64) Column { return func(o *Op) { o.IfRevision = &revision } }

// OpError says which op of a batch was refused.
type OpError struct {
	// Op is the index of the op in the batch, counted from 0.
	Op int
	// Verb is the op's verb.
	Verb Verb
	// Err is the reason for the refusal.
	Err error
}

func (e *OpError) Error() string { return fmt.Sprintf("op %d, %s: %v", e.Op+1, e.Verb, e.Err) }

func (e *OpError) Unwrap() error { return e.Err }
