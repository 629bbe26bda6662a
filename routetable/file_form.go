package routetable

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/route/address"
)

// This file detects the form of a table file, and the kinds of line in the arrow form.

const tableForms = "a table is lines of PATTERN --> ADDRESS, YAML or JSON with a list under routes, CSV with a header that names pattern and address, or the output of routectl list -o json or -o yaml"

// looksYAML reports whether a text is in the YAML form. The first line that is valid in only one of
// the forms decides.
func looksYAML(text string) bool {
	titled := false
	for text != "" {
		var line string
		line, text, _ = strings.Cut(text, "\n")
		line = trimBlanks(line)
		switch {
		case line == "" || line[0] == '#' || line == "---" || isFence(line):
			continue
		case beginsRoute(line) || arrowLen(line) > 0:
			return false
		case isRule(line) || isTitle(line, text):
			titled = true
			continue
		}
		if word, ok := cutMatch(line); ok && word != "" {
			continue
		}
		if strings.HasPrefix(line, "expect:") && beginsRoute(trimBlanks(line[len("expect:"):])) {
			return false
		}
		if strings.HasPrefix(line, "%YAML") || strings.IndexByte("-[{&!", line[0]) >= 0 {
			return true
		}
		key, rest, ok := strings.Cut(line, ":")
		first, _ := utf8.DecodeRuneInString(rest)
		return ok && (rest == "" || isBlank(first)) && !strings.ContainsAny(key, ",;\t>")
	}
	return !titled
}

// beginsRoute reports whether a line begins with a pattern and an arrow.
func beginsRoute(line string) bool {
	l := &arrowLine{text: line}
	_, err := l.pattern()
	return err == nil && l.arrow() == nil
}

// cutMatch returns what follows "match:", in any case, on a line that sets the match mode.
func cutMatch(line string) (rest string, ok bool) {
	const key = "match"
	if len(line) <= len(key) || line[0]|0x20 != 'm' || !strings.EqualFold(line[:len(key)], key) {
		return "", false
	}
	rest, ok = strings.CutPrefix(trimBlanks(line[len(key):]), ":")
	return trimBlanks(rest), ok && !beginsRoute(line)
}

// isExpect reports whether a line of the arrow form is an expectation.
func isExpect(line string) bool {
	rest, ok := strings.CutPrefix(line, "expect:")
	if !ok {
		return false
	}
	c, _ := utf8.DecodeRuneInString(rest)
	return isBlank(c)
}

// isDash reports whether c is a hyphen, or a dash that a word processor substitutes for hyphens.
func isDash(c rune) bool { return c == '−' || c == '─' || unicode.Is(unicode.Pd, c) }

// isRule reports whether a line consists of dashes or similar characters, like the underline of a
// title.
func isRule(line string) bool {
	line = trimBlanks(line)
	return len(line) >= 3 && strings.TrimLeftFunc(line, func(c rune) bool { return isDash(c) || strings.ContainsRune("=_~═", c) }) == ""
}

// isFence reports whether a line opens or closes a block of code in Markdown.
func isFence(line string) bool {
	language, ok := strings.CutPrefix(line, "```")
	return ok && !strings.ContainsFunc(trimBlanks(language), func(c rune) bool { return !unicode.IsLetter(c) })
}

// isTitle reports whether a line is a title, given the text that follows it. A title is underlined.
// A line that may be a mistyped route or the start of YAML is not a title, so that it is not
// dropped.
func isTitle(line, following string) bool {
	next, _, _ := strings.Cut(following, "\n")
	if !isRule(next) || strings.ContainsAny(line, ">"+arrowSigns) || strings.IndexByte("-[{%", line[0]) >= 0 {
		return false
	}
	if _, ok := cutMatch(line); ok || strings.HasPrefix(line, "routes:") || strings.HasPrefix(line, "expect:") {
		return false
	}
	words := strings.FieldsFunc(line, func(c rune) bool { return isBlank(c) || c == ',' || c == ';' })
	if len(words) == 3 && strings.EqualFold(words[0], "match") && words[1] == "=" {
		return false
	}
	for i, word := range words {
		// In a route the address is the second word, or follows what was meant as the arrow.
		if looksAddress(word) && (i <= 1 || !strings.ContainsFunc(words[i-1], unicode.IsLetter)) {
			return false
		}
	}
	return true
}

// looksAddress reports whether a word is an address and could hardly be anything else.
func looksAddress(word string) bool {
	hostLike := strings.Contains(word, ":") || strings.Count(strings.TrimRight(word, "."), ".") >= 2
	_, err := address.Parse(word)
	return address.IsNull(word) || (hostLike && err == nil)
}

// CheckFileSize returns an error if a table file of size bytes is too large for its form, so that
// the caller need not read it all. head is the beginning of the file, of any length. The error is a
// *FileError that contains name.
//
// It serves the router itself.
func CheckFileSize(name string, head []byte, size int64) error {
	if size > MaxFileBytes {
		return inFile(name, place{1, 1}.errorf("a table file is at most %d MiB", MaxFileBytes>>20))
	}
	if size <= MaxYAMLBytes {
		return nil
	}
	text := decode(string(head))
	if len(head) > 0 { // Decoding halves a file in UTF-16.
		size = size * int64(len(text)) / int64(len(head))
	}
	if size > MaxYAMLBytes && looksYAML(text) && findCSVHeader(text) == nil {
		return inFile(name, place{1, 1}.errorf(yamlTooLong))
	}
	return nil
}

// Empty reports whether the file holds no table at all. A deliberately empty table has "routes: []".
// Any other file without a route was more likely truncated, even if it has a match line.
func (f *File) Empty() bool { return f.Len() == 0 && !f.hasRoutes }

// Listing reports whether the file is a bare list of routes, as routectl list prints it in JSON or
// YAML. Such a file cannot state a match mode.
//
// It serves the router itself.
func (f *File) Listing() bool { return f.listing }
