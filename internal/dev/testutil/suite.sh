#!/bin/bash
# Usage: suite.sh [FLAG...]. Runs go test on every package. Run it in the root of the repository.
#
# Linking takes a tenth of the suite's time, and the build cache holds no test programs. So they are
# kept in bin/tests, where go test links only those that have changed.
set -euo pipefail

# The longest come first.
packages=$(go list ./interop ./internal/app ./routetable ./messenger ./internal/dev/sim ./... | grep -v '/internal/dataplane$')

# A program is named after its package's last element, so a second package of a name cannot be kept.
kept=$(awk -F/ '!seen[$NF]++' <<<"$packages")
namesakes=$(awk -F/ 'seen[$NF]++' <<<"$packages")

# The race detector makes a test on the simulated clock up to ten times as dear, and spoils the counts of allocations.
# So it gets one in four of the former, and none of the latter. A run without it has them all, and a third of the crossed cases.
test_dataplane() {
	local status=0 left_out
	left_out=$(internal/dev/testutil/simulatedtests.sh | awk 'NR % 4' | paste -sd '|' -)
	go test "$@" -o bin/tests/ -ldflags='-s -w' -skip "Allocat|^($left_out)\$" ./internal/dataplane || status=1
	go test "$@" -o bin/tests/plain/ -ldflags='-s -w' -race=false -short ./internal/dataplane || status=1
	return $status
}

# The data plane's tests run one after another, and take as long as all the rest. So they run beside it.
dataplane_output=$(mktemp)
trap 'rm -f "$dataplane_output"' EXIT
test_dataplane "$@" >"$dataplane_output" &
dataplane=$!

status=0
xargs go test "$@" -o bin/tests/ -ldflags='-s -w' <<<"$kept" || status=1
xargs go test "$@" <<<"$namesakes" || status=1
# The simulator plays all its seeds, scenarios and workloads only without the race detector.
go test "$@" -o bin/tests/plain/ -ldflags='-s -w' -race=false -run '^Test(Seeds|KeptScenarios|Workloads)$' ./internal/dev/sim || status=1
wait $dataplane || status=1
cat "$dataplane_output"
exit $status
