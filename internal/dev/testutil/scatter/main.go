// Command scatter sends each message to another address dev/N/t, and prints the figures of the run as JSON.
//
//	scatter -to 127.0.0.1:5672 -source 'out/*' -messages 1000000
//
// Every run uses the same sequence of addresses. It is a separate program so that a test can run it
// without the race detector, under which it is many times slower.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"log"
	"os"
	"time"

	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

func main() {
	const addresses = 100_000_000
	o := load.Options{
		Anonymous: true,
		Routed:    &load.Routed{To: "dev/" + load.Number + "/t", Next: load.Scatter(addresses)},
		Duration:  10 * time.Minute,
		Patience:  time.Minute,
	}
	flag.StringVar(&o.Dial.Address, "to", "", "HOST:PORT of the router")
	flag.StringVar(&o.Routed.Source, "source", "", "the address to receive from")
	flag.Uint64Var(&o.Messages, "messages", 0, "how many messages to send")
	skip := flag.Uint64("skip", 0, "how many addresses to leave out, because an earlier run has used them")
	flag.Parse()
	for range *skip {
		o.Routed.Next()
	}
	result, err := load.Run(context.Background(), o)
	if err != nil {
		log.Fatal(err)
	}
	if err := json.NewEncoder(os.Stdout).Encode(result.Peer); err != nil {
		log.Fatal(err)
	}
}
