#!/bin/sh
# Usage: rename.sh DIR. In the pages and examples under DIR, calls the router by the name that it has in a package.
set -eu
find "$1" \( -name '*.md' -o -name '*.yaml' \) | while read -r page; do
	sed -E -e 's/(^ *|[`"]|\$ |# +|: +|&& )router( --| &| \[flags\])/\1fingerpost-router\2/g' \
		-e 's/^## router$/## fingerpost-router/' -e 's/\[`router`\]\(#router\)/[`fingerpost-router`](#fingerpost-router)/' \
		-e 's/commands\.md#router\)/commands.md#fingerpost-router)/g' "$page" >"$page.new"
	mv "$page.new" "$page"
done
