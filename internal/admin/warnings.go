package admin

import (
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

// fileWarnings are the warnings of a file that is being loaded.
type fileWarnings struct {
	first  []routetable.Warning
	others int // the number of warnings that are not in first

	failures []string // the failures of the file's expect tests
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
func (w fileWarnings) answer(caller Caller, ch routetable.Change) answer {
	a := changeAnswer(caller, ch)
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

// warnOfHops adds to an answer the warnings for the hops of the routes that a change adds or updates.
func (c *Core) warnOfHops(a answer, ch routetable.Change) {
	lists := ch.Lists()
	for _, list := range []routetable.RouteList{lists.Added, lists.Updated} {
		for _, w := range UnusableLogins(c, list.All()) {
			addWarnings(a.body.(map[string]any), w.String())
		}
		for r := range list.All() {
			if r.Mode == routetable.ModeMessage {
				continue
			}
			if hop, err := routetable.ParseHop(r.Address); err == nil {
				addWarnings(a.body.(map[string]any), c.node().WarnOfLinkHop(hop))
			}
		}
	}
}

// addWarnings adds warnings to an answer, unless it already has them.
func addWarnings(body map[string]any, warnings ...string) {
	all, _ := body["warnings"].([]any)
	earlier := all
	for _, w := range warnings {
		if text := validText(w); w != "" && !slices.Contains(earlier, any(text)) {
			all = append(all, text)
		}
	}
	body["warnings"] = all
}
