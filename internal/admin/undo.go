package admin

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/routetable"
)

// undo gives a pattern the configured routes that it had before its last change. It is a new edit,
// made of ordinary ops, and leaves all other patterns alone. The steps of a canary count as one change.
type undo struct {
	pattern    string
	revision   uint64               // the change to take back
	past       *routetable.Snapshot // the table before that change
	seen       []*routetable.Route  // the pattern's routes when that change was its last
	touched    []*routetable.Route  // the routes that the change has edited, moved or removed
	ifRevision *uint64

	isCanary bool // that change is a canary, and revision is its last step
}

func (undo) operation() string { return "UNDO" }
func (undo) role() access.Role { return access.RoleOperator }

// handleUndo takes back the last change of the argument pattern. If the argument revision is given,
// that must be the change. The answer is that of an edit, with the change's revision as undone.
func (c *Core) handleUndo(caller Caller, a args) (answer, error) {
	pattern, patternErr := a.required("pattern")
	meant, hasMeant, meantErr := a.Count("revision")
	ifRevision, conditionErr := a.IfRevision()
	dryRun, dryRunErr := a.Flag("dryRun")
	if err := cmp.Or(patternErr, meantErr, conditionErr, dryRunErr); err != nil {
		return answer{}, err
	}
	if !caller.Scope.Covers(pattern) {
		return answer{}, refuse(StatusForbidden, "the pattern %.200q can match names outside this user's edit list", pattern)
	}
	cmd, err := c.findUndo(pattern)
	if err != nil {
		return answer{}, err
	}
	if hasMeant && meant != cmd.revision {
		return answer{}, refuse(StatusConflict, "the last change of %.200q is revision %d, not %d: look at its history again", pattern, cmd.revision, meant)
	}
	cmd.ifRevision = ifRevision
	done, err := c.change(caller, cmd, dryRun, fileWarnings{})
	if refusal, undoesMove := errors.AsType[*guard.Refusal](err); undoesMove {
		return answer{}, refuseUndoneMove(refusal, nil) // Without its cause, since no force overrides it.
	} else if err != nil {
		return answer{}, err
	}
	body := done.body.(map[string]any)
	body["undone"] = cmd.revision
	addWarnings(body, cmd.warnOfCanary())
	return done, nil
}

// warnOfCanary returns a warning if the undo of a canary does not lead from the new version to the old
// one, or else "".
func (c undo) warnOfCanary() string {
	isSame := func(a, b *routetable.Route) bool { return sameRouteAs(a)(b) && isUnchanged(a, b) }
	switch {
	case !c.isCanary:
	case len(requiredRoutesOf(c.past, c.pattern)) > 1:
		return "the canary went on from a split, which this restores, and nothing watches it: " +
			"to end it, use routectl split PATTERN ADDRESS=100"
	case slices.EqualFunc(c.seen, configuredRoutesOf(c.past, c.pattern, math.MaxInt), isSame):
		return "the last change is a canary that was taken back already"
	}
	return ""
}

// findUndo returns the command that takes back the last change of a pattern.
func (c *Core) findUndo(pattern string) (undo, error) {
	if err := c.Sync(); err != nil {
		return undo{}, err
	}
	cmd := undo{pattern: pattern, seen: configuredRoutesOf(c.shared.Snapshot(), pattern, math.MaxInt)}
	for last, diff := range c.changesOf(pattern) {
		if cmd.isCanary && !isStepOfCanary(last) {
			break
		}
		// The guard knows a move by its notes, and a move back to the home leaves none.
		if isStepOfMove(last) {
			return undo{}, refuse(StatusConflict, "revision %d is a step of routectl %s, and only a move undoes a move, "+
				"since the messages must follow: to go back, use routectl %[2]s again", last.Revision, last.Purpose().Kind)
		}
		past, err := c.shared.Rehearse(Rollback{To: last.Revision - 1}.plan)
		if err != nil {
			return undo{}, err
		}
		cmd.revision = max(cmd.revision, last.Revision)
		cmd.past = past.After
		cmd.isCanary = isStepOfCanary(last)
		for i := range diff.Len() {
			if d := diff.At(i); d.Before != nil {
				cmd.touched = append(cmd.touched, d.Before)
			}
		}
		if !cmd.isCanary || len(requiredRoutesOf(cmd.past, pattern)) < 2 { // Before a canary's first step, one route has all messages.
			break
		}
	}
	if cmd.past != nil {
		return cmd, nil
	}
	return undo{}, refuse(StatusNotFound, "nothing to undo: no recent change is about the pattern %.200q: routectl history lists all changes", pattern)
}

func isUnchanged(a, b *routetable.Route) bool { return a.Name == b.Name && sameColumns(a, b) }

// plan first puts the routes in their places, and then gives them their columns by a merge. Unlike a
// set, a merge does not hold a route to the balance of its group, which may change too.
func (c undo) plan(s *routetable.Snapshot) ([]routetable.Op, error) {
	if c.ifRevision != nil {
		if err := AtRevision(s, *c.ifRevision); err != nil {
			return nil, err
		}
	}
	current := configuredRoutesOf(s, c.pattern, math.MaxInt)
	wanted := configuredRoutesOf(c.past, c.pattern, math.MaxInt)
	if max(len(current), len(wanted)) > maxPatternRows {
		return nil, refuse(StatusTooLarge, "the pattern has more than %d routes: use a rollback or a load", maxPatternRows)
	}
	if !slices.EqualFunc(current, c.seen, isUnchanged) {
		return nil, refuse(StatusConflict, "somebody has changed %.200q meanwhile: look at its history again", c.pattern)
	}
	staying := c.findStaying(s, current, wanted)
	ops := c.arrange(s, current, wanted, staying)
	merge := routetable.Op{Verb: routetable.VerbLoad, Mode: routetable.LoadMerge}
	for i, r := range wanted {
		if staying[i] == nil || !isUnchanged(staying[i], r) {
			merge.Routes = append(merge.Routes, *r)
		}
	}
	return append(ops, merge), nil
}
