package admin

import (
	"bytes"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestLoadsAreBounded(t *testing.T) {
	var l loads
	now := time.Now()
	id, err := l.begin(now, Caller{User: "u"}, "replace", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.chunk(now, Caller{User: "u"}, id, make([]byte, maxChunkBytes+1)); err == nil || err.Error() != "LOAD-CHUNK: 1048577 bytes: at most 1048576 in one chunk" {
		t.Errorf("a chunk that is too large: got %v", err)
	}
	chunk := bytes.Repeat([]byte{'#'}, maxChunkBytes)
	for range MaxLoadBytes / maxChunkBytes {
		if _, err := l.chunk(now, Caller{User: "u"}, id, chunk); err != nil {
			t.Fatal(err)
		}
	}
	if l.bytes != MaxLoadBytes {
		t.Errorf("got %d bytes held, want %d", l.bytes, MaxLoadBytes)
	}
	if _, err := l.chunk(now, Caller{User: "u"}, id, []byte("#")); err == nil || err.Error() != "the table is over 256 MiB, which is the most that a running router takes at once" {
		t.Errorf("a load that is too large: got %v", err)
	}
	if l.bytes != 0 || len(l.byID) != 0 {
		t.Errorf("got %d bytes in %d loads after the drop", l.bytes, len(l.byID))
	}
}

func TestIdleLoadsGo(t *testing.T) {
	var l loads
	now := time.Now()
	old, _ := l.begin(now, Caller{User: "u"}, "replace", "", nil)
	young, _ := l.begin(now, Caller{User: "u"}, "replace", "", nil)
	now = now.Add(maxLoadIdle)
	if _, err := l.chunk(now, Caller{User: "u"}, young, []byte("#")); err != nil {
		t.Fatal(err)
	}
	now = now.Add(time.Second)
	if _, err := l.take(now, "u", old); err == nil {
		t.Error("an idle load was taken")
	}
	if x, err := l.take(now, "u", young); err != nil || string(x.text[0]) != "#" {
		t.Errorf("got %v, %v", x, err)
	}
	if l.bytes != 0 {
		t.Errorf("got %d bytes held", l.bytes)
	}
}

func TestAnIdleLoadGivesItsPlaceUp(t *testing.T) {
	var l loads
	now := time.Now()
	ids := make([]string, maxLoads)
	for i := range ids {
		ids[i], _ = l.begin(now.Add(time.Duration(i)*time.Second), Caller{User: "u"}, "replace", "", nil)
	}
	now = now.Add(spareLoadIdle)
	if _, err := l.begin(now, Caller{User: "u"}, "replace", "", nil); err == nil {
		t.Error("a load that was not idle for long gave its place up")
	}
	now = now.Add(time.Second)
	if _, err := l.begin(now, Caller{User: "v"}, "replace", "", nil); err != nil {
		t.Error(err)
	}
	if _, err := l.find(now, "u", ids[0]); err == nil {
		t.Error("the load that was idle for the longest is under way")
	}
	for _, id := range ids[1:] {
		if _, err := l.find(now, "u", id); err != nil {
			t.Error(err)
		}
	}
}

func TestALoadOfAClosedConnectionIsReleased(t *testing.T) {
	now := time.Now()
	c := New(routetable.New(), Options{Now: func() time.Time { return now }})
	gone, back, there := Caller{Remote: "h:1"}, Caller{Remote: "h:2"}, Caller{Remote: "h:3"}
	var ids []string
	for _, caller := range []Caller{gone, back, there} {
		id, _ := c.loads.begin(now, caller, "replace", "", nil)
		c.loads.chunk(now, caller, id, []byte("a --> null\n"))
		ids = append(ids, id)
	}
	c.Disconnected(gone)
	c.Disconnected(back)
	if _, err := c.loads.chunk(now, Caller{Remote: "h:4"}, ids[1], nil); err != nil {
		t.Fatalf("going on over another connection: %v", err)
	}
	now = now.Add(spareLoadIdle + time.Second)
	if c.Sweep(); len(c.loads.byID) != 2 || c.loads.byID[ids[0]] != nil {
		t.Errorf("got %d loads, want the two whose connections are open", len(c.loads.byID))
	}
	now = now.Add(maxLoadIdle)
	if c.Sweep(); len(c.loads.byID) != 0 || c.loads.bytes != 0 || c.table.Revision() != 0 {
		t.Errorf("got %d bytes in %d loads, at revision %d", c.loads.bytes, len(c.loads.byID), c.table.Revision())
	}
}

func TestAnEmptyLoadIsRefused(t *testing.T) {
	operator := Caller{Role: access.RoleOperator}
	for _, x := range []struct {
		name, source string
		chunks       []string
		left         int
	}{
		{"no chunk", "", nil, 1},
		{"an empty chunk", "t.yaml", []string{""}, 1},
		{"comments", "", []string{"# nothing\n", "\n"}, 1},
		{"a key without its list", "", []string{"routes:\n"}, 1},
		{"only a match line", "t.routes", []string{"match: all\n"}, 1},
		{"an empty list", "", []string{"routes: []\n"}, 0},
		{"a file's name and no chunk", "t.yaml", nil, 1},
	} {
		c := New(routetable.New(), Options{})
		c.Do(operator, Add{Route: routetable.NewRoute("a", "null")})
		id, _ := c.loads.begin(time.Now(), operator, "replace", x.source, nil)
		for _, text := range x.chunks {
			c.loads.chunk(time.Now(), operator, id, []byte(text))
		}
		_, err := c.handleLoadCommit(operator, args{"session": id})
		if left := c.table.Snapshot().Len(); left != x.left || (err != nil) != (x.left > 0) {
			t.Errorf("%s: got %d routes and the error %v, want %d", x.name, left, err, x.left)
		}
	}
}
