package routetable

import (
	"slices"
	"strings"
	"testing"
)

func warnsOfLonePick(warnings []Warning) bool {
	return slices.ContainsFunc(warnings, func(w Warning) bool { return strings.Contains(w.What, "the only route with pick") })
}

func TestAGroupOfOneBesideOtherRoutesIsWarnedOf(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"p --> a\np --> b ; pick=any":                                true,
		"p --> b ; pick=first\np --> a":                              true,
		"p* --> a ; pick=first\np* --> b ; pick=any":                 true,
		"p --> a ; fallback\np --> b ; pick=any ; fallback":          true,
		"p --> b ; pick=any":                                         false,
		"p --> a\nq --> b ; pick=any":                                false,
		"p --> a ; optional\np --> b ; pick=any":                     false,
		"p --> a\np --> b ; pick=any ; optional":                     false,
		"p --> a ; fallback\np --> b ; pick=any":                     false,
		"p --> b ; pick=any\np --> c ; pick=any\np --> a":            false,
		"rpc:p --> a\nrpc:p --> b ; pick=first":                      false,
		"p --> amqp://a ; mode=link ; pick=any\np --> amqp://b/copy": false,
	} {
		f, err := ParseFile("", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		table := New()
		var last Change
		for _, r := range f.Routes {
			if last, err = table.Apply(Op{Verb: VerbAdd, Route: r}); err != nil {
				t.Fatal(err)
			}
		}
		for who, warnings := range map[string][]Warning{"the file": f.Warnings, "add": last.Warnings, "lint": table.Snapshot().Lint()} {
			if warnsOfLonePick(warnings) != want {
				t.Errorf("%q: %s warns of %v", text, who, warnings)
			}
		}
	}
}

func TestAReceiverIsNoLonePickButADeleteCanLeaveOne(t *testing.T) {
	t.Parallel()
	table := New()
	table.Add("p", "a")
	if c, err := table.Add("p", "link:1", WithPick(PickAny), WithOrigin("link:1")); err != nil || warnsOfLonePick(append(c.Warnings, table.Snapshot().Lint()...)) {
		t.Errorf("a receiver: %v, %v", c.Warnings, err)
	}
	table.Add("p", "b", WithPick(PickFirst))
	table.Add("p", "c", WithPick(PickFirst))
	if c, _ := table.Delete("p", "c"); !warnsOfLonePick(c.Warnings) {
		t.Errorf("a delete: %v", c.Warnings)
	}
}
