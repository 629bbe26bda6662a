package spool

import (
	"crypto/rand"
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"
)

// nameless makes a file that is gone when it is closed. Windows cannot remove an open file, but
// deletes one on close if it is opened so.
func nameless() (*os.File, error) {
	name := filepath.Join(os.TempDir(), "fingerpost-spool-"+rand.Text())
	return os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL|windows.FILE_FLAG_DELETE_ON_CLOSE, 0o600)
}
