package ctl

import (
	"strings"
	"testing"
)

func TestHelpShowsABooleanFlagWithoutAValue(t *testing.T) {
	t.Parallel()
	for _, argv := range [][]string{{"--help"}, {"recv", "--help"}, {"help", "add"}, {"peers", "forget", "-h"}} {
		out, _, _ := routectl(t, argv...)
		if strings.Contains(out, "true|false]") || strings.Contains(out, "(default false)") || !strings.Contains(out, "--help  ") {
			t.Errorf("%v:\n%s", argv, out)
		}
	}
}
