// Receiver attaches to a name at a router, and prints each message with the address that it was sent to.
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"

	"github.com/fingerpost/fingerpost/messenger"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: receiver ROUTER-URL NAME")
	}
	log.Fatal(receive(context.Background(), os.Args[1], os.Args[2]))
}

func receive(ctx context.Context, router, name string) error {
	// The messenger dials again and again while the router is unreachable, and logs why.
	m, err := messenger.New(messenger.Options{Name: name, Log: slog.Default()})
	if err != nil {
		return err
	}
	defer m.Close(ctx)

	// The subscription becomes a route in the router's table.
	if _, err := m.Subscribe(ctx, router+"/"+name, nil); err != nil {
		return err
	}
	for {
		d, err := m.Get(ctx)
		if err != nil {
			return err
		}
		fmt.Printf("%s, sent to %s\n", d.Message.Body, d.Message.Address)
		if err := d.Accept(); err != nil {
			log.Print(err)
		}
	}
}
