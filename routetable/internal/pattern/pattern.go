package pattern

import (
	"strings"
	"unicode/utf8"

	"github.com/gobwas/glob"

	"github.com/fingerpost/fingerpost/routetable/internal/address"
	"github.com/fingerpost/fingerpost/routetable/internal/refusal"
)

// Limits of a glob: pattern.
const (
	maxGlobBytes = 1 << 10
	maxGlobForms = 256
)

const (
	GlobPrefix  = "glob:"
	TopicPrefix = "topic:"
)

// Pattern is a compiled pattern: addresses that fit one of its literals or one of its forms.
type Pattern struct {
	Text     string
	Literals []string // whole addresses
	Forms    []Form
	Groups   int // captures of the pattern, without $0

	plain bool // see plain
}

// Form is one wildcard shape of a pattern. Exactly one of w and g is set.
type Form struct {
	Prefix string // what every match begins with
	suffix string // what every match ends with
	wild   *wild
	glob   *globForm

	// Topics: the stars may not take "@", and the pattern's own make up the count; a topic has a slash unless it is the whole space.
	topic      bool
	ats        int  // number of "@" in the literals; -1 is any
	needsSlash bool // one is asked for, and no literal has one
}

// IsLiteral reports whether the pattern is a single whole address.
func (p *Pattern) IsLiteral() bool { return len(p.Forms) == 0 && len(p.Literals) == 1 }

// IsPlain reports whether the pattern is its own text as a literal address.
func (p *Pattern) IsPlain() bool { return p.plain }

// QuotePattern returns the pattern that matches exactly name. There is none (ok is false) for a topic: name with a star, which Rembus
// cannot write, and for a glob: name that is not UTF-8 or too long.
func Quote(name string) (pattern string, ok bool) {
	switch {
	case strings.HasPrefix(name, GlobPrefix):
		q := GlobPrefix + glob.QuoteMeta(name)
		return q, utf8.ValidString(name) && len(q) <= maxGlobBytes
	case strings.HasPrefix(name, TopicPrefix):
		return name, strings.IndexByte(name, '*') < 0
	}
	if !strings.ContainsAny(name, `*%\`) {
		return name, true
	}
	var b strings.Builder
	for i := 0; i < len(name); i++ {
		if c := name[i]; c == '*' || c == '%' || c == '\\' {
			b.WriteByte('\\')
		}
		b.WriteByte(name[i])
	}
	return b.String(), b.Len() <= address.MaxBytes
}

// Compile reads a pattern; its prefix names the dialect.
//
//	glob:…          the syntax of gobwas/glob with "/" as separator. It has no captures but $0.
//	topic:… with *  Rembus: "*" one or more bytes without "/", "**" any run; neither takes "@". topic:* and topic:** are every topic.
//	anything else   Messenger: "*" any run, "%" any run without "/", "\" before "*", "%" or "\" takes it as it is
//
// The error is a *refusal.Error.
func Compile(text string) (*Pattern, error) {
	if len(text) > address.MaxBytes {
		return nil, &refusal.Error{What: "the pattern is longer than 64 KiB", Where: "pattern"}
	}
	if strings.HasPrefix(text, GlobPrefix) {
		return compileGlob(text)
	}
	if IsPlain(text) {
		p := &struct {
			Pattern
			storage PlainStorage
		}{}
		p.CompilePlain(&p.storage, text)
		return &p.Pattern, nil
	}
	p := &wildPattern{}
	p.CompileWild(&p.storage, text)
	return &p.Pattern, p.storage.wild.check()
}

// Recompile is Compile of a pattern that it compiled before: one of a row in the table.
func Recompile(text string) (*Pattern, error) {
	if !strings.HasPrefix(text, GlobPrefix) {
		return Compile(text)
	}
	if IsStars(text) {
		p := &wildPattern{}
		if p.CompileStars(&p.storage, text) {
			return &p.Pattern, nil
		}
	}
	g := &globPattern{}
	return &g.Pattern, g.Pattern.CompileGlob(&g.storage, text)
}

// PlainStorage is the memory that a plain pattern points into.
type PlainStorage [1]string

// CompilePlain makes p the pattern that matches text alone.
func (p *Pattern) CompilePlain(storage *PlainStorage, text string) {
	storage[0] = text
	*p = Pattern{Text: text, Literals: storage[:], plain: true}
}

// WildStorage is memory for what a usual pattern of the Messenger or the topic dialect consists of.
type WildStorage struct {
	forms [1]Form
	wild  wild
	lits  [5]string
	kinds [4]byte
}

// wildPattern is a pattern with its room.
type wildPattern struct {
	Pattern
	storage WildStorage
}

// isPlain reports whether a pattern that is no glob is its own text as a literal address.
func IsPlain(text string) bool {
	if strings.HasPrefix(text, GlobPrefix) {
		return false
	}
	if strings.HasPrefix(text, TopicPrefix) {
		return strings.IndexByte(text, '*') < 0
	}
	return !strings.ContainsAny(text, `*%\`)
}

// CompileWild compiles a pattern of the Messenger or the topic dialect that is not plain.
func (p *Pattern) CompileWild(storage *WildStorage, text string) {
	w := &storage.wild
	w.lits, w.kinds = storage.lits[:0], storage.kinds[:0]
	if strings.HasPrefix(text, TopicPrefix) {
		p.compileTopic(storage, text)
		return
	}
	start, escapes := 0, false
	lit := func(end int) string {
		if !escapes {
			return text[start:end]
		}
		escapes = false
		return unescape(text[start:end])
	}
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text) && isEscaped(text[i+1]):
			escapes = true
			i++
		case c == wildAny || c == wildSeg:
			w.lits, w.kinds = append(w.lits, lit(i)), append(w.kinds, c)
			start = i + 1
		}
	}
	w.lits = append(w.lits, lit(len(text)))
	p.finish(storage, text, Form{ats: -1})
}

// isEscaped reports whether a backslash before the character makes it literal.
func isEscaped(c byte) bool { return c == wildAny || c == wildSeg || c == '\\' }

// unescape drops the backslashes that escape.
func unescape(text string) string {
	b := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		if text[i] == '\\' && i+1 < len(text) && isEscaped(text[i+1]) {
			i++
		}
		b = append(b, text[i])
	}
	return string(b)
}

func (p *Pattern) compileTopic(storage *WildStorage, text string) {
	w := &storage.wild
	if text == TopicPrefix+"*" {
		w.lits, w.kinds = append(w.lits, TopicPrefix, ""), append(w.kinds, wildAny)
		p.finish(storage, text, Form{topic: true, ats: -1})
		return
	}
	rest := text
	for {
		i := strings.IndexByte(rest, '*')
		if i < 0 {
			break
		}
		w.lits = append(w.lits, rest[:i])
		kind, size := byte(wildSeg1), 1
		if strings.HasPrefix(rest[i:], "**") {
			kind, size = wildAny, 2
		}
		w.kinds = append(w.kinds, kind)
		rest = rest[i+size:]
	}
	w.lits = append(w.lits, rest)
	p.finish(storage, text, Form{topic: true, ats: strings.Count(text, "@"), needsSlash: text != TopicPrefix+"**" && !strings.Contains(text, "/")})
}

// finish makes p of the room's wild, which is its one form.
func (p *Pattern) finish(storage *WildStorage, text string, f Form) {
	w := &storage.wild
	if len(w.kinds) == 0 {
		*p = Pattern{Text: text, Literals: w.lits}
		return
	}
	w.bindFirst()
	for _, lit := range w.lits {
		w.minLen += len(lit)
	}
	for _, k := range w.kinds {
		if k == wildSeg1 {
			w.minLen++
		}
	}
	f.Prefix, f.suffix, f.wild = w.lits[0], w.lits[len(w.lits)-1], w
	storage.forms[0] = f
	*p = Pattern{Text: text, Forms: storage.forms[:], Groups: len(w.kinds)}
}

// MinPrefix returns how long the literal prefix of a pattern must be to match addr: over the whole "scheme:" of a reserved scheme, over
// the "$" of names that begin with one. So a "*" does not swallow the product's own names.
func MinPrefix(addr string) int {
	if addr != "" && addr[0] == '$' {
		return 1
	}
	if scheme, ok := address.ReservedScheme(addr); ok {
		return len(scheme) + 1
	}
	return 0
}

// Matches reports whether addr fits the form but for its guard.
func (f *Form) Matches(addr string) bool {
	if f.wild == nil {
		return strings.HasPrefix(addr, f.Prefix) && strings.HasSuffix(addr, f.suffix) && f.glob.match(addr)
	}
	if !f.wild.match(addr, nil) {
		return false
	}
	return !f.topic || (f.ats < 0 || strings.Count(addr, "@") == f.ats) && (!f.needsSlash || strings.IndexByte(addr, '/') >= 0)
}

// Match reports whether addr fits the pattern.
func (p *Pattern) Match(addr string) bool {
	for _, lit := range p.Literals {
		if lit == addr {
			return true
		}
	}
	if len(addr) > address.MaxBytes {
		return false
	}
	for i := range p.Forms {
		if f := &p.Forms[i]; f.Matches(addr) && (len(f.Prefix) > address.MaxSchemeBytes || len(f.Prefix) >= MinPrefix(addr)) {
			return true
		}
	}
	return false
}

// MayMatch reports whether addr holds the literals of a pattern's text in their order, which every address that fits does. It looks at the
// text alone: that is far cheaper than to compile it. What is in brackets, in braces or behind a backslash is not looked at.
func MayMatch(text, addr string) bool {
	isGlob := strings.HasPrefix(text, GlobPrefix)
	if isGlob {
		text = text[len(GlobPrefix):]
	}
	start, at, depth := 0, 0, 0
	first := true
	run := func(lit string) bool {
		if first {
			first = false
			at = len(lit)
			return strings.HasPrefix(addr, lit)
		}
		i := strings.Index(addr[at:], lit)
		at += i + len(lit)
		return i >= 0
	}
	for i := 0; i < len(text); i++ {
		c := text[i]
		if depth > 0 {
			switch c {
			case '\\':
				i++
			case '{':
				depth++
			case '}':
				depth--
			}
			start = i + 1
			continue
		}
		if c != '*' && c != '\\' && (isGlob && c != '?' && c != '[' && c != '{' || !isGlob && c != '%') {
			continue
		}
		if !run(text[start:i]) {
			return false
		}
		switch c {
		case '\\':
			i++
		case '{':
			depth = 1
		case '[':
			for i++; i < len(text) && text[i] != ']'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		}
		start = i + 1
	}
	lit := text[min(start, len(text)):]
	if first {
		return addr == lit
	}
	return len(addr)-at >= len(lit) && strings.HasSuffix(addr, lit)
}

// Capture appends the ends of the captures of addr to dst, two a group: group n took addr[dst[2n-2]:dst[2n-1]]. addr fits p.
func (p *Pattern) Capture(dst []int, addr string) []int {
	if p.Groups == 0 {
		return dst
	}
	w := p.Forms[0].wild
	var storage [17]int
	pos := storage[:]
	if len(w.lits) > len(pos) {
		pos = make([]int, len(w.lits))
	}
	if !w.match(addr, pos) {
		return dst
	}
	for i := range w.kinds {
		dst = append(dst, pos[i]+len(w.lits[i]), pos[i+1])
	}
	return dst
}

// LiteralOf is the way back from QuotePattern, in the Messenger dialect: the one name that a pattern without wildcards fits; ok is false for others.
func LiteralOf(pattern string) (name string, ok bool) {
	if !strings.ContainsAny(pattern, `*%\`) {
		return pattern, true
	}
	var b strings.Builder
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '*' || c == '%':
			return "", false
		case c == '\\' && i+1 < len(pattern) && strings.IndexByte(`*%\`, pattern[i+1]) >= 0:
			i++
		}
		b.WriteByte(pattern[i])
	}
	return b.String(), true
}
