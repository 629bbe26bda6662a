package admin

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

func TestALargeChangeIsPredictedForEachHostAndForWhatItRemoves(t *testing.T) {
	table := routetable.New()
	if _, err := table.Add("orders", "amqp://live/q"); err != nil {
		t.Fatal(err)
	}
	f := &routetable.File{}
	for i := range 5 * maxComparedChange {
		f.Routes = append(f.Routes, routetable.NewRoute(fmt.Sprint("n", i), fmt.Sprint("amqp://many/q", i)))
	}
	f.Routes = append(f.Routes, routetable.NewRoute("last", "amqp://other/q"))
	change, err := table.LoadFile(f, routetable.LoadReplace)
	if err != nil {
		t.Fatal(err)
	}
	got := patternsToPredict(change.Lists())
	if len(got) != maxComparedChange+2 || !slices.Contains(got, "last") || !slices.Contains(got, "orders") {
		t.Errorf("got %d patterns, which end with %q", len(got), got[len(got)-2:])
	}
}
