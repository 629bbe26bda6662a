package routetable

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/route/address"
)

// This file has the rules for a field that a person wrote without quotes, in a table file or on a
// command line. A table can hold any bytes, so a quoted field is used literally.

// isBlank reports whether c separates fields: a tab or any space, including the no-break ones.
func isBlank(c rune) bool {
	return c == ' ' || c == '\t' || (c > unicode.MaxASCII && unicode.Is(unicode.Zs, c))
}

func trimBlanks(s string) string {
	return strings.TrimFunc(s, func(c rune) bool { return isBlank(c) || c == '\r' || c == '\n' })
}

// TrimPasted removes the characters that copy and paste can leave around a word: no-break spaces,
// byte order marks and carriage returns.
//
// It serves the router itself.
func TrimPasted(word string) string {
	return strings.TrimFunc(word, func(c rune) bool { return (c > unicode.MaxASCII && isBlank(c)) || c == 0xfeff || c == '\r' })
}

const (
	curlySingle = "‘’‚‛‹›"
	curlyDouble = "“”„‟«»"
)

// CheckField returns an error if an unquoted field is unlikely to be what its writer meant: it is
// not UTF-8, is enclosed in curly quotes, or contains an invisible character. It returns nil for an
// ordinary field.
//
// It serves the router itself.
func CheckField(text string) error {
	var before rune
	for i, c := range text {
		switch {
		case c >= ' ' && c < unicode.MaxASCII:
		case c == utf8.RuneError && !strings.HasPrefix(text[i:], string(utf8.RuneError)):
			return errors.New(notUTF8(text[i]) + ": write the text in UTF-8")
		case c == utf8.RuneError:
			return errors.New("found U+FFFD, which stands for a character that was lost in a conversion: write that character")
		case isInvisible(c, before):
			return fmt.Errorf("found the invisible character %U after %q: remove it", c, shown(MaskUserinfo(text[:i])))
		}
		before = c
	}
	// A single quote at the end alone is an apostrophe.
	if first, _ := utf8.DecodeRuneInString(text); first > unicode.MaxASCII && strings.ContainsRune(curlySingle+curlyDouble, first) {
		return curlyError(first)
	} else if before > unicode.MaxASCII && strings.ContainsRune(curlyDouble, before) {
		return curlyError(before)
	}
	return nil
}

// curlyError reports a field that is enclosed in this curly quote.
type curlyError rune

func (c curlyError) Error() string {
	return fmt.Sprintf(`found curly quotes (%c) around it: write straight quotes (") or none`, rune(c))
}

func isOfCurlyQuotes(err error) bool {
	file, ok := errors.AsType[*FileError](err)
	return ok && file.isOfCurlyQuotes
}

// isInvisible reports whether c, following the character before, leaves no mark on a screen.
func isInvisible(c, before rune) bool {
	const brailleBlank = 0x2800
	if c <= unicode.MaxLatin1 {
		return !unicode.IsPrint(c)
	}
	if unicode.Is(unicode.Variation_Selector, c) {
		// After a non-ASCII character, such as an emoji, the selector chooses the glyph.
		return before <= unicode.MaxASCII
	}
	return !unicode.IsPrint(c) || c == brailleBlank || unicode.Is(unicode.Other_Default_Ignorable_Code_Point, c)
}

// checkNote is CheckField for a note. A note is free text, so only quotes at both ends count.
func checkNote(text string) error {
	first, _ := utf8.DecodeRuneInString(text)
	last, _ := utf8.DecodeLastRuneInString(text)
	if curly := curlySingle + curlyDouble; strings.ContainsRune(curly, first) && strings.ContainsRune(curly, last) {
		return curlyError(first)
	}
	return nil
}

// ReadAddress returns the address that an unquoted field denotes. That is "null" for this word in
// any case, and otherwise the text itself. It returns an error if [CheckField] does, or if the
// field holds two addresses.
//
// It serves the router itself.
func ReadAddress(text string) (string, error) {
	if err := CheckField(text); err != nil {
		return text, err
	}
	return readAddress(text)
}

// readAddress is ReadAddress without CheckField.
func readAddress(text string) (string, error) {
	if address.IsNull(text) {
		return NullAddress, nil
	}
	if mayBeSeveral(text) {
		return text, checkOneAddress(text)
	}
	return text, nil
}

// mayBeSeveral is a fast test that lets most addresses skip checkOneAddress.
func mayBeSeveral(text string) bool {
	for i := range len(text) {
		if c := text[i]; c <= ' ' || c == ',' || c == ';' || c == '>' || c >= '|' {
			return true
		}
	}
	return false
}

// nextAddress finds a second address in the name part of an address. A name may contain commas, so
// the text after the separator must look like an address: a URL, host:port, or a name with a
// scheme.
var nextAddress = regexp.MustCompile(`(?i)[,;| ] *(amqps?://|(route|topic|rpc|relay|event|node):[^:]|([a-z0-9.-]+|\[[0-9a-f:]+\]):\d{2,5}($|[/,;| ]))|[,;|] *null$`)

// checkOneAddress refuses a list of addresses, and a host that a word processor has changed.
func checkOneAddress(text string) error {
	host := ""
	name := text
	if _, ok := address.ReservedScheme(text); !ok {
		if i := strings.Index(text, "://"); i >= 0 && !strings.ContainsAny(text[:i], "/,;| ") {
			text = text[i+len("://"):]
		}
		host, name, _ = strings.Cut(text, "/")
		host = host[strings.IndexByte(host, '@')+1:]
	}
	found := ""
	if i := strings.IndexAny(strings.Trim(host, " "), ",;| "); i >= 0 {
		found = strings.Trim(host, " ")[i:][:1]
	} else if i := strings.IndexAny(name, ",;| "); i >= 0 && nextAddress.MatchString(name[i:]) {
		found = nextAddress.FindString(name[i:])[:1]
	}
	if found != "" {
		return fmt.Errorf("found two addresses in one field, separated by %q: %s", found, address.OneRouteEach)
	}
	for _, c := range host {
		switch {
		case c == ' ':
			return errors.New("found a space beside the host: remove it")
		case c == '>' || (c > unicode.MaxASCII && strings.ContainsRune(arrowSigns, c)):
			return fmt.Errorf("found %q in the host: a route is PATTERN --> ADDRESS, with one arrow", c)
		case c > unicode.MaxASCII && isDash(c):
			return fmt.Errorf("found the dash %c (%U) in the host: write a hyphen (-)", c, c)
		}
	}
	return nil
}

// splitAddresses cuts a list of addresses at each comma that another address follows.
func splitAddresses(text string) (all []string) {
	for isList := checkOneAddress(text) != nil; isList; {
		at := nextAddress.FindStringIndex(text)
		if at == nil || at[0] == 0 || text[at[0]] != ',' {
			break
		}
		all = append(all, text[:at[0]])
		text = text[at[0]+1:]
	}
	return append(all, text)
}

// isOddAddress reports whether an address would be refused or changed if it were written without
// quotes, or without a tag in YAML.
func isOddAddress(address string) bool {
	read, err := readAddress(address)
	return err != nil || read != address
}

// readField applies the rules for unquoted fields to the field called name, in the route that is
// being read. In a file that release 0.1.0 stored, the field stays unchanged and gets a notice
// instead.
func (f *File) readField(name, text string, at place) (string, error) {
	read := text
	err := error(nil)
	switch name {
	case "address", "hop":
		read, err = ReadAddress(text)
	case "note":
		err = checkNote(text)
	default:
		err = CheckField(text)
	}
	return f.settleField(name, text, read, err, at)
}

// settleField returns the value to use for a field. text is the field as written, and read and err
// are the result of the rules for unquoted fields. The result is text if f.verbatim is set.
func (f *File) settleField(name, text, read string, err error, at place) (string, error) {
	if err == nil && read == text {
		return text, nil
	}
	f.doubted = true
	if f.verbatim {
		f.keepField(name, err)
		return text, nil
	}
	if err != nil {
		_, isCurly := err.(curlyError)
		return "", &FileError{Line: at.line, Column: at.column, Msg: fmt.Sprintf("the %s: %v", name, err), isOfCurlyQuotes: isCurly}
	}
	return read, nil
}

// keepField adds the notice for a field that is accepted although it breaks a rule. err describes
// the rule, and is nil for an address such as NULL.
func (f *File) keepField(name string, err error) {
	if err == nil {
		err = errors.New(address.NullHost)
	}
	f.pending = append(f.pending, fmt.Sprintf("the %s is kept as it was stored, but: %v", name, err))
}

// noteRoute turns f.pending into notices about the route that was read last. It adds notices for
// leading or trailing spaces in that route.
func (f *File) noteRoute() {
	r := &f.Routes[len(f.Routes)-1]
	for _, what := range f.pending {
		f.notices = append(f.notices, warning(r, what))
	}
	f.notices = warnTexts(f.notices, r)
	f.pending = nil
}

// Notices returns the subset of Warnings that concern how the file was read. Every program that
// reads the file should show them. They cover fields of a stored table that would be refused if a
// person had typed them, and text that does not mean what it seems to, such as a weight of 0.
func (f *File) Notices() []Warning { return f.notices }

// ZeroWeightWarning is the warning for a weight that is given as 0.
const ZeroWeightWarning = "weight 0 counts as 1 and does not stop traffic: to pause its hop or its workers, use routectl drain"
