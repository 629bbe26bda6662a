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
	w := r.world
	names, pattern, queue := w.nameRoutes()
	switch {
	case w.Path == workload.Hops:
		return names + w.routesTo(pattern+" --> amqp://%s/"+queue, brokers)
	case w.Path == workload.Home:
		return w.routesTo("MAIN --> amqp://%s ; mode=link", brokers)
	case pattern != "jobs":
		names += pattern + " --> route:" + queue + "\n"
	}
	return names + w.routesTo("unused --> amqp://%s", brokers)
}

// addressOf returns the address to which a sender sends.
func (w *world) addressOf(s workload.Sender) string {
	switch {
	case w.Table == workload.Table{}:
		return "jobs"
	case s.NewName:
		return "orders.v2.jobs"
	}
	return "orders.jobs"
}

// nameRoutes returns the routes of the workload's Table. A further route must lead from pattern to
// queue, which stands for "jobs".
func (w *world) nameRoutes() (routes, pattern, queue string) {
	pattern = w.addressOf(workload.Sender{})
	queue = "jobs"
	if w.Table.FanOut {
		routes += "orders.* --> route:orders.audit\norders.audit --> amqp://" + auditAddress + "/audit\n"
	}
	if w.Table.Rename {
		routes += "orders.* --> route:orders.v2.$1\n"
		pattern = "orders.v2.*"
		queue = "$1"
	}
	if w.Table.Name {
		routes += pattern + " --> route:WORK/" + queue + "\n"
		pattern = "WORK/*"
		queue = "$1"
	}
	return routes, pattern, queue
}

func (r *router) start() {
	w := r.world
	options := forwarder.ListenOptions{Address: routerAddress, Shared: w.Workers.Count > 1}
	if w.Path == workload.Home {
		options.Home = "MAIN"
	}
	r.node.Store(w.startNode(r.table, options))
}

func (w *world) startNode(table *routetable.Table, listener forwarder.ListenOptions) *forwarder.Node {
	options := forwarder.Options{DeliveryTimeout: w.Timeout, Network: &w.network, Log: w.log}
	node, err := forwarder.NewNode(table, options)
	must(err)
	_, err = node.ListenWith(listener)
	must(err)
	return node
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
