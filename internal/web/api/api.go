package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/move/guard"
)

// Prefix begins the path of every endpoint.
const Prefix = "/api/v1/"

// API is the HTTP API of one router.
type API struct {
	core     *admin.Core
	node     *dataplane.Node
	origins  trust.Origins
	sessions sessions
	picture  Picture // nil if the console is turned off

	streams    context.Context // ends when the listener shuts down
	endStreams context.CancelFunc
}

// New returns the API of a node. origins lists the web pages that may use it, besides the router's
// own.
func New(core *admin.Core, node *dataplane.Node, origins trust.Origins) *API {
	a := &API{core: core, node: node, origins: origins}
	a.streams, a.endStreams = context.WithCancel(context.Background())
	return a
}

// EndStreams ends the responses that would otherwise never end, so that the listener can shut down.
func (a *API) EndStreams() { a.endStreams() }

// Register adds the endpoints to mux. It claims no subtree, since that would conflict with the
// relay's pattern. The server calls NotFound for deeper paths that match no endpoint.
func (a *API) Register(mux *http.ServeMux) {
	byPath := map[string][]endpoint{"{unknown}": nil, "{$}": nil}
	for _, e := range endpoints() {
		byPath[e.path] = append(byPath[e.path], e)
	}
	for path, methods := range byPath {
		mux.Handle(Prefix+path, resource{a, methods})
	}
}

// Owns reports whether a request is for the API, and not for the relay's domain "v1".
func Owns(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, Prefix) && r.URL.Path != Prefix+"relay/connect"
}

// NotFound answers a request for a path that the API does not have.
func NotFound(w http.ResponseWriter, r *http.Request) { resource{}.ServeHTTP(w, r) }

// Error is http.Error in the API's form, for a request that is refused before it reaches an endpoint.
func Error(w http.ResponseWriter, r *http.Request, status int, text string) {
	newCall(nil, w, r).fail(admin.Refuse(status, "%s", text))
}

// resource holds the endpoints of one path.
type resource struct {
	api     *API
	methods []endpoint
}

// Authenticates reports whether a request proves a login, which exempts it from the host check.
func (x resource) Authenticates(r *http.Request) bool {
	_, err := x.api.Authenticate(r)
	return err == nil
}

func (x resource) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := newCall(x.api, w, r)
	e, err := x.find(c)
	if err == nil {
		err = c.serve(e)
	}
	if err != nil {
		c.fail(err)
	}
}

// find returns the endpoint for the method of a request.
func (x resource) find(c *call) (endpoint, error) {
	if len(x.methods) == 0 {
		return endpoint{}, admin.Refuse(http.StatusNotFound, "there is no such path: %sopenapi.json lists them", Prefix)
	}
	var allowed []string
	for _, e := range x.methods {
		if e.method == c.request.Method || (e.method == http.MethodGet && c.request.Method == http.MethodHead) {
			return e, nil
		}
		allowed = append(allowed, e.method)
	}
	c.response.Header().Set("Allow", strings.Join(allowed, ", "))
	return endpoint{}, admin.Refuse(http.StatusMethodNotAllowed, "this path takes %s", strings.Join(allowed, ", "))
}

// call is one request, while it is being served.
type call struct {
	*API
	response http.ResponseWriter
	request  *http.Request
	began    time.Time
	expires  time.Time // when the caller's token expires; zero without a token

	account *access.Account // has no role if the client must log in
	caller  admin.Caller
	// arguments holds the query's parameters and, after readArguments, the members of the body too.
	arguments admin.Arguments
}

// newCall sets the headers that every response has.
func newCall(a *API, w http.ResponseWriter, r *http.Request) *call {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	return &call{API: a, response: w, request: r, began: time.Now()}
}

// serve checks a request and runs its endpoint. If it returns an error, nothing has been written.
func (c *call) serve(e endpoint) error {
	err := c.identify(e)
	if err != nil && c.request.Header.Get("Authorization") != "" {
		return err // The audit log has the failed login.
	}
	if e.isEdit() {
		c.caller.Remote = c.request.RemoteAddr
		finish := admin.Attempt(c.core, &c.caller, c.request.Method+" "+c.request.URL.Path)
		defer func() {
			if dryRun, _ := c.arguments.Flag("dryRun"); !dryRun {
				finish(err)
			}
		}()
	}
	if err == nil {
		err = c.run(e)
	}
	return err
}

// run runs the endpoint once the caller has been identified.
func (c *call) run(e endpoint) error {
	defer c.endAtExpiry()()
	if err := c.checkPage(e); err != nil {
		return err
	}
	if err := c.authorise(e); err != nil {
		return err
	}
	if err := c.checkContentType(e); err != nil {
		return err
	}
	if err := c.readQuery(e.parameters); err != nil {
		return err
	}
	c.began = time.Now() // A delayed login must not count toward Server-Timing.
	return e.run(c)
}

// manage runs a management operation on the table, whose result must be a map.
func (c *call) manage(operation string, arguments map[string]any) (map[string]any, error) {
	body, err := admin.Call(c.core, c.caller, admin.Request{Operation: operation, Arguments: arguments})
	m, _ := body.(map[string]any)
	return m, err
}

// revision returns the table's current revision, which a compare-and-set must name.
func (c *call) revision() uint64 {
	tables, _ := admin.Entities(c.core, admin.Caller{Role: access.RoleViewer}, "table")
	revision, _ := tables[0]["revision"].(uint64)
	return revision
}

func (c *call) setETag(revision any) { c.response.Header().Set("ETag", fmt.Sprintf(`"%d"`, revision)) }

// reply writes a JSON response.
func (c *call) reply(status int, body any) error {
	text, err := json.Marshal(toJSON(body))
	if err != nil {
		return fmt.Errorf("encode the response: %w", err)
	}
	c.response.Header().Set("Content-Type", "application/json")
	SetServerTiming(c.response, c.began)
	c.response.WriteHeader(status)
	c.write(append(text, '\n'))
	return nil
}

// SetServerTiming reports how long a response took to make. The console polls slow ones less often.
func SetServerTiming(w http.ResponseWriter, began time.Time) {
	w.Header().Set("Server-Timing", fmt.Sprintf("router;dur=%.2f", time.Since(began).Seconds()*1000))
}

// transferTimeout is how long a client may take for one part of a request or a response.
const transferTimeout = 30 * time.Second

// write sends a part of the response, and reports whether that succeeded.
func (c *call) write(part []byte) bool {
	control := http.NewResponseController(c.response)
	control.SetWriteDeadline(c.transferDeadline(answerGrace))
	defer control.SetWriteDeadline(time.Time{})
	_, err := c.response.Write(part)
	return err == nil
}

// fail writes an error as the response.
func (c *call) fail(err error) {
	refusal := admin.AsError(err)
	if refusal.Status == http.StatusUnauthorized {
		c.response.Header().Set("WWW-Authenticate", Challenge(c.request.Header.Get("X-Requested-With") != ""))
		if c.API != nil && c.node.TakesTokens() {
			c.response.Header().Add("WWW-Authenticate", `Bearer realm="Fingerpost"`)
		}
	}
	if refusal.Status == http.StatusTooManyRequests {
		c.response.Header().Set("Retry-After", "5")
	}
	body := map[string]any{"error": refusal.Text}
	if _, undoesMove := errors.AsType[*guard.Refusal](err); undoesMove {
		body["undoesMove"] = true
	}
	c.reply(refusal.Status, body)
}
