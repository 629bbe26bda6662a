package auth

import (
	"fmt"
	"strings"
	"testing"
)

func TestCredentials(t *testing.T) {
	for header, want := range map[string]string{
		"Basic Zm9vOmJhcg==": "foo|bar|true", "basic Zm9vOmJhcg==": "foo|bar|true", "Zm9vOmJhcg==": "foo|bar|true", "Basic Zm9v": "foo||true", "Basic Zm9vOg==": "foo||true",
		"Basic YTpiOmM=": "a|b:c|true", "Basic": "||false", "Bearer Zm9v": "||false", "Basic Zm9v x": "||false", "Basic %": "||false",
	} {
		name, secret, ok := ParseBasic(header)
		if got := fmt.Sprintf("%s|%s|%v", name, secret, ok); got != want {
			t.Errorf("%q: got %s, want %s", header, got, want)
		}
	}
}

func FuzzCredentials(f *testing.F) {
	f.Add("Basic Zm9vOmJhcg==")
	f.Fuzz(func(t *testing.T, header string) {
		if name, _, ok := ParseBasic(header); strings.Contains(name, ":") || !ok && name != "" {
			t.Errorf("%q: %q", header, name)
		}
	})
}
