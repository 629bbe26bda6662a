//go:build heavy

package ctl

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"
)

// Input without an end is refused, not waited for.
func TestInputIsBounded(t *testing.T) {
	var errs strings.Builder
	r := &run{env: Env{Stdin: strings.NewReader(strings.Repeat("# nothing\n", maxInput/10+1)), Stdout: io.Discard, Stderr: &errs, Getenv: func(string) string { return "" }}}
	if status := r.run(context.Background(), []string{"--file", filepath.Join(t.TempDir(), "t.routes"), "apply", "-"}); status != exitUsage || !strings.Contains(errs.String(), "standard input: more than 64 MiB") {
		t.Errorf("got exit %d, %s", status, errs.String())
	}
}
