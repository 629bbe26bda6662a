package dedup

import "testing"

func TestWindowRemembersTheLastKeysAndForgetsOldOnes(t *testing.T) {
	const size = 8
	w := NewWindow[int](size)
	for key := range 10 * size {
		if !w.Add(key) {
			t.Fatalf("key %d is not new", key)
		}
		for old := range key + 1 {
			_, seen := w.keys.Get(old)
			switch age := key - old; {
			case age < size && !seen:
				t.Fatalf("after key %d: key %d is forgotten, want it remembered", key, old)
			case age >= 2*size && seen:
				t.Fatalf("after key %d: key %d is remembered, want it forgotten", key, old)
			}
		}
		if w.Add(key) {
			t.Fatalf("key %d is new twice", key)
		}
	}
}

func TestRemovedKeyIsNewAgain(t *testing.T) {
	w := NewWindow[string](1)
	w.Add("previous")
	w.Add("current")
	for _, key := range []string{"previous", "current"} {
		if w.Remove(key); !w.Add(key) {
			t.Errorf("%q is still remembered", key)
		}
	}
}

func TestMapReturnsTheLatestValue(t *testing.T) {
	m := Map[string, int]{Size: 1}
	m.Put("a", 1)
	m.Put("a", 2)
	if got, ok := m.Get("a"); got != 2 || !ok {
		t.Errorf("got %d, %v; want 2, true", got, ok)
	}
}
