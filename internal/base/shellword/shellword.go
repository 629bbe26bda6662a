package shellword

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// singleQuoted writes a backslash outside of the quotes too, because fish reads one inside them as
// an escape, which could end the quotes early.
var singleQuoted = strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`)

// quotedPart matches each form in which Quote writes characters that are not plain.
var quotedPart = regexp.MustCompile(`\$'(?:[^'\\]|\\[0-7]{3})*'|'[^'\\]*'|\\['\\]`)

// Quote returns a text that a POSIX shell reads as exactly this word.
func Quote(word string) string {
	switch {
	case IsPlain(word):
		return word
	case isPrintable(word):
		return "'" + singleQuoted.Replace(word) + "'"
	}
	return dollarQuoted(word)
}

// QuoteDouble is like Quote, but prefers double quotes, as table files do. The history uses it. It
// needs no quotes for a % or for the *** of a masked login.
func QuoteDouble(word string) string {
	switch {
	case IsPlain(strings.ReplaceAll(strings.Replace(word, "***@", "@", 1), "%", "_")):
		return word
	case isPrintable(word) && !strings.ContainsAny(word, "$`!"):
		return strconv.Quote(word)
	}
	return Quote(word)
}

// Join returns a line that a POSIX shell reads as these words.
func Join(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Quote(word)
	}
	return strings.Join(quoted, " ")
}

// IsJoined reports whether a line has only words as Join writes them, so that a shell would neither
// expand anything in it nor find a second command.
func IsJoined(line string) bool {
	for word := range strings.SplitSeq(quotedPart.ReplaceAllLiteralString(line, "_"), " ") {
		if !IsPlain(word) {
			return false
		}
	}
	return isPrintable(line)
}

// IsPlain reports whether a word needs no quotes.
func IsPlain(word string) bool {
	isSpecial := func(r rune) bool {
		return !unicode.In(r, unicode.Letter, unicode.Mark, unicode.Digit) && !strings.ContainsRune("-_./:@=,+", r)
	}
	// zsh replaces =NAME by the path of that program.
	return word != "" && word[0] != '=' && !strings.ContainsFunc(word, isSpecial)
}

func isPrintable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
}

// dollarQuoted returns a word in the form $'…' of POSIX.1-2024, which can write any byte as an escape.
func dollarQuoted(word string) string {
	text := []byte("$'")
	for _, c := range []byte(word) {
		if c < ' ' || c > '~' || c == '\'' || c == '\\' {
			text = fmt.Appendf(text, `\%03o`, c)
		} else {
			text = append(text, c)
		}
	}
	return string(text) + "'"
}
