package journal

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
)

// Repair makes dir usable by a router, and keeps as much as can be trusted. A damaged journal is
// truncated at the damage, and the journals after it are moved aside. Every removed byte is saved
// in a file NAME.damaged-N, which Report.Done describes. An invalid value is moved aside.
//
// A damaged snapshot is moved aside if an older snapshot and all later journals are present.
// Otherwise Repair fails with the *DamageError, and changes nothing. It also refuses a file in
// another format, and a directory in use (ErrInUse).
func Repair(dir string, v Values) (*Report, error) { return repair(system{}, dir, v) }

func repair(d disk, dir string, v Values) (*Report, error) {
	lock, err := take(d, dir)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	m := mender{disk: d, dir: dir}
	if err := m.mend(); err != nil {
		return nil, fmt.Errorf("repair %s: %w", dir, err)
	}
	report, err := survey(d, dir, v)
	if err == nil {
		err = m.putAsideBadValues(report)
	}
	if err != nil {
		return nil, fmt.Errorf("repair %s: %w", dir, err)
	}
	report.Done = m.done
	return report, nil
}

type mender struct {
	disk disk
	dir  string
	done []string
}

// mend repairs one damage at a time. Each step removes a journal or makes one valid, so the loop
// ends.
func (m *mender) mend() error {
	for {
		r, err := read(m.disk, m.dir, ignoreSnapshot, ignoreEntry)
		if err == nil {
			return m.putAsideSkippedSnapshots(r)
		}
		damage, isDamage := errors.AsType[*DamageError](err)
		if !isDamage {
			return err
		}
		hasNoGoodSnapshot := damage.kind == kindSnapshot
		hasNoBeginning := damage.missing && damage.number == 1 && r.snapshot == 0
		if hasNoGoodSnapshot || hasNoBeginning {
			return cannotMend{damage}
		}
		if err := m.checkVersionsBehind(damage.number); err != nil {
			return err
		}
		if err := m.mendJournal(damage, r); err != nil {
			return err
		}
	}
}

// putAsideSkippedSnapshots moves aside the damaged snapshots that r has skipped for an older state.
func (m *mender) putAsideSkippedSnapshots(r *reading) error {
	for _, passed := range r.passed {
		if _, err := m.putAside(passed.File); err != nil {
			return err
		}
		m.recordStep("%s is moved aside, and the older state is used: %s", passed.File, passed.Problem)
	}
	return nil
}

// checkVersionsBehind returns a *VersionError if a journal after a number is in another format.
// read stops at the first damage, so it may not have reached that journal.
func (m *mender) checkVersionsBehind(number uint64) error {
	journals, err := m.journalsAfter(number)
	if err != nil {
		return err
	}
	for _, later := range journals {
		name := fileName(kindJournal, later)
		head, err := readHead(m.disk, join(m.dir, name))
		if err != nil {
			return err
		}
		if h := parseHeader(head, kindJournal, later); h.isOtherFormat() {
			return &VersionError{Dir: m.dir, File: name, Kind: kindJournal, Version: h.version}
		}
	}
	return nil
}

// putAsideBadValues moves aside the values that have a problem in the report, and removes them
// from the report.
func (m *mender) putAsideBadValues(r *Report) error {
	for _, f := range r.Files {
		if f.Kind == kindValue && f.Problem != "" {
			kept, err := m.putAside(f.Name)
			if err != nil {
				return err
			}
			m.recordStep("%s is moved to %s: %s", f.Name, kept, f.Problem)
		}
	}
	r.Files = slices.DeleteFunc(r.Files, func(f FileReport) bool { return f.Kind == kindValue && f.Problem != "" })
	r.OK = !slices.ContainsFunc(r.Files, func(f FileReport) bool { return f.Problem != "" })
	return nil
}

// mendJournal repairs one journal file. The first journal after a snapshot has that snapshot's
// generation and version, which r has read.
func (m *mender) mendJournal(damage *DamageError, r *reading) error {
	isFirst := damage.number == max(r.snapshot, 1)
	head := header(kindJournal, r.version, damage.number, r.last)
	b, err := load(m.disk, join(m.dir, damage.File))
	if err != nil && !damage.missing {
		return err
	}
	if damage.header && isFirst {
		wasEmpty, err := m.startsAfter(damage.number+1, r.last)
		if err != nil {
			return err
		}
		if wasEmpty || behind(b, damage.number, 0, r.last).entries > 0 {
			return m.newHeader(damage, b, head)
		}
	}
	isAllDamaged := damage.Offset < headerSize // the whole file must go
	cut := b[min(int64(len(b)), damage.Offset):]
	if !isAllDamaged && len(cut) > 0 {
		kept, err := m.keep(damage.File, cut)
		if err != nil {
			return err
		}
		m.recordStep("%s is truncated at offset %d, %d bytes are kept in %s: %s", damage.File, damage.Offset, len(cut), kept, damage.Problem)
	}
	if err := m.putAsideBehind(damage.number); err != nil {
		return err
	}
	switch {
	case !isAllDamaged && len(cut) == 0:
		m.recordStep("%s is now the last journal: %s", damage.File, damage.Problem)
		return nil
	case !isAllDamaged:
		return m.truncate(damage)
	case !damage.missing:
		kept, err := m.putAside(damage.File)
		if err != nil {
			return err
		}
		m.recordStep("%s is moved to %s: %s", damage.File, kept, damage.Problem)
	}
	if !isFirst {
		return nil
	}
	m.recordStep("%s is recreated, without entries", damage.File)
	_, err = place(m.disk, m.dir, damage.File, write(bytes.NewReader(head)))
	return err
}

// startsAfter reports whether a journal exists, and has a valid header with a generation as its base.
func (m *mender) startsAfter(number, generation uint64) (bool, error) {
	head, err := readHead(m.disk, join(m.dir, fileName(kindJournal, number)))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	h := parseHeader(head, kindJournal, number)
	return !h.torn && h.problem == "" && h.base == generation, err
}

// newHeader rewrites the header. The entries after it are validated by their own checksums.
func (m *mender) newHeader(damage *DamageError, b, head []byte) error {
	old := b[:min(len(b), headerSize)]
	kept, err := m.keep(damage.File, old)
	if err != nil {
		return err
	}
	b = slices.Concat(head, b[len(old):])
	if _, err := place(m.disk, m.dir, damage.File, write(bytes.NewReader(b))); err != nil {
		return err
	}
	m.recordStep("%s has a new header, the old one is kept in %s: %s", damage.File, kept, damage.Problem)
	return nil
}

func (m *mender) truncate(damage *DamageError) error {
	f, err := m.disk.open(join(m.dir, damage.File), os.O_RDWR)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(damage.Offset); err != nil {
		return err
	}
	return f.Sync()
}

// putAsideBehind moves aside the journals after a number. It starts with the last, so that a crash
// in between leaves no gap.
func (m *mender) putAsideBehind(number uint64) error {
	journals, err := m.journalsAfter(number)
	if err != nil {
		return err
	}
	for _, later := range slices.Backward(journals) {
		name := fileName(kindJournal, later)
		report, err := surveyJournal(m.disk, m.dir, later, true)
		if err != nil {
			return err
		}
		kept, err := m.putAside(name)
		if err != nil {
			return err
		}
		m.recordStep("%s is moved to %s, because it follows a gap: %d entries, generations %d to %d",
			name, kept, report.Entries, report.First, report.Last)
	}
	return nil
}

// journalsAfter lists the numbers of the journals that follow a number, in ascending order.
func (m *mender) journalsAfter(number uint64) ([]uint64, error) {
	names, err := m.disk.list(m.dir)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(holdingsOf(names).journals, func(n uint64) bool { return n <= number }), nil
}

// PutAside renames a damaged file of dir as Repair does, and returns its new name.
func PutAside(dir, name string) (kept string, err error) {
	m := mender{disk: system{}, dir: dir}
	return m.putAside(name)
}

// putAside renames a file so that a starting router ignores it.
func (m *mender) putAside(name string) (kept string, err error) {
	if kept, err = m.free(name); err != nil {
		return "", err
	}
	if err := m.disk.rename(join(m.dir, name), join(m.dir, kept)); err != nil {
		return "", err
	}
	return kept, m.disk.syncDir(m.dir)
}

// keep writes bytes that are to be removed to a file of their own.
func (m *mender) keep(name string, b []byte) (kept string, err error) {
	if kept, err = m.free(name); err != nil {
		return "", err
	}
	_, err = place(m.disk, m.dir, kept, write(bytes.NewReader(b)))
	return kept, err
}

// free returns the first unused name for the damaged bytes of a file.
func (m *mender) free(name string) (string, error) {
	names, err := m.disk.list(m.dir)
	if err != nil {
		return "", err
	}
	for n := 1; ; n++ {
		if kept := fmt.Sprintf("%s%s%d", name, damagedMark, n); !slices.Contains(names, kept) {
			return kept, nil
		}
	}
}

// recordStep adds a sentence to Report.Done.
func (m *mender) recordStep(format string, args ...any) {
	m.done = append(m.done, fmt.Sprintf(format, args...))
}
