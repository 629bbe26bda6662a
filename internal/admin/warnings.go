package admin

import (
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

// fileWarnings are the warnings of a file that is being loaded.
type fileWarnings struct {
	first  []routetable.Warning
	others int // the number of those that are only counted

	failures []string // of its expect tests
}

// takeWarnings takes the warnings out of a file. Every route may have one, and an answer lists few,
// so it keeps only the first.
func takeWarnings(f *routetable.File) fileWarnings {
	n := min(len(f.Warnings), 10*maxChangeRows)
	w := fileWarnings{first: slices.Clone(f.Warnings[:n]), others: len(f.Warnings) - n}
	f.Warnings = nil
	return w
}

// answer is changeAnswer with the warnings of both the change and the file.
func (w fileWarnings) answer(ch routetable.Change) answer {
	a := changeAnswer(ch)
	a.body.(map[string]any)["warnings"] = append(listOf(w.failures), warningTexts(routetable.JoinWarnings(ch.Warnings, w.first), w.others)...)
	return a
}

// warningTexts lists the first warnings, and then counts the rest of them together with others.
func warningTexts(list []routetable.Warning, others int) []any {
	texts := []any{}
	for _, w := range list[:min(len(list), maxChangeRows)] {
		texts = append(texts, w.String())
	}
	if more := len(list) - len(texts) + others; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return texts
}
