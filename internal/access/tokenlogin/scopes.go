package tokenlogin

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// scopePrefix begins the scopes that concern the router.
const scopePrefix = "fingerpost."

// rights are what the scopes of a token give.
type rights struct {
	role                        access.Role
	namesRole                   bool
	send, receive, edit, editTo []string
}

func (r *rights) isScoped() bool { return r.edit != nil || r.editTo != nil }

// parseScopes reads the values of the claims that hold scopes. An unreadable scope with the
// router's prefix is an error. If a misspelt edit scope were ignored, its operator could edit
// everything.
func parseScopes(claims ...any) (r rights, err error) {
	found := false
	for _, claim := range claims {
		for _, scope := range scopeList(claim) {
			if !strings.HasPrefix(strings.ToLower(scope), scopePrefix) {
				continue
			}
			if err := r.add(scope); err != nil {
				return r, fmt.Errorf("the token's scope %.200q: %w", scope, err)
			}
			found = true
		}
	}
	switch {
	case !found:
		return r, errNoScope
	case r.edit != nil && !r.namesRole:
		r.role = access.RoleOperator
	case r.isScoped(): // An admin could lift the limit.
		r.role = min(r.role, access.RoleOperator)
	}
	return r, nil
}

var errNoScope = errors.New("the token has no scope for the router, such as fingerpost.send:PATTERN or fingerpost.role:viewer")

// findClaim returns the value at a path such as realm_access.roles, or nil. A claim's own name may have
// dots too, as Auth0's https://example.com/roles has.
func findClaim(claims map[string]any, path string) any {
	if value, ok := claims[path]; ok {
		return value
	}
	for i, c := range path {
		if c != '.' {
			continue
		}
		inner, _ := claims[path[:i]].(map[string]any)
		if len(inner) == 0 {
			continue
		}
		if value := findClaim(inner, path[i+1:]); value != nil {
			return value
		}
	}
	return nil
}

// scopeList reads words in one string (RFC 8693, 4.2), or a list as some issuers write it.
func scopeList(claim any) (scopes []string) {
	if words, ok := claim.(string); ok {
		return strings.Fields(words)
	}
	list, _ := claim.([]any)
	for _, entry := range list {
		if words, ok := entry.(string); ok {
			scopes = append(scopes, strings.Fields(words)...)
		}
	}
	return scopes
}

func (r *rights) add(scope string) error {
	rest, isLowerCase := strings.CutPrefix(scope, scopePrefix)
	if !isLowerCase {
		return errors.New("write " + scopePrefix + " in lower case")
	}
	kind, value, _ := strings.Cut(rest, ":")
	if value == "" {
		return errors.New("a colon and a value must follow")
	}
	switch kind {
	case "role":
		role, err := access.ParseRole(value)
		r.role = max(r.role, role)
		r.namesRole = true
		return err
	case "send":
		r.send = append(r.send, value)
		return routetable.ValidatePattern(value)
	case "receive":
		r.receive = append(r.receive, value)
		return routetable.ValidatePattern(value)
	case "edit":
		r.edit = append(r.edit, value)
		return access.CheckEdit(value)
	case "edit-to":
		r.editTo = append(r.editTo, value)
		return access.CheckEditTo(value)
	}
	return errors.New("write role, send, receive, edit or edit-to after the dot")
}

// grantCache lets tokens with the same list share its grants. That saves a table for each login, and lets the
// data plane check an address once for all of them.
type grantCache struct {
	mu     sync.Mutex
	byList map[string]*access.Grants
}

// maxCachedLists bounds a grantCache, which is emptied when it is full.
const maxCachedLists = 1024

// of returns the grants of a list. They allow nothing if it is empty.
func (c *grantCache) of(patterns []string) (*access.Grants, error) {
	key := strings.Join(patterns, " ")
	c.mu.Lock()
	defer c.mu.Unlock()
	if g := c.byList[key]; g != nil {
		return g, nil
	}
	g, err := access.NewGrants(patterns)
	if err != nil {
		return nil, err
	}
	if c.byList == nil || len(c.byList) >= maxCachedLists {
		c.byList = map[string]*access.Grants{}
	}
	c.byList[key] = g
	return g, nil
}
