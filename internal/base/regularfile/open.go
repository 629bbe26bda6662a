package regularfile

import (
	"errors"
	"os"
)

// Open is os.OpenFile, which also returns the file's size. A file that it creates is private to its owner.
func Open(name string, flag int) (f *os.File, size int64, err error) {
	if info, err := os.Stat(name); err == nil {
		if !info.Mode().IsRegular() {
			return nil, 0, &os.PathError{Op: "open", Path: name, Err: errors.New("not a regular file")}
		}
		size = info.Size()
	}
	f, err = os.OpenFile(name, flag, 0o600)
	return f, size, err
}
