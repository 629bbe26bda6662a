package routetable

import (
	"strings"
	"unicode"

	"gopkg.in/yaml.v3"
)

// The YAML parser takes most of the time in which a large table is read. Such a table was nearly always
// written by a program, with one route on each line:
//
//	# a comment
//	- {pattern: orders, address: "amqp://broker/orders"}  # another
//
// A piece of only such lines is turned into the parser's nodes directly. Any other piece is left to the
// parser.

// parseSimpleList returns the items of a list as the YAML parser would, or false if a line is not simple.
func parseSimpleList(text string) (items []*yaml.Node, ok bool) {
	var comments []string
	number := 0
	dash := -1 // the indentation of the list
	for line := range strings.Lines(text) {
		number++
		line = strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r")
		if line == "" && comments == nil {
			continue
		}
		l := simpleLine{text: line, number: number}
		l.skipSpaces()
		if dash < 0 {
			dash = l.at
		}
		if l.at != dash {
			return nil, false
		}
		if comment := line[l.at:]; isSimpleComment(comment) {
			comments = append(comments, comment)
			continue
		}
		item := l.item()
		if item == nil {
			return nil, false
		}
		item.HeadComment = strings.Join(comments, "\n")
		comments = nil
		items = append(items, item)
	}
	return items, comments == nil
}

func isSimpleComment(text string) bool {
	return strings.HasPrefix(text, "#") && !strings.ContainsFunc(text, func(c rune) bool { return !unicode.IsPrint(c) })
}

// simpleLine is a line, and the offset up to which it has been read.
type simpleLine struct {
	text       string
	number, at int
}

func (l *simpleLine) skipSpaces() { l.at = len(l.text) - len(strings.TrimLeft(l.text[l.at:], " ")) }

func (l *simpleLine) take(text string) bool {
	ok := strings.HasPrefix(l.text[l.at:], text)
	if ok {
		l.at += len(text)
	}
	return ok
}

// item reads the rest of the line as an item of a list, or returns nil.
func (l *simpleLine) item() *yaml.Node {
	if !l.take("- {") {
		return nil
	}
	n := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle, Tag: "!!map", Line: l.number, Column: l.at}
	for more := true; more; more = l.take(", ") {
		l.skipSpaces()
		key := l.scalar()
		if key == nil || len(key.Value) > maxSimpleKey || !l.take(": ") {
			return nil
		}
		value := l.scalar()
		if value == nil {
			return nil
		}
		n.Content = append(n.Content, key, value)
	}
	if l.text[l.at:] == "}" {
		return n
	}
	if !l.take("} ") {
		return nil
	}
	l.skipSpaces()
	if n.LineComment = l.text[l.at:]; !isSimpleComment(n.LineComment) {
		return nil
	}
	return n
}

// maxSimpleKey is far below the length at which YAML refuses a key.
const maxSimpleKey = 64

// scalar reads a word, or ASCII text in double quotes that has no escapes. Otherwise it returns nil.
func (l *simpleLine) scalar() *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: l.number, Column: l.at + 1}
	endsValue := func(c rune) bool {
		return c > unicode.MaxASCII || !(unicode.IsLetter(c) || unicode.IsDigit(c) || strings.ContainsRune("_./@+-", c))
	}
	if l.take(`"`) {
		n.Style = yaml.DoubleQuotedStyle
		endsValue = func(c rune) bool { return c < ' ' || c > '~' || c == '"' || c == '\\' }
	}
	n.Value = l.text[l.at:][:max(0, strings.IndexFunc(l.text[l.at:], endsValue))]
	l.at += len(n.Value)
	isWord := n.Style == 0 && n.Value != "" && n.Value[0] != '@' && n.Value[0] != '-'
	if !isWord && (n.Style == 0 || !l.take(`"`)) {
		return nil
	}
	n.Tag = n.ShortTag()
	return n
}
