package api

import (
	"errors"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Authenticate is Node.Authenticate for a request that may also prove its login by a session cookie.
func (a *API) Authenticate(r *http.Request) (*access.Account, error) {
	if user, password, ok := a.sessions.open(r); ok && r.Header.Get("Authorization") == "" {
		if account := a.node.Reauthenticate(user, password); account != nil {
			return account, nil
		}
		a.sessions.end(r) // The user is gone, or has another password.
	}
	return a.node.Authenticate(r)
}

// Challenge returns the WWW-Authenticate header of a 401. A browser answers a Basic challenge with a
// dialog that has no logout, so the console gets a scheme that browsers ignore, and shows its form.
func Challenge(forConsole bool) string {
	if forConsole {
		return `Session realm="Fingerpost"`
	}
	return `Basic realm="Fingerpost", charset="UTF-8"`
}

// loginError returns the refusal for an error of Authenticate.
func loginError(err error) error {
	if errors.Is(err, amqp.ErrTooManyLogins) {
		return admin.Refuse(http.StatusTooManyRequests, "too many failed logins from this address: try again later")
	}
	return admin.Refuse(http.StatusUnauthorized, "%v", err)
}

// identify determines the caller, who is the logged-in user or else ANONYMOUS. Wrong credentials
// are refused, even where ANONYMOUS would be allowed.
func (c *call) identify(e endpoint) error {
	account, err := c.Authenticate(c.request)
	if err != nil {
		if errors.Is(err, amqp.ErrTooManyLogins) || c.request.Header.Get("Authorization") != "" {
			return loginError(err)
		}
		account = c.node.Anonymous(c.request)
		if account == nil {
			account = &access.Account{}
		}
		if account.Role == access.RoleNone && e.role > access.RoleNone {
			return loginError(err)
		}
	}
	if !c.expires.IsZero() && !account.HasToken() { // A stream must not continue as ANONYMOUS.
		return admin.Refuse(http.StatusUnauthorized, "the token is no longer valid")
	}
	c.account = account
	c.caller = admin.CallerOf(account, c.request.RemoteAddr)
	return nil
}

func (c *call) authorise(e endpoint) error {
	return c.caller.May(e.role, e.method+" "+Prefix+e.path)
}

// checkPage refuses a request that a foreign web page has made.
//
// Under a DNS name, a page of the request's own origin may be foreign too, because of DNS
// rebinding. Such a page has no login. It may therefore read what the listener's other pages show
// to anybody, but it may write only with a login or if http.origins lists it. A "*" in http.origins
// allows no writes.
func (c *call) checkPage(e endpoint) error {
	origins := c.origins
	if e.method != http.MethodGet {
		origins = slices.DeleteFunc(slices.Clone(origins), func(o string) bool { return o == "*" })
	}
	if isSameOrigin(c.request) && (e.method == http.MethodGet || e.role == access.RoleNone || c.caller.User != "") {
		return nil
	}
	switch err := origins.CheckFetch(c.request); {
	case err == nil:
		return nil
	case c.origins.Any():
		return admin.Refuse(http.StatusForbidden, `the "*" in http.origins allows no writes to the API: list the origin %.200q by name`,
			c.request.Header.Get("Origin"))
	default:
		return admin.Refuse(http.StatusForbidden, "%v", err)
	}
}

// isSameOrigin reports whether a browser says that the request comes from a page of the same host.
func isSameOrigin(r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" {
		return site == "same-origin"
	}
	page := r.Header.Get("Origin")
	if page == "" {
		page = r.Referer()
	}
	u, err := url.Parse(page)
	return err == nil && u.Host != "" && strings.EqualFold(u.Host, r.Host)
}

// These are the media types of requests and responses.
const (
	jsonType  = "application/json"
	yamlType  = "application/yaml"
	csvType   = "text/csv"
	arrowType = "text/vnd.fingerpost.routes"
)

// checkContentType refuses a write with a type that a form could send. A browser sends the other types,
// any DELETE, and a Bearer token across origins only after a preflight, which the API never grants.
func (c *call) checkContentType(e endpoint) error {
	header := c.request.Header.Get("Content-Type")
	_, hasBearer := dataplane.BearerToken(c.request)
	if e.method == http.MethodGet || ((e.method == http.MethodDelete || (hasBearer && e.role == access.RoleNone)) && header == "" && c.request.ContentLength == 0) {
		return nil
	}
	kind, _, _ := mime.ParseMediaType(header)
	switch {
	case kind == jsonType:
		return nil
	case e.method != http.MethodPut:
		return admin.Refuse(http.StatusUnsupportedMediaType, "Content-Type is %.100q: send %s", header, jsonType)
	case slices.Contains([]string{arrowType, yamlType, "application/x-yaml", "text/yaml", "text/x-yaml", csvType, "text/tab-separated-values"}, kind):
		return nil
	}
	return admin.Refuse(http.StatusUnsupportedMediaType, "Content-Type is %.100q: send %s, %s, %s or %s",
		header, arrowType, yamlType, csvType, jsonType)
}
