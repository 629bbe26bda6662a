package ctl

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// moveRouter is a router as a move sees it, with a copy of its table.
type moveRouter struct {
	remote
	table    *routetable.Snapshot
	revision uint64 // of the router's table when that was equal to table
}

// look reads the table, the survey, and the old backlogs of some addresses.
func (t *moveRouter) look(ctx context.Context, counted []*move.Address) (look move.Look, err error) {
	if err := t.refresh(ctx); err != nil {
		return look, err
	}
	look.Table, look.Revision = t.table, t.revision
	look.Survey, err = t.survey(ctx, map[string]any{})
	if err != nil {
		return look, err
	}
	look.Backlogs, err = t.backlogs(ctx, counted)
	look.At = time.Now()
	return look, err
}

// refresh copies the table if it has changed. The copy may be newer than its revision says, which
// only has the next edit refused.
func (t *moveRouter) refresh(ctx context.Context) error {
	now, err := callForEntity(ctx, t.caller, call{operation: "READ", kind: "table", name: "main"})
	if err != nil {
		return err
	}
	revision := uint64(wholeOr(now["revision"], 0))
	if t.table != nil && revision == t.revision {
		return nil
	}
	f, err := t.store(ctx, false)
	if err != nil {
		return err
	}
	table := routetable.New()
	if _, err := table.LoadFile(f, routetable.LoadReplace); err != nil {
		return no("move: read the router's table: %v", err)
	}
	t.table, t.revision = table.Snapshot(), revision
	return nil
}

// edit makes one change. isMade is false if somebody else has changed the table since the last look.
func (t *moveRouter) edit(ctx context.Context, ops []routetable.Op) (isMade bool, err error) {
	if len(ops) == 0 {
		return true, nil
	}
	after, err := t.table.After(ops...)
	if err != nil {
		return false, no("move: %v", err)
	}
	edits := make([]edit, len(ops))
	for i, op := range ops {
		edits[i] = editOf(op)
	}
	// After an interrupt, the operator still has to be told where the move stands.
	x, err := t.apply(context.WithoutCancel(ctx), edits, applyOptions{ifRevision: new(t.revision)})
	if status, ok := errors.AsType[*statusError](err); ok && status.status == admin.StatusConflict {
		known := t.revision
		if t.refresh(ctx) == nil && t.revision != known {
			return false, nil
		}
	}
	if err != nil {
		return false, err
	}
	t.table, t.revision = after, x.Revision
	return true, nil
}

func editOf(op routetable.Op) edit {
	operations := map[routetable.Verb]string{routetable.VerbAdd: "ADD", routetable.VerbSet: "SET", routetable.VerbDelete: "DELETE-ROUTE"}
	e := edit{operation: operations[op.Verb], arguments: rowArguments([]string{op.Route.Pattern, op.Route.Address}, nil)}
	for _, column := range routetable.FormatColumns(&op.Route) {
		e.arguments[admin.AttributeName(column.Key)] = text(column.Value)
	}
	return e
}

// filesOfLinkRoutes returns the table file of each pattern that has a link route there.
func (t *moveRouter) filesOfLinkRoutes(ctx context.Context) (map[string]string, error) {
	rows, err := t.rows(ctx, filter{RouteFilter: admin.RouteFilter{Origin: "file"}})
	files := map[string]string{}
	for _, r := range rows {
		if r.Mode != routetable.ModeMessage {
			files[r.Pattern] = strings.TrimPrefix(r.Origin, "file:")
		}
	}
	return files, err
}

// backlogBatch is how many counts a busy broker gives within the time that the router waits for it.
const backlogBatch = 1000

// backlogs returns the backlog of each address at its old broker, by name.
func (t *moveRouter) backlogs(ctx context.Context, addresses []*move.Address) (map[string]survey.HopBacklog, error) {
	all := map[string]survey.HopBacklog{}
	for batch := range slices.Chunk(addresses, backlogBatch) {
		nodes := make([]survey.Node, len(batch))
		for i, a := range batch {
			nodes[i] = a.Old()
		}
		backlogs, err := askBrokers[survey.HopBacklog](ctx, &t.remote, "BACKLOG", nodes)
		if err != nil {
			return nil, err
		}
		for i, a := range batch {
			all[a.Name] = backlogs[i]
		}
	}
	return all, nil
}

// features returns what is known of the broker of each node, by hop.
func (t *moveRouter) features(ctx context.Context, nodes []survey.Node) (map[string]survey.Features, error) {
	all := map[string]survey.Features{}
	for _, n := range nodes {
		features, err := askBrokers[survey.Features](ctx, &t.remote, "FEATURES", []survey.Node{n})
		if err != nil {
			return nil, err
		}
		all[n.Hop] = features[0]
	}
	return all, nil
}

// askBrokers calls an operation that gives one answer for each node.
func askBrokers[T any](ctx context.Context, t *remote, operation string, nodes []survey.Node) (answers []T, err error) {
	asked, _ := json.Marshal(nodes) // They have only texts.
	a, err := t.ask(ctx, operation, map[string]any{"nodes": string(asked)})
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(stringOf(a.body, "answers")), &answers); err != nil || len(answers) != len(nodes) {
		return nil, unreachable("malformed response to %s", operation)
	}
	return answers, nil
}
