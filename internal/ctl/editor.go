package ctl

import (
	"context"

	"github.com/fingerpost/fingerpost/routetable"
)

// editor is one table to work on: a running router's, or a file's.
type editor interface {
	// apply makes the edits as one change, or none of them.
	apply(ctx context.Context, edits []edit, o applyOptions) (result, error)

	// load replaces the table's routes with the routes of f, or merges the two. A dry run says what
	// would change.
	load(ctx context.Context, f *routetable.File, o loadOptions) (result, error)

	// store returns the table as a file. With all, the routes that are bound to a live connection
	// are included as comments.
	store(ctx context.Context, all bool) (*routetable.File, error)

	// diffFile compares the table with a file.
	diffFile(ctx context.Context, name string, f *routetable.File, text []byte) (difference, error)

	// lint returns the likely mistakes in the table.
	lint(ctx context.Context) (findings, error)

	// matchMode returns the table's match mode.
	matchMode(ctx context.Context) (routetable.MatchMode, error)

	rows(ctx context.Context, f filter) ([]row, error)
	explain(ctx context.Context, q question) (explanation, error)
	close()
}

// edit is one editing command: an operation of the management type "table", with its arguments.
type edit struct {
	operation  string
	arguments  map[string]any
	dryRun     bool     // the command's own --dry-run
	ifRevision *uint64  // the command's own --if-revision; nil accepts any revision
	quoted     []string // the words that an apply file has in quotes, which are used literally
}

// applyOptions say how edits are made.
type applyOptions struct {
	ifRevision *uint64 // if not nil, the revision that the table must be at
	command    string  // what the history shows in place of the edits
	dryRun     bool    // say what would change, and change nothing
}

// loadOptions say how a load is done.
type loadOptions struct {
	text       []byte // the content of the file, if a router is to get it
	merge      bool
	strict     bool // refuse a file whose expect tests fail
	force      bool // the load may undo a move
	dryRun     bool
	ifRevision *uint64           // nil accepts any revision
	source     string            // the name of the file, for the history
	progress   func(text string) // if not nil, receives progress updates
	say        func(text string) // if not nil, receives notices to print at once

	mode string // the load session's mode; if empty, merge decides
}

// result is what a change did.
type result struct {
	Revision uint64   `json:"revision,omitempty"` // a file has none
	Undone   uint64   `json:"undone,omitempty"`   // the revision that an undo takes back
	Added    int      `json:"added"`
	Removed  int      `json:"removed"`
	Updated  int      `json:"updated"`
	Note     string   `json:"note,omitempty"` // why nothing changed
	Warnings []string `json:"warnings"`

	Objects []objectDifference `json:"objects,omitempty"`
	DryRun  bool               `json:"dry-run,omitempty"`

	moved       int  // the routes that count as both removed and added, because they have a new place
	hasRevision bool // --if-revision accepts Revision, even if it is 0

	*preview // set only for a router's dry run
}
