//go:build !unix

package app

import (
	"os"
	"path/filepath"
)

func hasNoLinks(os.FileInfo) bool { return false }

// fileIdentity returns a text that differs between a file and a copy with another path.
func fileIdentity(name string) string {
	path, _ := filepath.Abs(name)
	return path
}
