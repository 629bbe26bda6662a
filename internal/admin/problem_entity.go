package admin

import (
	"fmt"
	"regexp"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// ProblemList returns the Provider of problems.
func ProblemList(list func() []problem.Problem) Provider {
	return Listing("problem", func() (all []Entity) {
		for _, p := range list() {
			all = append(all, entityOfProblem(p))
		}
		return all
	}, "severity", "subject", "state", "reason", "advice", "pattern", "address", "since", "cause", "summary", "also", "omitted",
		"error", "client", "details", "addresses", "connection", "hasRoute")
}

func entityOfProblem(p problem.Problem) Entity {
	e := Entity{
		"name": p.Name, "identity": "problem/" + p.Type + "/" + p.Name,
		"severity": p.Severity, "subject": p.Type, "state": p.State, "reason": p.Reason,
	}
	addNameParts(e, p.NameParts)
	if p.Address != "" {
		e["pattern"] = p.Pattern
		e["address"] = p.Address
	}
	if !p.Since.IsZero() {
		e["since"] = p.Since.UTC().Format(time.RFC3339)
	}
	optional := map[string]string{
		"error": p.Error, "client": p.Client, "advice": p.Advice, "cause": p.Cause, "summary": p.Summary, "also": p.Also,
	}
	for name, text := range optional {
		if text != "" {
			e[name] = text
		}
	}
	for _, detail := range p.Details {
		details, _ := e["details"].([]any)
		e["details"] = append(details, detail)
	}
	if p.Omitted > 0 {
		e["omitted"] = p.Omitted
	}
	return e
}

// ProblemOf returns the problem that an entity of ProblemList describes.
func ProblemOf(e Entity) problem.Problem {
	text := func(name string) string { s, _ := e[name].(string); return s }
	since, _ := time.Parse(time.RFC3339, text("since")) // A problem may have none.
	omitted, _ := e["omitted"].(uint64)
	p := problem.Problem{
		Severity: text("severity"), Type: text("subject"), Name: text("name"), State: text("state"), Reason: text("reason"),
		Error: text("error"), Client: text("client"), Advice: text("advice"), Pattern: text("pattern"), Address: text("address"),
		Since: since, Cause: text("cause"), Summary: text("summary"), Also: text("also"), Omitted: omitted,
		NameParts: namePartsOf(e),
	}
	details, _ := e["details"].([]any)
	for _, detail := range details {
		p.AddDetail(fmt.Sprint(detail))
	}
	return p
}

// Problems returns what is wrong now, as a caller may see it. The result is not nil.
func Problems(c *Core, caller Caller) ([]problem.Problem, error) {
	entities, err := Entities(c, caller, "problem")
	all := []problem.Problem{}
	for _, e := range entities {
		all = append(all, ProblemOf(e))
	}
	return all, err
}

func addNameParts(e Entity, n problem.NameParts) {
	if n.Addresses != nil {
		e["addresses"] = listOf(n.Addresses)
	}
	if n.Connection != 0 {
		e["connection"] = n.Connection
	}
	if n.HasRoute {
		e["hasRoute"] = true
	}
}

func namePartsOf(e Entity) (n problem.NameParts) {
	n.Addresses, _ = Arguments(e).Texts("addresses")
	n.Connection, _ = e["connection"].(uint64)
	n.HasRoute, _ = e["hasRoute"].(bool)
	return n
}

// FindingsAttribute returns the value of an entity's attribute findings. It leaves out zero findings.
func FindingsAttribute(all ...problem.Finding) []any {
	list := []any{}
	for _, f := range all {
		if f != (problem.Finding{}) {
			list = append(list, map[string]any{"reason": validText(f.Reason), "error": validText(f.Error), "advice": validText(f.Advice)})
		}
	}
	return list
}

// FindingsOf reads an entity's attribute findings.
func FindingsOf(e Entity) (all []problem.Finding) {
	list, _ := e["findings"].([]any)
	for _, x := range list {
		parts, _ := x.(map[string]any)
		text := func(name string) string { s, _ := parts[name].(string); return s }
		all = append(all, problem.Finding{Reason: text("reason"), Error: text("error"), Advice: text("advice")})
	}
	return all
}

var (
	loginInReason = regexp.MustCompile(`://[^\s"]*@`) // A password that was refused may have a slash.
	quotation     = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\B'[^']*'|` + "`[^`]*`")
)

// hideQuotations masks the parts of a problem's reason that quote the configuration or its files,
// where a secret may have been put in the wrong place. An admin sees everything except the logins
// in URLs.
func (c Caller) hideQuotations(e Entity) {
	p := ProblemOf(e)
	if p.Type != problem.TypeConfiguration && p.Type != problem.TypeCredentials {
		return
	}
	if c.Role < access.RoleAdmin {
		p.Reason = quotation.ReplaceAllLiteralString(p.Reason, `"***"`)
	}
	e["reason"] = loginInReason.ReplaceAllLiteralString(p.Reason, "://***@")
}
