package journal

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
)

// Recover calls snapshot with the newest complete snapshot, if there is one, and then entry with
// every later entry in order. Call it once, before Append.
//
// size is the length of the snapshot, which has already been verified. payload is valid until entry
// returns. A torn end of the last journal is truncated and logged. Damage is a *DamageError and
// changes nothing, but a damaged snapshot is skipped if an older snapshot and all later journals
// are present. A file in another format is a *VersionError. After any error, including a
// callback's, the caller must discard what it has received, and may only close the journal.
func (j *Journal) Recover(snapshot func(r io.Reader, size int64) error, entry func(generation uint64, payload []byte) error) error {
	if j.recovered {
		return fmt.Errorf("recover %s: called twice", j.dir)
	}
	j.recovered = true
	r, err := read(j.disk, j.dir, snapshot, entry)
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	for _, passed := range r.passed {
		j.log.Warn("damaged snapshot skipped: recovering from the previous snapshot and its journals", "err", passed)
	}
	// What was read may be only in the page cache, if the last process ended between a write and
	// its sync. The caller now relies on it, so it must be made durable.
	if err := j.disk.syncDir(j.dir); err != nil {
		return fmt.Errorf("recover: sync %s: %w", j.dir, err)
	}
	if err := j.resume(r); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	if len(r.passed) == 0 {
		j.removeBefore(r.snapshot)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.snapshot = r.snapshot
	j.sizes = r.sizes
	return nil
}

// resume opens the last journal for appending.
func (j *Journal) resume(r *reading) error {
	name := join(j.dir, fileName(kindJournal, r.number))
	var f file
	var err error
	if r.begin {
		if f, _, err = j.begin(r.version, r.number, r.last); err != nil {
			return fmt.Errorf("begin %s: %w", name, err)
		}
	} else {
		if f, err = j.disk.open(name, os.O_RDWR); err != nil {
			return err
		}
		if r.torn > 0 {
			err = f.Truncate(r.end)
		}
		if err == nil {
			err = f.Sync()
		}
		if err != nil {
			f.Close()
			return fmt.Errorf("cut and sync %s: %w", name, err)
		}
	}
	if r.torn > 0 {
		j.log.Warn("incomplete write truncated from the journal: it was never acknowledged",
			"file", name, "offset", r.end, "bytes", r.torn, "what", r.tail)
	}
	j.file = f
	j.name = name
	j.number = r.number
	j.end = r.end
	j.last = r.last
	j.appended = r.last
	j.version = r.version
	return nil
}

// reading is the result of reading a directory.
type reading struct {
	snapshot uint64         // the number of the snapshot that was used, or 0
	passed   []*DamageError // the damaged snapshots that were skipped
	number   uint64         // the number of the journal for the next entry
	version  uint32         // the highest version among the files that were read
	begin    bool           // the directory is new, so the journal must be created
	end      int64          // the end of its last valid entry
	torn     int64          // the number of bytes after end
	tail     string         // describes those bytes
	last     uint64         // generation of the last entry
	sizes    map[uint64]int64
}

// read reads a directory and changes nothing. With an error, the reading shows how far it got, and
// is nil if it did not reach the journals.
func read(d disk, dir string, snapshot func(io.Reader, int64) error, entry func(uint64, []byte) error) (*reading, error) {
	names, err := d.list(dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	h := holdingsOf(names)
	r := &reading{version: firstVersion, sizes: map[uint64]int64{}}
	for i := len(h.snapshots) - 1; i >= 0 && r.snapshot == 0; i-- {
		number := h.snapshots[i]
		head, err := readSnapshot(d, dir, number, snapshot)
		var damage *DamageError
		switch {
		case errors.As(err, &damage):
			r.passed = append(r.passed, damage)
		case err != nil:
			return nil, err
		default:
			r.snapshot = number
			r.last = head.base
			r.version = head.version
		}
	}
	err = r.journals(d, dir, h, entry)
	if damage, ok := errors.AsType[*DamageError](err); ok && len(r.passed) > 0 {
		whole := *r.passed[0]
		whole.Problem += "; the older files do not reach that state: " + damage.File + ": " + damage.Problem
		return r, &whole
	}
	return r, err
}

// readSnapshot verifies snapshot number, and then passes its content to give. It returns the
// header.
func readSnapshot(d disk, dir string, number uint64, give func(io.Reader, int64) error) (headed, error) {
	name := fileName(kindSnapshot, number)
	f, err := d.open(join(dir, name), os.O_RDONLY)
	if err != nil {
		return headed{}, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return headed{}, err
	}
	damage := func(offset int64, problem string) error {
		return &DamageError{Dir: dir, File: name, Offset: offset, Problem: problem, kind: kindSnapshot, number: number}
	}
	head := make([]byte, min(size, headerSize))
	if _, err := f.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		return headed{}, fmt.Errorf("read %s: %w", join(dir, name), err)
	}
	h := parseHeader(head, kindSnapshot, number)
	switch {
	case h.problem != "":
		return headed{}, damage(0, h.problem)
	case h.isOtherFormat():
		return headed{}, &VersionError{Dir: dir, File: name, Kind: kindSnapshot, Version: h.version}
	case h.torn, size < headerSize+trailerSize:
		return headed{}, damage(size, "the snapshot is truncated")
	}
	sum := &summing{writer: io.Discard}
	if _, err := io.CopyBuffer(struct{ io.Writer }{sum}, io.NewSectionReader(f, 0, size-4), make([]byte, min(size, 256<<10))); err != nil {
		return headed{}, fmt.Errorf("read %s: %w", join(dir, name), err)
	}
	var trailer [trailerSize]byte
	if n, err := f.ReadAt(trailer[:], size-trailerSize); n < trailerSize {
		return headed{}, fmt.Errorf("read %s: %w", join(dir, name), err)
	}
	length := size - headerSize - trailerSize
	switch {
	case le.Uint64(trailer[:]) != uint64(length):
		return headed{}, damage(size, fmt.Sprintf("the snapshot is truncated or has trailing data: it has %d bytes", length))
	case le.Uint32(trailer[8:]) != sum.crc:
		return headed{}, damage(0, "the checksum of the snapshot is wrong")
	}
	if err := give(bufio.NewReaderSize(io.NewSectionReader(f, headerSize, length), int(min(length, 64<<10))), length); err != nil {
		return headed{}, fmt.Errorf("%s: %w", join(dir, name), err)
	}
	return h, nil
}

// chained is a journal that follows the snapshot, with its parsed header.
type chained struct {
	number uint64
	name   string
	headed
}

// journals reads the journals from the snapshot on.
func (r *reading) journals(d disk, dir string, h holdings, entry func(uint64, []byte) error) error {
	chain, err := r.chain(d, dir, h)
	if err != nil {
		return err
	}
	for i, c := range chain {
		b, err := load(d, join(dir, c.name))
		if err != nil {
			return fmt.Errorf("read %s: %w", join(dir, c.name), err)
		}
		damage := func(offset int, problem string) error {
			return &DamageError{Dir: dir, File: c.name, Offset: int64(offset), Problem: problem, kind: kindJournal, number: c.number}
		}
		r.number = c.number
		if c.base != r.last {
			return damage(0, fmt.Sprintf("this journal starts after generation %d, but the previous files end at %d", c.base, r.last))
		}
		w := walk{data: b, number: c.number, last: c.base, bounded: i+1 < len(chain), entry: entry}
		if w.bounded {
			w.limit = chain[i+1].base
		}
		if err := w.run(); err != nil {
			return fmt.Errorf("%s: %w", join(dir, c.name), err)
		}
		if w.problem != "" {
			return damage(w.end, w.problem)
		}
		r.version = max(r.version, c.version)
		r.last = w.last
		r.end = int64(w.end)
		r.torn = int64(len(b) - w.end)
		r.sizes[c.number] = r.end
		if r.torn > 0 {
			r.tail = tail(b, w.end)
		}
	}
	return nil
}

// chain finds the journals from the snapshot on, and reads their headers.
func (r *reading) chain(d disk, dir string, h holdings) ([]chained, error) {
	first := max(r.snapshot, 1)
	var until uint64 // there is a journal of every number up to this
	if n := len(h.journals); n > 0 {
		until = h.journals[n-1]
	}
	if n := len(h.snapshots); n > 0 {
		until = max(until, h.snapshots[n-1])
	}
	if until == 0 { // a new directory
		r.number = 1
		r.begin = true
		r.end = headerSize
		r.sizes[1] = headerSize
		return nil, nil
	}
	there := map[uint64]bool{}
	for _, number := range h.journals {
		there[number] = true
	}
	var chain []chained
	for number := first; number <= until; number++ {
		c := chained{number: number, name: fileName(kindJournal, number)}
		if !there[number] {
			problem := "the file is missing"
			if number == 1 && r.snapshot == 0 && len(h.journals) > 0 {
				problem = fmt.Sprintf("the file is missing, and there is no snapshot for what follows (%s)",
					fileName(kindJournal, h.journals[0]))
			}
			return nil, &DamageError{Dir: dir, File: c.name, Problem: problem, kind: kindJournal, number: number, missing: true}
		}
		head, err := readHead(d, join(dir, c.name))
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", join(dir, c.name), err)
		}
		c.headed = parseHeader(head, kindJournal, number)
		switch {
		case c.torn:
			c.problem = "there is no header"
			fallthrough
		case c.problem != "":
			return nil, &DamageError{Dir: dir, File: c.name, Problem: c.problem, kind: kindJournal, number: number, header: true}
		case c.isOtherFormat():
			return nil, &VersionError{Dir: dir, File: c.name, Kind: kindJournal, Version: c.version}
		}
		chain = append(chain, c)
	}
	return chain, nil
}

func readHead(d disk, name string) ([]byte, error) {
	f, err := d.open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	head := make([]byte, headerSize)
	n, err := f.ReadAt(head, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return head[:n], err
}

// walk iterates over the frames of one journal.
type walk struct {
	data    []byte
	number  uint64
	last    uint64 // the journal's base at first, then the generation of the last entry
	bounded bool   // the journal has a successor
	limit   uint64 // the successor's base, if bounded
	entry   func(uint64, []byte) error

	end     int    // the end of the last valid entry
	group   int64  // the commit of the last entry
	entries int    // the number of entries passed to entry
	first   uint64 // the generation of the first entry
	problem string // the damage at end; empty if the journal is intact or only torn
}

// run reads until the limit, the end, or a bad frame. It returns an error only if w.entry does.
func (w *walk) run() error {
	w.end = headerSize
	for w.end < len(w.data) && !(w.bounded && w.last == w.limit) {
		f, ok := parseFrame(w.data, w.number, w.end)
		switch {
		case !ok && w.bounded:
			w.problem = fmt.Sprintf("no entry can be read, but generation %d was committed; %v",
				w.limit, behind(w.data, w.number, w.end, w.last))
			return nil
		case !ok:
			switch rest := behind(w.data, w.number, w.end, w.last); {
			case !rest.torn(w.data, w.end):
				w.problem = fmt.Sprintf("no entry can be read, but this is not the end: %v", rest)
			case rest.entries == 0 && whole(w.data, w.end, w.last, w.group):
				f := w.data[w.end:]
				w.problem = fmt.Sprintf("the last entry, of generation %d, was written to its end (%d bytes), but its checksum is wrong: it is damaged, not torn, and may have been acknowledged",
					le.Uint64(f[8:]), frameSize(int(le.Uint32(f[4:]))))
			}
			return nil
		case f.generation <= w.last:
			w.problem = fmt.Sprintf("generation %d does not follow %d", f.generation, w.last)
			return nil
		case w.bounded && f.generation > w.limit:
			w.problem = fmt.Sprintf("generation %d comes before the next journal, which starts after %d", f.generation, w.limit)
			return nil
		}
		if err := w.entry(f.generation, f.payload); err != nil {
			return fmt.Errorf("offset %d: entry of generation %d: %w", w.end, f.generation, err)
		}
		w.entries++
		if w.entries == 1 {
			w.first = f.generation
		}
		w.last = f.generation
		w.end = f.end
		w.group = f.group
	}
	if w.bounded && w.last < w.limit {
		w.problem = fmt.Sprintf("it ends at generation %d, but generation %d was committed", w.last, w.limit)
	}
	return nil
}
