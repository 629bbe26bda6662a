package routetable

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/base/yamlsyntax"
	"github.com/fingerpost/fingerpost/internal/route/address"
)

const yamlTooLong = "a YAML table is at most 16 MiB (use the arrow form)"

// parseYAML reads the YAML form. Scalars are read as text; aliases and unknown keys are errors.
// With inPieces the error may be errPieces.
func (f *File) parseYAML(text string, inPieces bool) (err error) {
	if len(text) > MaxYAMLBytes {
		return place{1, 1}.errorf(yamlTooLong)
	}
	if err := checkUTF8(text, 1); err != nil {
		return err
	}
	mark := f.text[:len(f.text)-len(text)]
	if text, err = prepareYAML(text); err != nil {
		return err
	}
	f.text = mark + text
	// The YAML parser is a dependency, and its panic on a hostile file must not end the process.
	defer func() {
		if p := recover(); p != nil {
			err = place{1, 1}.errorf("not YAML: %v", p)
		}
	}()
	var pieces yamlPieces
	if inPieces {
		text, pieces = cutPieces(text)
	}
	dec := yaml.NewDecoder(strings.NewReader(text))
	var doc yaml.Node
	if err := dec.Decode(&doc); err != nil {
		if errors.Is(err, io.EOF) {
			f.comments.head = commentLines(text)
			return nil
		}
		if pieces.texts != nil {
			return errPieces
		}
		return yamlError(err, text)
	}
	var second yaml.Node
	if err := dec.Decode(&second); err == nil {
		return placeOf(&second).errorf("a table is one YAML document")
	} else if !errors.Is(err, io.EOF) {
		return yamlError(err, text)
	}
	if doc.Kind != yaml.DocumentNode || len(doc.Content) != 1 {
		return place{1, 1}.errorf("a table is one YAML document")
	}
	root := doc.Content[0]
	f.doc = &doc
	f.comments.head = append(commentLines(doc.HeadComment), commentLines(root.HeadComment)...)
	f.comments.tail = append(commentLines(root.FootComment), commentLines(doc.FootComment)...)
	if pieces.texts != nil && !slices.ContainsFunc(root.Content, pieces.isKey) {
		return errPieces
	}
	if root.Kind == yaml.ScalarNode && root.Tag == "!!null" {
		return nil
	}
	if root.Kind == yaml.SequenceNode {
		f.list = true
		f.hasRoutes = true
		f.listing = true
		return eachItem(root, "the table", tooManyRoutes, f.yamlRoute)
	}
	return f.yamlRoot(root, pieces)
}

func (f *File) yamlRoot(root *yaml.Node, pieces yamlPieces) error {
	return eachKey(root, "the table", func(key string, k, v *yaml.Node) error {
		head := commentLines(k.HeadComment)
		if strings.EqualFold(key, "match") {
			key = "match"
		}
		switch key {
		case "match":
			if f.HasMatch {
				return placeOf(k).errorf("match is given twice")
			}
			text, err := scalar(v, "match")
			if err != nil {
				return err
			}
			if f.Match, err = ParseMatchMode(strings.ToLower(text)); err != nil {
				return placeOf(v).errorf("%s", err)
			}
			f.HasMatch = true
			f.comments.head = append(f.comments.head, head...)
		case "routes":
			// A key without a value suggests a truncated file.
			f.list = true
			f.hasRoutes = v.Kind == yaml.SequenceNode
			f.comments.routes = head
			var earlier []*yaml.Node // An edit of the text needs the whole tree, unless the file is packed.
			err := pieces.eachRoute(func(n *yaml.Node) error {
				if f.packer != nil {
					return f.yamlRoute(n)
				}
				earlier = append(earlier, n)
				return nil
			})
			if err != nil {
				return err
			}
			v.Content = append(earlier, v.Content...)
			f.Routes = slices.Grow(f.Routes, len(earlier))
			return eachItem(v, "routes", tooManyRoutes, f.yamlRoute)
		case "expect":
			f.list = true
			f.comments.expect = head
			return eachItem(v, "expect", "at most 100000 lines", f.yamlExpect)
		default:
			return placeOf(k).errorf("unknown key %q, the keys of a table are match, routes and expect", key)
		}
		return nil
	})
}

func (f *File) yamlRoute(n *yaml.Node) error {
	f.route = fileRoute{op: Op{Route: NewRoute("", "")}}
	r := &f.route
	before := commentLines(n.HeadComment)
	after := ""
	origin, listed := listedOrigin(n)
	if listed && ((isLive(origin) && strings.Contains(origin, ":")) || origin == OriginSystem) {
		// The router creates these routes itself, so a stored table omits them too.
		return nil
	}
	if n.Kind == yaml.ScalarNode {
		return placeOf(n).errorf("a route is not a mapping: %s", tableForms)
	}
	err := eachKey(n, "a route", func(key string, k, v *yaml.Node) error {
		if n.Style&yaml.FlowStyle == 0 {
			before = append(before, commentLines(k.HeadComment)...)
			if v.LineComment != "" {
				after = v.LineComment
			}
		}
		if key == "capabilities" && v.Kind == yaml.SequenceNode {
			return placeOf(v).errorf(`capabilities: write one text with commas, such as "topic,shared"`)
		}
		if err := CheckField(key); err != nil {
			return placeOf(k).errorf("a key: %v", err)
		}
		if key == "address" && v.Kind == yaml.SequenceNode {
			return placeOf(v).errorf("the address: found a list: %s", address.OneRouteEach)
		}
		if listed && slices.Contains(listedKeys, key) {
			return nil
		}
		text, err := f.yamlField(key, v, listed)
		if err != nil {
			return err
		}
		missing := v.Tag == "!!null" && v.Value == ""
		switch key {
		case "pattern":
			if missing {
				return placeOf(v).errorf("the pattern is missing (write \"\" for the empty one)")
			}
			r.op.Route.Pattern = text
			r.pattern = placeOf(v)
			r.hasPattern = true
			return nil
		case "address":
			if missing {
				return placeOf(v).errorf("the address is missing (write null for a route that discards)")
			}
			if v.Tag == "!!null" {
				text = NullAddress
			}
			r.op.Route.Address = text
			r.address = placeOf(v)
			r.hasAddress = true
			return nil
		}
		if findColumn(key) == nil {
			return placeOf(k).errorf("unknown key %q, the keys of a route are pattern, address, %s", key, strings.Join(ColumnNames(), ", "))
		}
		if text == "" && isFlag(key) {
			return placeOf(v).errorf("%s: write true or false", key)
		}
		if v.Tag == "!!null" && !missing {
			return nil // The column has its default, and not the text "null".
		}
		return r.column(key, text, placeOf(v))
	})
	if err != nil {
		return err
	}
	if err := f.addRoute(r, placeOf(n)); err != nil {
		return err
	}
	if n.LineComment != "" {
		after = n.LineComment
	}
	if lines := commentLines(after); len(lines) > 0 {
		after = lines[0]
	}
	for _, part := range n.Content { // The mark may be on any line of the route.
		f.readMark(part.LineComment)
	}
	if listed {
		f.readMark(fromPrefix + origin)
	}
	f.keepComments(before, after)
	f.comments.tail = append(f.comments.tail, commentLines(n.FootComment)...)
	return nil
}

// listedKeys are the keys that routectl list prints for a route in addition to its columns.
var listedKeys = []string{
	"origin", "matched", "copied", "delivered", "released", "dropped", "lastUsed",
	"outcomes", "rate", "failureRate", "failing", "lastError", "lastErrorAt",
	"role", "share", "downReason", "failedShare", "outlier", "outcomeMillis", "caused", "cluster",
}

// listedOrigin returns the origin key of a route. Only a route that routectl list printed has that
// key.
func listedOrigin(n *yaml.Node) (origin string, listed bool) {
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == "origin" {
			return n.Content[i+1].Value, true
		}
	}
	return "", false
}

// verbatimTag marks an address that must be read literally. Quotes cannot serve that purpose in
// YAML, where people quote most addresses.
const verbatimTag = "!!str "

// yamlField returns the text of a scalar under the rules of file_field.go. listed is true for a
// route that routectl list printed. Such a route was already in a table, so its address is accepted
// unchanged.
func (f *File) yamlField(name string, v *yaml.Node, listed bool) (string, error) {
	text, err := scalar(v, name)
	switch {
	case err != nil || v.Style&yaml.TaggedStyle != 0:
		return text, err
	case listed && name != "note" && strings.ContainsRune(text, utf8.RuneError):
		return "", placeOf(v).errorf("the %s: found U+FFFD, which a list prints for bytes that are not UTF-8: use routectl store", name)
	case listed && v.Style != 0:
		if name == "address" && isOddAddress(text) {
			_, err := readAddress(text)
			f.keepField(name, err)
		}
		return text, nil
	case v.Style == 0 && v.Tag != "!!null":
		return f.readField(name, text, placeOf(v))
	case v.Style != 0 && (name == "address" || name == "hop"):
		read, err := readAddress(text)
		return f.settleField(name, text, read, err, placeOf(v))
	}
	return text, nil
}

func (f *File) yamlExpect(n *yaml.Node) error {
	e := Expect{Line: n.Line}
	hasAddress := false
	hasHops := false
	err := eachKey(n, "an expect line", func(key string, k, v *yaml.Node) (err error) {
		switch key {
		case "address":
			hasAddress = true
			e.Address, err = f.yamlField("expected address", v, false)
		case "target":
			e.Target, err = f.yamlField(key, v, false)
		case "hops":
			hasHops = true
			if v.Kind == yaml.ScalarNode && v.Tag == "!!null" {
				return nil
			}
			return eachItem(v, "hops", "too many hops", func(h *yaml.Node) error {
				text, err := f.yamlField("hop", h, false)
				if h.Tag == "!!null" {
					text = NullAddress
				}
				e.Hops = append(e.Hops, text)
				return err
			})
		case "properties":
			e.Properties = map[string]string{}
			return eachKey(v, "properties", func(key string, k, v *yaml.Node) (err error) {
				e.Properties[key], err = f.yamlField("property", v, false)
				return err
			})
		default:
			return placeOf(k).errorf("unknown key %q, the keys of an expect line are address, hops, target and properties", key)
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case !hasAddress:
		return placeOf(n).errorf("the expect line has no address")
	case !hasHops:
		return placeOf(n).errorf("the expect line has no hops (write [] for none)")
	}
	f.Expect = append(f.Expect, e)
	f.pending = nil
	return nil
}

func placeOf(n *yaml.Node) place { return place{max(1, n.Line), max(1, n.Column)} }

// eachKey calls do for the pairs of a mapping, each key once.
func eachKey(n *yaml.Node, what string, do func(key string, k, v *yaml.Node) error) error {
	if n.Kind != yaml.MappingNode {
		return placeOf(n).errorf("%s is not a mapping", what)
	}
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, err := scalar(n.Content[i], "a key")
		if err != nil {
			return err
		}
		if seen[key] {
			return placeOf(n.Content[i]).errorf("the key %q occurs twice", key)
		}
		seen[key] = true
		if err := do(key, n.Content[i], n.Content[i+1]); err != nil {
			return err
		}
	}
	return nil
}

func eachItem(n *yaml.Node, what, over string, do func(*yaml.Node) error) error {
	if n.Kind == yaml.ScalarNode && n.Tag == "!!null" {
		return nil
	}
	if n.Kind != yaml.SequenceNode {
		return placeOf(n).errorf("%s is not a list", what)
	}
	if len(n.Content) > MaxYAMLRows {
		return placeOf(n.Content[MaxYAMLRows]).errorf("%s", over)
	}
	for _, item := range n.Content {
		if err := do(item); err != nil {
			return err
		}
	}
	return nil
}

// scalar is the text of a scalar as written; !!binary is decoded.
func scalar(n *yaml.Node, what string) (string, error) {
	if n.Kind == yaml.AliasNode || n.Anchor != "" {
		return "", placeOf(n).errorf("%s: anchors and aliases are not supported", what)
	}
	if n.Kind != yaml.ScalarNode {
		return "", placeOf(n).errorf("%s is not text", what)
	}
	switch n.Tag {
	case "!!binary":
		text, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(n.Value), ""))
		if err != nil {
			return "", placeOf(n).errorf("%s: not base64", what)
		}
		return string(text), nil
	case "!!str", "!!int", "!!float", "!!bool", "!!null", "!!timestamp", "!!merge", "!", "":
		return n.Value, nil
	}
	return "", placeOf(n).errorf("%s: the tag %s is not supported", what, n.Tag)
}

var yamlLine = regexp.MustCompile(`(?s)^yaml: (?:line (\d+): )?(.*)$`)

// yamlError adds a position to a syntax error. The parser reports only the line, so the column is
// that line's first non-blank character.
func yamlError(err error, text string) error {
	if known, ok := errors.AsType[*yamlsyntax.Error](yamlsyntax.Explain([]byte(text), err)); ok {
		return place{known.Line, known.Column}.errorf("%s", known.What)
	}
	at := place{1, 1}
	msg := err.Error()
	if m := yamlLine.FindStringSubmatch(msg); m != nil {
		at.line, _ = strconv.Atoi(m[1])
		at.line = max(1, at.line)
		msg = m[2]
	}
	lines := strings.Split(text, "\n")
	at.line = min(at.line, len(lines))
	line := lines[at.line-1]
	at.column = len(line) - len(strings.TrimLeft(line, " \t")) + 1
	if i := strings.IndexAny(line, curlyDouble); i >= 0 {
		c, _ := utf8.DecodeRuneInString(line[i:])
		msg += fmt.Sprintf(`; the line has curly quotes (%c): write straight quotes (")`, c)
	}
	return at.errorf("not YAML: %s", msg)
}

// commentLines splits a comment, keeping what begins with "#" and the blank lines between.
func commentLines(text string) []string {
	var lines []string
	for line := range strings.SplitSeq(text, "\n") {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "#") || (line == "" && len(lines) > 0) {
			lines = append(lines, clean(line))
		}
	}
	for len(lines) > 0 && lines[len(lines)-1] == "" {
		lines = lines[:len(lines)-1]
	}
	return lines
}
