package app

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// parseYAML reads the one document of a file. Its errors name the characters that are hard to see.
func parseYAML(text []byte) (*yaml.Node, error) {
	text = bracesOfVariables.ReplaceAll(text, []byte("$$"+openBrace+"${1}"+closeBrace))
	doc, err := decodeDocument(text)
	if err == nil {
		restoreBraces(doc)
		return doc, nil
	}
	for _, suspect := range []struct{ characters, standIn, problem string }{
		{"\t", " ", "YAML does not allow a tab here: indent with spaces"},
		{"\u00a0", " ", "YAML does not take a no-break space (U+00A0) for a space: write an ordinary one"},
		{curlyQuotes, `"`, `YAML does not take curly quotes for quotes: write straight ones (")`},
	} {
		if at := blame(text, err, suspect.characters, suspect.standIn); at >= 0 {
			column := 1 + utf8.RuneCount(text[bytes.LastIndexByte(text[:at], '\n')+1:at])
			return nil, fmt.Errorf("line %d: column %d: %s", 1+bytes.Count(text[:at], []byte("\n")), column, suspect.problem)
		}
	}
	return nil, err
}

func decodeDocument(text []byte) (*yaml.Node, error) {
	var doc yaml.Node
	dec := yaml.NewDecoder(bytes.NewReader(text))
	if err := dec.Decode(&doc); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	switch err := dec.Decode(new(yaml.Node)); {
	case err == nil:
		return nil, errors.New("more than one document in the file")
	case !errors.Is(err, io.EOF):
		return nil, err
	}
	return &doc, nil
}

// blame returns the offset of the first of some characters without which the text would not fail with err, or -1.
// Only the parser knows where they are allowed.
func blame(text []byte, err error, characters, standIn string) int {
	var pairs []string
	for _, c := range characters {
		pairs = append(pairs, string(c), standIn)
	}
	var offsets []int
	for at, c := range string(text) {
		if strings.ContainsRune(characters, c) {
			offsets = append(offsets, at)
		}
	}
	replacer := strings.NewReplacer(pairs...)
	i := sort.Search(len(offsets), func(i int) bool {
		_, size := utf8.DecodeRune(text[offsets[i]:])
		end := offsets[i] + size
		_, other := decodeDocument(slices.Concat([]byte(replacer.Replace(string(text[:end]))), text[end:]))
		return other == nil || other.Error() != err.Error()
	})
	if i == len(offsets) {
		return -1
	}
	return offsets[i]
}

// Inside [...] and {...}, YAML takes the braces of an unquoted ${NAME} for a map. Two characters for private use
// stand in for them while the text is parsed.
const openBrace, closeBrace = "\U0010FFF0", "\U0010FFF1"

var bracesOfVariables = regexp.MustCompile(`\$\{(\w+)\}`)

func restoreBraces(n *yaml.Node) {
	n.Value = strings.ReplaceAll(strings.ReplaceAll(n.Value, openBrace, "{"), closeBrace, "}")
	for _, child := range n.Content {
		restoreBraces(child)
	}
}
