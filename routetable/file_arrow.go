package routetable

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
)

// The arrow form:
//
//	file    = { line }
//	line    = [ route | match | expect ] [ comment ] | title | rule | Markdown fence
//	match   = "match:" ( "all" | "first" )                    before the first route; in any case
//	route     = field arrow field { ";" column }
//	expect  = "expect:" field arrow { field [ "," ] } { ";" column }  the columns are target and, as often as needed, property="k=v"
//	column  = key [ "=" field ]
//	field   = Go quoted string | text without blanks, ";", quotes and "-->" (see file_field.go)
//	arrow   = dashes or "=" signs, and ">" | one of arrowSigns
//	comment = "#" at the start of a line or after a blank
//	title   = text above a rule, which is a line of dashes (see file_form.go)

const arrow = "-->"

func (f *File) parseArrow(text string) error {
	if f.packer == nil {
		f.Routes = make([]Route, 0, min(strings.Count(text, "\n")+1, 1<<20))
	}
	f.compiled = make([]*compiled, 0, cap(f.Routes))
	var pending []string
	begun := false
	for number := 1; text != ""; number++ {
		var line string
		line, text, _ = strings.Cut(text, "\n")
		l := &arrowLine{text: strings.TrimSuffix(line, "\r"), line: number}
		if comment := l.blank(); l.end() {
			pending = append(pending, comment)
			continue
		}
		rest := l.text[l.at:]
		switch word, isMatch := cutMatch(rest); {
		case isMatch:
			if begun {
				return l.place().errorf("match must come before the routes")
			}
			if err := f.arrowMatch(l, word); err != nil {
				return err
			}
			f.comments.head = append(f.comments.head, pending...)
			pending = nil
			continue
		case isExpect(rest):
			if err := f.arrowExpect(l); err != nil {
				return l.explain(err)
			}
			if len(f.Expect) == 1 {
				f.comments.expect = pending
				pending = nil
			}
			// Comments between expect lines are moved after the last expect line.
			continue
		}
		comment, err := f.arrowRoute(l)
		if err != nil {
			underRoute := len(f.Routes) > 0 && f.Routes[len(f.Routes)-1].line == number-1 // more likely a mistyped route than a title
			if !isRule(rest) && !isFence(rest) && (underRoute || !isTitle(rest, text)) {
				return l.explain(err)
			}
			if err := f.checkHeading(number - 1); err != nil && isRule(rest) {
				return err
			}
			pending = append(pending, clean("# "+trimBlanks(rest)))
			continue
		}
		if !begun {
			// Comments before a blank line describe the file, not the first route.
			if i := lastBlank(pending); i >= 0 {
				f.comments.head = append(f.comments.head, pending[:i+1]...)
				pending = pending[i+1:]
			}
		}
		begun = true
		f.keepComments(pending, comment)
		pending = nil
	}
	f.comments.tail = pending
	return nil
}

// arrowMatch reads a match line, whose text after the colon is rest.
func (f *File) arrowMatch(l *arrowLine, rest string) (err error) {
	if f.HasMatch {
		return l.place().errorf("match is given twice")
	}
	l.at = strings.LastIndex(l.text, rest)
	at := l.place()
	word, err := l.field("match", false)
	if err != nil {
		return err
	}
	if f.Match, err = ParseMatchMode(strings.ToLower(word)); err != nil {
		return at.errorf("%s", err)
	}
	f.HasMatch = true
	l.blank()
	if !l.end() {
		return l.place().errorf("match must be alone on its line")
	}
	return nil
}

// checkHeading refuses an underlined line that was read as the first route but could equally be a
// heading, such as "pattern --> address".
func (f *File) checkHeading(line int) error {
	if len(f.Routes) != 1 {
		return nil
	}
	r := &f.Routes[0]
	if r.line != line || r.Address == NullAddress || strings.ContainsAny(r.Address, ":/.") {
		return nil
	}
	return place{r.line, r.column}.errorf("found an underlined line with an arrow: put # before it if it is a title, or remove the dashes if it is a route")
}

// arrowValue calls next to read the named field, and applies the rules for unquoted fields.
func (f *File) arrowValue(l *arrowLine, name string, next func() (string, error)) (string, error) {
	begin := l.at
	text, err := next()
	if err != nil || (!l.odd && !address.IsNull(text)) {
		return text, err
	}
	isQuoted := l.text[begin] == '"' || l.text[begin] == '`'
	if isQuoted {
		return text, err
	}
	return f.readField(name, text, l.placeOf(begin))
}

func lastBlank(lines []string) int {
	for i := len(lines) - 1; i >= 0; i-- {
		if lines[i] == "" {
			return i
		}
	}
	return -1
}

// keepComments gives the last route its comments.
func (f *File) keepComments(before []string, after string) {
	after = f.readMark(after)
	if len(before) == 0 && after == "" {
		return
	}
	k := keyOf(&f.Routes[len(f.Routes)-1])
	if len(before) > 0 {
		f.comments.before[k] = append(f.comments.before[k], before...)
	}
	if after != "" {
		f.comments.after[k] = after
	}
}

// arrowRoute reads a route.
func (f *File) arrowRoute(l *arrowLine) (comment string, err error) {
	begin := l.place()
	pattern, err := f.arrowValue(l, "pattern", l.pattern)
	if err != nil {
		return "", err
	}
	touches := l.text[l.at-1] == '-' && strings.HasPrefix(l.text[l.at:], arrow)
	if err := l.arrow(); err != nil {
		return "", err
	}
	if touches {
		f.pending = append(f.pending, "the first dash of ---> is a part of the pattern: put a space before the arrow")
	}
	at := l.at
	address, err := f.arrowValue(l, "address", l.address)
	if err != nil {
		return "", err
	}
	comment = l.blank()
	r := &f.route
	*r = fileRoute{op: Op{Route: NewRoute(pattern, address)}, pattern: begin, hasPattern: true, hasAddress: true}
	r.address = l.placeOf(at)
	if !l.end() {
		comment, err = f.arrowColumns(l, r.column)
	}
	if err != nil {
		return "", err
	}
	return comment, f.addRoute(r, begin)
}

// arrowColumns reads { ";" key [ "=" value ] } to the end of the line.
func (f *File) arrowColumns(l *arrowLine, set func(name, value string, at place) error) (comment string, err error) {
	for {
		comment = l.blank()
		if l.end() {
			return comment, nil
		}
		if !l.take(";") {
			return "", l.place().errorf("expected ; and a column, or the end of the line; found %s (%s)", l.found(), address.OneRouteEach)
		}
		l.blank()
		at := l.place()
		name, err := l.field("a column", true)
		if err != nil {
			return "", err
		}
		if looksAddress(name) {
			return "", at.errorf("found a second address where a column belongs: %s", address.OneRouteEach)
		}
		value := ""
		mark := l.at
		if comment := l.blank(); comment != "" {
			l.at = mark
		}
		if l.take("=") {
			l.blank()
			if value, err = f.arrowValue(l, name, func() (string, error) { return l.field(name, false) }); err != nil {
				return "", err
			}
		} else if c := findColumn(name); c != nil && c.kind != flagColumn {
			return "", at.errorf("%s has no value", name)
		}
		if err := set(name, value, at); err != nil {
			return "", err
		}
	}
}

// arrowHops reads a field of an expectation's hops, and the blanks and the comma after it. A name may contain commas,
// so a comma ends an unquoted address only if another address follows.
func (f *File) arrowHops(l *arrowLine) (hops []string, err error) {
	begin := l.at
	text, err := l.address()
	if err != nil {
		return nil, err
	}
	isQuoted := l.text[begin:l.at] != text
	needsRules := !isQuoted && (l.odd || address.IsNull(text))
	l.blank()
	if l.take(",") {
		l.blank()
	} else if needsRules && !l.end() && l.text[l.at] != ';' && text != "," {
		text = strings.TrimSuffix(text, ",")
	}
	if !needsRules {
		return []string{text}, nil
	}
	at := l.placeOf(begin)
	for _, hop := range splitAddresses(text) {
		if hop, err = f.readField("hop", hop, at); err != nil {
			return nil, err
		}
		hops = append(hops, hop)
	}
	return hops, nil
}

// arrowExpect reads an expect line.
func (f *File) arrowExpect(l *arrowLine) (err error) {
	l.text = strings.Clone(l.text) // The expectation must not keep the whole text alive.
	e := Expect{Line: l.line}
	l.take("expect:")
	l.blank()
	if e.Address, err = f.arrowValue(l, "expected address", l.pattern); err != nil {
		return err
	}
	if err := l.arrow(); err != nil {
		return err
	}
	for !l.end() && l.text[l.at] != ';' {
		hops, err := f.arrowHops(l)
		if err != nil {
			return err
		}
		e.Hops = append(e.Hops, hops...)
	}
	_, err = f.arrowColumns(l, func(name, value string, at place) error {
		switch name {
		case "target":
			e.Target = value
			return nil
		case "property":
			k, v, ok := strings.Cut(value, "=")
			if !ok {
				return at.errorf("property is written property=\"key=value\"")
			}
			if e.Properties == nil {
				e.Properties = map[string]string{}
			}
			e.Properties[k] = v
			return nil
		}
		return at.errorf("unknown column %q of an expect line, the columns are target and property", name)
	})
	f.Expect = append(f.Expect, e)
	f.pending = nil
	return err
}
