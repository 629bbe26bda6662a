package app

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyAnUnscopedOperatorForgetsARouter(t *testing.T) {
	state := t.TempDir()
	if err := os.CopyFS(state, os.DirFS(filepath.Join("..", "adapter", "events", "testdata", "takers-v1"))); err != nil {
		t.Fatal(err)
	}
	s := newSite(t, withUsers+"\nstate: '"+state+"'\n")
	peers := s.edit("alice", 200, "GET peers", "")
	for _, part := range []string{`"name":"far"`, `"state":"unreachable"`, `"waiting":1`} {
		if !strings.Contains(peers, part) {
			t.Errorf("%s is not in %s", part, peers)
		}
	}
	s.edit("nora", 403, "POST peers/far/forget", "", "edit refused")
	s.scopeNora("a/*")
	s.edit("nora", 403, "POST peers/far/forget", "", "edit refused", "without an edit list")
	s.edit("alice", 404, "POST peers/other/forget", "", "edit refused")
	if got := s.edit("alice", 200, "POST peers/far/forget", "", "event=edit user=alice", `what="forget peer far"`); !strings.Contains(got, `"discarded":1`) {
		t.Errorf("the answer is %s", got)
	}
	if got := s.edit("alice", 200, "GET peers", ""); strings.Contains(got, "far") {
		t.Errorf("the peers are %s", got)
	}
}
