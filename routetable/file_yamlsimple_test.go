package routetable

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"
)

const simpleList = `  # about the first
  # route, née "old"
  - {pattern: orders/eu, address: "amqp://broker/a, b: {c}#d"}  # at its end

  - {pattern: "",   address: null, weight: 90, fallback: true, timeout: 1.5s}
  # about the third
  - {"pattern": a@b+c-d, address: NULL, order: +1, note: 2020-01-01}
`

// checkSimpleList compares parseSimpleList with the YAML parser, and reports whether the text is simple.
func checkSimpleList(t *testing.T, text string) bool {
	t.Helper()
	got, ok := parseSimpleList(text)
	if !ok || len(got) == 0 {
		return false
	}
	var doc yaml.Node
	withLF := strings.ReplaceAll(text, "\r\n", "\n") // After a CR, the parser gives comments to other nodes.
	if err := yaml.Unmarshal([]byte(withLF), &doc); err != nil {
		t.Fatalf("%q is taken as simple, but is not YAML: %v", text, err)
	}
	for i, want := range doc.Content[0].Content {
		if len(got) != len(doc.Content[0].Content) || !reflect.DeepEqual(got[i], want) {
			t.Fatalf("item %d of %q:\n got %+v\nwant %+v", i, text, got[i], want)
		}
	}
	return true
}

func TestASimpleListGivesTheNodesOfTheYAMLParser(t *testing.T) {
	if !checkSimpleList(t, simpleList) || !checkSimpleList(t, strings.ReplaceAll(simpleList, "\n", "\r\n")) {
		t.Fatal("the list is not taken as simple")
	}
	random := rand.New(rand.NewPCG(1, 2))
	signs := []rune(" \t\n\r#-{}[],:\"'\\@&*!|>%?.~é\u0085\u00a0\u2028\ufeff\x00a1")
	for range 5000 {
		text := []rune(simpleList)
		for range 1 + random.IntN(2) {
			text[random.IntN(len(text))] = signs[random.IntN(len(signs))]
		}
		checkSimpleList(t, string(text))
	}
}

func TestLinesOfRandomWordsAreReadAsTheYAMLParserReadsThem(t *testing.T) {
	words := strings.Fields(`a a a a 1 -1 +1 010 0o7 0x1F 1_000 1e3 1. .5 .inf .NaN null Null ~ true False yes off 2020-01-01
		. ... --- - @a a@ << = "" "1" "null" "a'b" "a\"b" 'a' &x *x !!str a:b a#b é`)
	ends := []string{"}", "}", "}", "} # a", "}# a", "} }", "}  }", "}}", "} ", "},", "}: a", ", }", ""}
	random := rand.New(rand.NewPCG(3, 4))
	word := func() string { return words[random.IntN(len(words))] }
	simple := 0
	for range 20_000 {
		if checkSimpleList(t, "- {"+word()+": "+word()+", a: "+word()+ends[random.IntN(len(ends))]+"\n") {
			simple++
		}
	}
	if simple < 1000 {
		t.Errorf("only %d lines were simple", simple)
	}
}

func FuzzSimpleList(f *testing.F) {
	f.Add(simpleList)
	f.Fuzz(func(t *testing.T, text string) {
		if checkUTF8(text, 1) == nil {
			checkSimpleList(t, text)
		}
	})
}
