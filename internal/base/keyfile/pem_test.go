package keyfile

import (
	"encoding/pem"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/base/textfile"
)

func TestABundleIsReadWholeOrRefusedWithItsLine(t *testing.T) {
	const part = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	wide := "\xff\xfe" + strings.Join(strings.Split(part, ""), "\x00") + "\x00"
	for name, c := range map[string]struct{ bundle, refusal string }{
		"each part has a mark":           {bundle: "\ufeff" + part + "\ufeff" + part},
		"both parts are in UTF-16":       {bundle: wide + wide},
		"lines end in CR":                {bundle: strings.ReplaceAll(part+part, "\n", "\r")},
		"a mark follows a CR":            {bundle: strings.ReplaceAll(part+"\ufeff"+part, "\n", "\r")},
		"there are comments":             {bundle: "B\xfcro\n" + part + "# -----BEGIN CERTIFICATE-----\n" + part},
		"the second part is in UTF-16":   {part + wide, "line 4"},
		"the first part is in UTF-16":    {wide + part, "line 4"},
		"the second part is cut":         {part + part[:33], "line 4"},
		"the second part is indented":    {part + "  " + part, "line 4"},
		"the first part has no line end": {strings.TrimSpace(part) + part, "line 1"},
	} {
		text, err := ReadPEM("ca.pem", textfile.Decode([]byte(c.bundle)))
		if c.refusal != "" {
			if err == nil || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s: got %v, want a refusal of %s", name, err, c.refusal)
			}
			continue
		}
		_, rest := pem.Decode(text)
		if second, _ := pem.Decode(rest); second == nil {
			t.Errorf("%s: the second part is lost: %v", name, err)
		}
	}
}
