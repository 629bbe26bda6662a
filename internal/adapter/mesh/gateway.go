package mesh

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/auth"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// gateway serves Rembus over HTTP. Each request runs in its own httpSession.
type gateway struct {
	mesh *Mesh
	mux  *http.ServeMux
	busy atomic.Int64 // counts the requests in progress
}

// Gateway returns the handler for Rembus over HTTP:
//
//	POST /                      JSON-RPC 2.0, one or a batch
//	POST /{topic}               publish; the body is its arguments, or empty
//	GET /{topic}                call a method; the body is its arguments, or empty
//	GET /admin/{command}        a privileged command, as are the next two lines
//	POST /private_topic/{topic}, /public_topic/{topic}
//	POST /authorize/{name}/{topic}, /unauthorize/{name}/{topic}
//	POST /subscribe/{topic}/{name}, /unsubscribe, /expose, /unexpose
//	                            change a component's routes, unauthenticated; only if subscribe is set
//
// A slash within a topic or a name is written as %2F.
func (m *Mesh) Gateway(subscribe bool) http.Handler {
	g := &gateway{mesh: m, mux: http.NewServeMux()}
	g.mux.HandleFunc("POST /{$}", g.handleRPC)
	g.mux.HandleFunc("POST /{topic}", g.handlePublish)
	g.mux.HandleFunc("GET /{topic}", g.handleCall)
	g.mux.HandleFunc("GET /admin/{command}", func(w http.ResponseWriter, r *http.Request) { g.command(w, r, r.PathValue("command")) })
	for command, path := range map[string]string{
		"private_topic": "/{topic}", "public_topic": "/{topic}", "authorize": "/{cid}/{topic}", "unauthorize": "/{cid}/{topic}",
	} {
		g.mux.HandleFunc("POST /"+command+path, func(w http.ResponseWriter, r *http.Request) { g.command(w, r, command) })
	}
	if subscribe {
		for _, command := range []string{"subscribe", "unsubscribe", "expose", "unexpose"} {
			g.mux.HandleFunc("POST /"+command+"/{topic}/{cid}", func(w http.ResponseWriter, r *http.Request) { g.configure(w, r, command) })
		}
	}
	return g
}

// ServeHTTP limits the number of concurrent requests.
func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if g.handleCORS(w, r) {
		return
	}
	if r.Method == http.MethodHead { // the mux would treat it as GET and call a method
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	defer g.busy.Add(-1)
	if g.busy.Add(1) > int64(g.mesh.opts.Connections) || !g.mesh.enter() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	defer g.mesh.running.Done()
	g.mux.ServeHTTP(w, r)
}

// enter makes Stop wait for a request. It returns false if the mesh is stopping.
func (m *Mesh) enter() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopping {
		return false
	}
	m.running.Add(1)
	return true
}

// authenticate starts the session of a request, or returns nil and the reason.
func (g *gateway) authenticate(r *http.Request) (v *httpSession, refusal string) {
	name, attested, refusal := g.mesh.authenticate(r.Header.Get("Authorization"))
	if refusal != "" {
		g.mesh.count.refused.Add(1)
		if header := r.Header.Get("Authorization"); header != "" {
			name, secret, _ := auth.ParseBasic(header)
			if secret == "" { // The text may be a secret without a name.
				name = ""
			}
			admin.AuditFailedLogin(g.mesh.core, name, r.RemoteAddr, "mesh: "+refusal)
		}
		return nil, refusal
	}
	return g.mesh.newHTTPSession(name, attested, httpArrival(r), r.RemoteAddr), ""
}

// maxBody bounds a body and its CBOR form, because a request holds several copies.
func (m *Mesh) maxBody() int { return min(m.opts.MaxMessage, 1<<20) }

// body reads the request body. If it returns false, it has written the error response.
func (g *gateway) body(w http.ResponseWriter, r *http.Request) (b []byte, ok bool) {
	slow := http.NewResponseController(w)
	slow.SetReadDeadline(time.Now().Add(handshakeWait))
	if r.ContentLength > int64(g.mesh.maxBody()) {
		w.WriteHeader(http.StatusRequestEntityTooLarge)
		return nil, false
	}
	ctx, cancel := context.WithTimeout(r.Context(), handshakeWait)
	defer cancel()
	b, err := g.mesh.opts.memory.ReadAll(ctx, http.MaxBytesReader(w, r.Body, int64(g.mesh.maxBody())), r.ContentLength, g.mesh.maxBody())
	if err != nil {
		status := http.StatusBadRequest
		if tooLong := (*http.MaxBytesError)(nil); errors.As(err, &tooLong) {
			status = http.StatusRequestEntityTooLarge
		} else if errors.Is(err, context.DeadlineExceeded) { // the memory budget had no space in time
			status = http.StatusServiceUnavailable
		}
		w.WriteHeader(status)
		return nil, false
	}
	slow.SetReadDeadline(time.Time{})
	return b, true
}

// arguments converts a body that is empty, an array, or an object of named arguments.
func (g *gateway) arguments(body []byte) (data []byte, err error) {
	var text json.RawMessage
	if len(body) == 0 {
		return wire.NoArguments, nil
	}
	if json.Unmarshal(body, &text) != nil || (text[0] != '[' && text[0] != '{') {
		return nil, errors.New("the body is not a JSON array or object")
	}
	if data, err = wire.ItemFromJSON(text); err == nil && len(data) > g.mesh.maxBody() {
		err = errors.New("the arguments are too long")
	}
	return data, err
}

// enter starts the session of a request, or refuses it with status and returns nil.
func (g *gateway) enter(w http.ResponseWriter, r *http.Request, status int) *httpSession {
	v, refusal := g.authenticate(r)
	if v == nil {
		writeRefusal(w, status, refusal)
	}
	return v
}

func (g *gateway) handlePublish(w http.ResponseWriter, r *http.Request) {
	body, ok := g.body(w, r)
	if !ok {
		return
	}
	v := g.enter(w, r, http.StatusForbidden)
	if v == nil {
		return
	}
	defer v.end()
	data, err := g.arguments(body)
	if err == nil {
		err = v.publish(r.PathValue("topic"), data)
	}
	if err != nil {
		writeRefusal(w, http.StatusForbidden, err.Error())
	}
}

func (g *gateway) handleCall(w http.ResponseWriter, r *http.Request) {
	body, ok := g.body(w, r)
	if !ok {
		return
	}
	v := g.enter(w, r, http.StatusNotFound)
	if v == nil {
		return
	}
	defer v.end()
	data, err := g.arguments(body)
	if err != nil {
		writeRefusal(w, http.StatusForbidden, err.Error())
		return
	}
	f := &wire.Frame{Type: wire.Request, ID: wire.NewID(), HasID: true, Name: []byte(r.PathValue("topic")), Data: data}
	v.exchange.expect(f.ID)
	if err := v.request(f); err != nil {
		writeRefusal(w, http.StatusForbidden, "the request cannot be sent")
		return
	}
	v.wait(r.Context(), g.mesh.opts.RequestTimeout)
	a := v.exchange.answer(f.ID)
	respond(w, statusOf(a.status), a.data)
}

func statusOf(s wire.Status) int {
	if s == wire.StatusOK {
		return http.StatusOK
	}
	return http.StatusForbidden
}

// command runs a privileged command.
func (g *gateway) command(w http.ResponseWriter, r *http.Request, name string) {
	v := g.enter(w, r, http.StatusForbidden)
	if v == nil {
		return
	}
	defer v.end()
	topic := cmp.Or(r.PathValue("topic"), configTopic)
	known := adminCommands[name]
	switch {
	case !v.conn.isAdmin():
		g.refuse(w, "unauthorized")
		return
	case !known.privileged:
		g.refuse(w, "not a privileged command: "+name)
		return
	}
	status, data := known.run(v.conn, newAdminFrame(topic, nil), &command{Cmd: &name, CID: r.PathValue("cid")})
	respond(w, statusOf(status), data)
}

// configure changes a component's subscriptions or methods. The caller is not authenticated.
func (g *gateway) configure(w http.ResponseWriter, r *http.Request, name string) {
	cid := wire.CleanName(r.PathValue("cid"))
	topic := r.PathValue("topic")
	if wire.NameProblem(cid) != "" || !wire.IsNamed(cid) {
		g.refuse(w, "bad cid")
		return
	}
	if !g.mesh.names.hold(cid, false) {
		g.refuse(w, tooManyNames)
		return
	}
	defer g.mesh.names.release(cid)
	v := g.mesh.newHTTPSession(cid, false, trust.Peer{}, r.RemoteAddr)
	defer v.end()
	status, data := adminCommands[name].run(v.conn, newAdminFrame(topic, nil), &command{Cmd: &name})
	if status != wire.StatusOK {
		g.mesh.count.refused.Add(1)
	}
	respond(w, statusOf(status), data)
}

// respond writes CBOR data as JSON. A successful null result has no body.
func respond(w http.ResponseWriter, status int, data []byte) {
	if len(data) == 0 || (wire.IsNull(data) && status == http.StatusOK) {
		w.WriteHeader(status)
		return
	}
	text, err := wire.AppendItemJSON(nil, data)
	if err != nil {
		writeRefusal(w, http.StatusForbidden, "the response cannot be encoded as JSON")
		return
	}
	writeJSON(w, status, text)
}

func writeRefusal(w http.ResponseWriter, status int, reason string) {
	writeJSON(w, status, wire.AppendJSONText(nil, reason))
}

func writeJSON(w http.ResponseWriter, status int, text []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	w.Write(text)
}

// refuse counts a refusal and answers it with status 403.
func (g *gateway) refuse(w http.ResponseWriter, reason string) {
	g.mesh.count.refused.Add(1)
	writeRefusal(w, http.StatusForbidden, reason)
}
