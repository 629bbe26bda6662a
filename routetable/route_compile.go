package routetable

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
)

// compile checks the texts and columns of r and fills r.compiled.
func (e *edit) compile(r *Route, p *pattern.Pattern) error {
	return e.compileInto(new(compiled), r, p)
}

// compileInto is like compile, but uses the empty c as storage.
func (e *edit) compileInto(c *compiled, r *Route, p *pattern.Pattern) error {
	if err := checkColumns(r); err != nil {
		return err
	}
	if err := c.compile(r, p); err != nil {
		return err
	}
	r.compiled = c
	return nil
}

// compile fills c with the compiled form of the route's texts. It refuses an invalid predicate and
// an invalid literal address.
func (c *compiled) compile(r *Route, p *pattern.Pattern) error {
	c.pattern = p
	if len(r.Address) > MaxTextBytes {
		return &RefusedError{What: "the address is longer than 64 KiB", Where: "address"}
	}
	if r.hasPredicate() {
		w, err := predicate.CompileBoth(r.When, r.Selector)
		if err != nil {
			return err
		}
		c.when = w
	}
	if strings.IndexByte(r.Address, '$') < 0 {
		c.template = &literalTemplate
	} else {
		c.template = compileTemplate(r.Address)
	}
	if !c.template.literal {
		c.key = keyFor(r.Mode, templateKey(r.Address))
		return nil
	}
	value := c.template.of(r.Address)
	var h address.Parsed
	if err := h.Parse(value); err != nil {
		return err
	}
	c.key = keyFor(r.Mode, h.Key)
	c.hop = h.Hop
	c.warning = h.Warning
	c.match[0] = Match{Result: value, Problem: h.Problem}
	if h.Problem == "" {
		c.match[0].Hop = &c.hop
	}
	return nil
}

// holds reports whether c is known to equal the result of compiling r. It reports false for any
// route with a selector.
func (c *compiled) holds(r *Route) bool {
	if c.pattern.Text != r.Pattern || r.Selector != "" || !c.hasWhen(r.When) {
		return false
	}
	if isStandbyKey(c.key) != r.isStandby() {
		return false
	}
	if c.template == &literalTemplate {
		return c.match[0].Result == r.Address
	}
	return c.template.text == r.Address
}

// hasWhen reports whether the predicate of c has the given text. The empty text means no predicate.
func (c *compiled) hasWhen(text string) bool {
	if text == "" {
		return c.when == nil
	}
	return c.when != nil && c.when.String() == text
}

// of returns a copy of c that belongs to the route r.
func (c *compiled) of(r *Route) *compiled {
	fresh := *c
	fresh.become(r)
	return &fresh
}

// become adjusts the pointers in a freshly copied c, so that it belongs to the route r.
func (c *compiled) become(r *Route) {
	c.match[0].Route = r
	if c.match[0].Hop != nil {
		c.match[0].Hop = &c.hop
	}
}

// templateKey returns the normal form of an address template. The scheme is in lower case, and is
// amqp:// if the template has none.
func templateKey(text string) string {
	i := strings.Index(text, "://")
	hasLiteralScheme := i > 0 && !strings.ContainsAny(text[:i], "/$")
	if hasLiteralScheme {
		return "$" + strings.ToLower(text[:i]) + text[i:]
	}
	if scheme, ok := address.ReservedScheme(text); ok {
		return "$" + scheme + text[len(scheme):]
	}
	if text[0] != '$' && !isSchemeColon(strings.SplitN(text, "$", 2)[0]) {
		return "$amqp://" + text
	}
	return "$" + text
}
