#!/bin/sh
# Prints the version of this source tree. Run it in the root of the tree.
#
#   1.2.3                               the commit has the tag v1.2.3
#   1.2.3+20260102030405.0123456789ab   a later commit, with its time in UTC; dpkg sorts these by age
#   1.2.3+devel                         there is no git history
#
# Uncommitted changes add ".dirty". Without tags, 1.2.3 is the release that the source names.
set -eu

release=$(sed -n 's/^const lastRelease = "\(.*\)"$/\1/p' internal/base/version/version.go)
if [ ! -e .git ] || ! command -v git >/dev/null; then
	echo "$release+devel"
	exit
fi

dirty=
git diff --quiet HEAD -- || dirty=.dirty
if tag=$(git describe --tags --match 'v[0-9]*' --abbrev=0 2>/dev/null); then
	release=${tag#v}
	if [ -z "$dirty" ] && [ "$(git rev-parse "$tag^{commit}")" = "$(git rev-parse HEAD)" ]; then
		echo "$release"
		exit
	fi
fi
commit=$(TZ=UTC git log -1 --no-show-signature --abbrev=12 --date=format-local:%Y%m%d%H%M%S --format=%cd.%h)
echo "$release+$commit$dirty"
