package pattern

import (
	"strconv"
	"strings"

	"github.com/gobwas/glob/syntax"

	"github.com/fingerpost/fingerpost/routetable/internal/address"
)

// sample is an address that fits a pattern, each of whose wildcards takes something of its own. A glob with more than stars has none.
func (p *Pattern) Sample() (addr string, ok bool) {
	if p.IsLiteral() {
		return p.Literals[0], true
	}
	if len(p.Literals) > 0 || len(p.Forms) != 1 || p.Forms[0].wild == nil {
		return "", false
	}
	w := p.Forms[0].wild
	var b strings.Builder
	for i, lit := range w.lits {
		b.WriteString(lit)
		if i < len(w.kinds) {
			b.WriteString("w" + strconv.Itoa(i) + "w")
		}
	}
	addr = b.String()
	return addr, p.Match(addr)
}

// Prefix is what every address that fits begins with.
func (p *Pattern) Prefix() string {
	common, begun := "", false
	add := func(text string) {
		if !begun {
			common, begun = text, true
			return
		}
		n := 0
		for n < min(len(common), len(text)) && common[n] == text[n] {
			n++
		}
		common = common[:n]
	}
	for _, lit := range p.Literals {
		add(lit)
	}
	for i := range p.Forms {
		add(p.Forms[i].Prefix)
	}
	return common
}

// starOf is the prefix of a pattern that is "prefix*".
func (p *Pattern) StarPrefix() (prefix string, ok bool) {
	if len(p.Literals) > 0 || len(p.Forms) != 1 || p.Forms[0].wild == nil || p.Forms[0].topic {
		return "", false
	}
	w := p.Forms[0].wild
	if len(w.kinds) != 1 || w.kinds[0] != wildAny || w.lits[1] != "" {
		return "", false
	}
	return w.lits[0], true
}

// covers reports whether all that fits b surely fits a, which is a "prefix*".
func (p *Pattern) Covers(b *Pattern) bool {
	star, _ := p.StarPrefix()
	for i := range b.Literals {
		if !p.Match(b.Literals[i]) {
			return false
		}
	}
	for i := range b.Forms {
		prefix := b.Forms[i].Prefix
		if !strings.HasPrefix(prefix, star) || MinPrefix(prefix) > len(star) {
			return false
		}
	}
	return true
}

// competes reports whether the pattern fits addresses of which not every row is used, in whatever match mode: a pattern fits names of a
// reserved scheme only where it holds all of it.
func (p *Pattern) Competes() bool {
	one := func(text string) bool {
		mode := address.ModeOf(text)
		return mode != address.TableMode && mode != address.AllRoutes
	}
	for _, lit := range p.Literals {
		if one(lit) {
			return true
		}
	}
	for i := range p.Forms {
		if one(p.Forms[i].Prefix) {
			return true
		}
	}
	return false
}

// Literals gives the literal runs of a form: every address that fits holds each.
func (f *Form) Literals(yield func(string) bool) {
	if f.wild != nil {
		for _, lit := range f.wild.lits {
			if !yield(lit) {
				return
			}
		}
		return
	}
	for i := range f.glob.tokens {
		if t := &f.glob.tokens[i]; t.kind == syntax.Text && !yield(t.lit) {
			return
		}
	}
}

// Walk calls literal and wildcard for the parts of the form in order. The argument of wildcard says
// whether that wildcard can match a slash.
func (f *Form) Walk(literal func(string), wildcard func(takesSlash bool)) {
	if f.wild != nil {
		for i, lit := range f.wild.lits {
			literal(lit)
			if i < len(f.wild.kinds) {
				wildcard(f.wild.kinds[i] == wildAny)
			}
		}
		return
	}
	for i := range f.glob.tokens {
		if t := &f.glob.tokens[i]; t.kind == syntax.Text {
			literal(t.lit)
		} else {
			wildcard(t.kind == syntax.Super || t.kind == syntax.RangeOpen && t.has('/'))
		}
	}
}
