package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/smallfile"
	"github.com/fingerpost/fingerpost/routetable"
)

// Router holds the parts of a router that a backup copies.
type Router struct {
	Manifest Manifest // without At
	Table    *routetable.Table
	Grants   *routetable.Table // the mesh's grants; nil without a mesh
	Keys     string            // the directory of the mesh's keys; empty if there is none

	// Shared returns the cluster's table, as up to date as possible. It is nil outside a cluster.
	Shared func() *routetable.Table
}

// capture fixes the content of a backup, and returns the function that writes it.
func (r *Router) capture(now time.Time) (func(io.Writer) error, error) {
	m := r.Manifest
	m.At = now.UTC()
	manifest, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	parts := []part{fixedPart(manifestPart, manifest)}
	if r.Shared != nil {
		parts = append(parts, part{clusterPart, r.Shared().Export()})
	}
	parts = append(parts, part{tablePart, r.Table.Backup()})
	if r.Grants != nil {
		parts = append(parts, part{grantsPart, r.Grants.Backup()})
	}
	keys, err := readKeys(r.Keys)
	if err != nil {
		return nil, fmt.Errorf("read the keys of the mesh: %w", err)
	}
	return func(w io.Writer) error { return writeFile(w, append(parts, keys...)) }, nil
}

// maxKeyBytes is far more than any key file that the mesh reads.
const maxKeyBytes = 1 << 20

func readKeys(dir string) (keys []part, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		return nil, err
	}
	for _, e := range entries {
		// The mesh is still writing a .new- file.
		if e.IsDir() || strings.HasPrefix(e.Name(), ".new-") {
			continue
		}
		key, err := smallfile.Read(filepath.Join(dir, e.Name()), maxKeyBytes)
		if err == nil {
			keys = append(keys, fixedPart(keysPrefix+e.Name(), key))
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return keys, nil
}
