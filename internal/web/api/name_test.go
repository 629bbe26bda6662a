package api

import (
	"bufio"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestTheHistoryOfAPatternHasOnlyItsChanges(t *testing.T) {
	r := newRouter(t)
	r.want(200, "PUT table", "a --> route:x ; pick=first\nb --> null\na --> route:y ; pick=first\n", "Content-Type: text/vnd.fingerpost.routes")
	r.want(200, "DELETE routes?pattern=a&address=route:x", "")
	r.want(201, "POST routes", `{"pattern": "ab", "address": "route:a"}`)
	for query, want := range map[string]string{
		"pattern=a":         "[{2 1 [{removed}] [{route:x first} {route:y first}]} {1 2 [{added} {added}] []}]",
		"pattern=a&limit=1": "[{2 1 [{removed}] [{route:x first} {route:y first}]}]",
		"pattern=ab":        "[{3 1 [{added}] []}]",
		"pattern=c":         "[]",
	} {
		var changes []struct {
			Revision, Total int
			Rows            []struct{ Change string }
			Before          []struct{ Address, Pick string }
		}
		r.check(json.Unmarshal([]byte(r.want(200, "GET history?"+query, "").body), &changes))
		if got := fmt.Sprint(changes); got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
	r.want(400, "GET history?pattern=a&before=2", "").wantContains("give one of them")
}

func TestTheHistoryOfAPatternHidesLoginsFromAViewer(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", `{"pattern": "a", "address": "amqp://ann:hidden@127.0.0.1:1/q"}`)
	r.want(200, "DELETE routes?pattern=a", "")
	r.want(200, "GET history?pattern=a", "", as("viewer")).wantContains(`"before":[{"pattern":"a","address":"amqp://***@`).wantAbsent("hidden")
}

func TestATraceCanShowOnlyFailures(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", `{"pattern": "good", "address": "null"}`)
	failures := bufio.NewScanner(r.send("GET trace?pattern=*&failures", "").Body)
	r.nextEvent(failures, "start")
	r.want(200, "POST messages", `{"address": "good"}`)
	r.want(200, "POST messages", `{"address": "bad"}`)
	r.nextEvent(failures, "trace").wantContains(`"address":"bad"`).wantAbsent("good")
	r.want(400, "GET trace?pattern=*&failures=some", "")
}

func TestUndoTakesBackTheLastChangeOfAPattern(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", `{"pattern": "a", "address": "route:x"}`)
	r.want(200, "PATCH routes", `{"pattern": "a", "address": "route:x", "note": "later"}`)
	r.want(201, "POST routes", `{"pattern": "b", "address": "null"}`)
	r.want(403, "POST undo", `{"pattern": "a"}`, as("viewer"))
	r.want(400, "POST undo", `{"pattern": "a", "force": true}`)
	r.want(404, "POST undo", `{"pattern": "c"}`)
	r.want(409, "POST undo", `{"pattern": "a", "revision": 1}`).wantContains("is revision 2, not 1")
	r.want(412, "POST undo", `{"pattern": "a"}`, `If-Match: "2"`)
	r.want(200, "POST undo?dryRun", `{"pattern": "a"}`).wantContains(`"undone":2`, `"revision":3`)
	r.want(200, "POST undo", `{"pattern": "a", "revision": 2}`, `If-Match: "3"`).wantContains(`"updated":1`)
	r.want(200, "GET table", "").wantContains("a --> route:x", "b --> null").wantAbsent("later")
}

func TestAChangeIsToldInRoles(t *testing.T) {
	const failover = "n --> route:A ; pick=first\nn --> route:B ; pick=first\n"
	const shares = "n --> route:stable ; pick=any ; balance=weighted ; weight=%d\nn --> route:canary ; pick=any ; balance=weighted ; weight=%d\n"
	for want, tables := range map[string][2]string{
		"canary 5% → 25%, stable 95% → 75%":                               {fmt.Sprintf(shares, 95, 5), fmt.Sprintf(shares, 75, 25)},
		"canary added with 5%, stable 100% → 95%":                         {"n --> route:stable\n", fmt.Sprintf(shares, 95, 5)},
		"B is now active, A standby":                                      {failover, "n --> route:B ; pick=first\nn --> route:A ; pick=first\n"},
		"B is now active, A removed":                                      {failover, "n --> route:B ; pick=first\n"},
		"B is now a copy, A a copy":                                       {failover, "n --> route:A\nn --> route:B\n"},
		"the order is now B, A":                                           {"n --> route:A\nn --> route:B\n", "n --> route:B\nn --> route:A\n"},
		"v2 gets all messages, v1 removed":                                {"n --> amqp://h:1/v1\n", "n --> amqp://h:1/v2\n"},
		"h:2/q gets all messages, h:1/q removed":                          {"n --> amqp://h:1/q\n", "n --> amqp://h:2/q\n"},
		"A is now active and changes its timeout":                         {"n --> route:A\nn --> null ; optional\n", "n --> route:A ; pick=first ; timeout=9s\nn --> null ; optional\n"},
		"B added as a copy":                                               {"n --> route:A\n", "n --> route:A\nn --> route:B\n"},
		"canary gets all messages, stable removed":                        {fmt.Sprintf(shares, 95, 5), "n --> route:canary\n"},
		"A changes its timeout":                                           {"n --> route:A\n", "n --> route:A ; timeout=9s\n"},
		"http://h added, but its address is unusable, A removed":          {"n --> route:A\n", "n --> http://h\n"},
		"***@127.0.0.1:1/q added, but its address is unusable, A removed": {"n --> route:A\n", "n --> amqp://ann:hidden@127.0.0.1:1/q\n"},
	} {
		t.Run(want, func(t *testing.T) {
			r := newRouter(t)
			const arrow = "Content-Type: text/vnd.fingerpost.routes"
			summaries := `"summaries":[{"pattern":"n","text":"` + want + `"}]`
			r.want(200, "PUT table", tables[0], arrow)
			r.want(200, "PUT table?dryRun", tables[1], arrow).wantContains(summaries)
			r.want(200, "PUT table", tables[1], arrow)
			r.want(201, "POST routes", `{"pattern": "later", "address": "null"}`)
			r.want(200, "GET history?pattern=n", "").wantContains(summaries)
			r.want(200, "GET history?summaries&before=3", "").wantContains(summaries).wantAbsent("later")
			r.want(200, "GET history", "").wantAbsent("summaries")
		})
	}
}

func TestEachNameIsListedOnce(t *testing.T) {
	r := newRouter(t)
	table := "Orders/eu --> route:x\n50\\%off --> null\nOrders/eu --> route:y\norders/* --> amqp://ann:hidden@127.0.0.1:1/q\n"
	for i := range 25 {
		table += fmt.Sprintf("wide --> route:w%d\n", i)
	}
	r.want(200, "PUT table", table, "Content-Type: text/vnd.fingerpost.routes")
	list := func(query string) string {
		var names []struct {
			Pattern string
			Routes  []struct{}
			HasMore bool
		}
		r.check(json.Unmarshal([]byte(r.want(200, "GET names?"+query, "").body), &names))
		var all []string
		for _, name := range names {
			all = append(all, fmt.Sprint(name.Pattern, " ", len(name.Routes), " ", name.HasMore))
		}
		return strings.Join(all, ", ")
	}
	for query, want := range map[string]string{
		"":                 `Orders/eu 2 false, 50\%off 1 false, orders/* 1 false, wide 20 true`,
		"offset=1&limit=2": `50\%off 1 false, orders/* 1 false`,
		"search=DERS":      "Orders/eu 2 false, orders/* 1 false",
		"search=50%25o":    `50\%off 1 false`,
		"search=orders/*":  "Orders/eu 2 false, orders/* 1 false",
		"search=o*eu":      "Orders/eu 2 false",
		"search=route":     "",
	} {
		if got := list(query); got != want {
			t.Errorf("%q: got %s, want %s", query, got, want)
		}
	}
	r.want(200, "GET names", "", as("viewer")).wantAbsent("hidden")
	r.want(400, "GET names?sort=size", "")
}

func TestTheHistoryTellsAChangeWholeOrNotAtAll(t *testing.T) {
	r := newRouter(t)
	table := ""
	for i := range 101 {
		table += fmt.Sprintf("n%d --> null\n", i)
	}
	r.want(200, "PUT table", table, "Content-Type: text/vnd.fingerpost.routes")
	r.want(200, "GET history?summaries", "").wantContains(`"added":101`).wantAbsent("summaries")
	r.want(200, "GET history?pattern=n10", "").wantContains("null gets all messages")
	r.want(200, "PUT table", table[:strings.Index(table, "n86 ")], "Content-Type: text/vnd.fingerpost.routes")
	r.want(200, "GET history?summaries", "").wantContains(`"removed":15`, `{"pattern":"n86","text":"null removed"}`, `"pattern":"n100"`)
}

func TestADryRunSaysWhatItLeavesOut(t *testing.T) {
	r := newRouter(t)
	preview := func(names int) (x struct {
		Diff, Summaries, Shares []struct{}
		Added                   int
		MoreShares              bool
	}) {
		var table strings.Builder
		for i := range names {
			fmt.Fprintf(&table, "n%d --> route:a ; pick=any ; balance=weighted ; weight=95\nn%[1]d --> route:b ; pick=any ; balance=weighted ; weight=5\n", i)
		}
		r.check(json.Unmarshal([]byte(r.want(200, "PUT table?dryRun", table.String(), "Content-Type: text/vnd.fingerpost.routes").body), &x))
		return x
	}
	for names, want := range map[int]string{13: "26 26 13 26 false", 50: "100 100 50 100 false", 51: "102 102 51 100 true", 501: "1002 1000 100 100 true"} {
		x := preview(names)
		if got := fmt.Sprint(x.Added, len(x.Diff), len(x.Summaries), len(x.Shares), x.MoreShares); got != want {
			t.Errorf("%d names: got %s routes, lines, summaries, shares and more shares, want %s", names, got, want)
		}
	}
}

func TestTheDryRunOfARollbackTellsOfDrainsAndSources(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", `[{"pattern": "a", "address": "route:jobs"}, {"pattern": "b", "address": "amqp://127.0.0.1:1"}]`)
	r.want(200, "POST hops/drain", `{"hop": "route:jobs"}`)
	r.want(200, "POST hops/drain", `{"hop": "amqp://127.0.0.1:1"}`)
	r.want(200, "POST sources", `{"name": "pull", "url": "amqp://127.0.0.1:1/q"}`)
	r.want(200, "POST rollback?revision=1&dryRun", "").
		wantContains("ends the pause of jobs", "ends the drain of amqp://127.0.0.1:1", "deletes the source pull")
	r.want(200, "POST rollback?revision=1", "")
	r.want(200, "POST rollback?revision=4&dryRun", "").wantContains("pauses jobs", "drains amqp://127.0.0.1:1", "adds the source pull")
}
