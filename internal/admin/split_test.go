package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

// addsAndSplits returns commands in which each of n splits follows the add of its pattern.
func addsAndSplits(n int) (commands []Command) {
	for i := range n {
		pattern := fmt.Sprint("q", i)
		commands = append(commands,
			Add{Route: routetable.NewRoute(pattern, "route:old")},
			Add{Route: routetable.NewRoute(pattern, "route:gone")},
			Split{pattern, []Share{{"route:old", 90}, {"route:new", 10}}})
	}
	return commands
}

func TestSplitsSeeTheCommandsBeforeThemWithoutRepeatingThem(t *testing.T) {
	empty := routetable.New().Snapshot()
	allocations := func(n int) float64 {
		return testing.AllocsPerRun(1, func() {
			ops, err := planInTurn(addsAndSplits(n), empty)
			if err != nil {
				t.Fatal(err)
			}
			after, _ := empty.After(ops...)
			last, _ := after.RowsOf(fmt.Sprint("q", n-1), 2)
			if after.Len() != 2*n || last[0].Weight != 90 || last[1].Address != "route:new" {
				t.Fatalf("%d splits leave %d routes, and the last are %v", n, after.Len(), last)
			}
		})
	}
	if few, many := allocations(20), allocations(200); many > 15*few {
		t.Errorf("20 splits allocate %v times, and 200 splits %v times", few, many)
	}
}

func TestAFaultBeforeASplitHasTheNumberOfItsCommand(t *testing.T) {
	commands := addsAndSplits(2)
	commands[4] = Add{Route: routetable.NewRoute("q1", "amqp://")}
	if _, err := planInTurn(commands, routetable.New().Snapshot()); err == nil || !strings.Contains(err.Error(), "op 5: ") {
		t.Errorf("got %v, want a refusal of op 5", err)
	}
}
