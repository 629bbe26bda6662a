package app

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/internal/web"
	"github.com/fingerpost/fingerpost/routetable"
)

// fileEntity lists the table files as entities, with these attributes:
//
//	path     as the configuration gives it
//	rows     how many routes the file had in the table when it was loaded
//	loaded   when that was
//	error    why what the file holds now is not in force; empty if it is
//	warning  the expect tests that the content in force fails
//	drift    the routes of that content which edits have removed or changed since
//	hash     the SHA-256 of that content
//	findings the parts of error, or else of warning, and then those of drift
type fileEntity struct{ files *tableFiles }

func (fileEntity) Type() string { return "file" }

func (fileEntity) Attributes() []string {
	return []string{"path", "rows", "loaded", "error", "warning", "drift", "hash", "findings"}
}

func (e fileEntity) List() []admin.Entity {
	list := []admin.Entity{}
	for _, f := range e.files.list() {
		drift := e.files.describeDrift(&f)
		x := admin.Entity{
			"name": f.name, "identity": "file/" + f.name, "path": f.path, "rows": uint64(f.rows),
			"loaded": "", "error": "", "warning": "", "drift": drift.String(), "hash": hex.EncodeToString(f.hash),
		}
		if !f.loaded.IsZero() {
			x["loaded"] = f.loaded.UTC().Format(time.RFC3339)
		}
		var fault problem.Finding
		if f.failures != "" {
			fault.Reason = f.name + ": " + f.failures
			x["warning"] = fault.Reason
		}
		if f.err != nil {
			fault = findingOf(f.err)
			x["error"] = f.err.Error()
		}
		x["findings"] = admin.FindingsAttribute(fault, drift)
		list = append(list, x)
	}
	return list
}

// describeDrift names the routes of a file that the table lacks or has changed, or returns "".
func (t *tableFiles) describeDrift(f *tableFile) problem.Finding {
	const maxNamed = 5
	first, total := t.table.Drift(f.origin(), maxNamed)
	if total == 0 {
		return problem.Finding{}
	}
	var parts []string
	for _, d := range first {
		state := "changed"
		if d.After == nil {
			state = "missing"
		}
		parts = append(parts, fmt.Sprintf("%.300s --> %.300s is %s", d.Before.Pattern, routetable.MaskUserinfo(d.Before.Address), state))
	}
	if more := total - len(first); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return problem.Finding{
		Reason: fmt.Sprintf("the table differs from %s; %s", f.path, strings.Join(parts, ", ")),
		Advice: "the edit lasts only until the file is loaded again: make it there too (routectl diff shows it)",
	}
}

// findingOf returns why a file is refused. The refusal to undo a move has routes and commands to paste.
func findingOf(err error) problem.Finding {
	if refusal, ok := errors.AsType[*guard.Refusal](err); ok {
		return problem.Finding{Reason: refusal.Reason, Advice: refusal.Advice}
	}
	return problem.Finding{Reason: err.Error()}
}

// metrics returns the files as the metrics page shows them.
func (t *tableFiles) metrics() []web.File {
	var list []web.File
	for _, f := range t.list() {
		_, drifted := t.table.Drift(f.origin(), 0)
		list = append(list, web.File{Name: f.name, Good: f.err == nil, Refused: f.errors, Rows: f.rows, Drifted: drifted, Loaded: f.loaded})
	}
	return list
}
