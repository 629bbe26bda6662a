package ctl

import "testing"

func TestAPeersTextIsOneLineWithoutControlCharacters(t *testing.T) {
	if got, want := oneLine("\"é\"\x1b[2J\r\n\u009bb\\"), `"é"\x1b[2J; \u009bb\`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
