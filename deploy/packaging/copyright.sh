#!/bin/sh
# Prints Fingerpost's licence, and then those of Go, of the modules that are linked into the programs, and of the
# console's libraries. Run it in the root of the tree.
set -eu

# Usage: print_licence NAME FILE
print_licence() {
	printf '\n\n==== %s ====\n\n' "$1"
	cat "$2"
}

modules=$(go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' ./cmd/...)

cat LICENSE
{
	echo "Go $(go env GOROOT)"
	echo "$modules" | LC_ALL=C sort -u
} | while read -r module dir; do
	for file in "$dir"/[Ll][Ii][Cc][Ee][Nn][CcSs][Ee]* "$dir"/COPYING* "$dir"/NOTICE*; do
		if [ -f "$file" ]; then
			print_licence "$module" "$file"
		fi
	done
done
for file in internal/web/console/static/lib/*.LICENSE; do
	print_licence "$(basename "$file" .LICENSE)" "$file"
done
