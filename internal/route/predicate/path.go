package predicate

import (
	"errors"
	"strings"
)

// pathPattern is the pattern of a host or a path, split at its separator.
type pathPattern struct {
	separator byte
	prefix    bool // further parts may follow
	never     bool // the pattern of Host or Path is empty, so nothing matches
	named     bool // a placeholder has a name
	leadParts int32
	lead      string // the first leadParts parts, which are literal, joined by the separator
	parts     []segment
}

// segment is one part: literal text, or a placeholder.
type segment struct {
	lit  string
	wild bool
	name string       // the placeholder's name; may be empty
	re   *wholeRegexp // the placeholder's regex; nil matches any non-empty text
}

// Errors of a pattern.
var (
	errUnclosed   = errors.New("a placeholder is not closed: expected }")
	errTextBefore = errors.New("text before { : a placeholder has to be a whole part")
	errTextAfter  = errors.New("text after } : a placeholder has to be a whole part")
)

// parse reads a pattern:
//
//	pattern     = { separator } part { separator { separator } part } { separator }
//	part        = literal | placeholder
//	literal     = text without separator; \{ is a {
//	placeholder = "{" [ name ] [ ":" regex ] "}" | "{^" regex "}"
//
// A placeholder without a regex matches any non-empty part. It ends at the "}" that balances its "{",
// or at the first "}" if none does; escaped braces do not count. In a host pattern the colons of a
// regex are dropped, as KubeFox does.
func (p *pathPattern) parse(text string, separator byte, prefix bool) error {
	p.separator = separator
	p.prefix = prefix
	for at := 0; at < len(text); {
		if text[at] == separator {
			at++
			continue
		}
		var one segment
		var err error
		if text[at] == '{' {
			at, err = one.placeholder(text, at, separator)
		} else {
			at, err = one.literal(text, at, separator)
		}
		if err != nil {
			return err
		}
		p.named = p.named || one.name != ""
		p.parts = append(p.parts, one)
	}
	for ; int(p.leadParts) < len(p.parts) && !p.parts[p.leadParts].wild; p.leadParts++ {
		if p.leadParts > 0 {
			p.lead += string(separator)
		}
		p.lead += p.parts[p.leadParts].lit
	}
	p.never = len(p.parts) == 0 && !prefix && (text == "" || separator != '/')
	return nil
}

func (one *segment) literal(text string, at int, separator byte) (int, error) {
	var b []byte
	for ; at < len(text) && text[at] != separator; at++ {
		switch {
		case text[at] == '\\' && at+1 < len(text) && text[at+1] == '{':
			at++
		case text[at] == '{':
			return at, errTextBefore
		}
		b = append(b, text[at])
	}
	one.lit = string(b)
	return at, nil
}

func (one *segment) placeholder(text string, at int, separator byte) (int, error) {
	end := closing(text, at)
	if end < 0 {
		return at, errUnclosed
	}
	body := text[at+1 : end]
	at = end + 1
	if at < len(text) && text[at] != separator {
		return at, errTextAfter
	}
	one.wild = true
	var re string
	if strings.HasPrefix(body, "^") { // a regex without a name
		re = body
	} else if one.name, re, _ = strings.Cut(body, ":"); separator == '.' {
		re = strings.ReplaceAll(re, ":", "")
	}
	if re == "" {
		return at, nil
	}
	var err error
	one.re, err = parseRegexp(re)
	return at, err
}

// closing returns the offset of the "}" that closes the "{" at open, or -1.
func closing(text string, open int) int {
	depth := 0
	first := -1
	for i := open; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '{':
			depth++
		case '}':
			if first < 0 {
				first = i
			}
			depth--
			if depth == 0 {
				return i
			}
		}
	}
	return first
}

// trim drops the separators at both ends.
func (p *pathPattern) trim(text string) string {
	for text != "" && text[0] == p.separator {
		text = text[1:]
	}
	for text != "" && text[len(text)-1] == p.separator {
		text = text[:len(text)-1]
	}
	return text
}

// match reports whether a host or path matches. Separators at its ends are ignored, and two
// adjacent separators enclose an empty part.
func (p *pathPattern) match(text string, present bool) bool {
	if p.never {
		return false
	}
	rest := p.trim(text)
	more := true
	if len(p.parts) == 0 {
		return p.prefix || (present && rest == "")
	}
	if p.leadParts > 0 {
		if !strings.HasPrefix(rest, p.lead) {
			return false
		}
		rest = rest[len(p.lead):]
		if rest != "" && rest[0] != p.separator {
			return false
		}
		more = rest != ""
		if more {
			rest = rest[1:]
		}
	}
	for i := int(p.leadParts); i < len(p.parts); i++ {
		if !more {
			return false
		}
		var one string
		one, rest, more = p.cut(rest)
		if !p.parts[i].match(one) {
			return false
		}
	}
	return p.prefix || !more
}

func (p *pathPattern) cut(text string) (one, rest string, more bool) {
	i := strings.IndexByte(text, p.separator)
	if i < 0 {
		return text, "", false
	}
	return text[:i], text[i+1:], true
}

func (one *segment) match(text string) bool {
	switch {
	case !one.wild:
		return one.lit == text
	case one.re != nil:
		return one.re.MatchString(text)
	}
	return text != ""
}

// capture appends what the placeholders matched, and returns the text after the last part.
func (p *pathPattern) capture(dst []Capture, text string) (captures []Capture, suffix string) {
	rest := p.trim(text)[len(p.lead):]
	if p.leadParts > 0 && rest != "" {
		rest = rest[1:]
	}
	for i := int(p.leadParts); i < len(p.parts); i++ {
		var one string
		one, rest, _ = p.cut(rest)
		if p.parts[i].name != "" {
			dst = append(dst, Capture{p.parts[i].name, one})
		}
	}
	return dst, rest
}
