package rules

import (
	"errors"
	"fmt"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable"
)

// Rule is the compiled rule of a component's route, in one environment.
type Rule struct {
	ID       int
	Resolved string   // the text with the variables filled in
	Priority int      // the rule with the highest is tried first
	Required []string // variables that the rule needs, such as Vars.sub
	Missing  []string // required variables that the environment lacks; the rule then matches nothing

	when *routetable.When
}

// The stages at which a rule may be refused.
const (
	StageTemplateParse   = "template-parse"
	StageTemplateResolve = "template-resolve"
	StageRuleParse       = "rule-parse"
)

// RuleError says why a rule was refused.
type RuleError struct {
	ID    int
	Stage string
	Err   error
}

func (e *RuleError) Error() string { return fmt.Sprintf("route %d: %s: %v", e.ID, e.Stage, e.Err) }
func (e *RuleError) Unwrap() error { return e.Err }

// maxRule is the longest text of a rule, as written and resolved.
const maxRule = 16 << 10

var errRuleSize = errors.New("longer than 16 KiB")

// CompileRule compiles the rule of the route with the id. The error is a *RuleError.
//
// The text is a Template, and its result is a predicate (predicate.Compile). Runs of blanks
// count as one, also inside strings.
func CompileRule(id int, text string, vars Vars) (*Rule, error) {
	t, err := ParseTemplate(text)
	if err != nil {
		return nil, &RuleError{id, StageTemplateParse, err}
	}
	r := &Rule{ID: id, Required: t.Required()}
	if r.Resolved, err = t.Resolve(vars, nil); err != nil {
		return nil, &RuleError{id, StageTemplateResolve, err}
	}
	r.Priority = priority(r.Resolved)
	if r.when, err = predicate.Compile(r.Resolved); err != nil {
		return nil, &RuleError{id, StageRuleParse, err}
	}
	for _, name := range r.Required {
		if !vars.Has(name) {
			r.Missing = append(r.Missing, name)
		}
	}
	return r, nil
}

// priority returns the length of a rule in bytes, counting each placeholder as {}. A placeholder
// runs from a { that is neither the first byte nor escaped to the next }.
func priority(text string) int {
	n := 0
	for i := 0; i < len(text); i++ {
		n++
		if text[i] != '{' || i == 0 || text[i-1] == '\\' {
			continue
		}
		if end := strings.IndexByte(text[i:], '}'); end > 0 {
			n++
			i += end
		}
	}
	return n
}

// topOrder is the table order of priority 0. Higher priorities come earlier.
const topOrder = maxRule

// Routes returns the routes that send matching events under the address prefix space to an address.
// A rule with missing variables has none.
func (r *Rule) Routes(space, address, origin string) []routetable.Route {
	if len(r.Missing) > 0 {
		return nil
	}
	var rows []routetable.Route
	for _, pattern := range r.when.Cover(space) {
		row := routetable.NewRoute(pattern, address)
		row.When = r.Resolved
		row.Origin = origin
		row.Order = topOrder - r.Priority
		rows = append(rows, row)
	}
	return rows
}

// Conflict is a pair of equal rules. First gets all their events.
type Conflict struct{ First, Second *Rule }

// conflicts finds rules with equal text. It expects them in the order in which they are tried.
func conflicts(rules []*Rule) []Conflict {
	var found []Conflict
	seen := map[string]*Rule{}
	for _, r := range rules {
		if first := seen[r.Resolved]; first != nil {
			found = append(found, Conflict{first, r})
		} else if len(r.Missing) == 0 {
			seen[r.Resolved] = r
		}
	}
	return found
}

// Vars are the variables of an environment, by name.
type Vars map[string]Value

// Has reports whether a name such as "Vars.x" is defined. It is false for secrets.
func (v Vars) Has(name string) bool {
	name, ok := strings.CutPrefix(name, "Vars.")
	_, there := v[name]
	return ok && there
}
