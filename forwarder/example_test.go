package forwarder_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

// A program runs a router of its own and edits the table while the router runs.
func ExampleNewNode() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	table := routetable.New()
	node, err := forwarder.NewNode(table, forwarder.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Stop(ctx)
	addr, err := node.Listen("127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}

	// Any AMQP 1.0 client can connect. This one receives from the address "archive".
	client, err := messenger.New(messenger.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(ctx)
	url := "amqp://" + addr.String()
	if _, err := client.Subscribe(ctx, url+"/archive", nil); err != nil {
		log.Fatal(err)
	}

	// The new route takes effect at once.
	if _, err := table.Add("COLOSSUS", "route:archive"); err != nil {
		log.Fatal(err)
	}

	client.Routes().Add("*", url)
	if _, err := client.Put(ctx, &messenger.Message{Address: "COLOSSUS", Body: []byte("hello")}); err != nil {
		log.Fatal(err)
	}
	d, err := client.Get(ctx)
	if err != nil {
		log.Fatal(err)
	}
	d.Accept()
	fmt.Printf("%s: %s\n", d.Message.Address, d.Message.Body)
	// Output: COLOSSUS: hello
}
