package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"testing"

	"github.com/google/pprof/profile"
)

func TestProfilesHoldNoPath(t *testing.T) {
	var own bytes.Buffer
	dir := t.TempDir()
	check(pprof.Lookup("goroutine").WriteTo(&own, 0))
	check(os.WriteFile(filepath.Join(dir, "own.pprof"), own.Bytes(), 0o600))
	profiles := map[string][]byte{"a merged profile": mergeProfiles(dir)}
	if data, err := os.ReadFile("../cmd/router/default.pgo"); err == nil {
		profiles["default.pgo"] = data
	}
	for name, data := range profiles {
		p := must(profile.ParseData(data))
		if path := regexp.MustCompile(`\s/\S+`).FindString(p.String()); path != "" || len(p.Sample) == 0 {
			t.Errorf("%s has %d samples and the path %q", name, len(p.Sample), path)
		}
	}
}
