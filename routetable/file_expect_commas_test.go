package routetable_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

func TestAnExpectationMayListItsHopsWithCommas(t *testing.T) {
	for list, want := range map[string][]string{
		`amqp://a/X, amqp://b/X`:             {"amqp://a/X", "amqp://b/X"},
		`amqp://a, b, NULL, route:c`:         {"amqp://a", "b", "null", "route:c"},
		`amqp://a/X,amqp://b,c:5672,route:d`: {"amqp://a/X", "amqp://b", "c:5672", "route:d"},
		`amqp://a , "amqp://b/x y", c`:       {"amqp://a", "amqp://b/x y", "c"},
		`amqp://a/x,y, amqp://b/x,y`:         {"amqp://a/x,y", "amqp://b/x,y"},
		`amqp://a/x,y,amqp://b`:              {"amqp://a/x,y", "amqp://b"},
		`amqp://u:p,route:w@a`:               {"amqp://u:p,route:w@a"},
		`"amqp://a/x," amqp://b/x, # last`:   {"amqp://a/x,", "amqp://b/x,"},
		`amqp://a/x, ; target=T`:             {"amqp://a/x,"},
		`"amqp://a/x,amqp://b"`:              {"amqp://a/x,amqp://b"},
	} {
		text := "expect: X --> " + list + "\n"
		for _, step := range []string{"as typed", "as written back"} {
			f, err := routetable.ParseFile("t.routes", []byte(text))
			if err != nil {
				t.Fatalf("%s, %s: %v", list, step, err)
			}
			if got := f.Expect[0].Hops; !slices.Equal(got, want) {
				t.Errorf("%s, %s: got %q, want %q", list, step, got, want)
			}
			var written strings.Builder
			if err := f.WriteExpect(&written); err != nil {
				t.Fatal(err)
			}
			text = written.String()
		}
	}
	if f, err := routetable.ParseFile("t.routes", []byte("expect: X --> , amqp://a\n")); err == nil {
		t.Errorf("a list that begins with a comma has the hops %q", f.Expect[0].Hops)
	}
}
