package main

import (
	"net/http"
	"os"
	"strings"
)

// commands are the operations of routectl.
var commands = []operation{
	{"`list`", 5000, onTable("list")},
	{"`list -o json`", 5000, onTable("list -o json")},
	{"`list` of n names before one pool", 2000, func(x *site, n int) {
		x.startLoaded(n)
		x.ctl("load %s", x.write("names.routes", x.lines(n, "a-# --> route:pool")))
		x.repeat(func() { x.ctl("list") })
	}},
	{"`explain`", 5000, onTable("explain news", "explain jobs", "explain orders --property shop:int=7")},
	{"`lint`", 5000, onTable("lint")},
	{"`status`, `top`", 5000, onTable("status", "top --count 1 --interval 100ms")},
	{"`watch --snapshot`", 5000, func(x *site, n int) {
		x.startLoaded(n)
		x.ctl("add the-end null --order 1")
		x.repeat(func() { x.ctlUntil("the-end", "watch --snapshot") })
	}},
	{"`load`", 5000, onTable("load b.routes", "load a.routes")},
	{"`load --dry-run`, `--merge`", 5000, onTable("load b.routes --dry-run", "load b.routes --merge")},
	{"`diff`, `history`", 5000, onTable("diff b.routes", "diff 0 1", "history", "history news")},
	{"`clear`, `rollback`", 5000, onTable("clear", "rollback 1")},
	{"`undo`, `delete-pattern`", 5000, onTable("add one null", "add two null", "undo one", "delete-pattern two")},
	{"`canary --dry-run`", 5000, onTable("replace one route:pool", "canary one route:jobs --dry-run")},
	{"`backup`, `restore`, `state check`", 5000, func(x *site, n int) {
		x.startLoaded(n)
		x.measure(func() { x.ctlEach("backup copy", "restore copy --state restored", "state check restored") })
	}},
	{"`store`, new file", 5000, func(x *site, n int) {
		x.startLoaded(n)
		x.measure(func() { x.ctlEach("store t.routes", "store t.yaml", "store t.json") })
	}},
	{"`store`, changed arrow form", 5000, storeOver("t.routes")},
	{"`store`, changed YAML", 5000, storeOver("t.yaml")},
	{"`store`, changed JSON", 5000, storeOver("t.json")},
	{"`test` of n entries", 2000, func(x *site, n int) {
		x.write("t.routes", x.table(n)+x.lines(n, "q-# --> null")+x.lines(n, "expect: q-# -->"))
		x.repeat(func() { x.ctl("test t.routes") })
	}},
	{"n / 1,000 each of `add`, `insert`, `set`, `replace`, `replace-all`, `split`, `delete`", 1000, func(x *site, n int) {
		x.startLoaded(n)
		x.measure(func() { x.ctlEach(strings.Split(strings.TrimSpace(x.lines(n/1000, everyEdit)), "\n")...) })
	}},
	{"`apply` of every verb", 500, applyLines("", "", everyEdit)},
	{"`apply` of splits", 2000, applyLines("", "add q-# route:old-#", "split q-# route:old-#=90 route:new-#=10")},
	{"`apply` to one pattern", 1000, applyLines("", "add one route:old-#", "add one route:new-#\nset one route:old-# --retry 1\ndelete one route:old-#")},
	{"`--file apply` of every verb", 500, applyLines("--file a.routes", "", everyEdit)},
	{"`--file add`, `list`", 5000, func(x *site, n int) {
		x.writeTables(n)
		x.measure(func() { x.ctlEach("--file a.routes add one null", "--file a.routes list") })
	}},
	{"`links`, `connections`, `unrouted`", 1000, func(x *site, n int) {
		x.startBusy(n)
		x.repeat(func() { x.ctlEach("links", "connections", "unrouted --limit 0") })
	}},
	{"`hops`, `drain`, `undrain`", 300, func(x *site, n int) {
		queues := numbered(n, func(i int) string { return shop(i) + " --> " + x.queue("", 0) + "\n" })
		x.start("", "--table", x.write("hops.routes", strings.Join(queues, "")))
		x.sendOnce(n)
		hop := strings.Fields(queues[0])[2]
		x.repeat(func() { x.ctlEach("hops", "drain --no-wait "+hop, "undrain "+hop) })
	}},
	{"`drain` of a pool", 5000, onTable("drain route:pool", "undrain route:pool")},
	{"`drain` and `load` that warn of n names", 2000, func(x *site, n int) {
		old, next := x.queue("", 0), x.queue("", 0)
		x.write("old.routes", x.lines(n, "shop-# --> "+old+"-#"))
		x.write("next.routes", x.lines(n, "shop-# --> "+next+"-#"))
		x.start("", "--state", x.path("state"))
		x.ctl("load old.routes")
		host := strings.TrimSuffix(old, "/in")
		x.repeat(func() { x.ctlEach("drain --no-wait "+host, "load next.routes", "load old.routes", "undrain "+host) })
	}},
	{"`hops`, `status`, `drain`, `undrain`, with n drained targets of a bare host", 200, func(x *site, n int) {
		host := strings.TrimSuffix(x.queue("", 0), "/in")
		x.start("")
		x.ctl("add * %s", host)
		x.requestEach(n, http.MethodPost, "/api/v1/hops/drain", `{"hop": "`+host+`/shop-#"}`)
		x.sendBacklogs(n)
		x.repeat(func() { x.ctlEach("hops", "status", "drain --no-wait "+host+"/one", "undrain "+host+"/one") })
	}},
	{"`explain --follow` of n / 10 copies, across three routers of n routes", 1000, func(x *site, n int) {
		x.start("")
		urls := []string{"amqp://" + x.routers[0].address, x.addRouter(), x.addRouter()}
		for i, file := range x.writeChainTables(n, urls) {
			x.ctl("--url %s load %s", urls[i], file)
		}
		x.repeat(func() { x.ctl("explain all --follow --router %s --router %s", urls[1], urls[2]) })
	}},
	{"`test` and `lint` of three routers' files of n routes", 1000, func(x *site, n int) {
		urls := []string{"amqp://west", "amqp://hub", "amqp://east"}
		files := x.write("west.expect", x.lines(n, "expect: shop-# --> amqp://east/shop-#")) + "=" + urls[0]
		for i, file := range x.writeChainTables(n, urls) {
			files += " " + file + "=" + urls[i]
		}
		x.repeat(func() { x.ctlEach("test "+files, "lint "+files) })
	}},
	{"`survey`, `move --dry-run`, `retire --dry-run`", 500, func(x *site, n int) {
		old, next := x.startPassing(n)
		x.repeat(func() {
			x.ctlEach("survey", "move shop-* "+next+" --dry-run --force", "retire "+old+" "+next+" --dry-run --force")
		})
	}},
	{"`source add`, `list`, `delete`", 99, func(x *site, n int) {
		x.start("", "--state", x.path("state"))
		queue := x.addSources(n)
		x.repeat(func() { x.ctlEach("source add one "+queue+" --to one", "source list", "source delete one") })
	}},
	{"`user add`, `list`, `remove`", 990, func(x *site, n int) {
		x.write("users.yaml", "users:\n"+x.lines(n, "  - {name: user-#, role: viewer, send: [team-#/*]}"))
		x.repeat(func() { x.ctlEach("user add one --no-password", "user list", "user remove one") })
	}},
}

// everyEdit uses each editing command once.
const everyEdit = `add q-# route:a-#
insert q-# route:b-# --before q-#
set q-# route:b-# --retry 1
replace q-# route:c-#
replace-all q-# route:d-# route:e-#
split q-# route:d-#=90 route:f-#=10
delete q-# route:d-#`

// requests are the operations of the HTTP listener.
var requests = []operation{
	{"HTTP: `routes`, `names`", 5000, getFromTable("/api/v1/routes", "/api/v1/names", "/api/v1/names?search=pay")},
	{"HTTP: `table`, `diff`, `history`, `explain`", 5000,
		getFromTable("/api/v1/table", "/api/v1/diff?from=0&to=1", "/api/v1/history", "/api/v1/explain?address=news")},
	{"HTTP: `picture`, `/topology`, `/metrics`, of a table", 5000, getFromTable("/api/v1/picture", "/topology", "/metrics")},
	{"HTTP: `picture`, `/topology`, `/metrics`, of clients", 1000, getFromBusy("/api/v1/picture", "/topology", "/metrics")},
	{"HTTP: `status`, `problems`, `links`, `connections`, `addresses`", 1000,
		getFromBusy("/api/v1/status", "/api/v1/problems", "/api/v1/links", "/api/v1/connections", "/api/v1/addresses")},
	{"HTTP: `PUT table`", 5000, func(x *site, n int) {
		x.startLoaded(n)
		table := string(must(os.ReadFile(x.path("b.routes"))))
		x.measure(func() { x.request(http.MethodPut, "/api/v1/table", table) })
	}},
	{"HTTP: n / 10 each of `POST` and `DELETE routes`", 1000, func(x *site, n int) {
		x.startLoaded(n)
		x.measure(func() {
			x.requestEach(n/10, http.MethodPost, "/api/v1/routes", `{"pattern": "q-#", "address": "route:pool"}`)
			x.requestEach(n/10, http.MethodDelete, "/api/v1/routes?pattern=q-#&address=route:pool", "")
		})
	}},
	{"HTTP: n each of `POST` and `DELETE sources`", 100, func(x *site, n int) {
		x.start("", "--state", x.path("state"))
		x.measure(func() {
			x.addSources(n)
			x.requestEach(n, http.MethodDelete, "/api/v1/sources/in-#", "")
		})
	}},
}

func (x *site) ctlEach(commands ...string) {
	for _, command := range commands {
		x.ctl("%s", command)
	}
}

// requestEach sends the n requests that fill makes of a path and a body.
func (x *site) requestEach(n int, method, path, body string) {
	for _, i := range x.random.Perm(n) {
		x.request(method, fill(path, i), fill(body, i))
	}
}

// addSources adds n sources of one broker, and returns the URL of a further queue there.
func (x *site) addSources(n int) (queue string) {
	queue = x.queue("", 0)
	x.requestEach(n, http.MethodPost, "/api/v1/sources", `{"name": "in-#", "url": "`+queue+`-#", "to": "shop-#"}`)
	return queue
}

// onTable returns a run of commands at a router with a table.
func onTable(commands ...string) func(*site, int) {
	return func(x *site, n int) {
		x.startLoaded(n)
		x.repeat(func() { x.ctlEach(commands...) })
	}
}

// storeOver returns a run of store over a file in which a tenth of the routes are out of date.
func storeOver(file string) func(*site, int) {
	return func(x *site, n int) {
		x.startLoaded(n)
		x.ctlEach("store "+file, "load b.routes")
		x.measure(func() { x.ctl("store %s", file) })
	}
}

// applyLines returns a run of apply with n times the edits, after n times the preparation.
func applyLines(flags, preparation, edits string) func(*site, int) {
	return func(x *site, n int) {
		x.startLoaded(n)
		if preparation != "" {
			x.ctl("%s apply %s", flags, x.write("preparation.txt", x.lines(n, preparation)))
		}
		x.write("edits.txt", x.lines(n, edits))
		x.measure(func() { x.ctl("%s apply edits.txt", flags) })
	}
}

func getFromTable(paths ...string) func(*site, int) {
	return func(x *site, n int) {
		x.startLoaded(n)
		x.repeat(func() { x.get(paths...) })
	}
}

func getFromBusy(paths ...string) func(*site, int) {
	return func(x *site, n int) {
		x.startBusy(n)
		x.repeat(func() { x.get(paths...) })
	}
}
