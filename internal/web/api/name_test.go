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
