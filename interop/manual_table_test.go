package interop

import (
	"strings"
	"testing"
)

// Routers stand in for the two brokers. They count no messages and are new, so the move is forced.
func TestManualTableInGit(t *testing.T) {
	t.Parallel()
	const brokers = `router --listen amqp://127.0.0.1:5682 &
router --listen amqp://127.0.0.1:5692 &
sleep 1
for broker in amqp://127.0.0.1:5682 amqp://127.0.0.1:5692; do routectl --url $broker add orders null; done
`
	const move = "routectl move orders amqp://127.0.0.1:5692"
	script := strings.Join(shellBlocks(t, "table-in-git.md", ""), "")
	script = strings.Replace(script, move, "routectl --url amqp://127.0.0.1:5672 send orders first\n"+move+" --kind queue --force --quiet 100ms", 1)
	newStage(t).follow(brokers + script + "grep \"The shop's routes\" shop.routes\ngrep ^expect shop.routes\n")
}
