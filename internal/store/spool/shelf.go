package spool

import "os"

// Shelf holds items that are read and removed in any order. It fills one file after another, and gives a file's room
// back when all of its items are removed. One goroutine at a time uses it.
type Shelf struct {
	Store *Store // nil for a shelf that takes nothing

	files map[*shelfFile]struct{}
	last  *shelfFile // takes the next item, or is nil
}

type shelfFile struct {
	*os.File
	room, written int64
	items         int
}

// Item is the place of some bytes on a Shelf. The zero value is no place.
type Item struct {
	file     *shelfFile
	at, size int64
}

// Put copies p to the shelf. After an error, ErrFull or the file system's, the shelf is as before.
func (s *Shelf) Put(p []byte) (Item, error) {
	size := int64(len(p))
	if s.last == nil || s.last.written+size > s.last.room {
		if err := s.addFile(max(size, FileSize)); err != nil {
			return Item{}, err
		}
	}
	f := s.last
	item := Item{f, f.written, size}
	f.items++
	if _, err := f.WriteAt(p, item.at); err != nil {
		s.Remove(item)
		return Item{}, err
	}
	f.written += size
	return item, nil
}

func (s *Shelf) addFile(room int64) error {
	if s.Store == nil || !s.Store.take(room) {
		return ErrFull
	}
	f, err := nameless()
	if err != nil {
		s.Store.used.Add(-room)
		return err
	}
	if s.files == nil {
		s.files = map[*shelfFile]struct{}{}
	}
	s.last = &shelfFile{File: f, room: room}
	s.files[s.last] = struct{}{}
	return nil
}

// Read returns a new copy of the item's bytes.
func (it Item) Read() ([]byte, error) {
	p := make([]byte, it.size)
	_, err := it.file.ReadAt(p, it.at)
	return p, err
}

// Remove gives an item up. It does nothing for the zero Item, or after Clear.
func (s *Shelf) Remove(it Item) {
	if _, isOpen := s.files[it.file]; isOpen {
		if it.file.items--; it.file.items == 0 {
			s.closeFile(it.file)
		}
	}
}

// Clear removes all items.
func (s *Shelf) Clear() {
	for f := range s.files {
		s.closeFile(f)
	}
}

func (s *Shelf) closeFile(f *shelfFile) {
	f.Close()
	s.Store.used.Add(-f.room)
	if delete(s.files, f); f == s.last {
		s.last = nil
	}
}
