package routetable

import (
	"cmp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// arrowSigns lists the characters that are an arrow by themselves. Microsoft Word replaces "-->"
// and "==>" with U+F0E0 and U+F0E8 of the Wingdings font.
const arrowSigns = "→⟶⇒⟹➔➜➝➞⭢🡪🡺\uf0e0\uf0e8"

// arrowLine reads one line.
type arrowLine struct {
	text string
	line int
	at   int
	odd  bool // The last field has a byte that the rules in file_field.go must check.
}

func (l *arrowLine) place() place { return l.placeOf(l.at) }

func (l *arrowLine) placeOf(at int) place {
	return place{l.line, utf8.RuneCountInString(l.text[:at]) + 1}
}

// blank skips blanks and a comment, and returns the comment.
func (l *arrowLine) blank() (comment string) {
	for l.at < len(l.text) && l.text[l.at] == ' ' {
		l.at++
	}
	if l.end() || (ordinary[l.text[l.at]] && l.text[l.at] != '#') {
		return ""
	}
	l.at += blankLen(l.text[l.at:])
	if strings.HasPrefix(l.text[l.at:], "#") {
		if before, _ := utf8.DecodeLastRuneInString(l.text[:l.at]); l.at == 0 || isBlank(before) {
			comment = clean(l.text[l.at:])
			l.at = len(l.text)
		}
	}
	return comment
}

// ordinary marks the bytes that neither end a field nor need further checks. It never changes.
var ordinary = func() (is [256]bool) {
	for c := '!'; c <= '~'; c++ {
		is[c] = !strings.ContainsRune("\"'`;=-,|>", c)
	}
	return is
}()

// isCommonLetter is a fast path that avoids the Unicode tables for Latin, Cyrillic and Han script.
func isCommonLetter(c rune) bool {
	isLatin := c >= 0xc0 && c < 0x250
	isCyrillic := c >= 0x400 && c < 0x480
	isHan := c >= 0x4e00 && c < 0x9fa0
	return isLatin || isCyrillic || isHan
}

func (l *arrowLine) end() bool { return l.at >= len(l.text) }

func (l *arrowLine) take(token string) bool {
	if !strings.HasPrefix(l.text[l.at:], token) {
		return false
	}
	l.at += len(token)
	return true
}

// field reads a field. If equals is true, "=" ends the field.
func (l *arrowLine) field(what string, equals bool) (string, error) {
	rest := l.text[l.at:]
	if rest != "" && strings.IndexByte("\"`", rest[0]) >= 0 {
		quoted, err := strconv.QuotedPrefix(rest)
		if err == nil && !utf8.ValidString(quoted) { // Unquote would put U+FFFD for such bytes.
			return "", checkUTF8(l.text[:l.at+len(quoted)], l.line)
		}
		if err == nil {
			var s string
			if s, err = strconv.Unquote(quoted); err == nil {
				l.at += len(quoted)
				return s, nil
			}
		}
		return "", l.place().errorf("%s: the quoted string is not closed, or has an invalid escape", what)
	}
	n := 0
	l.odd = false
	if word := usualWord(rest); word != "" {
		l.at += len(word)
		return word, nil
	}
scan:
	for ; n < len(rest); n++ {
		switch c := rest[n]; {
		case ordinary[c]:
		case c == ' ' || c == '\t' || c == ';' || (equals && c == '=') || (c == '-' && strings.HasPrefix(rest[n:], arrow)):
			break scan
		case c == '"' || c == '\'' || c == '`':
			l.at += n
			return "", l.place().errorf("%s: a quote inside: write the whole field as a quoted string", what)
		case c >= utf8.RuneSelf:
			r, size := utf8.DecodeRuneInString(rest[n:])
			if !isCommonLetter(r) {
				if isBlank(r) {
					break scan
				}
				l.odd = true
			}
			n += size - 1
		case c != '-' && c != '=':
			l.odd = true
		}
	}
	if n == 0 {
		return "", l.place().errorf("%s is missing", what)
	}
	l.at += n
	if l.odd && !utf8.ValidString(rest[:n]) {
		return "", checkUTF8(l.text[:l.at], l.line)
	}
	return rest[:n], nil
}

// address reads the field after an arrow.
func (l *arrowLine) address() (string, error) { return l.field("the address", false) }

// pattern reads the field before an arrow. An arrow other than "-->" may be part of that field, as
// in "a->b --> h". Such an arrow therefore ends the field only if no other arrow follows, as in
// "a->h".
func (l *arrowLine) pattern() (string, error) {
	begin := l.at
	text, err := l.field("the pattern", false)
	if err == nil && strings.HasPrefix(l.text[l.at:], " "+arrow) {
		return text, nil // Most routes end here.
	}
	if err == nil && (l.text[begin] == '"' || l.text[begin] == '`' || arrowLen(strings.TrimLeftFunc(l.text[l.at:], isBlank)) > 0) {
		return text, nil
	}
	word := text
	if err != nil { // The address may be quoted, as in a->"h".
		word = l.text[begin:l.at]
	}
	for i := 0; i < len(word); {
		if arrowLen(word[i:]) > 0 {
			l.at = begin + i
			if i == 0 {
				return "", l.place().errorf("the pattern is missing")
			}
			return word[:i], nil
		}
		_, size := utf8.DecodeRuneInString(word[i:])
		i += max(size, shaftLen(word[i:]))
	}
	return text, err
}

// arrow reads an arrow and the blanks around it.
func (l *arrowLine) arrow() error {
	l.blank()
	n := arrowLen(l.text[l.at:])
	if n == 0 {
		if strings.ContainsAny(l.text, ",;|\t") && !strings.ContainsAny(l.text, ">"+arrowSigns) {
			return l.place().errorf("expected -->; the line looks like CSV, but no header names pattern and address: %s", tableForms)
		}
		return l.place().errorf("expected -->, found %s: %s", l.found(), tableForms)
	}
	l.at += n
	l.blank()
	return nil
}

// arrowLen is the length of the arrow that text begins with, or 0.
func arrowLen(text string) int {
	if strings.HasPrefix(text, arrow) {
		return len(arrow)
	}
	n := shaftLen(text)
	c, size := utf8.DecodeRuneInString(text[n:])
	if (c == '>' && n > 0) || strings.ContainsRune(arrowSigns, c) {
		return n + size
	}
	return 0
}

// shaftLen is the length of the dashes and equals signs that text begins with.
func shaftLen(text string) int {
	return len(text) - len(strings.TrimLeftFunc(text, func(c rune) bool { return c == '=' || isDash(c) }))
}

// found describes the text at the current position, for an error message.
func (l *arrowLine) found() string {
	word := l.text[l.at:]
	if i := strings.IndexFunc(word, isBlank); i >= 0 {
		word = word[:i]
	}
	if word == "" {
		return "the end of the line"
	}
	found := strconv.Quote(shown(MaskUserinfo(word)))
	if c, _ := utf8.DecodeLastRuneInString(l.text[:l.at]); c >= utf8.RuneSelf && isBlank(c) {
		found += " after the invisible space " + strconv.QuoteToASCII(string(c))
	}
	return found
}

// explain replaces err with a more likely cause if the line has one: bytes that are not UTF-8, or
// curly quotes around several words.
func (l *arrowLine) explain(err error) error {
	code, _, _ := strings.Cut(l.text, " #")
	if i := strings.IndexAny(code, curlyDouble); i >= 0 && i < l.at && !strings.ContainsAny(code, "\"`") && !isOfCurlyQuotes(err) {
		c, _ := utf8.DecodeRuneInString(code[i:])
		err = l.placeOf(i).errorf("a field: %v", curlyError(c))
	}
	return cmp.Or(checkUTF8(code, l.line), err)
}

// usualWord returns the text up to the first space, if it is short and has only ordinary characters
// and dashes. It does not branch on each byte, because the processor cannot predict the dashes.
func usualWord(text string) string {
	const long = 256
	word, _, _ := strings.Cut(text[:min(len(text), long)], " ")
	var found byte
	for i := range len(word) {
		found |= unusual[word[i]]
	}
	if found != 0 || len(word) == long {
		return ""
	}
	return word
}

// unusual is 1 for the bytes that usualWord refuses. It never changes. ">" is such a byte, so the
// result of usualWord never contains an arrow.
var unusual = func() (table [256]byte) {
	for c := range table {
		if !ordinary[c] && c != '-' {
			table[c] = 1
		}
	}
	return table
}()
