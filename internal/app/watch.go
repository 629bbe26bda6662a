package app

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/fsnotify/fsnotify"
)

// timing holds the delays of the file watcher.
type timing struct {
	quiet time.Duration // how long a file must be unchanged before it is read
	most  time.Duration // the longest delay after the first change
	// the interval of checks without a notification; some file systems send none
	poll time.Duration
}

var defaultTiming = timing{quiet: 100 * time.Millisecond, most: time.Second, poll: 5 * time.Second}

// watch loads the table files when they change, until ctx ends.
//
// It watches directories, because an editor renames a new file over the old one. They are the
// directories of the file, of every symbolic link on the way to it, and of the link's target. A
// notification only triggers a check; the content decides.
func (t *tableFiles) watch(ctx context.Context) {
	w := &fileWatch{what: "table files", log: t.log, every: t.timing.poll, dirs: map[string]os.FileInfo{}, paths: func() (paths []string) {
		for _, f := range t.list() {
			paths = append(paths, f.path)
		}
		return paths
	}}
	w.open()
	defer w.close()
	poll := time.NewTicker(t.timing.poll)
	defer poll.Stop()
	due := time.NewTimer(0) // Catch changes from before the watch began.
	defer due.Stop()
	var latest time.Time // the deadline for due; zero if no check is pending
	changed := map[string]bool{}
	wait := func(d time.Duration) {
		now := time.Now()
		if latest.IsZero() {
			latest = now.Add(t.timing.most)
		}
		due.Reset(max(min(d, latest.Sub(now)), 0))
	}
	for {
		select {
		case <-ctx.Done():
			return
		case e := <-w.events:
			if e.Op != fsnotify.Chmod {
				changed[filepath.Base(e.Name)] = true
			}
			wait(t.timing.quiet)
		case err := <-w.errors:
			t.log.Warn("file change notifications for table files were lost", "error", err)
			wait(t.timing.quiet)
		case <-t.renamed:
			wait(0)
		case <-poll.C:
			if latest.IsZero() {
				wait(0)
			}
		case <-due.C:
			// Watch the directories first, so that any later change sends a notification.
			w.follow()
			unsettled := t.poll(func(f *tableFile) bool {
				return slices.ContainsFunc(chain(f.path), func(p string) bool { return changed[filepath.Base(p)] })
			})
			clear(changed)
			latest = time.Time{}
			if unsettled {
				wait(t.timing.most)
			}
		}
	}
}

// fileWatch watches the directories of some files.
type fileWatch struct {
	what    string // describes the files, for the log
	log     *slog.Logger
	every   time.Duration     // the polling interval
	paths   func() []string   // returns the paths of the files
	watcher *fsnotify.Watcher // nil if only polling is available
	events  chan fsnotify.Event
	errors  chan error
	dirs    map[string]os.FileInfo // the directories that are being watched
	failed  string                 // the last failure that was logged
}

func (w *fileWatch) open() {
	var err error
	if w.watcher, err = fsnotify.NewWatcher(); err != nil {
		w.watcher = nil
		w.log.Warn(w.what+" cannot be watched: polling instead", "every", w.every, "error", err)
		return
	}
	w.events = w.watcher.Events
	w.errors = w.watcher.Errors
}

func (w *fileWatch) close() {
	if w.watcher != nil {
		w.watcher.Close()
	}
}

// follow watches the directories that the files are in now, and no others.
func (w *fileWatch) follow() {
	if w.watcher == nil {
		return
	}
	wanted := map[string]os.FileInfo{}
	for _, path := range w.paths() {
		for _, p := range chain(path) {
			dir, err := filepath.EvalSymlinks(filepath.Dir(p))
			if err != nil {
				continue
			}
			if info, err := os.Stat(dir); err == nil {
				wanted[dir] = info
			}
		}
	}
	alive := w.watcher.WatchList()
	for dir, was := range w.dirs {
		if now := wanted[dir]; now == nil || !os.SameFile(was, now) || !slices.Contains(alive, dir) {
			w.watcher.Remove(dir) // An error means that it is gone already.
			delete(w.dirs, dir)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(wanted)) {
		if w.dirs[dir] != nil {
			continue
		}
		if err := w.watcher.Add(dir); err != nil {
			if told := dir + err.Error(); told != w.failed {
				w.failed = told
				w.log.Warn("a directory of "+w.what+" cannot be watched: polling instead",
					"directory", dir, "every", w.every, "error", err)
			}
			continue
		}
		w.dirs[dir] = wanted[dir]
	}
}

// statReadable is os.Stat, which also fails for a file that cannot be opened. A chown or a chmod, of the
// file or of a directory, changes neither its size nor its time.
func statReadable(path string) (os.FileInfo, error) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() { // Opening a pipe could block.
		return info, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return info, f.Close()
}

// maxLinks is how many symbolic links are followed, as in Linux.
const maxLinks = 40

// chain returns path and, if it is a symbolic link, each target on the way to the real file.
func chain(path string) []string {
	list := []string{path}
	for range maxLinks {
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		if !filepath.IsAbs(target) {
			// Do not clean the path: ".." after a symbolic link is not its lexical parent.
			target = filepath.Dir(path) + string(filepath.Separator) + target
		}
		path = target
		list = append(list, path)
	}
	if real, err := filepath.EvalSymlinks(path); err == nil && real != path {
		list = append(list, real)
	}
	return list
}
