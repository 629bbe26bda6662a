package api

import (
	"encoding/json"
	"net/http"

	"github.com/fingerpost/fingerpost/internal/admin"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
)

// showRights says which of some patterns the caller may edit, and to which it may send. A wildcard counts
// for sending if it may be edited, since the caller has yet to choose a name.
func (c *call) showRights() error {
	var patterns []string
	if json.Unmarshal([]byte(c.text("patterns")), &patterns) != nil || len(patterns) > defaultLimit {
		return admin.Refuse(http.StatusBadRequest, `patterns must be a JSON list of at most %d strings, such as ["orders"]`, defaultLimit)
	}
	edit := []string{}
	send := []string{}
	grants := c.account.WithDefaults().Send
	for _, pattern := range patterns {
		mayEdit := c.caller.Scope.Covers(pattern)
		if mayEdit {
			edit = append(edit, pattern)
		}
		if name, isName := routepattern.LiteralOf(pattern); (isName && grants.Allow(name)) || (!isName && mayEdit) {
			send = append(send, pattern)
		}
	}
	return c.reply(http.StatusOK, map[string]any{"edit": edit, "send": send})
}
