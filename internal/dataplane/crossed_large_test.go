package dataplane_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// A large job must fare like the five small ones behind it while a far worker is away. Each case of
// TestALargeJobWaitsLikeASmallOne is named trouble/size/sender@router.

// workerTrouble is how a worker leaves west, and where it returns.
type workerTrouble struct {
	name    string
	west    []string         // west's routes besides its default route
	address string           // the address to which the worker attaches
	edit    func(n *network) // happens while the worker is away; may be nil
	site    string           // the router to which it returns
}

var workerTroubles = []workerTrouble{
	{name: "restart", address: jobAddress, site: "west"},
	{name: "restart-behind-a-name", west: []string{jobAddress + " --> route:second"}, address: "second", site: "west"},
	{name: "rename", address: jobAddress, site: "west", edit: func(n *network) {
		n.names["west"] = "second"
		n.loadAt("hub", toWest+"/second")
	}},
	{name: "move", address: jobAddress, site: "east", edit: func(n *network) { n.loadAt("hub", toEast+"/"+jobAddress) }},
}

func TestALargeJobWaitsLikeASmallOne(t *testing.T) {
	position := 0
	for _, trouble := range workerTroubles {
		for _, size := range []int{2_000_000, 8_000_000} {
			for _, entry := range anywhere {
				for _, kind := range []*senderKind{targetedSender, storeSender} {
					position++
					name := fmt.Sprintf("%s/%d/%s@%s", trouble.name, size, kind.name, entry)
					runCrossed(t, name, position, func(t *testing.T) { trouble.play(t, kind, entry, size) })
				}
			}
		}
	}
}

func (x workerTrouble) play(t *testing.T, kind *senderKind, entry string, size int) {
	tables := hubWith([]string{toWest + "/" + jobAddress}, upToHub)
	tables["west"] = slices.Concat(x.west, tables["west"])
	n := startNetwork(t, networkShape{tables: tables}, 0, dataplane.Options{})
	n.enterAt(entry, kind)
	n.names["west"] = x.address
	n.padding = map[int]int{1: size}
	worker := n.workAt("west")
	n.send(0)
	pass(time.Second)
	worker.close()
	n.send(1, 2, 3, 4, 5, 6)
	pass(3 * time.Second)
	if x.edit != nil {
		x.edit(n)
	}
	n.workAt(x.site)
	done := map[string][]int{"west": {0}}
	done[x.site] = append(done[x.site], 1, 2, 3, 4, 5, 6)
	n.wantFate(allAccepted(len(n.sent), done), 10*time.Second)
}
