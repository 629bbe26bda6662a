package api

import (
	"bufio"
	"net"
	"net/url"
	"strings"
	"testing"
)

const threeRoutes = `[{"pattern": "orders", "address": "null", "note": "Old"}, {"pattern": "orders/*", "address": "route:orders"},
	{"pattern": "audit", "address": "amqp://ann:hunter2@127.0.0.1:1/q", "hash-key": "k", "balance": "hash", "pick": "any", "timeout": "5s"}]`

func TestRoutesAreAddedChangedAndDeleted(t *testing.T) {
	r := newRouter(t)
	const route = `{"pattern": "<b>", "address": "null", "retry": 2}`
	r.want(200, "POST routes?dryRun", route).wantContains(`"added":1`, `"dryRun":true`).header("ETag", `"0"`)
	r.want(201, "POST routes", route, as("operator")).header("ETag", `"1"`)
	r.want(200, "POST routes", route).wantContains("already there")
	r.want(409, "POST routes", `{"pattern": "<b>", "address": "null", "retry": 3}`, `If-Match: "1"`)
	r.want(200, "PATCH routes", `{"pattern": "<b>", "address": "null", "retry": null, "note": "n"}`).wantContains(`"updated":1`)
	listed := r.want(200, "GET routes", "").wantContains(`"origin":"operator","note":"n","matched":0`).header("ETag", `"2"`)
	listed.wantAbsent("retry")
	r.want(200, "DELETE routes?pattern=%3Cb%3E&address=null", "").wantContains(`"removed":1`)
	r.want(201, "POST routes", listed.body)
	r.want(200, "DELETE routes", strings.Trim(listed.body, "[]\n")).wantContains(`"removed":1`)
	r.want(200, "POST apply", `{"ops": [{"operation": "replace-all", "pattern": "a", "addresses": ["route:b", "route:c"]}]}`).wantContains(`"added":2`)
	r.want(200, "DELETE routes?pattern=a", "").wantContains(`"removed":2`)
	r.want(200, "GET history?before=2", "").wantContains(`"user":"operator"`, `"from":"127.0.0.1:`, `"at":"20`)
}

func TestRoutesAreSearchedAndPaged(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", threeRoutes).header("ETag", `"1"`)
	r.want(200, "GET routes?search=ORDERS&limit=1", "").wantContains(`"note":"Old"`).
		header("X-Total-Count", "2").header("Link", `</api/v1/routes?limit=1&offset=1&search=ORDERS>; rel="next"`)
	r.want(200, "GET routes?search=ORDERS&offset=1", "").wantContains(`"orders/*"`).header("Link", "").wantAbsent("Old")
	r.want(200, "GET routes?pattern=orders", "").header("X-Total-Count", "1")
	r.want(200, "GET routes?origin=file", "").wantContains("[]")
	r.want(200, "GET routes?search=hunter2", "").wantContains(`"hash-key":"k"`, `"timeout":"5s"`)
	r.want(200, "GET routes?search=hunter2", "", as("viewer")).header("X-Total-Count", "0")
	for _, path := range []string{"routes", "table", "table?format=json", "explain?address=audit", "diff?from=0", "history"} {
		r.want(200, "GET "+path, "", as("viewer")).wantAbsent("hunter2")
	}
}

func TestIfMatchIsCompareAndSet(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", threeRoutes, `If-Match: "0"`)
	for target, body := range map[string]string{
		"POST routes": `{"pattern": "a", "address": "null"}`, "PATCH routes": `{"pattern": "orders", "address": "null", "note": ""}`,
		"DELETE routes?pattern=orders": "", "POST apply": `{"ops": [{"operation": "clear"}]}`, "PUT table": `{"routes": []}`, "POST rollback": `{"revision": 0}`,
	} {
		for _, tag := range []string{`"0"`, `"2"`, `"junk"`} {
			r.want(412, target, body, "If-Match: "+tag).header("ETag", `"1"`)
		}
	}
	r.want(200, "DELETE routes?pattern=orders", "", `If-Match: "7", W/"1"`).header("ETag", `"2"`)
	r.want(200, "POST rollback", `{"revision": 1}`, "If-Match: *").wantContains(`"added":1`).header("ETag", `"3"`)
	r.want(200, "GET diff?from=2&to=3", "").wantContains(`"after":{"pattern":"orders","address":"null"`, `"total":1`).header("ETag", `"3"`)
}

func TestAnExportedTableLoadsInEveryForm(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", threeRoutes)
	before := r.want(200, "GET routes", "").body
	for _, format := range []string{"arrow", "yaml", "json"} {
		table := r.want(200, "GET table?format="+format, "")
		kind := "Content-Type: " + table.Get("Content-Type")
		r.want(200, "PUT table", `{"routes": []}`).wantContains(`"removed":3`)
		r.want(200, "PUT table?dry-run=true", table.body, kind).wantContains(`"added":3`)
		r.want(200, "PUT table?source=t."+format, table.body, kind).wantContains(`"added":3`)
		r.want(200, "GET routes", "").wantContains(before)
	}
	r.want(200, "PUT table?mode=merge", "more --> null", "Content-Type: "+arrowType).wantContains(`"added":1`, `"removed":0`)
	r.want(200, "GET history", "").wantContains("load t.yaml")
}

func TestBadRequestsSayWhatIsWrongAndChangeNothing(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", threeRoutes)
	for _, c := range []struct {
		status             int
		target, body, says string
	}{
		{400, "POST routes", `{"pattern": "a"}`, "address: missing"},
		{400, "POST routes", `{"pattern": "a", "address": "null", "wieght": 1}`, "wieght"},
		{400, "POST routes", `{"pattern": "a", "address": "null"} {}`, "more than one value"},
		{400, "POST routes", `{"pattern": `, "JSON"},
		{400, "POST routes", `[{"pattern": "a", "address": "null"}, 3]`, "list of routes"},
		{400, "POST routes", `[{"pattern": "a", "address": "null"}, {"pattern": "b", "address": "null", "selector": "("}]`, "op 2"},
		{400, "POST routes?dryrun=1", `{"pattern": "a", "address": "null"}`, "dryRun"},
		{400, "POST routes?dryRun=1", `{"pattern": "a", "address": "null", "dryRun": false}`, "twice"},
		{400, "POST apply", `[]`, "array"},
		{400, "POST rollback", `{"revision": 0, "dry": true}`, "dry"},
		{400, "POST rollback", `{"revision": 9}`, "no revision 9"},
		{400, "DELETE routes", "", "pattern: missing"},
		{400, "PUT table", "", "the file has no route"},
		{400, "PUT table", "a --> null\nb -->\n", "line 2"},
		{400, "PUT table?dryRun=perhaps", "a --> null", "true or false"},
		{400, "POST sources", `{"name": "s", "dryRun": true}`, "no dry run"},
		{400, "GET routes?limit=0", "", "1 to 10000"},
		{400, "GET routes?offset=-1", "", "whole number"},
		{400, "GET explain", "", "address is missing"},
		{400, "GET explain?address=a&properties=3", "", "JSON object"},
		{400, "GET diff", "", "from is missing"},
		{404, "DELETE connections/9", "", "no connection"},
		{404, "GET nothing", "", "openapi.json"},
		{405, "PUT routes", "{}", "GET, POST"},
		{413, "POST routes", "[" + strings.Repeat("{},", 200_000) + "{}]", "more than 200000 maps"},
		{400, "POST routes", `{"pattern": "\"` + strings.Repeat("{", 200_001) + `"}`, "address: missing"},
		{400, "PUT table", "a --> null ; when=\"Property(`k`, `{" + strings.Repeat("a{1000}", 11) + "}`)\"", "the limit is 2000"},
		{413, "POST session", `{"user": "` + strings.Repeat("x", maxLoginBytes) + `"}`, "more than"},
	} {
		r.want(c.status, c.target, c.body).wantContains(c.says)
	}
	r.want(200, "GET status", "").header("ETag", `"1"`).wantContains(`"rows":3`)
}

func TestATestMessageIsRoutedWithTheCallersPermissions(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", `[{"pattern": "orders", "address": "null", "selector": "amount > 5"}, {"pattern": "audit", "address": "null"}]`)
	r.want(200, "POST messages", `{"address": "orders", "body": "hi", "properties": {"amount": 7}}`, as("operator")).wantContains(`"outcome":"accepted"`)
	r.want(200, "POST messages", `{"address": "audit"}`, as("operator")).wantContains("amqp:unauthorized-access")
	r.want(200, "POST messages", `{"address": "nowhere"}`).wantContains(`"outcome":"rejected"`, "amqp:not-found")
	r.want(200, "POST messages", `{"address": "$management"}`).wantContains(`"outcome":"rejected"`)
	r.want(200, "GET routes?pattern=orders", "").wantContains(`"matched":1`, `"lastUsed":"20`)
	r.want(200, "GET explain?address=orders&properties="+url.QueryEscape(`{"amount": 7}`), "").wantContains(`"used":true`)
	r.want(200, "GET unrouted?search=WHERE", "").wantContains(`"address":"nowhere"`).header("X-Total-Count", "1")
	r.want(200, "GET problems", "").wantContains(`"name":"nowhere"`, "no route")
}

func TestATestMessageNeedsEachRouteOfAFanOut(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", `[
		{"pattern": "WORK", "address": "route:jobs"}, {"pattern": "WORK", "address": "route:audit"},
		{"pattern": "SAVED", "address": "route:jobs", "dead-letter": "letters"}, {"pattern": "SAVED", "address": "route:audit"},
		{"pattern": "audit", "address": "null"}, {"pattern": "letters", "address": "null"}]`)
	r.want(200, "POST messages", `{"address": "WORK"}`).wantContains(`"outcome":"rejected"`, "amqp:not-found", "jobs")
	r.want(200, "POST messages", `{"address": "SAVED"}`).wantContains(`"outcome":"rejected"`)
	r.want(200, "GET routes?pattern=letters", "").wantContains(`"matched":0`)
}

func TestHopsAndSourcesAreOperated(t *testing.T) {
	r := newRouter(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	r.check(err)
	defer silent.Close()
	broker := "amqp://" + silent.Addr().String()
	r.want(200, "POST hops/drain", `{"hop": "`+broker+`"}`).wantContains(`"changed":true`)
	r.want(200, "GET hops", "").wantContains(`"state":"drained"`)
	r.want(200, "GET problems", "").wantContains(`"type":"hop"`)
	r.want(200, "POST hops/undrain?hop="+broker, "").wantContains(`"changed":true`)
	r.want(200, "POST sources", `{"name": "s", "url": "`+broker+`/q", "to": "orders"}`)
	r.want(200, "GET sources", "").wantContains(`"name":"s"`)
	r.want(200, "POST sources/s/resume", "").wantContains(`"resumed":false`)
	r.want(200, "DELETE sources/s", "")
	r.want(404, "POST peers/p/forget", "").wantContains("no messages wait")
	for _, path := range []string{"sources", "links", "peers", "cluster"} {
		r.want(200, "GET "+path, "").wantContains("[]")
	}
}

func TestChangesAreStreamedUntilShutdown(t *testing.T) {
	r := newRouter(t)
	stream := bufio.NewScanner(r.send("GET changes?snapshot", "", as("viewer")).Body)
	r.nextEvent(stream, "start").wantContains(`"revision":0`)
	r.nextEvent(stream, "snapshot").wantContains(`"last":true`)
	r.want(201, "POST routes", threeRoutes, as("operator"))
	r.nextEvent(stream, "change").wantContains(`"hash-key":"k"`, `"user":"operator"`, `"at":"20`).wantAbsent("hunter2")
	r.api.EndStreams()
	for stream.Scan() {
	}
	r.check(stream.Err())
}

func TestATraceIsStreamed(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", threeRoutes)
	stream := bufio.NewScanner(r.send("GET trace?pattern=orders/*", "", as("operator")).Body)
	r.nextEvent(stream, "start")
	r.want(200, "POST messages", `{"address": "orders"}`)
	r.want(200, "POST messages", `{"address": "orders/eu", "body": "private"}`)
	r.nextEvent(stream, "trace").wantContains(`"address":"orders/eu"`, `"outcome":"accepted"`).wantAbsent("private")
}

func TestADryRunNamesTheAddressesThatWouldGoElsewhere(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", threeRoutes)
	r.want(200, "POST messages", `{"address": "orders/eu"}`)
	r.want(200, "POST rollback?dryRun", `{"revision": 0}`).
		wantContains(`"removed":3`, `"before":{"pattern":"orders"`, `"address":"orders/eu","after":[],"before":["null"]`, `"reroutedTotal":1`)
	r.want(200, "PATCH routes?dryRun", `{"pattern": "orders", "address": "null", "note": "New"}`).wantContains(`"note":"Old"`, `"note":"New"`, `"rerouted":[]`)
	r.want(200, "GET routes", "").header("ETag", `"1"`).header("X-Total-Count", "3")
}

func TestAMaskedPasswordIsNeverStored(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", threeRoutes)
	const masked, refusal = `"pattern": "audit", "address": "amqp://***@127.0.0.1:1/q"`, "in place of its login"
	for _, op := range []string{`"add"`, `"replace"`, `"insert", "before": "orders"`, `"replace-all", "addresses": ["null", "***@127.0.0.1:1"]`} {
		r.want(400, "POST apply", `{"ops": [{"operation": `+op+`, `+masked+`}]}`).wantContains(refusal)
	}
	r.want(400, "POST routes", r.want(200, "GET routes", "", as("viewer")).body).wantContains("op 3", refusal)
	for _, format := range []string{"arrow", "yaml", "json"} {
		export := r.want(200, "GET table?format="+format, "", as("viewer"))
		for _, query := range []string{"", "?mode=merge", "?dryRun"} {
			r.want(400, "PUT table"+query, export.body, "Content-Type: "+export.Get("Content-Type")).wantContains(refusal).wantAbsent("op 1")
		}
	}
	r.want(200, "GET routes", "").header("ETag", `"1"`).wantContains("hunter2")
}

func TestOnlyForceUndoesAMove(t *testing.T) {
	r := newRouter(t)
	const moved = `orders --> amqp://127.0.0.1:1/orders ; mode=link ; note="moved from amqp://127.0.0.1:2"`
	for target, body := range map[string]string{"PUT table?": "other --> null", "POST rollback?": `{"revision": 0}`} {
		r.want(200, "PUT table", moved)
		r.want(409, target, body).wantContains(`"undoesMove":true`, "routectl move orders amqp://127.0.0.1:2")
		r.want(409, target+"dryRun", body).wantContains(`"undoesMove":true`)
		r.want(200, target+"force=true", body).wantContains(`"removed":1`)
	}
	r.want(200, "PUT table", moved)
	r.want(200, "POST rollback", `{"revision": 0, "force": true}`).wantContains(`"removed":1`)
}
