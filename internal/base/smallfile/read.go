package smallfile

import (
	"fmt"
	"io"
	"os"

	"github.com/fingerpost/fingerpost/internal/base/textfile"
)

// Read returns the content of a regular file of at most limit bytes.
func Read(name string, limit int64) ([]byte, error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: not a regular file", name) // opening a pipe may block forever
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(text)) > limit {
		return nil, fmt.Errorf("%s: larger than %d bytes", name, limit)
	}
	return text, err
}

// ReadText is like Read for a file that a person may have saved. It applies [textfile.Decode].
func ReadText(name string, limit int64) ([]byte, error) {
	data, err := Read(name, limit)
	return textfile.Decode(data), err
}
