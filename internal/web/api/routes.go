package api

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

func (c *call) listRoutes() error {
	filter := admin.RouteFilter{
		OfPattern: c.arguments["pattern"] != nil, Pattern: c.text("pattern"), Origin: c.text("origin"), Space: c.text("space"),
	}
	if filter.Space != "" && filter.Space != admin.PlainSpace && !slices.Contains(address.Schemes(), filter.Space) {
		return admin.Refuse(http.StatusBadRequest, "space is %.100q: give plain, %s",
			filter.Space, strings.Join(address.Schemes(), ", "))
	}
	hasReceiveRate, err := c.arguments.Flag("receiveRate")
	if err != nil {
		return err
	}
	q, err := c.beginPage()
	if err != nil {
		return err
	}
	page, total, err := admin.Routes(c.core, c.caller, filter, q)
	if err != nil {
		return err
	}
	routes := make([]listedRoute, len(page))
	for i := range page {
		routes[i] = listedRoute(page[i])
		// A listing can be loaded as a table file, and table files have no receiveRate field.
		if !hasReceiveRate {
			routes[i].Traffic.ReceiveRate = 0
		}
	}
	return c.replyPage(routes, q.Offset+len(page), total)
}

// beginPage reads which page of routes or names is asked for, gathers the members' figures, and sets the ETag.
func (c *call) beginPage() (q admin.PageQuery, err error) {
	q = admin.PageQuery{Text: c.text("search"), Order: admin.RouteOrder(c.text("sort"))}
	if q.Order != "" && q.Order != admin.ByRate && q.Order != admin.ByFailures {
		return q, admin.Refuse(http.StatusBadRequest, "sort is %.100q: give rate or failures, or leave it out for table order", q.Order)
	}
	if q.Offset, q.Limit, err = c.page(); err != nil {
		return q, err
	}
	gathering, err := c.gathering()
	if err != nil {
		return q, err
	}
	c.waitForMembers(func() { q.Gathered = admin.GatherRoutes(c.core, gathering) })
	// The revision is read first. If a change comes between, If-Match with this ETag fails.
	c.setETag(c.revision())
	return q, nil
}

// replyPage writes a part of a list. next is the offset of the entry after it.
func (c *call) replyPage(page any, next, total int) error {
	c.response.Header().Set("X-Total-Count", strconv.Itoa(total))
	if next < total {
		query := c.request.URL.Query()
		query.Set("offset", strconv.Itoa(next))
		c.response.Header().Set("Link", "<"+c.request.URL.Path+"?"+query.Encode()+`>; rel="next"`)
	}
	return c.reply(http.StatusOK, page)
}

// editRoutes returns the endpoint that runs an operation on one route, or on a list of routes as a
// single change.
func editRoutes(operation string) func(*call) error {
	return func(c *call) error {
		var body any
		if err := c.decode(&body, maxJSONBytes); err != nil {
			return err
		}
		if route, ok := keepNumerals(body).(map[string]any); ok {
			if err := c.addArguments(withoutCounters(route)); err != nil {
				return err
			}
			return c.change(operation, c.arguments)
		}
		routes, _ := fromJSON(body).([]any)
		for _, v := range routes {
			route, ok := v.(map[string]any)
			if !ok || route["dryRun"] != nil || route["ifRevision"] != nil {
				routes = nil
				break
			}
			withoutCounters(route)["operation"] = operation
		}
		if routes == nil {
			return admin.Refuse(http.StatusBadRequest,
				`the body must be a route, such as {"pattern": "orders", "address": "route:new"}, or a list of routes`)
		}
		c.arguments["ops"] = routes
		return c.change("APPLY", c.arguments)
	}
}

// withoutCounters deletes the counters from a route, so that a client can send a route back as it
// was listed.
func withoutCounters(route map[string]any) map[string]any {
	for _, name := range counterNames() {
		delete(route, name)
	}
	return route
}

func (c *call) deleteRoutes() error {
	if err := c.readEditArguments(); err != nil {
		return err
	}
	withoutCounters(c.arguments)
	if routetable.Configured(c.text("origin")) {
		delete(c.arguments, "origin") // Pattern and address identify a configured route.
	}
	if _, given := c.arguments["address"]; !given {
		return c.change("DELETE-PATTERN", c.arguments)
	}
	return c.change("DELETE-ROUTE", c.arguments)
}

// editTable returns the endpoint that runs an operation with the members of the body as its arguments.
func editTable(operation string) func(*call) error {
	return func(c *call) error {
		if err := c.readEditArguments(); err != nil {
			return err
		}
		for name := range c.arguments {
			isForce := name == "force" && operation == "ROLLBACK"
			if !isForce && !slices.Contains([]string{"ops", "revision", "ifRevision", "dryRun"}, name) {
				return admin.Refuse(http.StatusBadRequest, "the body has an unknown member, %.100q", name)
			}
		}
		return c.change(operation, c.arguments)
	}
}

// change runs an operation that changes the table, under the condition of If-Match.
func (c *call) change(operation string, arguments map[string]any) error {
	if err := c.readIfMatch(); err != nil {
		return err
	}
	pasted, err := c.readPasted(operation, arguments)
	if err != nil {
		return err
	}
	result, err := c.manage(operation, arguments)
	if err == nil {
		warnings, _ := result["warnings"].([]any)
		result["warnings"] = append(warnings, pasted...)
	}
	return c.replyChange(result, err)
}

// replyChange writes the result of a change or of its dry run.
func (c *call) replyChange(result map[string]any, err error) error {
	if err != nil {
		refusal := admin.AsError(err)
		current := c.revision()
		c.setETag(current)
		if seen, given, _ := c.arguments.Count("ifRevision"); given && seen != current && refusal.Status == http.StatusConflict {
			refusal.Status = http.StatusPreconditionFailed
		}
		return refusal
	}
	c.setETag(result["revision"])
	status := http.StatusOK
	if dryRun, _ := c.arguments.Flag("dryRun"); dryRun {
		result["dryRun"] = true
	} else if c.request.Method == http.MethodPost && c.request.URL.Path == Prefix+"routes" && result["added"] != uint64(0) {
		status = http.StatusCreated
	}
	return c.reply(status, result)
}

func (c *call) explain() error {
	if c.arguments["address"] == nil && c.arguments["target"] == nil {
		return admin.Refuse(http.StatusBadRequest, "address is missing: ask for explain?address=NAME")
	}
	if text := c.text("properties"); text != "" {
		var properties map[string]any
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		if d.Decode(&properties) != nil || d.More() {
			return admin.Refuse(http.StatusBadRequest, `properties must be a JSON object, such as {"region": "eu"}`)
		}
		c.arguments["properties"] = fromJSON(properties)
	} else {
		delete(c.arguments, "properties")
	}
	c.setETag(c.revision())
	if coversCluster, _ := c.arguments.Flag("cluster"); coversCluster { // EXPLAIN refuses a bad value, and shares this result.
		c.waitForMembers(func() { admin.GatherRoutes(c.core, admin.Gathering{MaxAge: admin.ConsolePause}) })
	}
	explanation, err := c.manage("EXPLAIN", c.arguments)
	if err != nil {
		return err
	}
	matches, _ := explanation["matches"].([]any)
	for _, m := range matches {
		match, _ := m.(map[string]any)
		if text, ok := match[admin.ClusterAttribute].(string); ok {
			match[admin.ClusterAttribute] = json.RawMessage(text)
		}
	}
	warnOfPasted(explanation, c.text("address"))
	return c.reply(http.StatusOK, explanation)
}
