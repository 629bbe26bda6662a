package version

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime/debug"
	"strings"
)

// lastRelease names the builds of a checkout that has no tags. deploy/packaging/version.sh reads this line.
const lastRelease = "0.13.0"

// The linker sets these in "make dist" and "make deb". Nothing else writes them.
var stampedVersion, stampedRevision string

// Build identifies a build of the programs.
type Build struct {
	Version  string // a semantic version without the leading v
	Revision string // the commit, or empty if it is not known
}

// Current returns the running build: as the linker stamped it, or else as the Go tool recorded it.
func Current() Build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = new(debug.BuildInfo)
	}
	return identify(Build{stampedVersion, stampedRevision}, info)
}

// pseudoVersion matches the Go tool's name for a commit without a tag. Its groups are the base
// version, the time, the commit, and the mark of a changed checkout.
var pseudoVersion = regexp.MustCompile(`^(.*)[-.](\d{14})-([0-9a-f]{12})(\+dirty)?$`)

func identify(stamped Build, info *debug.BuildInfo) Build {
	found := Build{Version: strings.TrimPrefix(info.Main.Version, "v")}
	if found.Version == "" || found.Version == "(devel)" {
		found.Version = lastRelease + "+devel"
	} else if m := pseudoVersion.FindStringSubmatch(found.Version); m != nil {
		found.Revision = m[3]
		if m[1] == "0.0.0" { // The tool saw no tag, and the build would seem older than every release.
			found.Version = lastRelease + "+" + m[2] + "." + m[3] + strings.Replace(m[4], "+", ".", 1)
		}
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			found.Revision = s.Value
		}
	}
	return Build{cmp.Or(strings.TrimPrefix(stamped.Version, "v"), found.Version), cmp.Or(stamped.Revision, found.Revision)}
}

// IsTwoReleasesOlder reports whether another release lies between two versions. A patch is no
// release. A text that is no version is not older.
func IsTwoReleasesOlder(other, own string) bool {
	var otherMajor, otherMinor, ownMajor, ownMinor int
	if _, err := fmt.Sscanf(other, "%d.%d", &otherMajor, &otherMinor); err != nil {
		return false
	}
	fmt.Sscanf(own, "%d.%d", &ownMajor, &ownMinor)
	if otherMajor == ownMajor {
		return otherMinor < ownMinor-1
	}
	return otherMajor < ownMajor && ownMinor > 0
}
