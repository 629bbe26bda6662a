package pattern

import (
	"strings"

	"github.com/gobwas/glob"
)

// A route that leads back into the table must not match its own results again, or it would rewrite
// an address forever. To recognise those results, routetable derives a second pattern from the
// route's address (route_form.go there). It is in the dialect of the route's own pattern p.
//
// For the route orders.* --> route:orders.v2.$1, the steps are:
//
//	p.Escape("orders.v2.")         orders.v2.
//	p.GroupText(1)                 *
//	p.CompileAlike("orders.v2.*")  matches the result orders.v2.eu, but not orders.eu

var wildEscaper = strings.NewReplacer(`*`, `\*`, `%`, `\%`, `\`, `\\`)

// Escape returns the text that matches a literal. The topic dialect has no escapes.
func (p *Pattern) Escape(literal string) string {
	switch {
	case strings.HasPrefix(p.Text, GlobPrefix):
		return glob.QuoteMeta(literal)
	case strings.HasPrefix(p.Text, TopicPrefix):
		return literal
	}
	return wildEscaper.Replace(literal)
}

// GroupText returns the text that matches what group n captures. Group 0 is the whole address.
func (p *Pattern) GroupText(n int) string {
	text := strings.TrimPrefix(p.Text, GlobPrefix)
	if p.Text == TopicPrefix+"*" { // Only here does one star of a topic match slashes.
		text += "*"
	}
	switch {
	case n == 0:
		return text
	case n < 0 || n > p.Groups:
		return ""
	}
	switch kind := p.Forms[0].wild.kinds[n-1]; {
	case !p.Forms[0].topic:
		return string(kind)
	case kind == wildAny:
		return "**"
	}
	return "*"
}

// CompileAlike compiles a text that consists of results of Escape and GroupText. It returns nil if
// the text exceeds a limit. The result is for addresses that match p, so a topic's rules for "@" and
// slashes are left to p.
func (p *Pattern) CompileAlike(text string) *Pattern {
	if strings.HasPrefix(p.Text, GlobPrefix) {
		text = GlobPrefix + text
	}
	alike, err := Compile(text)
	if err != nil {
		return nil
	}
	for i := range alike.Forms {
		alike.Forms[i].topic = false
	}
	return alike
}
