package canary

import (
	"math"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/routetable"
)

// Op is one edit of the table, as the management endpoint takes it.
type Op struct {
	Operation string
	Arguments map[string]any
}

// fullShare is the share in the table during a step of 100. The old route keeps the least weight, so that
// the table still shows an unfinished canary, which a later run can judge or take back.
const fullShare = 99.9999

// shownShare returns a share as the operator has written it.
func shownShare(share float64) float64 {
	if share == fullShare {
		return 100
	}
	return share
}

// commandFor returns the history's entry for the edit to a share. The comment keeps it fit for a shell.
func (r *Run) commandFor(share float64) string {
	command := shellword.Join("canary", r.Name, routetable.MaskUserinfo(r.Address)) + " # " + percent(share)
	switch share {
	case 0:
		return command + ", " + routetable.CanaryTakenBack
	case 100:
		return command + ", " + routetable.CanaryPromoted
	}
	return command
}

// OpsFor returns the edits that give the new address a share in percent. The share 0 takes the canary back.
//
// A split that leaves one route resets its pick, so both ends restore the columns from before the first step.
func (r *Run) OpsFor(share float64) []Op {
	oldBefore, newBefore := r.plan.OldBefore, r.plan.NewBefore
	switch {
	case share == 100:
		return slices.Concat(r.split(share), r.set(r.Address, oldBefore), r.keepNote())
	case share > 0:
		return r.split(share)
	case newBefore == nil:
		return slices.Concat(r.split(share), r.set(r.old, oldBefore))
	}
	// The new address had an optional or a fallback route, which a split would delete.
	return slices.Concat(r.reset(r.Address), r.reset(r.old), r.set(r.Address, newBefore), r.set(r.old, oldBefore))
}

func (r *Run) split(share float64) []Op {
	all := 100.0
	if share == fullShare {
		all = 1_000_000
	} else if share != math.Trunc(share) { // Weights are whole numbers.
		all = 100_000
	}
	weight := math.Round(share * all / 100)
	return []Op{{"SPLIT", map[string]any{
		"pattern": r.Name, "addresses": []any{r.old, r.Address}, "weights": []any{int64(all - weight), int64(weight)},
	}}}
}

func (r *Run) set(address string, columns map[string]string) []Op {
	if len(columns) == 0 {
		return nil
	}
	arguments := map[string]any{"pattern": r.Name, "address": address}
	for name, value := range columns {
		arguments[name] = value
	}
	return []Op{{"SET", arguments}}
}

func (r *Run) keepNote() []Op {
	if r.plan.Note == "" {
		return nil
	}
	return r.set(r.Address, map[string]string{"note": r.plan.Note})
}

func (r *Run) reset(address string) []Op {
	arguments := map[string]any{"pattern": r.Name, "address": address}
	for _, name := range admin.CanaryColumns() {
		arguments[name] = nil
	}
	return []Op{{"SET", arguments}}
}
