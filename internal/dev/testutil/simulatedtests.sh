#!/bin/bash
# Prints the names of the data plane's tests that run on the simulated clock. Run it in the root of the repository.
exec awk '
	/^func / { name = $2; sub(/\(.*/, "", name) }
	name ~ /^Test/ && /[sS]imulated\(t/ && !seen[name]++ { print name }
' internal/dataplane/*_test.go
