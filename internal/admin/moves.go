package admin

import (
	"sync"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// LinkEdit is a change of the table that has been made, or is tried in a dry run.
type LinkEdit struct {
	Before, After *routetable.Snapshot
	Patterns      []string // the patterns of the link routes that it adds or updates
	Optional      []string // the patterns of the first optional routes that it adds or updates
	// the survey of all members; nil if the change affects no surveyed address
	Survey *survey.Report
}

// linkReview finds what consecutive changes do to passed links. It asks for the survey at most once.
type linkReview struct {
	core   *Core
	before *routetable.Snapshot
	survey func() (*survey.Report, error)
}

func (c *Core) newLinkReview(before *routetable.Snapshot) *linkReview {
	return &linkReview{c, before, sync.OnceValues(func() (*survey.Report, error) { return c.gatherSurvey(survey.Query{}) })}
}

// warn adds the warnings of a change that has been made to its answer.
func (r *linkReview) warn(a answer, ch routetable.Change) {
	after := r.core.table.Snapshot()
	if r.concerns(ch, after) {
		_, warnings := r.preview(ch, after, true)
		addWarnings(a.body.(map[string]any), warnings...)
	}
}

// rehearse adds the warnings of a dry run to its answer, and the number of links that would move.
func (r *linkReview) rehearse(a answer, ch routetable.Change, after *routetable.Snapshot) {
	links, warnings := r.preview(ch, after, r.concerns(ch, after))
	body := a.body.(map[string]any)
	if links > 0 {
		body["movingLinks"] = uint64(links)
	}
	addWarnings(body, warnings...)
}

// LinkWarnings returns the warnings about passed links for a change that a provider has made.
func LinkWarnings(c *Core, before *routetable.Snapshot, ch routetable.Change) []any {
	body := map[string]any{}
	c.newLinkReview(before).warn(answer{body: body}, ch)
	warnings, _ := body["warnings"].([]any)
	return warnings
}

func (r *linkReview) preview(ch routetable.Change, after *routetable.Snapshot, needsSurvey bool) (links int, warnings []string) {
	edit := LinkEdit{Before: r.before, After: after}
	if needsSurvey {
		edit.Survey, _ = r.survey() // Only a query with a pattern can fail.
		lists := ch.Lists()
		for _, list := range [...]routetable.RouteList{lists.Added, lists.Updated} {
			for route := range list.All() {
				if route.Mode != routetable.ModeMessage {
					edit.Patterns = append(edit.Patterns, route.Pattern)
				} else if route.Optional && len(edit.Optional) < maxChangeRows {
					edit.Optional = append(edit.Optional, route.Pattern)
				}
			}
		}
	}
	r.before = after
	return r.core.node().PreviewLinks(edit)
}

// concerns reports whether a change may move passed links. Most edits of message routes do not, and
// must not wait for the other members.
func (r *linkReview) concerns(ch routetable.Change, after *routetable.Snapshot) bool {
	if !r.before.HasLinkRoutes() && !after.HasLinkRoutes() {
		return false
	}
	lists := ch.Lists()
	isLarge := lists.Added.Len()+lists.Removed.Len()+lists.Updated.Len() > maxChangeRows
	if isLarge || ch.MatchSet || len(ch.Objects) > 0 { // Drains are objects.
		return true
	}
	for _, list := range [...]routetable.RouteList{lists.Added, lists.Removed, lists.Updated, lists.Before} {
		for route := range list.All() {
			if route.Mode != routetable.ModeMessage || route.Optional || r.core.isSurveyed(route.Pattern) {
				return true
			}
		}
	}
	return false
}

// isSurveyed reports whether a pattern matches an address of this router's survey.
func (c *Core) isSurveyed(pattern string) bool {
	if quoted, _ := routetable.QuotePattern(pattern); quoted == pattern {
		return c.survey.Has(pattern)
	}
	matches, err := routepattern.CompileMatch(pattern)
	return err == nil && c.survey.HasAny(matches)
}
