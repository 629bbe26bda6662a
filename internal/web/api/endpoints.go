package api

import (
	"net/http"

	"github.com/fingerpost/fingerpost/internal/access"
)

// endpoint is one method of one path.
type endpoint struct {
	method, path string

	// role is checked before the body is read. admin.Core checks its own operations again.
	role access.Role

	parameters string // the names that the query may have, separated by spaces
	run        func(*call) error
}

// isEdit reports whether a refusal of the endpoint belongs in the audit log.
func (e endpoint) isEdit() bool {
	return e.method != http.MethodGet && e.role >= access.RoleOperator && e.path != "messages"
}

// endpoints returns the whole API. No path may overlap with the relay's, "relay/connect".
func endpoints() []endpoint {
	const (
		get, post, put, patch, remove = http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete

		anybody, viewer, operator = access.RoleNone, access.RoleViewer, access.RoleOperator

		paging = "search offset limit"
	)
	return []endpoint{
		{get, "openapi.json", anybody, "", (*call).describe},
		{get, "session", anybody, "", (*call).showSession},
		{post, "session", anybody, "", (*call).logIn},
		{remove, "session", anybody, "", (*call).logOut},
		{get, "rights", operator, "patterns", (*call).showRights},

		{get, "status", viewer, "", (*call).showStatus},
		{get, "samples", viewer, "since", (*call).listSamples},
		{get, "problems", viewer, "local", (*call).listProblems},
		{get, "ended-problems", viewer, "local since", (*call).listEndedProblems},

		{get, "picture", viewer, "name pattern", (*call).showPicture},
		{get, "names", viewer, paging + " sort local", (*call).listNames},
		{get, "routes", viewer, paging + " pattern origin space sort receiveRate local", (*call).listRoutes},
		{post, "routes", operator, "dryRun", editRoutes("ADD")},
		{patch, "routes", operator, "dryRun", editRoutes("SET")},
		{remove, "routes", operator, "pattern address origin mode dryRun", (*call).deleteRoutes},
		{post, "apply", operator, "dryRun", editTable("APPLY")},
		{get, "explain", viewer, "address target properties cluster", (*call).explain},
		{get, "table", viewer, "format", (*call).exportTable},
		{put, "table", operator, "mode source strict force dryRun", (*call).loadTable},
		{get, "history", viewer, "before pattern limit summaries", (*call).listHistory},
		{get, "diff", viewer, "from to limit", (*call).diff},
		{post, "rollback", operator, "revision force dryRun", editTable("ROLLBACK")},
		{post, "undo", operator, "pattern revision dryRun", (*call).undo},
		{get, "changes", viewer, "snapshot", (*call).streamChanges},

		{post, "messages", operator, "", (*call).sendMessage},
		{get, "trace", operator, "pattern failures id", (*call).streamTrace},

		{get, "hops", viewer, paging, list("hop")},
		{post, "hops/drain", operator, "hop dryRun", operate("drain", "DRAIN")},
		{post, "hops/undrain", operator, "hop dryRun", operate("drain", "UNDRAIN")},
		{get, "sources", viewer, paging, list("source")},
		{post, "sources", operator, "", operate("source", "ADD-SOURCE")},
		{remove, "sources/{name}", operator, "", operate("source", "DELETE-SOURCE")},
		{post, "sources/{name}/resume", operator, "", operate("source", "RESUME-SOURCE")},
		{get, "connections", viewer, paging, list("connection")},
		{remove, "connections/{name}", access.RoleAdmin, "", (*call).closeConnection},
		{get, "links", viewer, paging, list("link")},
		{get, "survey", viewer, "pattern backlog", (*call).showSurvey},
		{get, "addresses", viewer, paging + " address hop step backlog", (*call).showAddresses},
		{get, "peers", viewer, paging, list("peer")},
		{post, "peers/{name}/forget", operator, "", operate("peer", "FORGET")},
		{get, "unrouted", viewer, paging, list("unrouted")},
		{get, "cluster", viewer, paging, list("member")},
	}
}
