package spool

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"
)

func TestAShelfGivesRoomBackInAnyOrder(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	store := &Store{Limit: 3*FileSize + 1}
	s := Shelf{Store: store}
	payloads := [][]byte{[]byte("first"), []byte("second"), bytes.Repeat([]byte{1}, FileSize+1), []byte("last")}
	var items []Item
	for _, p := range payloads {
		item, err := s.Put(p)
		if err != nil {
			t.Fatal(err)
		}
		items = append(items, item)
	}
	if _, err := s.Put(payloads[2]); !errors.Is(err, ErrFull) {
		t.Errorf("beyond the limit: got %v", err)
	}
	for _, step := range []struct{ item, used int }{{2, 2 * FileSize}, {1, 2 * FileSize}, {0, FileSize}} {
		if got, err := items[step.item].Read(); err != nil || !bytes.Equal(got, payloads[step.item]) {
			t.Errorf("item %d: got %d other bytes, %v", step.item, len(got), err)
		}
		if s.Remove(items[step.item]); store.Used() != int64(step.used) {
			t.Errorf("without item %d: %d bytes are used, want %d", step.item, store.Used(), step.used)
		}
	}
	s.Clear()
	if s.Remove(items[3]); store.Used() != 0 {
		t.Errorf("after Clear: %d bytes are used", store.Used())
	}
}

func TestAShelfWithoutAFolderTakesNoRoom(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	t.Setenv("TMPDIR", missing)
	t.Setenv("TMP", missing)
	s := Shelf{Store: &Store{Limit: FileSize}}
	if _, err := s.Put([]byte("x")); err == nil || s.Store.Used() != 0 {
		t.Errorf("got %v, and %d bytes are used", err, s.Store.Used())
	}
}
