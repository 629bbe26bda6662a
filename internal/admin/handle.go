package admin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// managementType is the entity type of the node itself (AMQP Management 1.0 working draft, 3.3).
const managementType = "org.amqp.management"

// request is a management request, read from its message.
type request struct {
	operation  string // upper case
	kind       string // the entity type's short name; empty for the node itself
	name       string
	identity   string
	properties args // the application properties
	body       any  // map[string]any, []any, a scalar, or nil

	id      any // what the answer's correlation-id echoes
	replyTo string
}

// answer is the response to a request. The answer to a change always has the property revision.
type answer struct {
	status     int
	text       string
	properties map[string]any
	body       any
	watch      *Watch // the watch whose events follow the answer, or nil
	trace      Feed   // the trace whose records follow the answer, or nil
	closed     string // the connection that the request has closed, for the audit log
}

func (a answer) with(name string, value any) answer {
	if a.properties == nil {
		a.properties = map[string]any{}
	}
	a.properties[name] = value
	return a
}

// Reply is the result of a request.
type Reply struct {
	Message []byte // the encoded answer; nil if no answer is to be sent
	To      string // the request's reply-to
	// Watch, if not nil, supplies further messages for To after the answer. The caller must close
	// it.
	Watch *Watch
	Trace Feed // like Watch, for a trace

	// Failure is the error of a request without reply-to. Only the outcome can tell the sender of it.
	Failure *wire.Error
}

// Answer answers one AMQP Management request, given as an encoded AMQP message. A request without
// reply-to is carried out but not answered. Bytes that are not a message get no answer either.
func (c *Core) Answer(caller Caller, message []byte) Reply {
	q, err := decodeRequest(message)
	return c.replyTo(caller, q, err)
}

// replyTo runs a request and returns its reply. err is the error of decoding the request, if any.
func (c *Core) replyTo(caller Caller, q request, err error) Reply {
	a := answer{}
	if err == nil {
		a, err = c.handle(caller, q)
	}
	return replyWith(q, a, err)
}

// replyWith encodes the result of a request as a Reply.
func replyWith(q request, a answer, err error) Reply {
	if err != nil {
		a = answerError(err, a)
	}
	switch {
	case q.replyTo == "" && err != nil:
		return Reply{Failure: &wire.Error{Condition: conditionOf(a.status), Description: validText(a.text)}}
	case q.replyTo == "":
		return Reply{}
	}
	return Reply{Message: encodeAnswer(q, a), To: q.replyTo, Watch: a.watch, Trace: a.trace}
}

// answerError turns an error into an answer with its status. It keeps the properties of a, so that
// a refused change still reports the revision.
func answerError(err error, a answer) answer {
	a.body = nil
	if refusal, ok := errors.AsType[*Error](err); ok && refusal.fields != nil {
		a.body = refusal.fields
	}
	a.status, a.text = statusOf(err)
	if number, reason := RefusedOp(err); number > 0 && a.status != StatusInternal {
		properties := map[string]any{"op": uint64(number), "opError": validText(reason)}
		maps.Copy(properties, a.properties)
		a.properties = properties
	}
	return a
}

// statusOf maps the errors of the table and of this package to a status and a text. Any other error
// is internal, and its text is not shown to the caller.
func statusOf(err error) (int, string) {
	var refused *Error
	var conflict *routetable.ConflictError
	var table *routetable.RefusedError
	var file *routetable.FileError
	var scope *routetable.ScopeError
	switch {
	case errors.As(err, &refused):
		return refused.Status, refused.Text
	case errors.As(err, &scope):
		return StatusForbidden, err.Error()
	case errors.As(err, &conflict):
		return StatusConflict, err.Error()
	case errors.Is(err, routetable.ErrNotFound):
		return StatusNotFound, err.Error()
	case errors.As(err, &table), errors.As(err, &file):
		return StatusBadRequest, err.Error()
	}
	if _, ok := errors.AsType[*routetable.StateError](err); ok {
		return StatusInternal, err.Error() // The operator needs the disk's error.
	}
	return StatusInternal, "internal error"
}

// IsBadRequest reports whether a router would answer an error with StatusBadRequest.
func IsBadRequest(err error) bool {
	status, _ := statusOf(err)
	return status == StatusBadRequest
}

// dispatch runs one request for Core.handle.
func (c *Core) dispatch(caller Caller, q request) (answer, error) {
	switch q.operation {
	case "":
		return answer{}, refuse(StatusBadRequest, "operation: missing: give it as an application property, a string")
	case "CREATE", "READ", "UPDATE", "DELETE":
		return c.handleEntity(caller, q)
	case "QUERY":
		return c.handleQuery(caller, q)
	case "GET-TYPES", "GET-ATTRIBUTES", "GET-OPERATIONS", "GET-ANNOTATIONS", "GET-MGMT-NODES":
		return c.handleGet(caller, q)
	}
	if o := c.operator(q); o != nil {
		if err := caller.mayAffectAll(q.operation); err != nil {
			return answer{}, err
		}
		arguments, err := q.arguments()
		if err != nil {
			return answer{}, err
		}
		body, err := o.Operate(caller, q.operation, arguments)
		return answer{status: StatusOK, body: body}.with("revision", c.table.Revision()), err
	}
	return c.handleTable(caller, q)
}

// operator returns the provider of the request's type, if it has the request's operation, or else
// nil.
func (c *Core) operator(q request) Operator {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.providers {
		if o, ok := p.(Operator); ok && p.Type() == q.kind && slices.Contains(o.Operations(), q.operation) {
			return o
		}
	}
	return nil
}

// tableOperation returns the table operation that a request names. It fails if the caller lacks the
// role for it.
func (q request) tableOperation(caller Caller) (tableOperation, error) {
	op, ok := tableOperations[q.operation]
	if !ok {
		return op, refuse(StatusNotImplemented, "%s: no such operation", q.operation)
	}
	if q.kind != "" && q.kind != tableType {
		return op, refuse(StatusNotImplemented, "%s: not an operation of type %s but of %s", q.operation, q.kind, tableType)
	}
	if who := cmp.Or(q.name, q.identity); q.kind == tableType && who != "" && who != tableName && who != tableIdentity {
		return op, refuse(StatusNotFound, "no table %q: this node has %q", who, tableName)
	}
	return op, caller.may(op.role, q.operation)
}

// handleTable runs an operation of the table.
func (c *Core) handleTable(caller Caller, q request) (answer, error) {
	op, err := q.tableOperation(caller)
	if err != nil {
		return answer{}, err
	}
	switch q.operation {
	case "WATCH":
		return c.handleWatch(caller, q)
	case "TRACE":
		return c.handleTrace(caller, q)
	}
	arguments, err := q.arguments()
	if err != nil {
		return answer{}, err
	}
	a, err := op.run(c, caller, arguments)
	return c.withRevision(op, a), err
}

// withRevision adds the table's revision to the answer of an operation that reports it.
func (c *Core) withRevision(op tableOperation, a answer) answer {
	if op.changes && a.properties["revision"] == nil {
		a = a.with("revision", c.table.Revision())
	}
	return a
}

// propertyArguments are the arguments of operations that may also come as application properties.
var propertyArguments = []string{
	"pattern", "address", "origin", "target", "ifRevision", "session", "mode", "dryRun", "strict", "snapshot", "offset", "all",
}

// arguments returns the request's arguments from its application properties and its body. The body
// takes precedence.
func (q request) arguments() (args, error) {
	all := args{}
	for _, name := range propertyArguments {
		if v, there := q.properties[name]; there {
			all[name] = v
		}
	}
	switch body := q.body.(type) {
	case nil:
	case map[string]any:
		maps.Copy(all, body)
	case string, []byte:
		all["text"] = body // LOAD-CHUNK sent as plain text
	default:
		return nil, refuse(StatusBadRequest, "%s: the body must be a map of arguments, got %s", q.operation, kindOf(q.body))
	}
	return all, nil
}

// attributes reads the body of CREATE and UPDATE.
func (q request) attributes() (args, error) {
	switch body := q.body.(type) {
	case nil:
		return args{}, nil
	case map[string]any:
		return args(body), nil
	}
	return nil, refuse(StatusBadRequest, "%s: the body must be a map of attributes, got %s", q.operation, kindOf(q.body))
}

// shortType drops a type's prefix, up to the last dot. It returns "" for the node's own type.
func shortType(name string) string {
	if name == managementType {
		return ""
	}
	return name[strings.LastIndexByte(name, '.')+1:]
}

// handleGet answers the questions about the node's types.
func (c *Core) handleGet(caller Caller, q request) (answer, error) {
	if err := caller.may(access.RoleViewer, q.operation); err != nil {
		return answer{}, err
	}
	if q.operation == "GET-MGMT-NODES" {
		return answer{status: StatusOK, body: []any{}}, nil
	}
	kinds, err := c.selectKinds(q)
	if err != nil {
		return answer{}, err
	}
	body := map[string]any{}
	for _, k := range kinds {
		switch q.operation {
		case "GET-ATTRIBUTES":
			body[k.typeName()] = listOf(k.attributes())
		case "GET-OPERATIONS":
			body[k.typeName()] = listOf(k.operations())
		default: // GET-TYPES: no type extends another; GET-ANNOTATIONS: there are none
			body[k.typeName()] = []any{}
		}
	}
	return answer{status: StatusOK, body: body}, nil
}

// selectKinds returns the kind that the request's entityType names, or all kinds if it names none.
func (c *Core) selectKinds(q request) ([]kind, error) {
	name, err := q.properties.Text("entityType")
	if err != nil {
		return nil, err
	}
	name = shortType(name)
	if name == "" {
		name = q.kind // some tools send the entity type as type
	}
	all := c.kinds()
	if name == "" {
		return all, nil
	}
	i := slices.IndexFunc(all, func(k kind) bool { return k.typeName() == name })
	if i < 0 {
		return nil, refuse(StatusNotFound, "no entity type %q", name)
	}
	return all[i : i+1], nil
}

func listOf(names []string) []any {
	list := make([]any, len(names))
	for i, n := range names {
		list[i] = n
	}
	return list
}

// deleteRouteHint is for a caller who takes the standard's DELETE for the table's verb delete.
const deleteRouteHint = "use DELETE-ROUTE to delete a route by its pattern and address"

// handleEntity does CREATE, READ, UPDATE and DELETE.
func (c *Core) handleEntity(caller Caller, q request) (answer, error) {
	role := access.RoleAdmin
	switch {
	case q.operation == "READ":
		role = access.RoleViewer
	case q.kind == routeType || q.kind == "":
		role = access.RoleOperator
	}
	if err := caller.may(role, strings.TrimSpace(q.operation+" "+q.kind)); err != nil {
		return answer{}, err
	}
	if q.operation == "CREATE" && q.kind == "" {
		return answer{}, refuse(StatusBadRequest, "CREATE: type: missing")
	}
	if q.operation == "DELETE" && q.kind == tableType {
		return answer{}, refuse(StatusNotImplemented, "DELETE: no such operation of type table: %s", deleteRouteHint)
	}
	if q.operation != "CREATE" && q.name == "" && q.identity == "" {
		if q.operation == "DELETE" && (q.kind == routeType || q.kind == "") {
			return answer{}, refuse(StatusBadRequest, "DELETE: give name or identity, or %s", deleteRouteHint)
		}
		return answer{}, refuse(StatusBadRequest, "%s: give name or identity", q.operation)
	}
	attributes := args{}
	if q.operation == "CREATE" || q.operation == "UPDATE" {
		var err error
		if attributes, err = q.attributes(); err != nil {
			return answer{}, err
		}
	}
	k, err := c.findKind(q)
	if err != nil {
		return answer{}, err
	}
	if k.typeName() != routeType {
		// A request without a type may have found an entity that needs a higher role.
		if q.operation != "READ" {
			if err := caller.may(access.RoleAdmin, q.operation+" "+k.typeName()); err != nil {
				return answer{}, err
			}
		}
	}
	switch q.operation {
	case "CREATE":
		return k.create(caller, q.name, attributes)
	case "READ":
		e, err := k.read(caller, q.name, q.identity)
		return answer{status: StatusOK, body: map[string]any(e)}, err
	case "UPDATE":
		return k.update(caller, q.name, q.identity, attributes)
	}
	return k.remove(caller, q.name, q.identity)
}

// findKind returns the kind that a request names. Without a type, it returns the first kind that
// has the entity.
func (c *Core) findKind(q request) (kind, error) {
	all := c.kinds()
	if q.kind == "" && q.operation != "CREATE" {
		for _, k := range all {
			if _, err := k.read(Caller{Role: access.RoleAdmin}, q.name, q.identity); err == nil {
				return k, nil
			}
		}
		return nil, notFound("entity", q.name, q.identity)
	}
	for _, k := range all {
		if k.typeName() == q.kind {
			return k, nil
		}
	}
	return nil, refuse(StatusNotFound, "no entity type %q", q.kind)
}

func notFound(what, name, identity string) error {
	if identity != "" {
		return refuse(StatusNotFound, "no %s with identity %q", what, identity)
	}
	return refuse(StatusNotFound, "no %s with name %q", what, name)
}

// unsupported refuses an operation that entities of a type do not have.
func unsupported(operation, kind string) error {
	return refuse(StatusNotImplemented, "%s: no such operation of type %s", operation, kind)
}

// String names a request in logs.
func (q request) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %s %s", q.operation, q.kind, cmp.Or(q.name, q.identity)))
}
