package objects

import (
	"strings"
	"testing"
)

// What is wrong with components.yaml is told in the words of its keys, without what it holds.
func TestMistakesOfAFileAreToldInItsWords(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"platfrom: p", `line 1: unknown key "platfrom" of Objects`},
		{"platform: p\ncomponents: {a: s3cret}", "line 2: a map does not fit here"},
		{"platform: [s3cret]", "line 1: a list does not fit here"},
		{"components:\n- {ap: x}", `line 2: unknown key "ap" of Identity`},
		{"a: 1\nb: 1\nc: 1\nd: 1\ne: 1", `line 1: unknown key "a" of Objects; line 2: unknown key "b" of Objects; line 3: unknown key "c" of Objects; and 2 more`},
	} {
		if _, err := Parse([]byte(c.text)); err == nil || err.Error() != c.want {
			t.Errorf("%q: got %v, want %s", c.text, err, c.want)
		}
	}
}

func TestCleanName(t *testing.T) {
	for in, want := range map[string]string{"": "", "A_b": "a-b", "x/Y.z": "y-z", "--a--": "-a-", strings.Repeat("a", 70): strings.Repeat("a", 63), "é": ""} {
		if got := CleanName(in); got != want {
			t.Errorf("%q: got %q, want %q", in, got, want)
		}
	}
}

// Secrets that are merged into others, and comments, are not shown either; nor are secrets in the wrong place, by what is said about that.
func TestSecretsInOddPlaces(t *testing.T) {
	texts, err := splitObjects([]byte("x: &x {pw: hidden}\nenvironments:\n  # hidden\n  e: {secrets: {<<: *x, b: hidden}} # hidden\n  f: {secrets: {<<: [*x, {<<: {c: hidden}}]}}\n"))
	for name, text := range texts {
		if strings.Contains(text, "hidden") {
			t.Errorf("%s shows a secret: %s", name, text)
		}
	}
	if err != nil || len(texts) != 2 {
		t.Errorf("%v, %v", texts, err)
	}
	for _, text := range []string{
		"environments: {e: {secrets: hidden}}", "components: [hidden]", "components: [{token: !!int hidden}]", "components: [{token: *hidden}]", "environments: {e: {secrets: {a: !!float 'hidden'}}}",
	} {
		if _, err := decodeObjects([]byte(text)); err == nil || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v", text, err)
		}
		if _, err := splitObjects([]byte(text)); err != nil && strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
