package routetable

import (
	"errors"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/routetable/internal/tabletext"
)

// The YAML parser builds the tree of a whole document, which takes about 4 KiB for each route. For
// a packed file, the list under "routes:" is therefore parsed in pieces, if that list is written
// with dashes.

// pieceRoutes is the number of routes in a piece.
const pieceRoutes = 1000

// errPieces reports that a text could not be parsed in pieces: it has a syntax error, or a piece
// ended inside a quoted scalar. Parsing the whole text shows which is the case.
var errPieces = errors.New("the YAML text has to be parsed whole")

// yamlPieces are the routes that were cut out of a document.
type yamlPieces struct {
	keyLine int // the line of "routes:"
	texts   []string
}

// cutPieces returns the document with blank lines in place of all but the last piece of its routes.
func cutPieces(text string) (document string, p yamlPieces) {
	at := 0
	number := 0
	// offsets of the list, of the piece, and of the comments before the line
	first := 0
	begin := 0
	comments := -1
	routes := 0
	dash := -1 // the indentation of the list
	for line := range strings.Lines(text) {
		here := at
		at += len(line)
		number++
		content := strings.TrimLeft(line, " ")
		indent := len(line) - len(content)
		if p.keyLine == 0 {
			if rest, ok := strings.CutPrefix(line, "routes:"); ok && (trimBlanks(rest) == "" || (rest[0] == ' ' && tabletext.IsComment(rest))) {
				p.keyLine = number
				first = at
				begin = at
			}
			continue
		}
		if trimBlanks(content) == "" {
			continue
		}
		if content[0] == '#' {
			if comments < 0 && indent <= dash {
				comments = here
			}
			continue
		}
		isItem := content[0] == '-' && trimBlanks(content[1:min(2, len(content))]) == ""
		if dash < 0 && isItem {
			dash = indent
		}
		if dash < 0 || indent < dash || (indent == dash && !isItem) {
			break
		}
		if indent == dash {
			if routes > 0 && routes%pieceRoutes == 0 {
				if comments >= 0 {
					here = comments
				}
				p.texts = append(p.texts, text[begin:here])
				begin = here
			}
			routes++
		}
		comments = -1
	}
	if p.texts == nil {
		return text, yamlPieces{}
	}
	return text[:first] + strings.Repeat("\n", strings.Count(text[first:begin], "\n")) + text[begin:], p
}

// isKey reports whether n is the "routes" key from whose list the pieces were cut.
func (p yamlPieces) isKey(n *yaml.Node) bool { return n.Line == p.keyLine && n.Value == "routes" }

// eachRoute parses the pieces and calls do for each route.
func (p yamlPieces) eachRoute(do func(*yaml.Node) error) error {
	lines := p.keyLine
	for _, text := range p.texts {
		items, ok := parsePiece(text)
		if !ok {
			return errPieces
		}
		for _, n := range items {
			moveDown(n, lines)
			if err := do(n); err != nil {
				return err
			}
		}
		lines += strings.Count(text, "\n")
	}
	return nil
}

// parsePiece returns the items of a piece.
func parsePiece(text string) (items []*yaml.Node, ok bool) {
	var doc yaml.Node
	if yaml.Unmarshal([]byte(text), &doc) != nil || len(doc.Content) != 1 || doc.Content[0].Kind != yaml.SequenceNode {
		return nil, false
	}
	items = doc.Content[0].Content
	items[0].HeadComment = doc.HeadComment + "\n" + items[0].HeadComment
	items[len(items)-1].FootComment += "\n" + doc.FootComment
	return items, true
}

// moveDown adds to the line numbers of a tree.
func moveDown(n *yaml.Node, lines int) {
	n.Line += lines
	for _, child := range n.Content {
		moveDown(child, lines)
	}
}
