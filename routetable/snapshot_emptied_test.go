package routetable

import (
	"testing"
)

func TestEmptiedPatternsAreRemembered(t *testing.T) {
	do, table := must(t), New()
	do(table.Add("A", "h1"))
	do(table.Add("A", "link:1", WithOrigin("link:1")))
	do(table.Add("x/*", "h1"))
	do(table.Add("topic:t/*", "peer:P", WithOrigin("peer:P/1/s")))
	do(table.Add("$reply/1", "link:2", WithOrigin("link:2")))
	want := func(addr, pattern string, revision uint64) {
		t.Helper()
		e, ok := table.Snapshot().Emptied(addr)
		if ok != (pattern != "") || e.Pattern != pattern || e.Revision != revision {
			t.Errorf("Emptied(%s) = %+v, %v, want %q at %d", addr, e, ok, pattern, revision)
		}
		if ok && e.At.IsZero() {
			t.Errorf("Emptied(%s) has no time, want one", addr)
		}
	}
	want("A", "", 0)
	do(table.Delete("A", "h1"))
	want("A", "", 0) // a route is left
	do(table.Withdraw("link:1"))
	want("A", "A", 3)
	want("B", "", 0)
	do(table.DeletePattern("x/*"))
	want("x/1", "x/*", 4)
	want("y/1", "", 0)
	do(table.Withdraw("peer:P/"))
	want("topic:t/1", "topic:t/*", 4)
	do(table.Withdraw("link:2"))
	want("$reply/1", "", 0)
	do(table.Add("A", "h2"))
	want("A", "", 0) // it has routes again
	do(table.Add("x/*", "h2"))
	want("x/1", "", 0)
	do(table.Clear())
	want("A", "A", 7)
	want("x/1", "x/*", 7)
	if got := table.Snapshot().Explain("A", "", nil).Emptied; got == nil || got.Revision != 7 {
		t.Errorf("explain: got %+v", got)
	}
}

func TestCatchAllsAndTapsLeaveNoAddressHandlerGone(t *testing.T) {
	do, table := must(t), New()
	for _, pattern := range []string{"*", "%", "%/*", "glob:**", "topic:*", "event:req/*"} {
		do(table.Add(pattern, "h"))
	}
	do(table.Add("watched", "h", WithOptional(true)))
	do(table.Clear())
	for _, addr := range []string{"new", "a/b", "topic:new", "event:req/New", "watched"} {
		if e, ok := table.Snapshot().Emptied(addr); ok {
			t.Errorf("%s: got %+v", addr, e)
		}
	}
}
