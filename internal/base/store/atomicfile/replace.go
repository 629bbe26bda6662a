package atomicfile

import (
	"cmp"
	"os"
	"runtime"
)

// Replace calls fill, and then syncs, closes and renames tmp, which is a new file in the directory
// of name. After an error, tmp is removed and name is unchanged.
func Replace(name string, tmp *os.File, fill func() error) error {
	err := fill()
	if err == nil {
		err = tmp.Sync()
	}
	err = cmp.Or(err, tmp.Close())
	if err == nil {
		err = os.Rename(tmp.Name(), name)
	}
	if err != nil {
		os.Remove(tmp.Name())
	}
	return err
}

// SyncDir makes a replacement in dir survive a crash. It does nothing on Windows, which cannot sync
// a directory.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}
