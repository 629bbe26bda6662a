package main

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
	"github.com/fingerpost/fingerpost/routetable"
)

// router is the side's node, with a table that outlasts a restart.
type router struct {
	world *world
	table *routetable.Table
	node  atomic.Pointer[forwarder.Node] // nil while it stops or is down
}

func (w *world) startRouter() *router {
	r := &router{world: w}
	r.table = loadTable(r.routes(w.usedBrokers()))
	r.start()
	return r
}

func loadTable(text string) *routetable.Table {
	table, err := routetable.Load(strings.NewReader(text))
	must(err)
	return table
}

func (w *world) usedBrokers() []string {
	if w.Group == "" {
		return []string{firstBroker}
	}
	return []string{firstBroker, secondBroker}
}

// routesTo returns a route for each host, which format has as its only operand.
func (w *world) routesTo(format string, hosts []string) (text string) {
	for _, host := range hosts {
		text += fmt.Sprintf(format, host)
		if len(hosts) > 1 {
			text += " ; pick=" + w.Group
		}
		text += "\n"
	}
	return text
}

func (r *router) routes(brokers []string) string {
	switch r.world.Path {
	case workload.Hops:
		return r.world.routesTo("jobs --> amqp://%s/jobs", brokers)
	case workload.Home:
		return r.world.routesTo("MAIN --> amqp://%s ; mode=link", brokers)
	}
	return r.world.routesTo("unused --> amqp://%s", brokers)
}

func (r *router) start() {
	w := r.world
	node, err := forwarder.NewNode(r.table, forwarder.Options{DeliveryTimeout: w.Timeout, Network: &w.network, Log: w.log})
	must(err)
	options := forwarder.ListenOptions{Address: routerAddress, Shared: w.Workers.Count > 1}
	if w.Path == workload.Home {
		options.Home = "MAIN"
	}
	_, err = node.ListenWith(options)
	must(err)
	r.node.Store(node)
}

// restart stops the node and starts a new one, unless that is already under way.
func (r *router) restart(pause time.Duration) {
	node := r.node.Swap(nil)
	if node == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), workload.Grace)
	defer cancel()
	node.Stop(ctx)
	time.Sleep(pause)
	r.start()
}

// edit makes the configured routes lead to the second broker alone.
func (r *router) edit() {
	file, err := routetable.ParseFile("edit", []byte(r.routes([]string{secondBroker})))
	must(err)
	_, err = r.table.LoadFile(file, routetable.LoadReplace)
	must(err)
}
