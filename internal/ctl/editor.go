package ctl

import (
	"context"

	"github.com/fingerpost/fingerpost/routetable"
)

// editor is one table to work on: a running router's, or a file's.
type editor interface {
	// apply makes the edits as one change, or none of them.
	apply(ctx context.Context, edits []edit, o applyOptions) (result, error)

	// load puts the rows of f in place of the table's (or, with merge, beside them). A dry run says what would change.
	load(ctx context.Context, f *routetable.File, o loadOptions) (result, error)

	// store gives the table as store writes it; with all, the rows bound to a live connection are among its comments.
	store(ctx context.Context, all bool) (*routetable.File, error)

	// history lists at most limit changes, newest first; rollback goes back to a revision. A file has neither.
	history(ctx context.Context, limit int) ([]revision, error)
	rollback(ctx context.Context, to uint64, o applyOptions) (result, error)

	// diff compares a revision with another, or with the table now; diffFile compares the table with a file.
	diff(ctx context.Context, revisions []uint64) (difference, error)
	diffFile(ctx context.Context, name string, f *routetable.File) (difference, error)

	// lint says what in the table is probably not meant, and how much more of it there is.
	lint(ctx context.Context) (warnings []routetable.Warning, more int, err error)

	// matchMode gives the table's match mode.
	matchMode(ctx context.Context) (routetable.MatchMode, error)

	rows(ctx context.Context, f filter) ([]row, error)
	explain(ctx context.Context, q question) (explanation, error)
	close()
}

// edit is one writing verb: an operation of the management type "table", with its arguments.
type edit struct {
	operation  string
	arguments  map[string]any
	dryRun     bool     // asked for by the verb itself
	ifRevision *uint64  // likewise; nil is any
	quoted     []string // the words that an apply file has in quotes, which are taken as they stand
}

// applyOptions say how edits are made.
type applyOptions struct {
	ifRevision *uint64 // where not nil, what the table must be at
	command    string  // what the history shows in place of the edits
	dryRun     bool    // say what would change, and change nothing
	force      bool    // a rollback may undo a move
}

// loadOptions say how a load is done.
type loadOptions struct {
	merge      bool
	strict     bool // refuse a file whose expect tests fail
	force      bool // the load may undo a move
	dryRun     bool
	ifRevision *uint64           // nil is any
	source     string            // the name of the file, for the history
	progress   func(text string) // where not nil, is told what goes on
	say        func(text string) // where not nil, is told what a person has to know at once

	mode string // of the session, where it is not by merge
}

// result is what a change did.
type result struct {
	Revision uint64   `json:"revision,omitempty"` // a file has none
	Added    int      `json:"added"`
	Removed  int      `json:"removed"`
	Updated  int      `json:"updated"`
	Note     string   `json:"note,omitempty"` // why nothing changed
	Warnings []string `json:"warnings"`

	Objects []objectDifference `json:"objects,omitempty"`
	DryRun  bool               `json:"dry-run,omitempty"`

	hasRevision bool // Revision is one that --if-revision takes, even if it is 0

	*preview // of a router's dry run
}
