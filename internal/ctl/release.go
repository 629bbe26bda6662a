package ctl

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/admin/backup"
	"github.com/fingerpost/fingerpost/internal/base/version"
)

// checkRelease refuses to edit a router that is more than one release older than routectl. Such a
// router ignores the arguments that it does not know, and might so carry out a dry run.
func (q call) checkRelease(router, own string) error {
	if q.onlyReads() || !version.IsTwoReleasesOlder(router, own) {
		return nil
	}
	return failure("the router runs %s, more than one release before this routectl (%s), so nothing was changed: "+
		"upgrade the router, or use the routectl of its release", oneLine(router), own)
}

// onlyReads reports whether the call leaves the router as it is.
func (q call) onlyReads() bool {
	switch {
	case q.kind == backup.EntityType, q.operation == "QUERY", q.operation == "READ":
		return true
	case strings.HasPrefix(q.operation, "LOAD-"): // A diff uploads its file too.
		return q.operation != "LOAD-COMMIT"
	}
	return q.kind == "table" && !admin.ChangesTable(q.operation)
}
