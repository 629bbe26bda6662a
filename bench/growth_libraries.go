package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/mix"
	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

// libraryCalls are the operations of the packages routetable and messenger.
var libraryCalls = []operation{
	{"routetable: `Load`, `Store`", 5000, func(x *site, n int) {
		text := x.table(n)
		x.repeat(x.asClient(func() { check(must(routetable.Load(strings.NewReader(text))).Store(io.Discard)) }))
	}},
	{"routetable: n of `Lookup`", 15_000, func(x *site, n int) {
		t := must(routetable.Load(strings.NewReader(x.table(n))))
		addresses := mix.Mix{Rows: n}.Addresses(n, x.settings.seed, mix.All)
		x.measure(x.asClient(func() { // A repeat would find only the smaller size in the table's cache.
			for _, address := range addresses {
				t.Lookup(address)
			}
		}))
	}},
	{"routetable: n of each edit, a pattern each", 500, editEach("q-#")},
	{"routetable: n of each edit, one pattern", 500, editEach("one")},
	{"routetable: n of `Add` to one pattern", 2000, func(x *site, n int) {
		x.repeat(x.asClient(func() {
			t := routetable.New()
			for i := range n {
				must(t.Add("one", "route:"+shop(i)))
			}
		}))
	}},
	{"routetable: `Open` after n edits", 2000, func(x *site, n int) {
		open := func() *routetable.Table { return must(routetable.Open(x.path("state"), slog.New(slog.DiscardHandler))) }
		t := open()
		var edits sync.WaitGroup
		for i := range n {
			edits.Go(func() { must(t.Add(shop(i), "route:pool")) })
		}
		edits.Wait()
		check(t.Close())
		x.repeat(x.asClient(func() { check(open().Close()) }))
	}},
	{"messenger: `Subscribe` to n addresses, `Put` and `Get` at each, `Close`", 300, func(x *site, n int) {
		ctx := context.Background()
		x.start("")
		x.measure(x.asClient(func() {
			m := x.newMessenger()
			subscriptions := numbered(n, func(i int) *messenger.Subscription { return must(m.Subscribe(ctx, shop(i), nil)) })
			for _, i := range x.random.Perm(n) {
				tracker := must(m.Put(ctx, &messenger.Message{Address: shop(i)}))
				check(must(m.Get(ctx)).Accept())
				must(tracker.Wait(ctx))
			}
			for _, s := range subscriptions {
				check(s.Close(ctx))
			}
		}))
	}},
	{"messenger: n of `Request` at once, `Consume`, `Reply`", 1000, func(x *site, n int) {
		ctx, stop := context.WithCancel(context.Background())
		defer stop()
		x.start("")
		go x.newMessenger().Consume(ctx, "service", nil, func(ctx context.Context, d *messenger.Delivery) error {
			_, err := d.Reply(ctx, &messenger.Message{})
			return err
		})
		x.ctlUntil("service", "watch --snapshot")
		m := x.newMessenger()
		x.repeat(x.asClient(func() {
			var calls sync.WaitGroup
			for range n {
				calls.Go(func() { must(m.Request(ctx, &messenger.Message{Address: "service"})) })
			}
			calls.Wait()
		}))
	}},
}

// editEach returns a run that applies each verb n times to a table of n routes.
func editEach(pattern string) func(*site, int) {
	return func(x *site, n int) {
		t := must(routetable.Load(strings.NewReader(x.table(n))))
		each := func(edit func(pattern, address string) (routetable.Change, error)) {
			for _, i := range x.random.Perm(n) {
				must(edit(fill(pattern, i), "route:"+shop(i)))
			}
		}
		x.repeat(x.asClient(func() {
			each(func(p, a string) (routetable.Change, error) { return t.Add(p, a) })
			each(func(p, a string) (routetable.Change, error) { return t.InsertBefore(p, p, a+"-first") })
			each(func(p, a string) (routetable.Change, error) { return t.Set(p, a, routetable.WithRetry(1)) })
			each(func(p, a string) (routetable.Change, error) { return t.Delete(p, a) })
			each(func(p, a string) (routetable.Change, error) { return t.Replace(p, a) })
			each(func(p, a string) (routetable.Change, error) { return t.ReplaceAll(p, []string{a}) })
			each(func(p, _ string) (routetable.Change, error) { return t.DeletePattern(p) })
		}))
	}
}

// newMessenger returns a messenger that reaches every address at the site's router.
func (x *site) newMessenger() *messenger.Messenger {
	table := must(routetable.Load(strings.NewReader(fmt.Sprintf("* --> amqp://%s/$1\n", x.routers[0].address))))
	m := must(messenger.New(messenger.Options{Routes: table}))
	x.closers = append(x.closers, func() {
		ended, end := context.WithCancel(context.Background())
		end()
		m.Close(ended) // Its router has ended, so there is nothing to wait for.
	})
	return m
}
