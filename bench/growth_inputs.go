package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/mix"
)

// shapes are the ways in which a table grows. In each, # is a number that no other route has, and @ is
// a queue at the site's broker.
var shapes = []string{
	"name-# --> route:pool",
	"pay-# --> @-old-# ; pick=any ; balance=weighted ; weight=90\npay-# --> @-new-# ; pick=any ; balance=weighted ; weight=10",
	"safe-# --> @-main-# ; pick=first\nsafe-# --> route:name-# ; pick=first",
	"news --> @-reader-#",
	"jobs --> @-worker-# ; pick=any",
	`orders --> @-shop-# ; selector="shop = #"`,
	"tenant-#/* --> @-#/$1 ; timeout=5s ; note=\"tenant #\"",
	"alias-# --> route:name-#\nname-# --> @-#",
}

// table returns a table of about n routes in the arrow form. Half of its entries are those of package
// mix, and the others have the shapes. Every route leads to a name or to the site's broker.
func (x *site) table(n int) string {
	queue := x.queue("", 0)
	var b strings.Builder
	for i := range n {
		shape := shapes[x.random.IntN(len(shapes))]
		if x.random.IntN(2) == 0 {
			shape = mix.Mix{Rows: n}.Row(i).Pattern + " --> @-#"
		}
		b.WriteString(fill(strings.ReplaceAll(shape, "@", queue), i) + "\n")
	}
	return b.String()
}

// fill puts a number in place of each # of a text.
func fill(text string, i int) string { return strings.ReplaceAll(text, "#", fmt.Sprint(i)) }

// lines returns n lines that fill makes of a text, in a random order.
func (x *site) lines(n int, text string) string {
	var b strings.Builder
	for _, i := range x.random.Perm(n) {
		b.WriteString(fill(text, i) + "\n")
	}
	return b.String()
}

// changed returns a table in which about a tenth of the routes lead to another queue.
func (x *site) changed(table string) string {
	var b strings.Builder
	for line := range strings.Lines(table) {
		if x.random.IntN(10) == 0 {
			line = strings.Replace(line, "/in-", "/changed-", 1)
		}
		b.WriteString(line)
	}
	return b.String()
}

// writeTables writes a.routes with about n routes, and b.routes with the same table changed.
func (x *site) writeTables(n int) {
	table := x.table(n)
	x.write("a.routes", table)
	x.write("b.routes", x.changed(table))
}

// writeChainTables writes the tables of three routers, and returns their paths. Each has about n routes of
// its own. The first two pass n names on to the next, and the name all leads to a tenth of those.
func (x *site) writeChainTables(n int, urls []string) []string {
	return []string{
		x.write("0.routes", x.table(n)+x.lines(n, "shop-# --> "+urls[1]+"/shop-#")+x.lines(n/10, "all --> route:shop-#")),
		x.write("1.routes", x.table(n)+x.lines(n, "shop-# --> "+urls[2]+"/shop-#")),
		x.write("2.routes", x.table(n)),
	}
}

// startLoaded starts a router with a state directory. It has the routes of a.routes, and a tenth as many
// competing consumers of the name pool.
func (x *site) startLoaded(n int) {
	x.writeTables(n)
	x.start("", "--state", x.path("state"))
	x.ctl("load a.routes")
	attachAll(x.routers[0], 0, slices.Repeat([]engine.AttachOptions{workerAt("pool", 1)}, n/10))
}

// startBusy starts a router with n names. Each has a sender and has had a message, and half of them have a
// receiver. Ten links share a connection.
func (x *site) startBusy(n int) {
	x.start("")
	var links []engine.AttachOptions
	for _, i := range x.random.Perm(n) {
		if i%2 == 0 {
			links = append(links, workerAt(shop(i), 1))
		}
		links = append(links, senderTo(shop(i)))
	}
	for some := range slices.Chunk(links, 10) {
		attachAll(x.routers[0], 0, some)
	}
	x.sendOnce(n)
}

// sendOnce sends a pre-settled message to each of n names.
func (x *site) sendOnce(n int) {
	ctx := context.Background()
	sender := must(x.session().NewSender(ctx, "", nil))
	for i := range n {
		m := &amqp.Message{Properties: &amqp.MessageProperties{To: new(shop(i))}, Value: i}
		check(sender.Send(ctx, m, &amqp.SendOptions{Settled: true}))
	}
}

// startPassing starts a router that passes the links of n queues to a broker. It returns the URLs of
// that broker and of another.
func (x *site) startPassing(n int) (old, next string) {
	old = strings.TrimSuffix(x.queue("", 0), "/in")
	x.start("")
	x.ctl("add * %s --mode link", old)
	attachAll(x.routers[0], 0, numbered(n, func(i int) engine.AttachOptions { return workerAt(shop(i), 1) }))
	return old, strings.TrimSuffix(x.queue("", 0), "/in")
}
