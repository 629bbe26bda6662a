#!/bin/bash
# Usage: release-check.sh [PART...]. Runs the targets of make that a release needs, or the named ones,
# and prints a table of results and times. Run it in the root of the repository.
set -euo pipefail

# The quick parts come first. fuzz is last, because it adds the input of a failure to the tree.
all=(docs lint vet-platforms test smoke test-packages test-kubernetes sim compare interop fuzz)
needs_root=(test-packages test-kubernetes)
results=bin/release-check

# A flag such as -i would make a part pass. Variables still arrive through the environment.
unset MAKEFLAGS MFLAGS MAKELEVEL

# contains WORD WORD... succeeds if the first word is among the others.
contains() {
	printf '%s\n' "${@:2}" | grep -xF -- "$1" >/dev/null
}

# identify prints what a result holds for: the commit, the content of all files that git does not
# ignore, and SETTINGS, which are the variables that change how much a part checks.
identify() {
	local -x GIT_INDEX_FILE=$scratch/index
	local commit tree
	commit=$(git rev-parse HEAD) && git read-tree HEAD && git add --all && tree=$(git write-tree) &&
		echo "$commit $tree ${SETTINGS:-}"
}

# report PART RESULT [SECONDS] adds a row to the table.
report() {
	local time=-
	if [ $# -gt 2 ]; then
		printf -v time '%d:%02d' $(($3 / 60)) $(($3 % 60))
	fi
	printf '%-16s %7s  %s\n' "$1" "$time" "$2" | tee -a "$scratch/table"
}

# check PART runs a part, unless it has passed. PART.passed holds its seconds and what it holds for.
check() {
	local part=$1 log=$results/$1.log passed=$results/$1.passed
	local before began seconds identity failure=
	before=$(identify)
	if [ -f "$passed" ] && read -r seconds <"$passed" && identity=$(sed 1d "$passed") && [ "$identity" = "$before" ]; then
		report "$part" 'passed earlier' "$seconds"
		return
	fi
	if contains "$part" "${needs_root[@]}" && [ "$(id -u)" != 0 ]; then
		report "$part" 'not run: needs root'
		return
	fi

	echo "make $part >$log"
	rm -f "$passed"
	began=$SECONDS
	if ! make "$part" >"$log" 2>&1 </dev/null; then
		failure="see $log"
		tail -n 20 "$log"
	elif [ "$(identify)" != "$before" ]; then
		failure='the files changed meanwhile; see git status'
	fi
	seconds=$((SECONDS - began))

	if [ -n "$failure" ]; then
		report "$part" "FAILED: $failure" "$seconds"
		status=1
	else
		printf '%s\n' "$seconds" "$before" >"$passed"
		report "$part" passed "$seconds"
	fi
}

if [ $# = 0 ]; then
	set -- "${all[@]}"
fi
for part; do
	if ! contains "$part" "${all[@]}"; then
		echo "a release has no part \"$part\": choose from ${all[*]}" >&2
		exit 2
	fi
done

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
mkdir -p $results
status=0
for part; do
	check "$part"
done

printf '\nAt %s%s:\n' "$(git rev-parse --short HEAD)" "$([ -z "$(git status --porcelain)" ] || echo ', with uncommitted changes')"
printf '%-16s %7s  %s\n' PART MIN:SEC RESULT
cat "$scratch/table"
exit $status
