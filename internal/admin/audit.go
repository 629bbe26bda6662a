package admin

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// The audit log has one line for each edit, refused edit, failed login and closed connection. A
// request passes up to three layers that can end it: the HTTP API, Core.handle and Core.commit. The
// innermost layer that it reaches writes the line, and sets Caller.audited so that the others do
// not.

// The events of the audit log.
const (
	auditEdit     = "edit"
	auditRefused  = "edit refused"
	auditInDoubt  = "edit in doubt"
	auditLogin    = "login failed"
	auditNoRole   = "management refused"
	auditClosed   = "connection closed"
	maxAuditBytes = 1 << 10 // the limit for each text in a line
)

// SetAuditLog says where the audit log goes. Without a logger there is none.
func SetAuditLog(c *Core, log *slog.Logger) { c.audit.Store(log) }

type auditKey struct{}

// IsAudit reports whether a log record with this context belongs to the audit log. A handler must
// then neither drop it nor fold it with others.
func IsAudit(ctx context.Context) bool { return ctx != nil && ctx.Value(auditKey{}) != nil }

// AuditFailedLogin writes the line of a failed login. user is the name that the client gave, if it is
// known. The reason must hold no secret.
func AuditFailedLogin(c *Core, user, from, reason string) {
	c.writeAudit(slog.LevelWarn, auditLogin, Caller{User: user, Remote: from}, "login", c.table.Revision(), auditText("reason", reason))
}

// AuditNoRole writes the line of a client that is refused at the management endpoint before it could send a request.
func AuditNoRole(c *Core, caller Caller) {
	c.writeAudit(slog.LevelWarn, auditNoRole, caller, "attach $management", c.table.Revision(), auditText("reason", "the client has no role"))
}

// Attempt begins an edit request, described by what. The caller passes the request's result to
// finish, which logs a refusal unless a lower layer has already logged it.
func Attempt(c *Core, caller *Caller, what string) (finish func(error)) {
	if caller.audited == nil {
		caller.audited = new(bool)
	}
	who := *caller
	return func(err error) {
		if err != nil && !*who.audited {
			c.auditRefusal(who, what, err)
		}
	}
}

// handle runs one request, and makes sure that the audit log gets its line.
func (c *Core) handle(caller Caller, q request) (a answer, err error) {
	caller.replyTo = q.replyTo
	edits, completes := c.classify(q)
	if !edits {
		return caller.shown(c.dispatch(caller, q))
	}
	what := q.describe()
	finish := Attempt(c, &caller, what)
	a, err = c.dispatch(caller, q)
	finish(err)
	if completes && !*caller.audited {
		event := auditEdit
		if a.closed != "" {
			event = auditClosed
			what = a.closed
		}
		c.writeAudit(slog.LevelInfo, event, caller, what, c.table.Revision())
	}
	return caller.shown(a, err)
}

// Reader is an Operator that can say which of its requests change nothing. Such requests are not
// audited.
type Reader interface{ OnlyReads(Arguments) bool }

// classify reports whether a request asks for a change, and whether it is the change's last
// request.
func (c *Core) classify(q request) (edits, completes bool) {
	arguments, _ := q.arguments()
	dryRun, _ := arguments.Flag("dryRun")
	switch o := c.operator(q); {
	case q.operation == "CREATE", q.operation == "UPDATE", q.operation == "DELETE":
		return true, true
	case o != nil:
		r, ok := o.(Reader)
		return !ok || !r.OnlyReads(arguments), true
	case q.operation == "LOAD-BEGIN":
		return arguments["mode"] != modeDiff, false
	}
	op := tableOperations[q.operation]
	return op.changes && op.role >= access.RoleOperator && !dryRun, true
}

// describe returns a request's text for the audit log. It includes only arguments that name
// something, since others may hold secrets.
func (q request) describe() string {
	words := []string{strings.ToLower(q.operation)}
	if q.kind != tableType {
		if !strings.Contains(words[0], q.kind) {
			words = append(words, q.kind)
		}
		// An operation of a whole type has a placeholder for its name.
		isOfOne := q.operation == "CREATE" || q.operation == "UPDATE" || q.operation == "DELETE"
		if name := cmp.Or(q.name, q.identity); isOfOne || (name != q.kind && name != tableName) {
			words = append(words, name)
		}
	}
	arguments, _ := q.arguments()
	for _, name := range []string{"name", "pattern", "address", "hop", "member", "level", "source", "revision"} {
		if text, ok := scalarText(arguments[name]); ok {
			words = append(words, routetable.MaskUserinfo(text))
		}
	}
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}

// audited wraps the done callback of Core.commit, so that it first logs the result of each command.
// The routes that the router maintains for its clients are not logged: they need no role, and the
// caller has none.
func (c *Core) audited(caller Caller, commands []Command, done func(int, routetable.Change, error)) func(int, routetable.Change, error) {
	if c.audit.Load() == nil {
		return done
	}
	return func(i int, ch routetable.Change, err error) {
		_, isFile := commands[i].(LoadFiles)
		switch {
		case caller.Role == access.RoleNone && commands[i].role() == access.RoleNone && !(isFile && ch.Changed()):
		case err != nil:
			c.auditRefusal(caller, c.describe(commands[i]), err)
		default:
			l := ch.Lists()
			c.writeAudit(slog.LevelInfo, auditEdit, caller, c.describe(commands[i]), ch.Revision,
				slog.Int("added", l.Added.Len()), slog.Int("removed", l.Removed.Len()), slog.Int("updated", l.Updated.Len()))
		}
		done(i, ch, err)
	}
}

// describe returns a command's text for the audit log, worded as in the history.
func (c *Core) describe(cmd Command) string {
	if text := historyText(cmd); text != "" {
		return text
	}
	if apply, ok := cmd.(Apply); ok {
		// The table may already be past the command's IfRevision.
		cmd = Apply{Commands: apply.Commands}
	}
	ops, _ := cmd.plan(c.table.Snapshot())
	if _, isBatch := cmd.(Apply); isBatch && len(ops) > 1 {
		return describeBatch(ops)
	}
	return cmp.Or(routetable.Describe(ops), strings.ToLower(cmd.operation()))
}

// describeBatch lists as many ops as fit in a line. The history names only the first.
func describeBatch(ops []routetable.Op) string {
	text := fmt.Sprintf("apply of %d: %s", len(ops), routetable.Describe(ops[:1]))
	for i := 1; i < len(ops) && len(text) <= maxAuditBytes; i++ {
		text += "; " + routetable.Describe(ops[i:i+1])
	}
	return text
}

func (c *Core) auditRefusal(caller Caller, what string, err error) {
	status, reason := statusOf(err)
	event := auditRefused
	switch status {
	case StatusUnknown:
		event = auditInDoubt
	case StatusBadRequest: // The text may quote input that could not be read, and so could not be masked.
		reason = "the request is not valid"
	}
	c.writeAudit(slog.LevelWarn, event, caller, what, c.table.Revision(), slog.Int("status", status), auditText("reason", reason))
}

// writeAudit writes a line. Users' text is only in the values of attributes, which handlers quote.
func (c *Core) writeAudit(level slog.Level, event string, caller Caller, what string, revision uint64, more ...slog.Attr) {
	if caller.audited != nil {
		*caller.audited = true
	}
	if log := c.audit.Load(); log != nil {
		attrs := []slog.Attr{
			slog.String("event", event), auditText("user", caller.User), auditText("from", cmp.Or(caller.Remote, caller.Via)),
			auditText("what", what), slog.Uint64("revision", revision),
		}
		if caller.HasToken { // A token may have the same name as a user.
			attrs = append(attrs, slog.Bool("token", true))
		}
		log.LogAttrs(context.WithValue(context.Background(), auditKey{}, true), level, "audit", append(attrs, more...)...)
	}
}

// loginInText matches the userinfo of a URL anywhere in a text. It also matches what is left of a
// masked password that contained an "@".
var loginInText = regexp.MustCompile(`(://)[^\s/]*@|\*\*\*@[^\s/]*@`)

// auditText returns an attribute whose text is bounded, and has no login of a URL.
func auditText(key, text string) slog.Attr {
	if strings.Contains(text, "@") {
		text = loginInText.ReplaceAllString(text, "$1***@")
	}
	if len(text) > maxAuditBytes {
		text = text[:maxAuditBytes] + "…"
	}
	return slog.String(key, validText(text))
}
