// Backend is a component that answers with the variable "who" of the request's environment.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/fingerpost/fingerpost/messenger/component"
)

func tellWho(_ context.Context, _ *component.Component, r *component.Request) (*component.Response, error) {
	return &component.Response{ContentType: "text/plain", Content: fmt.Append(nil, r.Env["who"])}, nil
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: backend HOST:PORT")
	}
	c, err := component.Connect(context.Background(), component.Options{
		Broker: os.Args[1], Platform: "lab", App: "hello", Name: "backend", Hash: "bbbbbbb", Token: "backend-token",
		Handle: tellWho,
	})
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(c.Wait())
}
