//go:build unix

package app

import (
	"os"
	"syscall"
)

func hasNoLinks(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink == 0
}
