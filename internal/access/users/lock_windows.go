package users

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"
)

// lock allows one edit at a time in a directory, until unlock. Windows cannot lock a directory, so
// an empty file in it carries the lock. That file stays.
func lock(dir string) (unlock func(), err error) {
	f, err := os.OpenFile(filepath.Join(dir, ".users.lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK, 0, 1, 0, new(windows.Overlapped)); err != nil {
		f.Close()
		return nil, os.NewSyscallError("LockFileEx", err)
	}
	return func() { f.Close() }, nil
}
