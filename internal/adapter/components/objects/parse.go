package objects

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/fingerpost/fingerpost/internal/base/smallfile"
	"github.com/fingerpost/fingerpost/internal/base/yamlsyntax"
	"gopkg.in/yaml.v3"
)

// maxObjects is the size limit of components.yaml.
const maxObjects = 16 << 20

// Read reads components.yaml. Files that it names are relative to it.
func Read(file string) (*Objects, error) {
	text, err := smallfile.ReadText(file, maxObjects)
	if err != nil {
		return nil, err
	}
	o, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	o.resolve(filepath.Dir(file))
	return o, nil
}

// Parse parses the text of components.yaml. Unknown keys and unusable values are errors. What a
// deployment lacks in an environment is not an error but a Problem.
func Parse(text []byte) (*Objects, error) {
	o, err := decodeObjects(text)
	if err != nil {
		return nil, err
	}
	if o.texts, err = splitObjects(text); err != nil {
		return nil, err
	}
	return o, o.check()
}

// decodeObjects decodes a text in the form of components.yaml, without checking its values.
func decodeObjects(text []byte) (*Objects, error) {
	o := &Objects{}
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(o); err != nil && !errors.Is(err, io.EOF) {
		return nil, yamlsyntax.Explain(text, plainYAML(err))
	}
	if err := d.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, errors.New("more than one document in the file")
	}
	return o, nil
}

// These rewrite the YAML decoder's errors, which name Go types and may quote a misplaced secret.
var (
	quoted     = regexp.MustCompile("(?s) `.*?`|( anchor) '.*?'")
	unknownKey = regexp.MustCompile(`field (\S+) not found in type (?:objects\.)?(\w+)`)
	wrongType  = regexp.MustCompile(`cannot unmarshal !!(\w+) into \S+`)
	otherWords = strings.NewReplacer("seq", "a list", "map", "a map", "str", "a text", "int", "a number", "float", "a number", "bool", "true or false")
)

// maxMistakes is how many errors are reported for one text.
const maxMistakes = 3

// plainYAML returns a decoder's error on one line, without any of the file's content.
func plainYAML(err error) error {
	te, ok := errors.AsType[*yaml.TypeError](err)
	if !ok {
		return errors.New(quoted.ReplaceAllString(err.Error(), "$1"))
	}
	var said []string
	for i, text := range te.Errors {
		if i == maxMistakes {
			said = append(said, fmt.Sprintf("and %d more", len(te.Errors)-i))
			break
		}
		text = unknownKey.ReplaceAllString(quoted.ReplaceAllString(text, "$1"), `unknown key "$1" of $2`)
		said = append(said, wrongType.ReplaceAllStringFunc(text, func(s string) string {
			return otherWords.Replace(wrongType.FindStringSubmatch(s)[1]) + " does not fit here"
		}))
	}
	return errors.New(strings.Join(said, "; "))
}
