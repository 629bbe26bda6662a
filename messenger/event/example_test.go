package event_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/messenger/event"
	"github.com/fingerpost/fingerpost/routetable"
)

// One component answers the requests of a type, and another sends one.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	url, stop := startRouter() // such as ws://127.0.0.1:8080/router/manager
	var running sync.WaitGroup
	defer stop()
	defer running.Wait()
	defer cancel()

	stock, err := event.New(event.Options{URL: url, Name: "Stock"})
	if err != nil {
		log.Fatal(err)
	}
	stock.Request("Reserve", func(context.Context, *event.Event) (*event.Response, error) {
		return &event.Response{Status: event.OK, Data: json.RawMessage(`{"left":41}`)}, nil
	})

	shop, err := event.New(event.Options{URL: url, Name: "Shop"})
	if err != nil {
		log.Fatal(err)
	}
	answers := make(chan *event.Response, 1)
	shop.Response("Reserve", func(_ context.Context, e *event.Event) (*event.Response, error) {
		answers <- e.Response
		return nil, nil
	})

	for _, m := range []*event.Manager{stock, shop} {
		running.Go(func() { m.Run(ctx) })
		if err := m.Ready(ctx); err != nil {
			log.Fatal(err)
		}
	}
	if _, err := shop.Put(ctx, &event.Event{Type: "Reserve"}); err != nil {
		log.Fatal(err)
	}
	answer := <-answers
	fmt.Println(answer.Status, string(answer.Data))
	// Output: OK {"left":41}
}

// startRouter stands in for a router that is running.
func startRouter() (url string, stop func()) {
	router := events.New(admin.New(routetable.New(), admin.Options{}), events.Options{})
	server := httptest.NewServer(router.Handler())
	return strings.Replace(server.URL, "http", "ws", 1) + "/router/manager", func() {
		router.Close()
		server.Close()
	}
}
