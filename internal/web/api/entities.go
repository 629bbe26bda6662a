package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// waitForMembers calls ask, whose time does not count toward Server-Timing.
func (c *call) waitForMembers(ask func()) {
	askedAt := time.Now()
	ask()
	c.began = c.began.Add(time.Since(askedAt))
}

// gathering reads the parameter local.
func (c *call) gathering() (admin.Gathering, error) {
	isLocal, err := c.arguments.Flag("local")
	return admin.Gathering{IsLocal: isLocal, MaxAge: admin.ConsolePause}, err
}

// entities returns the entities of a type.
func (c *call) entities(kind string) (all []admin.Entity, err error) {
	if kind != "member" {
		return admin.Entities(c.core, c.caller, kind)
	}
	c.waitForMembers(func() { all, err = admin.Entities(c.core, c.caller, kind) })
	return all, err
}

// list returns the endpoint that lists the entities of a type.
func list(kind string) func(*call) error {
	return func(c *call) error {
		offset, limit, err := c.page()
		if err != nil {
			return err
		}
		c.setETag(c.revision())
		all, err := c.entities(kind)
		if err != nil {
			return err
		}
		if search := strings.ToLower(c.text("search")); search != "" {
			all = slices.DeleteFunc(all, func(e admin.Entity) bool { return !mentions(e, search) })
		}
		first := min(offset, len(all))
		end := min(offset+limit, len(all))
		return c.replyPage(append([]admin.Entity{}, all[first:end]...), end, len(all))
	}
}

// mentions reports whether an attribute of an entity contains text, which must be in lower case. A text such
// as #15 also finds that connection and its links.
func mentions(e admin.Entity, text string) bool {
	if id, isID := strings.CutPrefix(text, "#"); isID && (e["identity"] == "connection/"+id || fmt.Sprint(e["connection"]) == id) {
		return true
	}
	for name, value := range e {
		if s, ok := value.(string); ok && name != "type" && name != "identity" && strings.Contains(strings.ToLower(s), text) {
			return true
		}
	}
	return false
}

// operate returns the endpoint that runs an operation of an entity type.
func operate(kind, operation string) func(*call) error {
	return func(c *call) error {
		if err := c.readArguments(); err != nil {
			return err
		}
		if c.arguments["dryRun"] != nil && kind != "drain" {
			return admin.Refuse(http.StatusBadRequest, "this operation has no dry run")
		}
		if c.arguments["ifRevision"] != nil || c.request.Header.Get("If-Match") != "" {
			return admin.Refuse(http.StatusBadRequest, "this operation takes no If-Match")
		}
		result, err := admin.Call(c.core, c.caller, admin.Request{Operation: operation, Type: kind, Arguments: c.arguments})
		if err != nil {
			return err
		}
		c.setETag(c.revision())
		return c.reply(http.StatusOK, result)
	}
}

func (c *call) listProblems() error {
	gathering, err := c.gathering()
	if err != nil {
		return err
	}
	report, err := admin.GatherProblems(c.core, c.caller, gathering)
	if err != nil {
		return err
	}
	if c.core.Provider("member") != nil { // Most of the time was spent waiting for the members.
		c.began = time.Now()
	}
	return c.reply(http.StatusOK, report.Widest())
}

func (c *call) showSurvey() error {
	backlog, err := c.arguments.Flag("backlog")
	if err != nil {
		return err
	}
	report, err := admin.Survey(c.core, c.caller, survey.Query{Pattern: c.text("pattern"), Backlog: backlog})
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, report)
}

func (c *call) closeConnection() error {
	if _, err := admin.Call(c.core, c.caller, admin.Request{Operation: "DELETE", Type: "connection", Name: c.text("name")}); err != nil {
		return err
	}
	c.response.WriteHeader(http.StatusNoContent)
	return nil
}

func (c *call) showStatus() error {
	routers, err := admin.Entities(c.core, c.caller, "router")
	if err != nil {
		return err
	}
	status := routers[0]
	budget := c.node.Budget()
	status["revision"] = c.revision()
	status["homes"] = admin.Homes(c.core, c.core.Table().Snapshot())
	status["memory"] = map[string]any{"used": budget.Used(), "limit": budget.Limit(), "byProtocol": budget.ByProtocol()}
	c.setETag(status["revision"])
	return c.reply(http.StatusOK, status)
}

func (c *call) listEndedProblems() error {
	gathering, err := c.gathering()
	if err != nil {
		return err
	}
	var ended problem.EndedProblems
	c.waitForMembers(func() { ended, err = admin.GatherEndedProblems(c.core, c.caller, gathering, c.arguments) })
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, ended)
}
