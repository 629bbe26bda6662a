package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
)

// readNotes returns the pages of a checkout that tell users of each intended difference. The guide has
// those for which users must do something, and the changelog has the others.
func readNotes(source string) (notes string, err error) {
	for _, page := range []string{"docs/guides/upgrading.md", "CHANGELOG.md"} {
		text, err := os.ReadFile(filepath.Join(source, page))
		if err != nil {
			return "", err
		}
		notes += string(text)
	}
	return notes, nil
}

// difference is a way in which a version is meant to be worse than the one before.
type difference struct {
	line     string // the words with which the notes announce it
	measures []string
	applies  func(w workload.Workload, tree, release workload.Counts) bool
}

// differences lists all that are intended. Keep each as narrow as its line. None can cover lost.
var differences = []difference{
	{
		// The release had failed that backlog before the stop, and so more jobs in all.
		line:     "A backlog lasts longer, so a stop is more likely to meet one, and to lose the pre-settled messages in it.",
		measures: []string{dropped, stranded},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			return w.Path == workload.Router && w.Has(workload.Stop) && tree.Undelivered() < release.Undelivered() && tree.Stranded <= release.Stranded
		},
	},
	{
		// Each further late job is one that the release had failed.
		line:     "A job that used to time out may now arrive after later ones.",
		measures: []string{reordered},
		applies: func(w workload.Workload, tree, release workload.Counts) bool {
			return w.Path == workload.Router && tree.Reordered-release.Reordered <= release.Failed-tree.Failed
		},
	},
}

func (d difference) covers(measure string, w workload.Workload, tree, release workload.Counts) bool {
	return slices.Contains(d.measures, measure) && d.applies(w, tree, release)
}

// intendedBetween returns the differences that the tree's notes announce in the sections that the
// release's notes lack. So what 0.7.0 has changed excuses nothing against 0.7.0 itself.
func intendedBetween(releaseNotes, treeNotes string) []difference {
	var news string
	for section := range strings.SplitSeq(treeNotes, "\n## ") {
		if heading, _, _ := strings.Cut(section, "\n"); !strings.Contains(releaseNotes, "\n## "+heading+"\n") {
			news += section
		}
	}
	return slices.DeleteFunc(slices.Clone(differences), func(d difference) bool { return !strings.Contains(news, d.line) })
}
