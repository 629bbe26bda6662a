package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pagesAt returns the text of the Markdown files that match the patterns, by their path from the root.
func pagesAt(t *testing.T, patterns ...string) map[string]string {
	t.Helper()
	pages := map[string]string{}
	for _, pattern := range patterns {
		names, err := filepath.Glob(filepath.Join("..", "..", "..", pattern))
		if err != nil || len(names) == 0 {
			t.Fatalf("%s matches no page: %v", pattern, err)
		}
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			pages[strings.TrimPrefix(filepath.ToSlash(name), "../../../")] = string(text)
		}
	}
	return pages
}

var (
	codeBlock    = regexp.MustCompile("(?s)```.*?```")
	markdownLink = regexp.MustCompile(`\]\(([^):\s]+)\)`) // without a scheme
	heading      = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN _-]`)
)

// anchors returns the names by which links reach the headings of a page.
func anchors(page string) (names []string) {
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		names = append(names, strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return names
}

// Links of the pages lead to files that are there, and to headings that these have.
func TestLinksOfTheDocsLeadSomewhere(t *testing.T) {
	pages := pagesAt(t, "internal/*/README.md", "internal/adapter/*/README.md", "*.md", "*/*.md", "clients/*/*.md", "docs/*/*.md", "examples/*/*.md")
	anchorsOf := map[string][]string{}
	for name, text := range pages {
		anchorsOf[name] = anchors(text)
	}
	for name, text := range pages {
		for _, m := range markdownLink.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
			file, anchor, _ := strings.Cut(m[1], "#")
			target := name
			if file != "" {
				target = filepath.ToSlash(filepath.Join(filepath.Dir(name), file))
			}
			if _, err := os.Stat(filepath.Join("..", "..", "..", target)); err != nil {
				t.Errorf("%s links to %s, which does not exist", name, m[1])
			} else if anchor != "" && !slices.Contains(anchorsOf[target], anchor) {
				t.Errorf("%s links to %s, but that page has no such heading", name, m[1])
			}
		}
	}
}

// quotedProgram matches a link to a file of examples/, and a block of code after the same paragraph.
var quotedProgram = regexp.MustCompile("\\[[\\w/]+\\.\\w+\\]\\(\\.\\./\\.\\./(examples/[^)]+)\\).*\n\n```(?:go|js|python)\n((?s).*?)```")

func TestTheSystemsPagesQuoteTheExamples(t *testing.T) {
	for name, text := range pagesAt(t, "docs/protocols/*.md") {
		quotes := quotedProgram.FindAllStringSubmatch(text, -1)
		blocks := strings.Count(text, "```go\n") + strings.Count(text, "```js\n") + strings.Count(text, "```python\n")
		if len(quotes) == 0 || len(quotes) != blocks {
			t.Errorf("%s has %d blocks of program code, and %d follow a link that names a file of examples/", name, blocks, len(quotes))
		}
		for _, quote := range quotes {
			file, lines := quote[1], quote[2]
			if !strings.Contains("\n"+pagesAt(t, file)[file], "\n"+lines) {
				t.Errorf("%s quotes lines that %s does not have:\n%s", name, file, lines)
			}
		}
	}
}

func TestTheIndexListsEveryPage(t *testing.T) {
	index := pagesAt(t, "docs/README.md")["docs/README.md"]
	for name := range pagesAt(t, "docs/*/*.md") {
		if !strings.Contains(index, "("+strings.TrimPrefix(name, "docs/")+")") {
			t.Errorf("docs/README.md has no link to %s", name)
		}
	}
}

// The changelog lists the releases of the guide to upgrading, and the newest is the version of all
// that is shipped.
func TestTheVersionsAgree(t *testing.T) {
	versionsIn := func(file, pattern string) (versions []string) {
		for _, m := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(pagesAt(t, file)[file], -1) {
			versions = append(versions, m[1])
		}
		return versions
	}
	releases := versionsIn("CHANGELOG.md", `^## (\d.+)$`) // "Unreleased" may come first.
	if listed := versionsIn("docs/guides/upgrading.md", `^\| ([\d.]+) \|`); len(releases) == 0 || !slices.Equal(listed, releases) {
		t.Fatalf("CHANGELOG.md has %q, and upgrading.md has %q", releases, listed)
	}
	for file, pattern := range map[string]string{
		"internal/base/version/version.go":     `^const lastRelease = "(.+)"`,
		"deploy/kubernetes/kustomization.yaml": `newTag: (\S+)`,
		"deploy/helm/fingerpost/Chart.yaml":    `^version: (\S+)\nappVersion: \S+$`,
		"clients/python/pyproject.toml":        `^version = "(.+)"`,
		"README.md":                            `version (\d+\.\d+\.\d+)`,
	} {
		if got := versionsIn(file, pattern); !slices.Equal(got, releases[:1]) {
			t.Errorf("%s has the version %q, and CHANGELOG.md begins with %s", file, got, releases[0])
		}
	}
}
