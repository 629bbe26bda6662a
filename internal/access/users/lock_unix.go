//go:build unix

package users

import (
	"os"
	"syscall"
)

// lock takes an exclusive lock on a directory until unlock is called, so that edits run one at a
// time.
func lock(dir string) (unlock func(), err error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(d.Fd()), syscall.LOCK_EX); err != nil {
		d.Close()
		return nil, err
	}
	return func() { d.Close() }, nil
}
