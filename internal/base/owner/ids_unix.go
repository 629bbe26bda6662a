//go:build unix

package owner

import (
	"io/fs"
	"syscall"
)

func idsOf(info fs.FileInfo) ids {
	stat := info.Sys().(*syscall.Stat_t)
	return ids{int(stat.Uid), int(stat.Gid)}
}
