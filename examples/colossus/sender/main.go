// Sender sends a text to a name such as COLOSSUS, and prints the outcome.
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/fingerpost/fingerpost/messenger"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: sender ROUTER-URL NAME TEXT")
	}
	if err := send(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

func send(router, name, text string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	// The messenger dials again and again while the router is unreachable, and logs why.
	m, err := messenger.New(messenger.Options{Log: slog.Default()})
	if err != nil {
		return err
	}
	defer m.Close(ctx)

	// The sender's own table routes every name to the router, which knows its current destination.
	if _, err := m.Routes().Add("*", router); err != nil {
		return err
	}
	tracker, err := m.Put(ctx, &messenger.Message{Address: name, Body: []byte(text)})
	if err != nil {
		return err
	}
	outcome, err := tracker.Wait(ctx)
	if err != nil {
		return err
	}
	fmt.Println(outcome.State)
	return nil
}
