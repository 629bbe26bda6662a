package api

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/verifiers"
	"github.com/fingerpost/fingerpost/internal/diagnosis"
	"github.com/fingerpost/fingerpost/routetable"
)

// router is a node with the API. Its users viewer and operator have those roles, and the password
// "secret". A client that does not log in is local, and so is an admin.
type router struct {
	*testing.T
	api   *API
	node  *dataplane.Node
	table *routetable.Table
	url   string
}

func newRouter(t *testing.T, origins ...string) *router {
	t.Parallel()
	r := &router{T: t, table: routetable.New()}
	core := admin.New(r.table, admin.Options{
		Name: "east", Counters: func() map[string]uint64 { return r.node.Counters() },
		RowCounters: func(route *routetable.Route) admin.RowCounters { return r.node.RowCounters(route) },
	})
	r.node = dataplane.New(core, dataplane.Options{Access: dataplane.Access{Users: r.users("secret"), HTTP: &dataplane.HTTPAccess{SASL: dataplane.Mechanisms()}}})
	r.check(r.node.SetSources(nil))
	diagnosis.Register(core, r.node)
	r.api = New(core, r.node, origins)
	mux := http.NewServeMux()
	r.api.Register(mux)
	server := httptest.NewUnstartedServer(mux)
	server.Config.BaseContext = trust.BaseContext
	server.Start()
	r.url = server.URL
	t.Cleanup(func() {
		r.api.EndStreams()
		server.Close()
		r.node.Stop(context.Background())
	})
	return r
}

func (r *router) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *router) users(password string) dataplane.Users {
	path := filepath.Join(r.TempDir(), "users.yaml")
	for _, role := range []access.Role{access.RoleViewer, access.RoleOperator} {
		made, err := verifiers.Of(role.String(), password)
		r.check(err)
		_, err = users.Put(path, users.Edit{Name: role.String(), Role: &role, Send: []string{"orders*"}, Verifiers: []string{made[0].String()}})
		r.check(err)
	}
	file, err := users.Read(path)
	r.check(err)
	directory, err := file.Directory()
	r.check(err)
	return directory
}

func as(user string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(user+":secret"))
}

// send makes the request "METHOD path". A write is JSON unless a header says otherwise.
func (r *router) send(target, body string, headers ...string) *http.Response {
	r.Helper()
	method, path, _ := strings.Cut(target, " ")
	request, err := http.NewRequestWithContext(r.Context(), method, r.url+Prefix+path, strings.NewReader(body))
	r.check(err)
	if method != http.MethodGet && method != http.MethodDelete || body != "" {
		request.Header.Set("Content-Type", jsonType)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		request.Header.Set(name, value)
	}
	request.Host = request.Header.Get("Host")
	response, err := http.DefaultClient.Do(request)
	r.check(err)
	r.Cleanup(func() { response.Body.Close() })
	return response
}

type response struct {
	*testing.T
	http.Header
	body string
}

// want sends a request, and checks the status of the response and that openapi.yaml describes it.
func (r *router) want(status int, target, body string, headers ...string) response {
	r.Helper()
	got := r.send(target, body, headers...)
	text, err := io.ReadAll(got.Body)
	r.check(err)
	if got.StatusCode != status {
		r.Errorf("%s %q: got %d %.300s, want %d", target, headers, got.StatusCode, text, status)
	}
	checkDescribed(r.T, got, text)
	return response{r.T, got.Header, string(text)}
}

func (x response) wantContains(parts ...string) response {
	x.Helper()
	for _, part := range parts {
		if !strings.Contains(x.body, part) {
			x.Errorf("%s is not in %.1000s", part, x.body)
		}
	}
	return x
}

func (x response) wantAbsent(part string) {
	x.Helper()
	if strings.Contains(x.body, part) {
		x.Errorf("%s is in %.1000s", part, x.body)
	}
}

func (x response) header(name, want string) response {
	x.Helper()
	if got := x.Get(name); got != want {
		x.Errorf("%s is %q, want %q", name, got, want)
	}
	return x
}

// nextEvent reads a stream up to its next event.
func (r *router) nextEvent(stream *bufio.Scanner, name string) response {
	r.Helper()
	for stream.Scan() {
		if got, ok := strings.CutPrefix(stream.Text(), "event: "); ok {
			stream.Scan()
			data := strings.TrimPrefix(stream.Text(), "data: ")
			if got != name || !json.Valid([]byte(data)) {
				r.Fatalf("got the event %s %s, want %s", got, data, name)
			}
			return response{T: r.T, body: data}
		}
	}
	r.Fatalf("the stream has ended before the event %s", name)
	return response{}
}
