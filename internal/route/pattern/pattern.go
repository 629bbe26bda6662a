package pattern

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gobwas/glob"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/refusal"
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

// Pattern is a compiled pattern. An address matches if it equals a literal or matches a form.
type Pattern struct {
	Text     string
	Literals []string // whole addresses
	Forms    []Form
	Groups   int // the number of captures, not counting $0

	plain bool // the pattern matches only its own text
}

// Form is one wildcard alternative of a pattern. Exactly one of wild and glob is set.
type Form struct {
	Prefix string // what every match begins with
	suffix string // what every match ends with
	wild   *wild
	glob   *globForm

	// In a topic pattern no star matches "@", so a match has as many "@" as the pattern. A match
	// also needs a slash, unless the pattern is topic:* or topic:**.
	topic      bool
	ats        int  // the number of "@" in the literals; -1 allows any number
	needsSlash bool // a slash is required, and no literal has one
}

// IsLiteral reports whether the pattern matches exactly one address.
func (p *Pattern) IsLiteral() bool { return len(p.Forms) == 0 && len(p.Literals) == 1 }

// IsPlain reports whether the pattern matches only its own text.
func (p *Pattern) IsPlain() bool { return p.plain }

// Quote implements routetable.QuotePattern.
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

// CompileMatch returns only the pattern's [Pattern.Match]. That function is safe for concurrent use,
// and keeps nothing of the address.
func CompileMatch(text string) (matches func(address string) bool, err error) {
	p, err := Compile(text)
	if err != nil {
		return nil, err
	}
	return p.Match, nil
}

// Compile parses a pattern in one of the dialects that routetable.ValidatePattern lists. The error
// is a *refusal.Error.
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

// Recompile compiles a pattern that Compile has accepted before. It skips the glob syntax check.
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

// WildStorage is the memory that a typical pattern with only stars points into. A caller can place
// it beside the Pattern, so that both take one allocation.
type WildStorage struct {
	forms [1]Form
	wild  wild
	lits  [5]string
	kinds [4]byte
}

// reset empties the storage for a pattern. It keeps the lists that a long pattern has made grow.
func (s *WildStorage) reset() *wild {
	w := &s.wild
	if w.lits == nil {
		w.lits = s.lits[:]
		w.kinds = s.kinds[:]
	}
	w.lits = w.lits[:0]
	w.kinds = w.kinds[:0]
	w.minLen = 0
	return w
}

// Scratch is reusable memory for compiling one pattern at a time.
type Scratch struct{ storage WildStorage }

// Compile compiles text into p without allocating. The text must not be plain, and the function
// Compile must have accepted it before. p is valid until the next call. If the pattern cannot be
// compiled without allocating, Compile empties p and reports false.
func (s *Scratch) Compile(p *Pattern, text string) bool {
	switch {
	case strings.HasPrefix(text, GlobPrefix):
		if IsStars(text) && p.CompileStars(&s.storage, text) {
			return true
		}
	case strings.IndexByte(text, '\\') < 0:
		p.CompileWild(&s.storage, text)
		return true
	}
	*p = Pattern{}
	return false
}

// CompileNew is the function Compile for a pattern that is not plain, and is needed only until the
// next call. It may use p and the scratch memory for the result.
func (s *Scratch) CompileNew(p *Pattern, text string) (*Pattern, error) {
	if len(text) > address.MaxBytes || (strings.HasPrefix(text, GlobPrefix) && !isSimpleGlob(text)) || !s.Compile(p, text) {
		return Compile(text)
	}
	return p, s.storage.wild.check()
}

type wildPattern struct {
	Pattern
	storage WildStorage
}

// IsPlain reports whether a pattern matches only its own text.
func IsPlain(text string) bool {
	if strings.HasPrefix(text, GlobPrefix) {
		return false
	}
	if strings.HasPrefix(text, TopicPrefix) {
		return strings.IndexByte(text, '*') < 0
	}
	// Three vectorised searches are faster than one ContainsAny.
	return strings.IndexByte(text, '*') < 0 && strings.IndexByte(text, '%') < 0 && strings.IndexByte(text, '\\') < 0
}

// CompileWild compiles a pattern of the Messenger or the topic dialect that is not plain.
func (p *Pattern) CompileWild(storage *WildStorage, text string) {
	w := storage.reset()
	if strings.HasPrefix(text, TopicPrefix) {
		p.compileTopic(storage, text)
		return
	}
	start := 0
	escapes := false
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
			w.lits = append(w.lits, lit(i))
			w.kinds = append(w.kinds, c)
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
		w.lits = append(w.lits, TopicPrefix, "")
		w.kinds = append(w.kinds, wildAny)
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
		kind := byte(wildSeg1)
		size := 1
		if strings.HasPrefix(rest[i:], "**") {
			kind = wildAny
			size = 2
		}
		w.kinds = append(w.kinds, kind)
		rest = rest[i+size:]
	}
	w.lits = append(w.lits, rest)
	p.finish(storage, text, Form{
		topic:      true,
		ats:        strings.Count(text, "@"),
		needsSlash: text != TopicPrefix+"**" && !strings.Contains(text, "/"),
	})
}

// finish makes storage.wild the only form of p.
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
	f.Prefix = w.lits[0]
	f.suffix = w.lits[len(w.lits)-1]
	f.wild = w
	storage.forms[0] = f
	*p = Pattern{Text: text, Forms: storage.forms[:], Groups: len(w.kinds)}
}

// MinPrefix returns how long the literal prefix of a pattern must be to match addr. The prefix has
// to cover a reserved "scheme:" or a leading "$", so that "*" does not match the product's own
// names.
func MinPrefix(addr string) int {
	if addr != "" && addr[0] == '$' {
		return 1
	}
	if scheme, ok := address.ReservedScheme(addr); ok {
		return len(scheme) + 1
	}
	return 0
}

// Matches reports whether addr matches the form, ignoring MinPrefix.
func (f *Form) Matches(addr string) bool {
	if f.wild == nil {
		return strings.HasPrefix(addr, f.Prefix) && strings.HasSuffix(addr, f.suffix) && f.glob.match(addr)
	}
	if !f.wild.match(addr, nil) {
		return false
	}
	if !f.topic {
		return true
	}
	hasItsAts := f.ats < 0 || strings.Count(addr, "@") == f.ats
	return hasItsAts && (!f.needsSlash || strings.IndexByte(addr, '/') >= 0)
}

// Match reports whether addr matches the pattern.
func (p *Pattern) Match(addr string) bool { return p.match(addr, false) }

// Fits is Match, but ignores MinPrefix for an address that is also a plain name.
func (p *Pattern) Fits(addr string) bool { return p.match(addr, true) }

func (p *Pattern) match(addr string, orPlain bool) bool {
	if slices.Contains(p.Literals, addr) {
		return true
	}
	if len(addr) > address.MaxBytes {
		return false
	}
	for i := range p.Forms {
		f := &p.Forms[i]
		if !f.Matches(addr) {
			continue
		}
		spellsPrefix := len(f.Prefix) > address.MaxSchemeBytes || len(f.Prefix) >= MinPrefix(addr)
		if spellsPrefix || (orPlain && address.IsAlsoPlain(addr)) {
			return true
		}
	}
	return false
}

// MayMatch reports whether addr contains the literals of a pattern in order, as every match does.
// It reads only the text, which is much cheaper than compiling it. It skips brackets, braces and
// escaped characters.
func MayMatch(text, addr string) bool {
	isGlob := strings.HasPrefix(text, GlobPrefix)
	if isGlob {
		text = text[len(GlobPrefix):]
	}
	start := 0
	at := 0
	depth := 0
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
			case '[':
				i = classEnd(text, i)
			case '{':
				depth++
			case '}':
				depth--
			}
			start = i + 1
			continue
		}
		if c != '*' && c != '\\' && ((isGlob && c != '?' && c != '[' && c != '{') || (!isGlob && c != '%')) {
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
			i = classEnd(text, i)
		}
		start = i + 1
	}
	lit := text[min(start, len(text)):]
	if first {
		return addr == lit
	}
	return len(addr)-at >= len(lit) && strings.HasSuffix(addr, lit)
}

// classEnd returns the index of the "]" that closes the character class at text[open].
// gobwas/glob takes any character as the end of a range, also "]" and an unescaped backslash.
func classEnd(text string, open int) int {
	rest := strings.TrimPrefix(text[open+1:], "!")
	_, low := utf8.DecodeRuneInString(rest)
	if afterDash, isRange := strings.CutPrefix(rest[low:], "-"); isRange {
		_, high := utf8.DecodeRuneInString(afterDash)
		return len(text) - len(afterDash) + high
	}
	i := open + 1
	for ; i < len(text) && text[i] != ']'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i
}

// Capture appends two offsets for each group: group n matched addr[dst[2n-2]:dst[2n-1]]. The
// address must match p.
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

// LiteralOf reverses Quote. It returns the one name that a pattern without wildcards matches, and
// reports false for any other pattern, and for every glob.
func LiteralOf(pattern string) (name string, ok bool) {
	if IsPlain(pattern) {
		return pattern, true
	}
	if strings.HasPrefix(pattern, GlobPrefix) || strings.HasPrefix(pattern, TopicPrefix) {
		return "", false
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
