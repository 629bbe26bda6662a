package rules

import (
	"strconv"
	"strings"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable"
)

// Found is the route that an event goes to.
type Found struct {
	Row       *routetable.Route
	Params    []routetable.Capture // captured by placeholders; of equal names the last counts
	Suffix    string               // what a PathPrefix left of the path
	HasSuffix bool
}

// Finder looks up the routes of events, and reuses its buffers. It is not safe for concurrent use.
type Finder struct {
	view     *View
	property func(string) (string, bool) // reads a property of view
	address  []byte
	groups   []routetable.Group
	params   []routetable.Capture
}

// NewFinder returns a Finder.
func NewFinder() *Finder {
	f := &Finder{}
	f.property = func(name string) (string, bool) { return f.view.property(name) }
	return f
}

// Find returns the first route under the address prefix space that the event matches. The result is
// valid until the next call.
func (f *Finder) Find(s *routetable.Snapshot, space string, v *View) (found Found, ok bool) {
	f.view = v
	f.address = append(append(f.address[:0], space...), strings.Trim(v.Path, "/")...)
	address := unsafe.String(unsafe.SliceData(f.address), len(f.address)) // a lookup copies what it keeps
	f.groups = s.LookupInto(f.groups[:0], address, f.property)
	for _, g := range f.groups {
		for i := range g.Matches {
			if r := g.Matches[i].Route; !r.Optional && r.Predicate() != nil {
				found.Row = r
				found.Params, found.Suffix, found.HasSuffix = r.Predicate().Capture(f.params[:0], f.property)
				f.params = found.Params
				return found, true
			}
		}
	}
	return found, false
}

// trialSpace is the address prefix of the routes of a RuleSet.
const trialSpace = "web://"

// RuleSet holds rules in a table of their own, for trying them out.
type RuleSet struct {
	Conflicts []Conflict

	table *routetable.Table
	rules map[string]*Rule // keyed by the origin of the rule's routes
}

// NewRuleSet builds the table. Of rules with equal priority the earlier is tried first.
func NewRuleSet(rules []*Rule) (*RuleSet, error) {
	s := &RuleSet{Conflicts: conflicts(rules), table: routetable.New(), rules: map[string]*Rule{}}
	var ops []routetable.Op
	for i, r := range rules {
		origin := "rules://r" + strconv.Itoa(i)
		s.rules[origin] = r
		for _, row := range r.Routes(trialSpace, "comp:rules", origin) {
			ops = append(ops, routetable.Op{Verb: routetable.VerbAdd, Route: row})
		}
	}
	_, err := s.table.Apply(ops...)
	return s, err
}

// Match returns the rule that matches the event.
func (s *RuleSet) Match(v *View) (*Rule, Found, bool) {
	f, ok := NewFinder().Find(s.table.Snapshot(), trialSpace, v)
	if !ok {
		return nil, f, false
	}
	return s.rules[f.Row.Origin], f, true
}

// View is what rules see of an event. Only an event from an HTTP request has method, host and path.
type View struct {
	Type         string
	Target       string // the name of the component that the event is for; empty: any
	Method, Host string
	Path         string // decoded
	Header       map[string][]string
	Query        map[string][]string

	HasMethod, HasHost, HasPath bool
}

// property returns a property for the predicates of predicate.Compile.
func (v *View) property(name string) (string, bool) {
	switch name {
	case "type":
		return v.Type, true
	case "target":
		return v.Target, v.Target != ""
	case "method":
		return v.Method, v.HasMethod
	case "host":
		return v.Host, v.HasHost
	case "path":
		return v.Path, v.HasPath
	}
	values := v.Query
	key, ok := strings.CutPrefix(name, "query:")
	if !ok {
		values = v.Header
		key, ok = strings.CutPrefix(name, "header:")
	}
	if list := values[key]; ok && len(list) > 0 {
		return predicate.JoinValues(list), true
	}
	return "", false
}

// Set stores one of an event's values, if rules can see it.
func (v *View) Set(name string, x Value) {
	switch x := x.(type) {
	case string:
		switch name {
		case "method":
			v.Method = x
			v.HasMethod = true
		case "host":
			v.Host = x
			v.HasHost = true
		case "path":
			v.Path = x
			v.HasPath = true
		}
	case map[string][]string:
		switch name {
		case "header":
			v.Header = x
		case "queryParam":
			v.Query = x
		}
	}
}
