package predicate

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/route/refusal"
)

// token is a lexical token of a selector.
type token struct {
	kind    tokenKind
	at      int    // the token's offset in the selector
	text    string // an identifier, a keyword in upper case, or an operator
	literal value
}

type tokenKind uint8

const (
	tokenEnd tokenKind = iota // also follows an error
	tokenSymbol
	tokenIdentifier
	tokenLiteral
)

// scanner splits a selector into tokens. The first error sticks, and ends the tokens.
type scanner struct {
	source string
	token      // the current token
	end    int // the offset just after the current token
	err    error
}

// failAt records an error at an offset. Columns count characters from 1.
func (s *scanner) failAt(at int, what, hint string) {
	if s.err == nil {
		column := utf8.RuneCountInString(s.source[:at]) + 1
		s.err = &refusal.Error{What: what, Where: "selector, column " + strconv.Itoa(column), Hint: hint}
	}
	s.token = token{at: at}
}

// expected records that the current token is not what the grammar needs.
func (s *scanner) expected(what string) {
	if s.kind == tokenEnd {
		s.failAt(s.at, "expected "+what+", found the end", "")
		return
	}
	hint := ""
	switch found := s.source[s.at:]; {
	case strings.HasPrefix(found, "!="):
		hint = "write <> for not equal"
	case s.is("NULL"):
		hint = "write IS NULL or IS NOT NULL"
	case s.is("&"), s.is("|"), s.is("!"):
		hint = "the logical operators are AND, OR and NOT"
	case s.is("."), s.is(":"):
		hint = "put such a property name in double quotes"
	}
	s.failAt(s.at, "expected "+what+", found "+excerpt(s.source[s.at:s.end]), hint)
}

// excerpt quotes the start of a text for an error.
func excerpt(text string) string {
	const most = 32
	if len(text) > most {
		text = strings.ToValidUTF8(text[:most], "") + "..."
	}
	return strconv.Quote(text)
}

func (s *scanner) is(symbol string) bool { return s.kind == tokenSymbol && s.text == symbol }

// accept skips the current token if it is the keyword or operator symbol, and reports whether it
// was.
func (s *scanner) accept(symbol string) bool {
	if !s.is(symbol) {
		return false
	}
	s.advance()
	return true
}

func (s *scanner) require(symbol string) {
	if !s.accept(symbol) {
		s.expected(symbol)
	}
}

// advance reads the next token.
func (s *scanner) advance() {
	if s.err != nil {
		return
	}
	afterMinus := s.is("-")
	rest := strings.TrimLeft(s.source[s.end:], " \t\f\r\n")
	s.token = token{at: len(s.source) - len(rest)}
	c, size := utf8.DecodeRuneInString(rest)
	switch {
	case rest == "":
	case c == '\'' || c == '"':
		size = s.quoted(rest)
	case isDigit(rest[0]) || (c == '.' && len(rest) > 1 && isDigit(rest[1])):
		size = s.number(rest, afterMinus)
	case startsIdentifier(c):
		size = s.word(rest)
	default:
		if strings.HasPrefix(rest, "<>") || strings.HasPrefix(rest, "<=") || strings.HasPrefix(rest, ">=") {
			size = 2
		}
		s.kind = tokenSymbol
		s.text = rest[:size]
	}
	s.end = s.at + size
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// startsIdentifier is Java's Character.isJavaIdentifierStart.
func startsIdentifier(c rune) bool {
	return unicode.IsLetter(c) || c == '_' || c == '$' || (c >= utf8.RuneSelf && unicode.In(c, unicode.Nl, unicode.Sc, unicode.Pc))
}

// continuesIdentifier is Java's Character.isJavaIdentifierPart, without the control characters.
func continuesIdentifier(c rune) bool {
	return startsIdentifier(c) || unicode.IsDigit(c) || (c >= utf8.RuneSelf && unicode.In(c, unicode.Mn, unicode.Mc, unicode.Cf))
}

// word reads a keyword or an identifier, and returns its size.
func (s *scanner) word(rest string) int {
	word := rest[:len(rest)-len(strings.TrimLeftFunc(rest, continuesIdentifier))]
	s.kind = tokenIdentifier
	s.text = word
	if upper := strings.ToUpper(word); len(upper) == len(word) { // The upper case of ı and ſ is ASCII, and shorter.
		switch upper {
		case "TRUE", "FALSE":
			s.kind = tokenLiteral
			s.literal = boolValue(upper == "TRUE")
		case "AND", "OR", "NOT", "BETWEEN", "IN", "LIKE", "ESCAPE", "IS", "NULL":
			s.kind = tokenSymbol
			s.text = upper
		}
	}
	return len(word)
}

// quoted reads a 'string' or an "identifier", and returns its size. A quote inside it is doubled.
func (s *scanner) quoted(rest string) int {
	quote := rest[:1]
	size := 0
	for strings.HasPrefix(rest[size:], quote) {
		n := strings.Index(rest[size+1:], quote)
		if n < 0 {
			s.failAt(s.at, "the quote is not closed: expected "+quote, "")
			return 0
		}
		size += n + 2
	}
	switch text := strings.ReplaceAll(rest[1:size-1], quote+quote, quote); {
	case quote == "'":
		s.kind = tokenLiteral
		s.literal = textValue(text)
	case text == "":
		s.failAt(s.at, "expected a property name between the double quotes", "a string takes single quotes")
	default:
		s.kind = tokenIdentifier
		s.text = text
	}
	return size
}

// number reads a numeric literal, and returns its size.
func (s *scanner) number(rest string, afterMinus bool) int {
	exponents := "eE"
	if strings.HasPrefix(rest, "0x") || strings.HasPrefix(rest, "0X") {
		exponents = "pP"
	}
	size := len(rest)
	for i, c := range rest {
		signsExponent := (c == '+' || c == '-') && strings.IndexByte(exponents, rest[i-1]) >= 0
		if c != '.' && !signsExponent && !continuesIdentifier(c) {
			size = i
			break
		}
	}
	v, err := parseNumber(strings.ToLower(rest[:size]), afterMinus)
	switch {
	case errors.Is(err, strconv.ErrRange):
		s.failAt(s.at, "the number "+excerpt(rest[:size])+" is out of range", "")
	case err != nil:
		s.failAt(s.at, "expected a number such as 57, 0x39, 071 or 5.7E1, found "+excerpt(rest[:size]), "")
	default:
		s.kind = tokenLiteral
		s.literal = v
	}
	return size
}

// The literals of the Java Language Specification, 3.10.1 and 3.10.2, in lower case.
const (
	digits    = `\d([\d_]*\d)?`
	hexDigits = `[\da-f]([\da-f_]*[\da-f])?`
)

var (
	javaInteger = regexp.MustCompile(`^(` + digits + `|0x` + hexDigits + `|0b[01]([01_]*[01])?)l?$`)
	javaFloat   = regexp.MustCompile(`^((` + digits + `(\.(` + digits + `)?)?|\.` + digits + `)(e[+-]?` + digits + `)?` +
		`|0x(` + hexDigits + `\.?|(` + hexDigits + `)?\.` + hexDigits + `)p[+-]?` + digits + `)[fd]?$`)
	javaZero = regexp.MustCompile(`^(0x[0.]+p|[0.]+([efd]|$))`)
)

// parseNumber converts a literal in lower case. A decimal integer without L may be as large as a ulong.
func parseNumber(text string, afterMinus bool) (value, error) {
	plain := strings.ReplaceAll(text, "_", "")
	switch {
	case javaInteger.MatchString(text):
		plain, isLong := strings.CutSuffix(plain, "l")
		n, err := strconv.ParseUint(plain, 0, 64)
		switch {
		case err != nil:
			return value{}, err
		case plain[0] == '0': // Hexadecimal, octal and binary literals are two's complement.
			return wire.IntegerScalar(int64(n)), nil
		case isLong && (n > 1<<63 || (n == 1<<63 && !afterMinus)):
			return value{}, strconv.ErrRange
		}
		return integerValue(false, n), nil
	case !javaFloat.MatchString(text):
		return value{}, strconv.ErrSyntax
	}
	kind := wire.ScalarDouble
	size := 64
	if strings.HasSuffix(plain, "f") {
		kind = wire.ScalarFloat
		size = 32
	}
	f, err := strconv.ParseFloat(strings.TrimRight(plain, "fd"), size)
	if err == nil && f == 0 && !javaZero.MatchString(plain) {
		err = strconv.ErrRange
	}
	return floatValue(kind, f), err
}

// NeedlessQuotes returns the first name that a selector has in double quotes although it needs none,
// or "". Its author has probably meant a string.
func NeedlessQuotes(selector string) string {
	if !strings.Contains(selector, `"`) {
		return ""
	}
	s := scanner{source: selector}
	for s.advance(); s.kind != tokenEnd; s.advance() {
		if s.kind != tokenIdentifier || selector[s.at] != '"' {
			continue
		}
		bare := scanner{source: s.text}
		bare.advance()
		if bare.kind == tokenIdentifier && bare.text == s.text {
			return s.text
		}
	}
	return ""
}
