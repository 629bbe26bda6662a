package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/routetable"
)

// Do authorises a command and applies it as one change: all of it, or nothing. The history records
// the caller and the command. An error is an *Error or comes from the table.
func (c *Core) Do(caller Caller, cmd Command) (change routetable.Change, err error) {
	c.commit(caller, []Command{cmd}, func(_ int, ch routetable.Change, e error) {
		change = ch
		err = e
	})
	return change, err
}

// DoAll applies commands in order, each as a change of its own, and calls done with each result in
// the same order. A command that fails does not stop the others. DoAll is cheaper than calling Do
// for each, because the commands share copied pages and one sync of the disk.
func (c *Core) DoAll(caller Caller, commands []Command, done func(i int, err error)) {
	c.commit(caller, commands, func(i int, _ routetable.Change, err error) { done(i, err) })
}

// maxBatch is how many commands go to the table together. It is large enough for the commands to
// share the table's copy-on-write pages, and small enough not to delay other writers.
const maxBatch = 1024

// commit is the only function by which a router changes its table; internal/dev/archtest checks that.
// It authorises the commands, applies them in order, and calls done for each when its change is
// visible and, with a state directory, on disk.
func (c *Core) commit(caller Caller, commands []Command, done func(i int, ch routetable.Change, err error)) {
	defer c.limitGarbage(commands...)()
	done = c.audited(caller, commands, done)
	b := c.batches.Get().(*batch)
	for first, end := 0, 0; first < len(commands); first = end {
		n, shared := c.nextRun(commands[first:])
		end = first + n
		if shared {
			offset := first
			c.commitShared(caller, commands[first:end], func(i int, ch routetable.Change, err error) { done(offset+i, ch, err) })
			continue
		}
		b.prepare(c, caller, commands[first:end])
		c.table.PlanAll(b.requests)
		c.reportDiskError(b.edits)
		for i := range b.edits {
			e := &b.edits[i]
			if e.empty && e.Err == nil {
				e.Change.Note = nothingToDo
			}
			done(first+i, e.Change, e.Err)
		}
		clear(b.edits)
	}
	c.batches.Put(b)
}

// OnDiskError sets a function that is called when the state directory has refused an edit.
func OnDiskError(c *Core, report func(cause error)) { c.diskError.Store(&report) }

func (c *Core) reportDiskError(edits []edit) {
	report := c.diskError.Load()
	for i := range edits {
		if e, ok := errors.AsType[*routetable.StateError](edits[i].Err); ok && report != nil {
			(*report)(e.Err)
			return
		}
	}
}

// nothingToDo is the note of a command that needs no op.
const nothingToDo = "nothing to do"

// batch is the reusable memory of one commit.
type batch struct {
	edits    []edit                // one edit for each command
	requests []*routetable.Request // the requests of the edits that were not refused
}

// edit is a command on its way into the table. The embedded request receives the result.
type edit struct {
	routetable.Request
	op    [1]routetable.Op // backs Request.Ops for a singleOp
	empty bool             // the plan had no ops
}

// singleOp is a command whose one op does not depend on the table. Receivers attach and detach with
// such commands, many at a time, so these commands skip the allocations of a plan.
type singleOp interface {
	op() (routetable.Op, error)
}

// prepare makes a request of each command that the caller may send.
func (b *batch) prepare(c *Core, caller Caller, commands []Command) {
	now := c.options.Now()
	b.edits = slices.Grow(b.edits[:0], len(commands))[:len(commands)]
	b.requests = b.requests[:0]
	for i, cmd := range commands {
		e := &b.edits[i]
		if e.Err = e.prepare(c, caller, cmd, now); e.Err == nil {
			b.requests = append(b.requests, &e.Request)
		}
	}
}

func (e *edit) prepare(c *Core, caller Caller, cmd Command, now time.Time) (err error) {
	if err := caller.may(cmd.role(), cmd.operation()); err != nil {
		return err
	}
	if err := c.refuseEdit(cmd); err != nil {
		return err
	}
	e.Author = c.authorOf(caller, cmd, now)
	if cmd, ok := cmd.(singleOp); ok && caller.Scope == nil {
		e.op[0], err = cmd.op()
		e.Ops = e.op[:]
		return err
	}
	if cmd, ok := cmd.(LoadFiles); ok {
		e.Author.Marks = cmd.Marks
	}
	// The table calls Plan under its writer lock, so no other change comes between plan and ops.
	e.Plan = func(s *routetable.Snapshot) ([]routetable.Op, error) {
		ops, err := c.plan(caller, cmd, s)
		e.empty = len(ops) == 0
		return ops, err
	}
	return nil
}

// refuseEdit returns Options.EditRefusal if a command is an operator's edit.
func (c *Core) refuseEdit(cmd Command) error {
	renew, _ := cmd.(Renew) // The component broker has checked the role of who edits its objects.
	if cmd.role() < access.RoleOperator && len(renew.Objects) == 0 {
		return nil
	}
	return c.options.EditRefusal
}

func (c *Core) authorOf(caller Caller, cmd Command, now time.Time) routetable.Author {
	text := historyText(cmd)
	if caller.Scope != nil { // The ops that reach the table may differ from the requested ones.
		text = c.describe(cmd)
	}
	if apply, ok := cmd.(Apply); ok && apply.Words != "" {
		text = apply.Words
	}
	return routetable.Author{User: caller.User, From: cmp.Or(caller.Remote, caller.Via), Command: text, At: now}
}

// historyText returns the history entry of a command that its ops do not describe. For other
// commands it returns "", and the table derives the entry from the ops.
func historyText(cmd Command) string {
	switch cmd := cmd.(type) {
	case Apply:
		if len(cmd.Commands) == 1 {
			return historyText(cmd.Commands[0])
		}
	case Split:
		return cmd.words()
	case undo:
		return "undo " + shellword.QuoteDouble(cmd.pattern)
	case Renew:
		return cmd.Words
	case SetObject:
		return cmd.Words
	case LoadFiles:
		return cmd.Text
	case Rollback:
		if cmd.IfRevision != nil {
			return fmt.Sprintf("rollback %d --if-revision %d", cmd.To, *cmd.IfRevision) + forceText(cmd.Force)
		}
		return fmt.Sprintf("rollback %d", cmd.To) + forceText(cmd.Force)
	case Load:
		if cmd.Source == "" {
			return ""
		}
		if cmd.Mode == routetable.LoadMerge {
			return "load " + shellword.QuoteDouble(cmd.Source) + " --merge" + forceText(cmd.Force)
		}
		return "load " + shellword.QuoteDouble(cmd.Source) + forceText(cmd.Force)
	}
	return ""
}

func forceText(isForced bool) string {
	if isForced {
		return " --force"
	}
	return ""
}
