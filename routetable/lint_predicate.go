package routetable

import (
	"fmt"

	"github.com/fingerpost/fingerpost/internal/route/predicate"
)

// warnPredicate appends the warnings about a route's when and selector.
func warnPredicate(dst []Warning, r *Route) []Warning {
	if r.When != "" {
		if err := checkSymbols(r.compiled.when); err != nil {
			dst = append(dst, warning(r, err.What+", so each message may take seconds: "+err.Hint))
		}
	}
	if name := predicate.NeedlessQuotes(r.Selector); name != "" {
		dst = append(dst, warning(r, fmt.Sprintf(`"%s" in the selector names a property: for a text, write '%s'`, name, name)))
	}
	return dst
}

func checkSymbols(w *When) *RefusedError {
	n := predicate.Symbols(w)
	if n <= predicate.MaxSymbols {
		return nil
	}
	return &RefusedError{
		What:  fmt.Sprintf("the regular expressions of the when stand for %d symbols, and the limit is %d", n, predicate.MaxSymbols),
		Where: "when",
		Hint:  "shorten them, and write + or * in place of a repeat such as {1,1000}",
	}
}

// CheckWhen returns a *RefusedError if r has a when that is too costly to match, unless a route of
// its pattern has that when already. A router and routectl make this check for each edit. The table
// itself only warns, so that stored tables still load.
//
// It serves the router itself.
func (s *Snapshot) CheckWhen(r *Route) error {
	if r.When == "" {
		return nil
	}
	w, err := predicate.Compile(r.When)
	if err != nil {
		return nil // The edit itself reports the mistake, with its place.
	}
	refused := checkSymbols(w)
	if refused == nil {
		return nil
	}
	for _, old := range s.routesOf(r.Pattern) {
		if old.When == r.When {
			return nil
		}
	}
	return refused
}

// WithWhen yields the routes that have a when, and decodes few others.
func (f *File) WithWhen(yield func(*Route) bool) {
	for i := range f.Routes {
		if f.Routes[i].When != "" && !yield(&f.Routes[i]) {
			return
		}
	}
	for _, rec := range f.records {
		if rec.flags()&recWhen == 0 {
			continue
		}
		if r := decodeRecord(rec, 0); r.When != "" && !yield(r) {
			return
		}
	}
}
