package app

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// A file that is mounted alone, as by docker run -v FILE:FILE, stays the same file when the host
// renames a new one over it. The router then reads the old content for good. The only sign is that
// no directory lists that file any more.

// replacedFiles lists the router's files that have been replaced outside its view.
func (a *App) replacedFiles() (all []problem.Problem) {
	paths := append(a.secret.paths(), a.config.file)
	for _, f := range a.files.list() {
		paths = append(paths, f.path)
	}
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		if isReplaced(path) {
			all = append(all, problem.Problem{
				Severity: problem.SeverityWarning,
				Type:     problem.TypeFile,
				Name:     filepath.Base(path),
				State:    "replaced",
				Reason:   "it is mounted alone and has been replaced or deleted, so its old content stays in force",
				Advice:   "restart the container, and mount the file's directory instead",
			})
		}
	}
	return all
}

func isReplaced(path string) bool {
	target, err := filepath.EvalSymlinks(path) // This fails for /dev/fd/N of a deleted file, which is no mount.
	if err != nil {
		return false
	}
	info, err := os.Stat(target)
	return err == nil && info.Mode().IsRegular() && hasNoLinks(info)
}
