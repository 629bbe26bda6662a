#!/bin/sh
# Usage: unlink.sh DIR. In the Markdown pages under DIR, replaces each link to a file that DIR lacks by the link's text and
# the file's path in the source tree.
set -eu
cd "$1"
find . -name '*.md' | while read -r page; do
	grep -oE '\]\([A-Za-z0-9_./-]+[)#]' "$page" | sed 's/^](//; s/.$//' | sort -u | while read -r file; do
		if [ ! -e "$(dirname "$page")/$file" ]; then
			sed -E "s|\[([^]]*)\]\($file(#[^)]*)?\)|\1 (\`${file##*../}\` in the source)|g" "$page" >"$page.new"
			mv "$page.new" "$page"
		fi
	done
done
