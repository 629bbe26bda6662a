package ctl

import (
	"strings"
	"testing"
)

func TestTheVersionIsAFlagToo(t *testing.T) {
	var out strings.Builder
	status := Run(t.Context(), []string{"--version"}, Env{Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }})
	if status != 0 || !strings.HasPrefix(out.String(), "routectl "+buildVersion().Version) {
		t.Errorf("got %d, %q", status, &out)
	}
}
