package tabletext

import (
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// The YAML parser says at which line and column a node begins, but not where it ends. To replace a
// value and keep the bytes around it, this file finds the ends in the text. In
//
//	address: &a "amqp://h" # the broker
//
// the value begins at &a. properties skips the anchor, and scalar returns the offset after the second
// quote. Where the text is not what the node says, the result is notFound.

// notFound is the offset of something that is not in the text. It is less than every real offset.
const notFound = -1

// yamlSource is a YAML text with the offsets of its lines.
type yamlSource struct {
	text  string
	lines []int // the start of each line, and then the end of the text
}

func sourceOf(text string) *yamlSource {
	y := &yamlSource{text: text, lines: []int{0}}
	for i := 0; i < len(text); i++ {
		if text[i] == '\n' {
			y.lines = append(y.lines, i+1)
		}
	}
	if last := y.lines[len(y.lines)-1]; last < len(text) {
		y.lines = append(y.lines, len(text))
	}
	return y
}

// offset returns the offset at which a node begins, or notFound if that is outside the text.
func (y *yamlSource) offset(n *yaml.Node) int {
	if n.Line < 1 || n.Line >= len(y.lines) {
		return notFound
	}
	at := y.lines[n.Line-1]
	end := y.lines[n.Line]
	for range n.Column - 1 {
		if at >= end {
			return notFound
		}
		_, size := utf8.DecodeRuneInString(y.text[at:])
		at += size
	}
	if at >= end {
		return notFound
	}
	return at
}

// line returns the number of the line that contains an offset, counted from 0.
func (y *yamlSource) line(at int) int {
	lo := 0
	hi := len(y.lines) - 1
	for hi-lo > 1 {
		if mid := (lo + hi) / 2; y.lines[mid] <= at {
			lo = mid
		} else {
			hi = mid
		}
	}
	return lo
}

// lineText returns line n, including its line break.
func (y *yamlSource) lineText(n int) string { return y.text[y.lines[n]:y.lines[n+1]] }

func (y *yamlSource) lineEnd(at int) int { return y.lines[y.line(at)+1] }

// has reports whether the text has the byte c at an offset.
func (y *yamlSource) has(at int, c byte) bool { return at >= 0 && at < len(y.text) && y.text[at] == c }

// space skips blanks, line breaks and comments.
func (y *yamlSource) space(at int) int {
	for at < len(y.text) {
		switch c := y.text[at]; {
		case c == ' ' || c == '\t' || c == '\r' || c == '\n':
			at++
		case c == '#' && (at == 0 || strings.IndexByte(" \t\r\n", y.text[at-1]) >= 0):
			n := strings.IndexByte(y.text[at:], '\n')
			if n < 0 {
				return len(y.text)
			}
			at += n
		default:
			return at
		}
	}
	return at
}

// properties skips anchors and tags.
func (y *yamlSource) properties(at int) int {
	for at >= 0 && at < len(y.text) && (y.text[at] == '!' || y.text[at] == '&') {
		for at < len(y.text) && strings.IndexByte(" \t\r\n", y.text[at]) < 0 {
			at++
		}
		at = y.space(at)
	}
	return at
}

// scalar returns the end of the scalar that begins at an offset, or notFound. indent is the
// indentation of the enclosing block.
func (y *yamlSource) scalar(at int, n *yaml.Node, indent int) int {
	at = y.properties(at)
	switch {
	case at < 0 || at >= len(y.text):
		return notFound
	case n.Style&yaml.DoubleQuotedStyle != 0:
		return y.doubleQuoted(at)
	case n.Style&yaml.SingleQuotedStyle != 0:
		return y.singleQuoted(at)
	case n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0:
		return y.blockScalar(at, indent)
	}
	return y.plainScalar(at, n.Value)
}

func (y *yamlSource) doubleQuoted(at int) int {
	if !y.has(at, '"') {
		return notFound
	}
	for at++; at < len(y.text); at++ {
		switch y.text[at] {
		case '\\':
			at++
		case '"':
			return at + 1
		}
	}
	return notFound
}

func (y *yamlSource) singleQuoted(at int) int {
	if !y.has(at, '\'') {
		return notFound
	}
	for at++; at < len(y.text); at++ {
		if y.text[at] != '\'' {
			continue
		}
		at++
		if !y.has(at, '\'') { // Two quotes stand for one.
			return at
		}
	}
	return notFound
}

// plainScalar follows the text along the value that the parser has read from it.
func (y *yamlSource) plainScalar(at int, value string) int {
	for value != "" {
		rest := strings.TrimLeft(y.text[at:], " \t\r\n")
		afterBlanks := len(y.text) - len(rest)
		isFolded := strings.Contains(y.text[at:afterBlanks], "\n")
		switch {
		case isFolded && value[0] == ' ': // One line break has become a space.
			at = afterBlanks
			value = value[1:]
		case isFolded && value[0] == '\n': // Of several line breaks, all but the first have stayed.
			at = afterBlanks
			value = strings.TrimLeft(value, "\n")
		case !isFolded && y.has(at, value[0]):
			at++
			value = value[1:]
		default:
			return notFound
		}
	}
	return at
}

// blockScalar returns the end of the last non-blank line of a literal or folded scalar.
func (y *yamlSource) blockScalar(at, indent int) int {
	if !y.has(at, '|') && !y.has(at, '>') {
		return notFound
	}
	n := y.line(at)
	header, _, _ := strings.Cut(y.text[at:y.lines[n+1]], "#")
	end := y.lines[n] + len(strings.TrimRight(y.lineText(n), "\r\n"))
	content := -1
	if i := strings.IndexAny(header, "123456789"); i >= 0 {
		content = indent + int(header[i]-'0')
	}
	for n++; n < len(y.lines)-1; n++ {
		line := y.lineText(n)
		rest := strings.TrimLeft(line, " ")
		if strings.Trim(rest, " \t\r\n") == "" {
			continue
		}
		own := len(line) - len(rest)
		if own <= indent || (content >= 0 && own < content) {
			break
		}
		if content < 0 {
			content = own
		}
		end = y.lines[n] + len(strings.TrimRight(line, "\r\n"))
	}
	return end
}

// IsComment reports whether a line holds only a comment.
func IsComment(line string) bool { return strings.HasPrefix(strings.TrimLeft(line, " \t"), "#") }

// isBlankOrComment reports whether the rest of a line means nothing to the parser.
func isBlankOrComment(rest string) bool {
	rest = strings.TrimLeft(rest, " \t\r\n")
	return rest == "" || rest[0] == '#'
}
