package pattern

import (
	"errors"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/gobwas/glob"
	"github.com/gobwas/glob/syntax"

	"github.com/fingerpost/fingerpost/internal/route/refusal"
)

// globToken is one token of a brace-free glob.
type globToken struct {
	kind syntax.TokenType // Text, Any, Super, Single or RangeOpen (a whole class)
	src  string
	lit  string // the unescaped text of a Text token
	class
}

// class is a character class: a range, or a list.
type class struct {
	not    bool
	lo, hi rune
	list   string
}

func (c *class) has(r rune) bool {
	in := r >= c.lo && r <= c.hi
	if c.list != "" {
		in = strings.ContainsRune(c.list, r)
	}
	return in != c.not
}

// compileGlob checks and tokenises a pattern with gobwas/glob, and expands its braces. Matching is
// done here, because gobwas/glob is wrong for some stars around alternatives, and takes exponential
// time when several "*" precede a class or a "?".
func compileGlob(text string) (*Pattern, error) {
	if err := checkGlobSyntax(text); err != nil {
		return nil, err
	}
	return Recompile(text)
}

// GlobStorage is the equivalent of WildStorage for a glob: pattern.
type GlobStorage struct {
	forms  [1]Form
	glob   globForm
	tokens [7]globToken
}

type globPattern struct {
	Pattern
	storage GlobStorage
}

// checkGlobSyntax refuses a pattern that is too long or that gobwas/glob does not compile.
func checkGlobSyntax(text string) error {
	if len(text) > maxGlobBytes {
		return &refusal.Error{What: "a glob: pattern is longer than 1 KiB", Where: "pattern"}
	}
	if _, err := glob.Compile(text[len(GlobPrefix):], '/'); err != nil {
		if se, ok := errors.AsType[*glob.SyntaxError](err); ok {
			return &refusal.Error{What: se.Reason, Where: "pattern, column " + strconv.Itoa(len(GlobPrefix)+se.Offset+1)}
		}
		return &refusal.Error{What: err.Error(), Where: "pattern"}
	}
	return nil
}

// IsStars reports whether stars are the only special characters of a glob: pattern.
func IsStars(text string) bool { return !strings.ContainsAny(text, `?[]{}\`) }

// isSimpleGlob reports whether a glob: pattern is short, and has only stars and printable ASCII text.
// checkGlobSyntax accepts every such pattern.
func isSimpleGlob(text string) bool {
	return len(text) <= maxGlobBytes && IsStars(text) && !strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c > '~' })
}

// CompileStars compiles a pattern for which IsStars holds. It reports false if the pattern exceeds
// maxRescans; CompileGlob accepts such a pattern.
func (p *Pattern) CompileStars(storage *WildStorage, text string) bool {
	w := storage.reset()
	for rest := text[len(GlobPrefix):]; ; {
		i := strings.IndexByte(rest, '*')
		if i < 0 {
			w.lits = append(w.lits, rest)
			break
		}
		kind := byte(wildSeg)
		n := 1
		for i+n < len(rest) && rest[i+n] == '*' {
			kind = wildAny
			n++
		}
		w.lits = append(w.lits, rest[:i])
		w.kinds = append(w.kinds, kind)
		rest = rest[i+n:]
	}
	p.finish(storage, text, Form{ats: -1})
	p.Groups = 0
	return w.check() == nil
}

// CompileGlob compiles a glob: pattern that has passed the syntax check.
func (p *Pattern) CompileGlob(storage *GlobStorage, text string) error {
	*p = Pattern{Text: text}
	body := text[len(GlobPrefix):]
	if !strings.ContainsAny(body, `[]{}\`) {
		p.addGlob(&storage.glob, scanGlob(storage.tokens[:0], body), storage.forms[:0])
		return nil
	}
	forms, err := expandBraces(body)
	if err != nil {
		return err
	}
	var seen map[string]bool
	for _, tokens := range forms {
		g := &globForm{}
		tokens = joinTokens(tokens)
		if len(forms) > 1 {
			var src strings.Builder
			for _, t := range tokens {
				src.WriteString(t.src)
			}
			if seen[src.String()] {
				continue
			}
			if seen == nil {
				seen = map[string]bool{}
			}
			seen[src.String()] = true
		}
		p.addGlob(g, tokens, p.Forms)
	}
	return nil
}

// addGlob appends a brace-free glob to forms, or to the literals if it has no wildcard.
func (p *Pattern) addGlob(g *globForm, tokens []globToken, forms []Form) {
	g.tokens = tokens
	g.finish()
	first := ""
	last := ""
	if n := len(tokens); n > 0 {
		first = tokens[0].lit
		last = tokens[n-1].lit
	}
	if n := len(tokens); n == 0 || (n == 1 && tokens[0].kind == syntax.Text) {
		p.Literals = append(p.Literals, first)
		return
	}
	p.Forms = append(forms, Form{Prefix: first, suffix: last, glob: g, ats: -1})
}

// scanGlob is the fast path of expandBraces and joinTokens, for a glob without brackets, braces or
// backslashes.
func scanGlob(tokens []globToken, body string) []globToken {
	start := 0
	text := func(end int) {
		if end > start {
			tokens = append(tokens, globToken{kind: syntax.Text, src: body[start:end], lit: body[start:end]})
		}
	}
	for i := 0; i < len(body); i++ {
		switch body[i] {
		case '?':
			text(i)
			tokens = append(tokens, globToken{kind: syntax.Single, src: "?"})
		case '*':
			text(i)
			n := 1
			for i+n < len(body) && body[i+n] == '*' {
				n++
			}
			if n == 1 {
				tokens = append(tokens, globToken{kind: syntax.Any, src: "*"})
			} else {
				tokens = append(tokens, globToken{kind: syntax.Super, src: "**"})
			}
			i += n - 1
		default:
			continue
		}
		start = i + 1
	}
	text(len(body))
	return tokens
}

// expandBraces returns the brace-free forms of a glob, at most maxGlobForms of them.
func expandBraces(body string) ([][]globToken, error) {
	type frame struct{ before, done [][]globToken }
	var stack []frame
	current := [][]globToken{nil}
	lex := syntax.NewLexer(body)
	for {
		start := lex.Offset()
		t := lex.Next()
		token := globToken{kind: t.Type}
		switch t.Type {
		case syntax.EOF:
			return current, nil
		case syntax.Error:
			return nil, &refusal.Error{What: t.Data, Where: "pattern"}
		case syntax.TermsOpen:
			stack = append(stack, frame{before: current})
			current = [][]globToken{nil}
			continue
		case syntax.TermSeparator, syntax.TermsClose:
			if len(stack) == 0 {
				return nil, &refusal.Error{What: "a brace is not open", Where: "pattern"}
			}
			top := &stack[len(stack)-1]
			top.done = append(top.done, current...)
			if len(top.done)*len(top.before) > maxGlobForms {
				return nil, &refusal.Error{
					What:  "the braces of the pattern have more than 256 forms",
					Where: "pattern",
					Hint:  "write several routes",
				}
			}
			current = [][]globToken{nil}
			if t.Type == syntax.TermsClose {
				current = product(top.before, top.done)
				stack = stack[:len(stack)-1]
			}
			continue
		case syntax.RangeOpen:
			token.class = readClass(lex)
		case syntax.Text:
			token.lit = t.Data
		}
		token.src = body[start:lex.Offset()]
		for i := range current {
			current[i] = append(current[i], token)
		}
	}
}

// readClass reads a well-formed class after its "[".
func readClass(lex *syntax.Lexer) class {
	c := class{lo: 1}
	for {
		switch t := lex.Next(); t.Type {
		case syntax.Not:
			c.not = true
		case syntax.RangeLo:
			c.lo, _ = utf8.DecodeRuneInString(t.Data)
		case syntax.RangeHi:
			c.hi, _ = utf8.DecodeRuneInString(t.Data)
		case syntax.Text:
			c.list = t.Data
		case syntax.RangeClose, syntax.Error, syntax.EOF:
			return c
		}
	}
}

func product(left, right [][]globToken) [][]globToken {
	out := make([][]globToken, 0, len(left)*len(right))
	for _, l := range left {
		for _, r := range right {
			out = append(out, slices.Concat(l, r))
		}
	}
	return out
}

// joinTokens merges adjacent texts and adjacent stars. A "**" absorbs the stars beside it.
func joinTokens(tokens []globToken) []globToken {
	out := make([]globToken, 0, len(tokens))
	isStar := func(t *globToken) bool { return t.kind == syntax.Any || t.kind == syntax.Super }
	for i := range tokens {
		t := tokens[i]
		n := len(out)
		switch {
		case n > 0 && isStar(&t) && isStar(&out[n-1]):
			if t.kind == syntax.Super {
				out[n-1] = t
			}
		case n > 0 && t.kind == syntax.Text && out[n-1].kind == syntax.Text:
			out[n-1].lit += t.lit
			out[n-1].src += t.src
		default:
			out = append(out, t)
		}
	}
	return out
}

// globForm is a brace-free glob.
type globForm struct {
	tokens          []globToken
	classTakesSlash bool       // a character class can match "/"
	elems           []globElem // set if classTakesSlash
}

// globElem is a token, or one character of a text.
type globElem struct {
	token *globToken
	char  rune
}

// finish chooses the matcher.
func (g *globForm) finish() {
	for i := range g.tokens {
		if t := &g.tokens[i]; t.kind == syntax.RangeOpen && t.has('/') {
			g.classTakesSlash = true
		}
	}
	if !g.classTakesSlash {
		return
	}
	for i := range g.tokens {
		t := &g.tokens[i]
		if t.kind != syntax.Text {
			g.elems = append(g.elems, globElem{t, 0})
		}
		for _, r := range t.lit {
			g.elems = append(g.elems, globElem{t, r})
		}
	}
}

func (g *globForm) match(s string) bool {
	if g.classTakesSlash {
		return g.matchAll(s)
	}
	return g.matchStars(s)
}

// matchAll simulates all ways to match at once. It is needed when a class can match "/", because
// then any star may have to backtrack.
func (g *globForm) matchAll(s string) bool {
	var storage [2][maxGlobBytes/64 + 1]uint64 // bit i: what is before element i has matched
	now := storage[0][:]
	next := storage[1][:]
	enter := func(set []uint64, i int) {
		set[i/64] |= 1 << (i % 64)
		if i < len(g.elems) && (g.elems[i].token.kind == syntax.Any || g.elems[i].token.kind == syntax.Super) {
			i++ // stars are never adjacent
			set[i/64] |= 1 << (i % 64)
		}
	}
	enter(now, 0)
	for s != "" {
		r, n := utf8.DecodeRuneInString(s)
		invalid := r == utf8.RuneError && n == 1
		s = s[n:]
		clear(next)
		alive := false
		for w, word := range now {
			for ; word != 0; word &= word - 1 {
				i := w*64 + bits.TrailingZeros64(word)
				if i == len(g.elems) {
					continue
				}
				switch t := g.elems[i].token; {
				case t.kind == syntax.Super || (t.kind == syntax.Any && r != '/'):
					enter(next, i)
				case t.kind == syntax.Text && r == g.elems[i].char && !invalid, t.kind == syntax.Single && r != '/', t.kind == syntax.RangeOpen && t.has(r):
					enter(next, i+1)
				default:
					continue
				}
				alive = true
			}
		}
		if !alive {
			return false
		}
		now, next = next, now
	}
	return now[len(g.elems)/64]&(1<<(len(g.elems)%64)) != 0
}

// matchStars matches a form whose classes do not match "/". Each star starts empty and grows by one
// character at a time. Only the last "*" backtracks, and when it reaches a "/", the last "**" does.
// That "**" then advances until the first "*" after it starts past the "/", because an earlier
// start reaches no further.
func (g *globForm) matchStars(s string) bool {
	const none = -1
	ti := 0
	si := 0
	// the last "*" since the last "**": its token, and where it ends now
	seg := none
	segAt := 0
	// the last "**"
	super := none
	superAt := 0
	// the first "*" after the last "**", and where it began
	chain := none
	chainAt := 0
	beyond := none // chain must begin after this "/"
	for {
		fits := false
		switch {
		case ti == len(g.tokens):
			if si == len(s) {
				return true
			}
		case g.tokens[ti].kind == syntax.Super:
			super = ti
			superAt = si
			seg = none
			chain = none
			beyond = none
			ti++
			continue
		case g.tokens[ti].kind == syntax.Any:
			if chain == none && super != none {
				chain = ti
			}
			if ti != chain || si > beyond {
				if ti == chain {
					chainAt = si
				}
				seg = ti
				segAt = si
				ti++
				continue
			}
		default:
			var n int
			n, fits = g.tokens[ti].matchOne(s[si:])
			if fits {
				ti++
				si += n
				continue
			}
		}
		if seg != none && segAt < len(s) && s[segAt] != '/' {
			_, n := utf8.DecodeRuneInString(s[segAt:])
			segAt += n
			if next := g.textAfter(seg); next != "" {
				// Skip to the next occurrence of the text.
				slash := strings.IndexByte(s[segAt:], '/')
				at := strings.Index(s[segAt:], next)
				switch {
				case at >= 0 && (slash < 0 || at <= slash):
					segAt += at
				case slash >= 0:
					segAt += slash
				default:
					segAt = len(s)
				}
			}
			ti = seg + 1
			si = segAt
			continue
		}
		if super == none || superAt >= len(s) {
			return false
		}
		if seg != none {
			slash := strings.IndexByte(s[chainAt:], '/')
			if slash < 0 {
				return false
			}
			beyond = chainAt + slash
		}
		_, n := utf8.DecodeRuneInString(s[superAt:])
		superAt += n
		if next := g.textAfter(super); next != "" {
			at := strings.Index(s[superAt:], next)
			if at < 0 {
				return false
			}
			superAt += at
		}
		ti = super + 1
		si = superAt
		seg = none
	}
}

// textAfter returns the text of the token after token i, or "".
func (g *globForm) textAfter(i int) string {
	if i+1 < len(g.tokens) {
		return g.tokens[i+1].lit
	}
	return ""
}

// matchOne matches a token other than a star at the start of s, and returns the bytes consumed.
func (t *globToken) matchOne(s string) (n int, ok bool) {
	if t.kind == syntax.Text {
		return len(t.lit), strings.HasPrefix(s, t.lit)
	}
	if s == "" {
		return 0, false
	}
	r, n := utf8.DecodeRuneInString(s)
	return n, (t.kind == syntax.Single && r != '/') || (t.kind == syntax.RangeOpen && t.has(r))
}
