package version

import (
	"runtime/debug"
	"testing"
)

func TestIdentify(t *testing.T) {
	const commit = "0123456789abcdef0123456789abcdef01234567"
	for _, c := range []struct {
		name, module, vcs string
		stamped, want     Build
	}{
		{"a stamp overrides the Go tool", "v1.0.0", commit, Build{"v2.0.0", "abc"}, Build{"2.0.0", "abc"}},
		{"go install of a release gives its tag", "v1.2.3", "", Build{}, Build{"1.2.3", ""}},
		{"a candidate keeps its suffix", "v1.2.3-rc.1", "", Build{}, Build{"1.2.3-rc.1", ""}},
		{"a commit after a tag keeps its pseudo-version", "v1.2.4-0.20260102030405-0123456789ab", "", Build{}, Build{"1.2.4-0.20260102030405-0123456789ab", commit[:12]}},
		{"without tags a commit counts from the last release", "v0.0.0-20260102030405-0123456789ab", "", Build{}, Build{lastRelease + "+20260102030405.0123456789ab", commit[:12]}},
		{"a changed checkout says so", "v0.0.0-20260102030405-0123456789ab+dirty", commit, Build{}, Build{lastRelease + "+20260102030405.0123456789ab.dirty", commit}},
		{"go run does not pass for a release", "(devel)", "", Build{}, Build{lastRelease + "+devel", ""}},
		{"nor does a build without information", "", "", Build{}, Build{lastRelease + "+devel", ""}},
	} {
		t.Run(c.name, func(t *testing.T) {
			info := &debug.BuildInfo{Main: debug.Module{Version: c.module}}
			if c.vcs != "" {
				info.Settings = []debug.BuildSetting{{Key: "vcs.revision", Value: c.vcs}}
			}
			if got := identify(c.stamped, info); got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

func TestIsTwoReleasesOlder(t *testing.T) {
	for _, c := range []struct {
		other, own string
		want       bool
	}{
		{"0.11.0", "0.12.0", false},
		{"0.11.0+devel", "0.12.3", false},
		{"0.10.9", "0.12.0", true},
		{"0.9.0", "0.11.0+devel", true},
		{"0.14.0", "0.12.0", false},
		{"0.12.0", "1.0.0", false},
		{"0.12.0", "1.1.0", true},
		{"", "0.12.0", false},
	} {
		if got := IsTwoReleasesOlder(c.other, c.own); got != c.want {
			t.Errorf("%q beside %q: got %t", c.other, c.own, got)
		}
	}
}
