package ctl

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// moveRouter is a router as a move sees it, with a copy of its table.
type moveRouter struct {
	remote
	connect func(context.Context) (caller, error)
	command string // what the history shows of the edits

	// steering is sent with each poll, so that the router knows that the command is running. It may
	// be nil.
	steering *survey.Steering

	// These come from the router's answer to CALLER.
	role     string
	isScoped bool
	member   string

	isStateless bool // the router has no state directory

	table    *routetable.Snapshot
	revision uint64 // the router's revision when its table was equal to table
}

// open connects, unless there is a connection.
func (t *moveRouter) open(ctx context.Context) (err error) {
	if t.caller != nil {
		return nil
	}
	t.caller, err = t.connect(ctx)
	if err != nil {
		return err
	}
	a, err := t.ask(ctx, "CALLER", nil)
	who, _ := a.body.(map[string]any)
	if err != nil {
		t.close()
		return err
	}
	t.role = stringOf(who, "role")
	t.isScoped = who["scoped"] == true
	t.member = stringOf(who, "member")
	t.isStateless = who["stateless"] == true
	return nil
}

// close closes the connection, if there is one. It drops the table, since the next connection may
// reach a different table with the same revision.
func (t *moveRouter) close() {
	if t.caller != nil {
		t.remote.close()
	}
	t.caller = nil
	t.table = nil
}

// readFacts reads what the router itself knows.
func (t *moveRouter) readFacts(ctx context.Context, facts *move.Facts) error {
	look, err := t.look(ctx, nil)
	if err != nil {
		return err
	}
	facts.Table = look.Table
	facts.Survey = look.Survey
	facts.Member = t.member
	facts.IsScoped = t.isScoped
	facts.IsStateless = t.isStateless
	facts.Sources, err = t.sources(ctx)
	return err
}

func (t *moveRouter) sources(ctx context.Context) (all []move.Source, err error) {
	entities, err := queryEntities(ctx, t.caller, "source")
	for _, e := range entities {
		all = append(all, move.Source{
			Name: e.text("name"), URL: e.text("url"), To: e.text("to"), Member: e.text("member"), Capabilities: e.text("capabilities"),
			IsCarrier: e["carry"] == true, IsStored: e.text("origin") == routetable.OriginOperator,
			RunsAt:    e.text("runsAt"),
			IsRunning: problem.SourceState(e.text("state")) == problem.SourceRunning,
			State:     e.text("state"), Trouble: cell(cmp.Or(e.text("waitingFor"), e.text("lastError"))),
			Received: uint64(e.number("received")), Unsettled: uint64(e.number("inFlight") + e.number("held")),
		})
	}
	return all, err
}

// answer asks the brokers, and adds what they say to the facts.
func (t *moveRouter) answer(ctx context.Context, q move.Questions, facts *move.Facts) error {
	for _, n := range q.Features {
		features, err := askBrokers[survey.Features](ctx, &t.remote, "FEATURES", []survey.Node{n}, 1)
		if hasStatus(err, admin.StatusForbidden) && t.role == access.RoleViewer.String() {
			warning := "a viewer's plan does not know what " + n.Hop + " lacks, nor whether its hop has a user"
			features = []survey.Features{{HasUser: true, Warning: warning}}
		} else if err != nil {
			return err
		}
		facts.Features[n.Hop] = features[0]
	}
	for _, nodes := range q.Listings {
		listings, err := askBrokers[survey.Listing](ctx, &t.remote, "QUEUES", nodes, 1)
		if err != nil {
			return err
		}
		facts.Listings[nodes[0].Hop] = listings[0]
	}
	for _, hop := range q.Targets {
		listings, err := askBrokers[survey.Listing](ctx, &t.remote, "QUEUES", append(q.TargetQueues[hop], survey.Node{Hop: hop}), 1)
		if err != nil {
			return err
		}
		facts.Targets[hop] = listings[0]
	}
	backlogs, err := t.backlogs(ctx, q.Backlogs)
	maps.Copy(facts.Backlogs, backlogs)
	if err == nil && q.Files {
		facts.Files, err = t.filesOfLinkRoutes(ctx)
	}
	return err
}

// checkCarriers tests the carriers' links with each hop's own login, and adds the answers to the
// facts. It then lists the new brokers' queues again, since a broker may have created a queue
// automatically for a test link.
func (t *moveRouter) checkCarriers(ctx context.Context, trials []survey.Trial, facts *move.Facts) (err error) {
	facts.Refusals, err = t.try(ctx, trials)
	if err != nil || len(trials) == 0 {
		return err
	}
	createsNone := func(hop string) bool { return facts.Features[hop].Product == survey.RabbitMQ }
	hops := slices.DeleteFunc(slices.Sorted(maps.Keys(facts.Targets)), createsNone)
	return t.answer(ctx, move.Questions{Targets: hops}, facts)
}

// trialBatch is how many links one request tests. Even a busy broker attaches that many before the
// router's timeout.
const trialBatch = 100

// try attaches test links with each hop's own login, and returns the refusals.
func (t *moveRouter) try(ctx context.Context, trials []survey.Trial) (map[survey.Trial]survey.Refusal, error) {
	byHop := map[string][]survey.Trial{}
	for _, x := range trials {
		byHop[x.Hop] = append(byHop[x.Hop], x)
	}
	all := map[survey.Trial]survey.Refusal{}
	for _, trials := range byHop {
		for batch := range slices.Chunk(trials, trialBatch) {
			refusals, err := askBrokers[survey.Refusal](ctx, &t.remote, "TRY", batch, len(batch))
			if err != nil {
				return nil, err
			}
			for i, refusal := range refusals {
				if refusal.Reason != "" {
					all[batch[i]] = refusal
				}
			}
		}
	}
	return all, nil
}

// look reads the table, the survey, and the old backlogs of some addresses.
func (t *moveRouter) look(ctx context.Context, counted []survey.Node) (look move.Look, err error) {
	if err := t.refresh(ctx); err != nil {
		return look, err
	}
	look.Table = t.table
	look.Revision = t.revision
	asked := map[string]any{}
	if t.steering != nil {
		note, _ := json.Marshal(t.steering) // It cannot fail.
		asked["steering"] = string(note)
	}
	look.Survey, err = t.survey(ctx, asked)
	if err != nil {
		return look, err
	}
	look.Backlogs, err = t.backlogs(ctx, counted)
	look.At = time.Now()
	return look, err
}

// refresh copies the table if it has changed. The copy may be newer than its revision says. That is
// harmless: the router then refuses the next edit.
func (t *moveRouter) refresh(ctx context.Context) error {
	now, err := callForEntity(ctx, t.caller, call{operation: "READ", kind: "table", name: "main"})
	if err != nil {
		return err
	}
	revision := uint64(wholeOr(now["revision"], 0))
	if t.table != nil && revision == t.revision {
		return nil
	}
	f, err := t.readStore(ctx, map[string]any{"withFiles": true})
	if err != nil {
		return err
	}
	table := routetable.New()
	if _, err := table.LoadFile(f, routetable.LoadReplace); err != nil {
		return failure("move: read the router's table: %v", err)
	}
	t.table = table.Snapshot()
	t.revision = revision
	return nil
}

// edit makes one change. isMade is false if somebody else has changed the table since the last
// poll.
func (t *moveRouter) edit(ctx context.Context, change *move.Change) (isMade bool, err error) {
	ops := change.Ops
	if len(ops) == 0 {
		return true, t.editSources(ctx, change)
	}
	after, err := t.table.After(ops...)
	if err != nil {
		return false, failure("move: %v", err)
	}
	edits := make([]edit, len(ops))
	for i, op := range ops {
		edits[i] = editOf(op)
	}
	// After an interrupt, the operator still has to be told where the move stands.
	x, err := t.apply(context.WithoutCancel(ctx), edits, applyOptions{ifRevision: new(t.revision), command: t.command})
	if hasStatus(err, admin.StatusConflict) {
		known := t.revision
		if t.refresh(ctx) == nil && t.revision != known {
			return false, nil
		}
	}
	if err != nil {
		return false, err
	}
	t.table = after
	t.revision = x.Revision
	return true, nil
}

// editSources adds and deletes the sources of a change. It is safe to repeat, since adding a source
// again changes nothing.
func (t *moveRouter) editSources(ctx context.Context, change *move.Change) error {
	ask := func(operation string, body map[string]any) error {
		body["command"] = t.command
		_, err := t.do(ctx, call{operation: operation, kind: "source", name: "main", body: body})
		return err
	}
	for _, s := range change.Add {
		capabilities := []any{}
		for name := range strings.FieldsFuncSeq(s.Capabilities, func(r rune) bool { return r == ',' }) {
			capabilities = append(capabilities, name)
		}
		err := ask("ADD-SOURCE", map[string]any{
			"name":         s.Name,
			"url":          s.URL,
			"to":           s.To,
			"capabilities": capabilities,
			"member":       s.Member,
			"carry":        true,
		})
		if err != nil {
			return err
		}
	}
	for _, name := range change.Delete {
		err := ask("DELETE-SOURCE", map[string]any{"name": name})
		if err != nil && !hasStatus(err, admin.StatusNotFound) {
			return err
		}
	}
	return nil
}

func editOf(op routetable.Op) edit {
	operations := map[routetable.Verb]string{
		routetable.VerbAdd: "ADD", routetable.VerbInsert: "INSERT", routetable.VerbSet: "SET", routetable.VerbDelete: "DELETE-ROUTE",
	}
	e := edit{operation: operations[op.Verb], arguments: rowArguments([]string{op.Route.Pattern, op.Route.Address}, nil)}
	for _, column := range routetable.FormatColumns(&op.Route) {
		e.arguments[admin.AttributeName(column.Key)] = text(column.Value)
	}
	if op.Verb == routetable.VerbInsert { // A move inserts only before a route.
		e.arguments["before"] = text(op.Anchor)
		e.arguments["anchorAddress"] = text(op.AnchorAddress)
	}
	return e
}

// filesOfLinkRoutes returns the table file of each pattern that has a link route there.
func (t *moveRouter) filesOfLinkRoutes(ctx context.Context) (map[string]string, error) {
	rows, err := t.rows(ctx, filter{Origin: "file"})
	files := map[string]string{}
	for _, r := range rows {
		if r.Mode != routetable.ModeMessage {
			files[r.Pattern] = strings.TrimPrefix(r.Origin, "file:")
		}
	}
	return files, err
}

// backlogBatch is how many backlogs one request asks for. Even a busy broker counts that many
// before the router's timeout.
const backlogBatch = 1000

// backlogs returns the backlog of each address at its old broker, by name.
func (t *moveRouter) backlogs(ctx context.Context, nodes []survey.Node) (map[string]survey.HopBacklog, error) {
	all := map[string]survey.HopBacklog{}
	for batch := range slices.Chunk(nodes, backlogBatch) {
		backlogs, err := askBrokers[survey.HopBacklog](ctx, &t.remote, "BACKLOG", batch, len(batch))
		if err != nil {
			return nil, err
		}
		for i, n := range batch {
			all[n.Name] = backlogs[i]
		}
	}
	return all, nil
}

// askBrokers calls an operation that takes a list of nodes, and expects want answers.
func askBrokers[T any](ctx context.Context, t *remote, operation string, nodes any, want int) (answers []T, err error) {
	asked, _ := json.Marshal(nodes) // It cannot fail.
	a, err := t.ask(ctx, operation, map[string]any{"nodes": string(asked)})
	if err != nil {
		return nil, err
	}
	return readAnswers[T](a, operation, want)
}

func readAnswers[T any](a reply, operation string, want int) (answers []T, err error) {
	if err := json.Unmarshal([]byte(stringOf(a.body, "answers")), &answers); err != nil || len(answers) != want {
		return nil, unreachable("malformed response to %s", operation)
	}
	return answers, nil
}
