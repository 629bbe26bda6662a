package pattern

import (
	"slices"
	"strconv"
	"strings"

	"github.com/gobwas/glob/syntax"

	"github.com/fingerpost/fingerpost/internal/route/address"
)

// Sample returns a matching address in which each wildcard matches a different text. ok is false
// for a glob that has special characters other than stars.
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

// Probes returns matching addresses that stand for all others. Each alternative has two, in which the
// wildcards match a character of private use: alone, and on both sides of a slash where that fits.
func (p *Pattern) Probes() []string {
	const word = "\uE000"
	probes := slices.Clone(p.Literals)
	for i := range p.Forms {
		probes = append(probes, p.Forms[i].fill(word, word), p.Forms[i].fill(word, word+"/"+word))
	}
	return slices.DeleteFunc(probes, func(addr string) bool { return !p.Match(addr) })
}

// fill writes the form with path for each wildcard that may match a slash, and word for the others.
func (f *Form) fill(word, path string) string {
	var b strings.Builder
	if f.wild != nil {
		for i, kind := range f.wild.kinds {
			b.WriteString(f.wild.lits[i])
			if kind == wildAny {
				b.WriteString(path)
			} else {
				b.WriteString(word)
			}
		}
		return b.String() + f.wild.lits[len(f.wild.kinds)]
	}
	for _, t := range f.glob.tokens {
		switch {
		case t.kind == syntax.Text:
			b.WriteString(t.lit)
		case t.kind == syntax.Super:
			b.WriteString(path)
		case t.kind != syntax.RangeOpen || t.not:
			b.WriteString(word)
		case t.list != "":
			b.WriteRune([]rune(t.list)[0])
		default:
			b.WriteRune(t.lo)
		}
	}
	return b.String()
}

// Prefix returns the common prefix of all matching addresses.
func (p *Pattern) Prefix() string {
	common := ""
	begun := false
	add := func(text string) {
		if !begun {
			common = text
			begun = true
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

// StarPrefix returns the prefix of a pattern of the form "prefix*".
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

// Covers reports whether p, of the form "prefix*", certainly matches all that b matches.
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

// Competes reports whether the pattern matches names of a scheme that uses only the first route or
// group. The prefix decides, because it has to contain the whole scheme (MinPrefix).
func (p *Pattern) Competes() bool {
	one := func(text string) bool {
		mode := address.ModeOf(text)
		return mode != address.TableMode && mode != address.AllRoutes
	}
	if slices.ContainsFunc(p.Literals, one) {
		return true
	}
	for i := range p.Forms {
		if one(p.Forms[i].Prefix) {
			return true
		}
	}
	return false
}

// Literals yields the literal runs of the form. Every match contains each of them.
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
			wildcard(t.kind == syntax.Super || (t.kind == syntax.RangeOpen && t.has('/')))
		}
	}
}

// Includes reports whether p, of any form, certainly matches all that b matches.
func (p *Pattern) Includes(b *Pattern) bool {
	if _, isStar := p.StarPrefix(); isStar || len(b.Forms) == 0 {
		return p.Covers(b)
	}
	topics, takesRest := strings.CutSuffix(p.Text, "**")
	isTopicTree := takesRest && strings.HasPrefix(topics, TopicPrefix) && !strings.Contains(topics, "*")
	return p.Text == b.Text || (isTopicTree && strings.HasPrefix(b.Text, topics))
}
