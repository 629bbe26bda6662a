package journal

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/fingerpost/fingerpost/internal/base/regularfile"
	"github.com/fingerpost/fingerpost/internal/base/store/atomicfile"
)

// disk is the file system as this package uses it. Tests substitute a disk that fails or crashes at
// a chosen call.
type disk interface {
	mkdir(dir string) error // creates parents too, durably; does nothing if dir exists
	open(name string, flag int) (file, error)
	// omits directories, unless they have the name of one of our files
	list(dir string) ([]string, error)
	rename(from, to string) error
	remove(name string) error
	syncDir(dir string) error
	lock(name string) (held, error)          // the error is ErrInUse if another process has the lock
	holder(name string) (pid int, held bool) // the holder of the lock; pid is 0 if unknown
}

// held is an open file.
type held interface {
	named(name string) bool // reports whether name still refers to this file
	Close() error
}

type file interface {
	held
	hasName() bool // reports whether any name still refers to this file
	io.ReaderAt
	io.WriterAt
	Truncate(size int64) error
	Datasync() error // the bytes and the size, not the times
	Sync() error
	Size() (int64, error)
}

func join(dir, name string) string { return filepath.Join(dir, name) }

// system is the disk of the operating system.
type system struct{}

type systemFile struct{ *os.File }

func (f systemFile) Datasync() error { return datasync(f.File) }

func (f systemFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f systemFile) named(name string) bool {
	there, err := os.Stat(name)
	if err != nil {
		return !errors.Is(err, os.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR)
	}
	here, err := f.Stat()
	return err != nil || os.SameFile(there, here)
}

func (system) open(name string, flag int) (file, error) {
	f, _, err := regularfile.Open(name, flag)
	if err != nil {
		return nil, err
	}
	return systemFile{f}, nil
}

func (system) list(dir string) ([]string, error) {
	all, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range all {
		if _, _, ours := parseName(e.Name()); ours || !e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

func (system) rename(from, to string) error { return os.Rename(from, to) }
func (system) remove(name string) error     { return os.Remove(name) }
func (system) syncDir(dir string) error     { return atomicfile.SyncDir(dir) }

func (s system) mkdir(dir string) error {
	dir = filepath.Clean(dir)
	parent := filepath.Dir(dir)
	switch info, err := os.Stat(dir); {
	case err == nil && !info.IsDir():
		return errors.New("not a directory")
	case err == nil:
		// An earlier start may have been killed between creating the directory and syncing its
		// parent. An error is ignored, because a parent that we cannot open is not our
		// responsibility.
		_ = atomicfile.SyncDir(parent)
		return nil
	case !errors.Is(err, os.ErrNotExist):
		return err
	}
	if parent != dir {
		if err := s.mkdir(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return atomicfile.SyncDir(parent)
}

func (system) lock(name string) (held, error) {
	f, _, err := regularfile.Open(name, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return nil, err
	}
	if err := flock(f, true); err != nil {
		f.Close()
		return nil, err
	}
	// The pid is only for people, so a failure to write it is ignored. Later writes will report a
	// full or failing disk.
	if f.Truncate(0) == nil {
		_, _ = f.WriteAt(strconv.AppendInt(nil, int64(os.Getpid()), 10), 0)
	}
	return systemFile{f}, nil
}

func (system) holder(name string) (pid int, held bool) {
	f, _, err := regularfile.Open(name, os.O_RDONLY)
	if err != nil {
		return 0, false
	}
	defer f.Close()
	if !errors.Is(flock(f, false), ErrInUse) {
		return 0, false
	}
	var text [20]byte
	n, _ := f.ReadAt(text[:], 0)
	pid, _ = strconv.Atoi(strings.TrimSpace(string(text[:n])))
	return pid, true
}

// place atomically replaces the file name in dir with what fill writes. It writes a temporary file,
// syncs it, renames it, and syncs the directory. renamed reports that the new file has the name,
// which is durable only if err is nil.
func place(d disk, dir, name string, fill func(f file) error) (renamed bool, err error) {
	temporary := join(dir, name+temporarySuffix)
	f, err := d.open(temporary, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return false, err
	}
	err = fill(f)
	if err == nil {
		err = f.Sync()
	}
	if closing := f.Close(); err == nil {
		err = closing
	}
	if err == nil {
		err = d.rename(temporary, join(dir, name))
	}
	if err != nil {
		_ = d.remove(temporary) // if this fails, the next Open removes it
		return false, err
	}
	return true, d.syncDir(dir)
}

// load reads a whole file.
func load(d disk, name string) ([]byte, error) {
	f, err := d.open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, size)
	n, err := f.ReadAt(b, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return b[:n], err
}
