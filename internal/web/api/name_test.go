package api

import (
	"bufio"
	"encoding/json"
	"fmt"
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
