package admin

import "github.com/fingerpost/fingerpost/routetable"

// AnswerAll answers one caller's requests as Answer does, and calls answered with each reply in
// order. Consecutive edits are committed together and share one sync of the disk. A request that
// follows an edit sees its result.
func (c *Core) AnswerAll(caller Caller, messages [][]byte, answered func(Reply)) {
	var requests []request
	var commands []Command
	flush := func() {
		before := c.table.Snapshot()
		links := c.newLinkReview(before)
		c.commit(caller, commands, func(i int, ch routetable.Change, err error) {
			q := requests[i]
			a := answer{}
			if err == nil {
				a = changeAnswer(caller, ch)
				c.warnOfHops(a, ch)
				links.warn(a, ch)
				// This snapshot may include later edits of the batch, whose warnings are then
				// reported early.
				after := c.table.Snapshot()
				addWarnings(a.body.(map[string]any), c.editWarnings(commands[i], ch, before, after)...)
				c.addNewWarnings(a, before, after)
				before = after
			}
			a, err = caller.shown(a, err)
			answered(replyWith(q, c.withRevision(tableOperations[q.operation], a), err))
		})
		requests = requests[:0]
		commands = commands[:0]
	}
	for _, m := range messages {
		q, err := decodeRequest(m)
		if err == nil {
			if cmd := q.edit(caller); cmd != nil && CheckWhens(cmd, c.table.Snapshot()) == nil {
				requests = append(requests, q)
				commands = append(commands, cmd)
				continue
			}
		}
		flush()
		answered(c.replyTo(caller, q, err))
	}
	flush()
}

// edit returns the command of a request that edits the table. It returns nil for any other request,
// for a dry run, and for an edit that is refused before it reaches the table.
func (q request) edit(caller Caller) Command {
	if !tableOperations[q.operation].edits {
		return nil
	}
	if _, err := q.tableOperation(caller); err != nil {
		return nil
	}
	arguments, err := q.arguments()
	if err != nil {
		return nil
	}
	cmd, dryRun, err := parseEdit(q.operation, arguments)
	if err != nil || dryRun || caller.may(cmd.role(), cmd.operation()) != nil {
		return nil
	}
	return cmd
}
