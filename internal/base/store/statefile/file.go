package statefile

import (
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/fingerpost/fingerpost/internal/base/smallfile"
	"github.com/fingerpost/fingerpost/internal/base/store/atomicfile"
)

// maxFileName leaves space for a suffix within the 255 bytes that file systems allow.
const maxFileName = 245

// Name returns a safe file name: the name percent-encoded, or its hash if that is too long.
func Name(name string) string {
	escaped := url.PathEscape(name)
	if runtime.GOOS == "windows" { // there a colon names a stream of a file
		escaped = strings.ReplaceAll(escaped, ":", "%3A")
	}
	if len(escaped) <= maxFileName && filepath.IsLocal(escaped) { // Windows devices such as NUL are not local
		return escaped
	}
	sum := sha256.Sum256([]byte(name))
	return "%%" + hex.EncodeToString(sum[:])
}

// Write replaces a file atomically and syncs it. It creates the directory if necessary.
func Write(name string, text []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(name), ".new-*")
	if err != nil {
		return err
	}
	return atomicfile.Replace(name, f, func() error {
		_, err := f.Write(text)
		return err
	})
}

// Read returns the content of a regular file of at most limit bytes.
func Read(name string, limit int) ([]byte, error) { return smallfile.Read(name, int64(limit)) }
