//go:build unix

package journal

import "syscall"

func (f systemFile) hasName() bool {
	info, err := f.Stat()
	return err == nil && info.Sys().(*syscall.Stat_t).Nlink > 0
}
