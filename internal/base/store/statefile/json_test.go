package statefile

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyAWholeFileOfTheRightVersionIsDecoded(t *testing.T) {
	for text, want := range map[string]string{
		"":                        "0 <nil>",
		`{"version":1,"count":7}`: "7 <nil>",
		`{"version":2,"count":7}`: "0 it has an unknown format",
		`{"version":1,"cou`:       "0 it is damaged",
	} {
		name := filepath.Join(t.TempDir(), "file")
		if text != "" {
			if err := Write(name, []byte(text)); err != nil {
				t.Fatal(err)
			}
		}
		var v struct{ Count int }
		err := ReadJSON(name, 100, 1, &v)
		if got := fmt.Sprint(v.Count, " ", err); !strings.HasPrefix(got, want) {
			t.Errorf("%q gives %s", text, got)
		}
	}
	if err := ReadJSON("", 100, 1, nil); err != nil {
		t.Errorf("no name gives %v", err)
	}
}
