package component_test

import (
	"context"
	"fmt"
	"log"

	"github.com/fingerpost/fingerpost/messenger/component"
)

// The frontend of the example in docs/protocols/components.md asks the backend whom to greet.
func ExampleConnect() {
	c, err := component.Connect(context.Background(), component.Options{
		Broker: "127.0.0.1:6060", Platform: "lab", App: "hello", Name: "frontend", Hash: "aaaaaaa", Token: "frontend-token",
		Handle: func(ctx context.Context, c *component.Component, r *component.Request) (*component.Response, error) {
			who, err := c.Call(ctx, r, "backend", nil)
			if err != nil {
				return nil, err
			}
			return &component.Response{ContentType: "text/plain", Content: fmt.Appendf(nil, "Hello %s!", who.Content)}, nil
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	log.Print(c.Wait())
}
