package handover

import "testing"

func TestANameSetMatchesAsTheTableDoes(t *testing.T) {
	s := nameSet{scheme: "topic"}
	for _, pattern := range []string{"plain", "a/*", "100%", "gone", "gone/*"} {
		s.set(pattern, true)
	}
	s.set("gone", false)
	s.set("gone/*", false)
	for topic, want := range map[string]bool{"plain": true, "plainer": false, "a/b": true, "a/b/c": false, "100%": true, "gone": false, "gone/x": false} {
		if s.matches(topic) != want {
			t.Errorf("%s matches: %v", topic, !want)
		}
	}
}
