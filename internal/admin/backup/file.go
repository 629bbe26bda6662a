package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	magic         = "fingerpost backup "
	formatVersion = "1"
)

// The names in the archive.
const (
	manifestPart = "manifest.json"
	tablePart    = "table"
	clusterPart  = "cluster"
	grantsPart   = "mesh/grants"
	keysPrefix   = "mesh/keys/"
)

// Manifest says where and when a backup was taken.
type Manifest struct {
	Router  string    `json:"router"`
	NodeID  string    `json:"nodeId"`
	Cluster string    `json:"cluster,omitempty"`
	Release string    `json:"release"`
	At      time.Time `json:"at"`
}

// part is one file of the archive. write produces the same bytes each time.
type part struct {
	name  string
	write func(io.Writer) error
}

func fixedPart(name string, content []byte) part {
	return part{name, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}}
}

// byteCounter counts what is written to it.
type byteCounter int64

func (c *byteCounter) Write(b []byte) (int, error) {
	*c += byteCounter(len(b))
	return len(b), nil
}

// writeFile writes a backup.
func writeFile(w io.Writer, parts []part) error {
	sum := sha256.New()
	summed := io.MultiWriter(w, sum)
	if _, err := io.WriteString(summed, magic+formatVersion+"\n"); err != nil {
		return err
	}
	archive := tar.NewWriter(summed)
	for _, p := range parts {
		// A header gives the size first. Writing a table twice is cheaper than holding a copy.
		var size byteCounter
		err := p.write(&size)
		if err == nil {
			err = archive.WriteHeader(&tar.Header{Name: p.name, Size: int64(size), Mode: 0o600})
		}
		if err == nil {
			err = p.write(archive)
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", p.name, err)
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	_, err := w.Write(sum.Sum(nil))
	return err
}

var (
	errNoBackup = errors.New("it is not a file of `routectl backup`; a table file is loaded with `routectl load`")
	errDamaged  = errors.New("the backup is damaged or truncated: its checksum is wrong; use another copy")
)

// Copy copies a backup, and returns its size. It fails unless the backup is whole, and of a version
// that this release reads.
func Copy(w io.Writer, r io.Reader) (size int64, err error) {
	in := bufio.NewReaderSize(r, 64<<10)
	if err := checkHeader(in); err != nil {
		return 0, err
	}
	sum := sha256.New()
	for {
		// The last bytes of the buffer may be the checksum, so they stay for the next round.
		b, err := in.Peek(in.Size())
		if err != nil && err != io.EOF {
			return 0, err
		}
		last := err == io.EOF
		n := max(0, len(b)-sha256.Size)
		sum.Write(b[:n])
		if last {
			if !bytes.Equal(b[n:], sum.Sum(nil)) {
				return 0, errDamaged
			}
			n = len(b)
		}
		if _, err := w.Write(b[:n]); err != nil {
			return 0, err
		}
		size += int64(n)
		if last {
			return size, nil
		}
		in.Discard(n)
	}
}

// IsBackup reports whether a regular file begins as a backup does. The backup may be of any version,
// and cut short anywhere, even before its first byte.
func IsBackup(name string) (bool, error) {
	f, err := os.Open(name)
	if err != nil {
		return false, err
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, int64(len(magic))))
	return err == nil && strings.HasPrefix(magic, string(head)), err
}

// checkHeader looks at the first line, and does not consume it.
func checkHeader(in *bufio.Reader) error {
	const longest = len(magic) + 8
	head, err := in.Peek(longest)
	if err != nil && err != io.EOF {
		return err
	}
	line, _, whole := strings.Cut(string(head), "\n")
	switch version, ok := strings.CutPrefix(line, magic); {
	case len(head) == 0:
		return errors.New("it is empty")
	case !whole && (ok || strings.HasPrefix(magic, line)):
		return errDamaged
	case !ok:
		return errNoBackup
	case version != formatVersion:
		return fmt.Errorf("it has format version %q, and this release reads version %s: it is damaged, or needs a newer routectl",
			version, formatVersion)
	}
	return nil
}

// contents is a backup in memory.
type contents struct {
	manifest               Manifest
	table, cluster, grants []byte
	keys                   map[string][]byte // keyed by file name
}

// readFile reads a backup, and checks it before it parses it.
func readFile(r io.Reader) (*contents, error) {
	var file bytes.Buffer
	if _, err := Copy(&file, r); err != nil {
		return nil, err
	}
	file.Truncate(file.Len() - sha256.Size)
	file.Next(len(magic + formatVersion + "\n"))
	return parseArchive(&file)
}

// parseArchive returns slices of the archive's bytes.
func parseArchive(file *bytes.Buffer) (*contents, error) {
	c := &contents{keys: map[string][]byte{}}
	for archive := tar.NewReader(file); ; {
		h, err := archive.Next()
		switch {
		case err == io.EOF && c.table != nil && c.manifest.NodeID != "":
			return c, nil
		case err == io.EOF:
			return nil, errors.New("the backup lacks its table or its manifest")
		case err == nil && (h.Typeflag != tar.TypeReg || h.Size > int64(file.Len())):
			err = tar.ErrHeader
		case err == nil:
			err = c.add(h.Name, file.Bytes()[:h.Size:h.Size])
		}
		if err != nil {
			return nil, fmt.Errorf("the backup cannot be read: %w", err)
		}
	}
}

func (c *contents) add(name string, content []byte) error {
	switch key, isKey := strings.CutPrefix(name, keysPrefix); {
	case name == manifestPart:
		return json.Unmarshal(content, &c.manifest)
	case name == tablePart:
		c.table = content
	case name == clusterPart:
		c.cluster = content
	case name == grantsPart:
		c.grants = content
	case isKey && filepath.IsLocal(key) && key == filepath.Base(key) && key != ".":
		c.keys[key] = content
	default:
		return fmt.Errorf("this release does not know its part %.100q", name)
	}
	return nil
}
