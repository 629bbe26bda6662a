//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd || windows)

package journal

import "os"

// flock keeps nobody out: these systems have no such lock. Two routers on one directory are the operator's to avoid.
func flock(*os.File, bool) error { return nil }
