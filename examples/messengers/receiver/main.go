// Receiver listens on a free port, and prints each message with the address that it was sent to.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/fingerpost/fingerpost/messenger"
)

func main() {
	log.Fatal(receive(context.Background()))
}

func receive(ctx context.Context) error {
	m, err := messenger.New(messenger.Options{})
	if err != nil {
		return err
	}
	defer m.Close(ctx)
	listener, err := m.Listen(ctx, "amqp://~127.0.0.1:0", nil)
	if err != nil {
		return err
	}
	fmt.Printf("receiver listens at amqp://%s\n", listener.Addr())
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
