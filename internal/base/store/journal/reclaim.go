package journal

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
)

// ErrMoved says that the directory still exists, in a folder that has another name now.
var ErrMoved = errors.New("moved while in use")

// Reclaim reports whether somebody has deleted the directory, its lock, or a file that a recovery needs. If so,
// it takes the directory again, and stores the values that were read or written. The journal is then
// broken, and the caller, which still has the whole state, must rotate it and write a snapshot.
//
// It does not take a directory that holds another journal. An error implies isLost.
func (j *Journal) Reclaim() (isLost bool, err error) {
	if j.file == nil {
		return false, nil
	}
	if j.gone() != nil {
		if err := j.lockAgain(); err != nil {
			return true, err
		}
	} else if j.file.named(j.name) && j.hasFirstFile() {
		return false, nil
	}
	j.breakOff(fmt.Errorf("files of %s were removed while in use", j.dir))
	return true, j.rewriteValues()
}

func (j *Journal) lockAgain() error {
	// The next start would be in the renamed folder, and miss all that is written in its old place.
	if _, err := j.disk.list(filepath.Dir(j.dir)); errors.Is(err, os.ErrNotExist) && j.file.hasName() {
		return fmt.Errorf("a folder above %s was %w", j.dir, ErrMoved)
	}
	if err := j.disk.mkdir(j.dir); err != nil {
		return fmt.Errorf("make directory %s: %w", j.dir, err)
	}
	names, err := j.disk.list(j.dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", j.dir, err)
	}
	if h := holdingsOf(names); len(h.journals)+len(h.snapshots) > 0 && !j.file.named(j.name) {
		return fmt.Errorf("%s was replaced by a directory with other data", j.dir)
	}
	lock, err := take(j.disk, j.dir)
	if err != nil {
		return err
	}
	j.mu.Lock()
	j.lock, lock = lock, j.lock
	j.mu.Unlock()
	return lock.Close()
}

// hasFirstFile reports whether the file with which a recovery begins exists.
func (j *Journal) hasFirstFile() bool {
	j.mu.Lock()
	snapshot := j.snapshot
	j.mu.Unlock()
	name := fileName(kindJournal, 1)
	if snapshot > 0 {
		name = fileName(kindSnapshot, snapshot)
	}
	f, err := j.disk.open(join(j.dir, name), os.O_RDONLY)
	if err == nil {
		f.Close()
	}
	return !errors.Is(err, os.ErrNotExist)
}

func (j *Journal) rewriteValues() error {
	j.valuesMu.Lock()
	defer j.valuesMu.Unlock()
	j.mu.Lock()
	values := maps.Clone(j.values)
	j.mu.Unlock()
	for name, value := range values {
		if _, err := place(j.disk, j.dir, name, write(bytes.NewReader(value))); err != nil {
			return fmt.Errorf("write %s: %w", join(j.dir, name), err)
		}
	}
	return nil
}
