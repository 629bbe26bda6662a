package ctl

import (
	"context"
	"fmt"
	"time"
)

// inForce says when a file's routes in use were loaded. It includes the date unless that is today.
func inForce(loaded string, now time.Time) string {
	at, err := time.Parse(time.RFC3339, loaded)
	if err != nil {
		return "the previous routes are in use"
	}
	at = at.In(now.Location())
	form := time.TimeOnly
	if at.Format(time.DateOnly) != now.Format(time.DateOnly) {
		form = time.DateTime
	}
	return "the routes of " + at.Format(form) + " are in use"
}

// warnOfFiles prints a line on standard error for each of a router's table files whose content is not
// in force or fails its expect tests. It prints nothing if the router cannot list them.
func (r *run) warnOfFiles(ctx context.Context, ed editor) {
	t, ok := ed.(*remote)
	if !ok {
		return
	}
	files, _ := queryEntities(ctx, t.caller, "file")
	for _, f := range files {
		if text := f.text("error"); text != "" {
			fmt.Fprintf(r.env.Stderr, "warning: %s (%s)\n", oneLine(text), inForce(f.text("loaded"), time.Now()))
		}
		if text := f.text("warning"); text != "" {
			fmt.Fprintln(r.env.Stderr, "warning: "+oneLine(text))
		}
	}
}
