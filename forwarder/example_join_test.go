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

// A node joins a hub as a site. Its receiver of COLOSSUS gets what is sent at the hub, although
// neither table has a configured route.
func ExampleNode_Join() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	hub, err := forwarder.NewNode(routetable.New(), forwarder.Options{Name: "hub"})
	if err != nil {
		log.Fatal(err)
	}
	defer hub.Stop(ctx)
	hubAddr, err := hub.Listen("127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	hubURL := "amqp://" + hubAddr.String()

	site, err := forwarder.NewNode(routetable.New(), forwarder.Options{Name: "west"})
	if err != nil {
		log.Fatal(err)
	}
	defer site.Stop(ctx)
	if err := site.Join(hubURL, "COLOSSUS", "orders/*"); err != nil {
		log.Fatal(err)
	}
	siteAddr, err := site.Listen("127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}

	// The client receives at the site, and sends at the hub.
	client, err := messenger.New(messenger.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(ctx)
	if _, err := client.Subscribe(ctx, "amqp://"+siteAddr.String()+"/COLOSSUS", nil); err != nil {
		log.Fatal(err)
	}
	if _, err := client.Put(ctx, &messenger.Message{Address: hubURL + "/COLOSSUS", Body: []byte("hello")}); err != nil {
		log.Fatal(err)
	}
	d, err := client.Get(ctx)
	if err != nil {
		log.Fatal(err)
	}
	d.Accept()
	fmt.Printf("%s\n", d.Message.Body)
	// Output: hello
}
