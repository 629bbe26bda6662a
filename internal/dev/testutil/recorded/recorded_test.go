package recorded

import (
	"path/filepath"
	"slices"
	"testing"
)

type answer[Route any] struct{ Routes map[string][]*Route }

func TestALaterVersionMayOnlyAddFields(t *testing.T) {
	file := filepath.Join(t.TempDir(), "answer.gob")
	if err := record[answer[struct{ Sent, Failed int }]](file, Gob()); err != nil {
		t.Fatal(err)
	}
	failed := []string{"value.Routes[text-1][0].Failed = 3"}
	for _, c := range []struct {
		name     string
		read     func(string, Format) ([]string, error)
		lost     []string
		hasError bool
	}{
		{name: "a field is added", read: lostFields[answer[struct{ Missed, Sent, Failed int }]]},
		{name: "a field is renamed", read: lostFields[answer[struct{ Sent, Refused int }]], lost: failed},
		{name: "a field is dropped", read: lostFields[answer[struct{ Sent int }]], lost: failed},
		{name: "the fields change their type", read: lostFields[answer[struct{ Sent, Failed string }]], hasError: true},
	} {
		if lost, err := c.read(file, Gob()); !slices.Equal(lost, c.lost) || (err != nil) != c.hasError {
			t.Errorf("%s: lost %q with the error %v, want %q and an error: %t", c.name, lost, err, c.lost, c.hasError)
		}
	}
}
