// Frontend is a component that answers HTTP requests. It asks the backend whom to greet.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/fingerpost/fingerpost/messenger/component"
)

func greet(ctx context.Context, c *component.Component, r *component.Request) (*component.Response, error) {
	who, err := c.Call(ctx, r, "backend", nil)
	if err != nil {
		return nil, err
	}
	return &component.Response{ContentType: "text/plain", Content: fmt.Appendf(nil, "Hello %s!\n", who.Content)}, nil
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: frontend HOST:PORT")
	}
	c, err := component.Connect(context.Background(), component.Options{
		Broker: os.Args[1], Platform: "lab", App: "hello", Name: "frontend", Hash: "aaaaaaa", Token: "frontend-token",
		Handle: greet,
	})
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(c.Wait())
}
