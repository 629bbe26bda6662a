package smallfile

import (
	"fmt"
	"io"
	"os"

	"github.com/fingerpost/fingerpost/internal/base/regularfile"
	"github.com/fingerpost/fingerpost/internal/base/textfile"
)

// Read returns the content of a regular file of at most limit bytes.
func Read(name string, limit int64) ([]byte, error) {
	f, _, err := regularfile.Open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(text)) > limit {
		return nil, fmt.Errorf("%s: larger than %s", name, sizeText(limit))
	}
	return text, err
}

// ReadText is like Read for a file that a person may have saved. It applies [textfile.Decode].
func ReadText(name string, limit int64) ([]byte, error) {
	data, err := Read(name, limit)
	return textfile.Decode(data), err
}

// sizeText returns a limit as the manual gives it.
func sizeText(bytes int64) string {
	switch {
	case bytes%(1<<20) == 0:
		return fmt.Sprint(bytes>>20, " MiB")
	case bytes%(1<<10) == 0:
		return fmt.Sprint(bytes>>10, " KiB")
	}
	return fmt.Sprint(bytes, " bytes")
}
