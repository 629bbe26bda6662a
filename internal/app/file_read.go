package app

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/regularfile"
	"github.com/fingerpost/fingerpost/routetable"
)

// maxTableBytes bounds a table file of either form. A table of a million routes is about 100 MB of
// arrow text.
const maxTableBytes = 512 << 20

// content is the result of reading a table file.
type content struct {
	text    []byte
	hash    []byte      // SHA-256 of text
	info    os.FileInfo // taken before the file was read
	at      time.Time   // when it was read
	settled bool        // the file did not change while it was read
}

// readContent reads a table file. A file that is too large is refused without being read. The error
// names the file.
func readContent(path string) (content, error) {
	var c content
	f, _, err := regularfile.Open(path, os.O_RDONLY)
	if err != nil {
		return c, fileError(path, err)
	}
	defer f.Close()
	c.at = time.Now()
	if c.info, err = f.Stat(); err != nil {
		return c, fileError(path, err)
	}
	if err := checkSize(f, path, c.info.Size()); err != nil {
		return c, err
	}
	var text bytes.Buffer
	text.Grow(int(c.info.Size()) + bytes.MinRead)
	n, err := text.ReadFrom(io.LimitReader(f, maxTableBytes+1))
	if err != nil {
		return c, fileError(path, err)
	}
	if n > maxTableBytes {
		return c, tooLarge(path)
	}
	after, err := f.Stat()
	if err != nil {
		return c, fileError(path, err)
	}
	c.settled = after.Size() == n && after.ModTime().Equal(c.info.ModTime())
	c.text = text.Bytes()
	sum := sha256.Sum256(c.text)
	c.hash = sum[:]
	return c, nil
}

// fileError formats a file system error as "PATH: reason".
func fileError(path string, err error) error {
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		err = pe.Err
	}
	return fmt.Errorf("%s: %w", path, err)
}

func tooLarge(path string) error {
	return fmt.Errorf("%s: a table file is at most %d MiB", path, maxTableBytes>>20)
}

// headBytes is how much of a large file is read to find out its format.
const headBytes = 1 << 20

// checkSize refuses a file by its size, before it is read.
func checkSize(f io.ReaderAt, path string, size int64) error {
	if size <= routetable.MaxYAMLBytes {
		return nil
	}
	head := make([]byte, headBytes)
	if _, err := f.ReadAt(head, 0); err != nil && err != io.EOF {
		return fileError(path, err)
	}
	return routetable.CheckFileSize(path, head, size)
}
