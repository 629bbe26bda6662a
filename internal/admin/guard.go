package admin

import (
	"errors"
	"slices"

	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/routetable"
)

// isGuarded reports whether a command replaces routes without naming them. Such a command is
// refused if it would undo a move of addresses between brokers. Withdrawing a table file is not
// guarded, just as Clear is not.
func isGuarded(cmd Command) bool {
	switch cmd := cmd.(type) {
	case Apply:
		return slices.ContainsFunc(cmd.Commands, isGuarded)
	case Load:
		return !cmd.Force
	case Rollback:
		return !cmd.Force
	case undo:
		return true
	case LoadFiles:
		return slices.ContainsFunc(cmd.Ops, func(op routetable.Op) bool { return op.Verb == routetable.VerbLoad })
	}
	return false
}

// checkMoves refuses the ops of a guarded command for the table s if they undo a move.
func (c *Core) checkMoves(cmd Command, s *routetable.Snapshot, ops []routetable.Op) error {
	before := s
	if c.isShared(cmd) { // Links are also routed by this router's table files.
		before = c.table.Snapshot()
	}
	g := guard.Of(before)
	if g == nil {
		return nil
	}
	after, err := c.rehearse(cmd, s, ops)
	if err != nil {
		return err
	}
	if err := g.Check(after, c.homeNames()); err != nil {
		if refusal, ok := errors.AsType[*guard.Refusal](err); ok {
			return refuseUndoneMove(refusal, err)
		}
		return err
	}
	return nil
}

// rehearse returns this router's table as it would be after the ops of a command for the table s.
func (c *Core) rehearse(cmd Command, s *routetable.Snapshot, ops []routetable.Op) (after *routetable.Snapshot, err error) {
	// The table plans a rollback again if the snapshot s is not yet published.
	if _, needsHistory := cmd.(Rollback); needsHistory {
		var r routetable.Rehearsal
		r, err = c.tableOf(cmd).Rehearse(func(*routetable.Snapshot) ([]routetable.Op, error) { return ops, nil })
		after = r.After
	} else {
		after, err = s.After(ops...)
	}
	if err != nil || !c.isShared(cmd) {
		return after, err
	}
	return c.table.Snapshot().After(after.Mirror())
}

// guardProposal lets the guard of a shared command see the moves that other members have made. The
// command is planned at its position in the log only if the table has moves, since that delays
// other edits.
func (c *Core) guardProposal(p *Proposal) {
	p.Err = c.Sync()
	p.ReadsTable = p.ReadsTable || guard.Of(c.table.Snapshot()) != nil
}

func refuseUndoneMove(x *guard.Refusal, cause error) error {
	return &Error{Status: StatusConflict, Text: x.Error(), Err: cause, fields: map[string]any{
		"undoesMove": true, "reason": validText(x.Reason), "advice": validText(x.Advice), "commands": listOf(x.Commands),
	}}
}
