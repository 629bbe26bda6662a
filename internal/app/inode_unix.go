//go:build unix

package app

import (
	"os"
	"strconv"
	"syscall"
)

func hasNoLinks(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink == 0
}

// fileIdentity returns a text that differs between a file and its copy. It leaves out the device, whose
// number may change at a boot.
func fileIdentity(name string) string {
	var stat syscall.Stat_t
	_ = syscall.Stat(name, &stat)
	return strconv.FormatUint(uint64(stat.Ino), 10)
}
