//go:build !unix

package owner

import "io/fs"

// idsOf gives all files the same owner, so none is ever changed.
func idsOf(fs.FileInfo) ids { return ids{} }
