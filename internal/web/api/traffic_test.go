package api

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// someTraffic makes routes active without a message.
type someTraffic struct {
	*dataplane.Node
	active []admin.ActiveRoute
}

func (s someTraffic) ActiveRoutes() []admin.ActiveRoute {
	return append([]admin.ActiveRoute{}, s.active...)
}

func TestSortedRoutesBeginWithTheActiveOnes(t *testing.T) {
	r := newRouter(t)
	r.want(200, "PUT table", "a --> null\nb --> null\nbc --> null\nd --> null\nbe --> null\n", "Content-Type: text/vnd.fingerpost.routes")
	id := func(pattern string) uint64 { return r.table.Snapshot().Find(pattern, "null", "operator").ID }
	managed := admin.NodeOf(r.api.core)
	managed.Traffic = someTraffic{r.node, []admin.ActiveRoute{
		{ID: id("bc"), Rate: 1, FailureRate: 1, Failed: 2}, {ID: id("be"), Rate: 9}, {ID: id("d"), Failed: 50}, {ID: 1 << 40, Rate: 99}, // The last is deleted.
	}}
	admin.SetNode(r.api.core, managed)
	for query, want := range map[string]string{
		"sort=rate": "be bc a b d of 5", "sort=failures": "bc d a b be of 5", "sort=rate&offset=1&limit=2": "bc a of 5", "sort=rate&search=b": "be bc b of 3",
	} {
		got := r.want(200, "GET routes?space=plain&"+query, "")
		var routes []struct{ Pattern string }
		r.check(json.Unmarshal([]byte(got.body), &routes))
		if text := strings.NewReplacer("{", "", "}", "", "[", "", "]", "").Replace(fmt.Sprint(routes)) + " of " + got.Get("X-Total-Count"); text != want {
			t.Errorf("%s: got %s, want %s", query, text, want)
		}
	}
	r.want(200, "GET routes?sort=rate&limit=1", "").wantContains(`"pattern":"be"`, `"outcomes":{"accepted":0`).header("X-Total-Count", fmt.Sprint(r.table.Snapshot().Len()))
	r.want(400, "GET routes?sort=name", "").wantContains("give rate or failures")
}

// receivingTraffic gives every route the same rates.
type receivingTraffic struct{ *dataplane.Node }

func (receivingTraffic) RouteTraffic(uint64) admin.Traffic {
	return admin.Traffic{Rate: 9, ReceiveRate: 4}
}

func TestRoutesHaveTheirReceiveRateOnlyOnRequest(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", `{"pattern": "a", "address": "null", "receiveRate": 4}`)
	managed := admin.NodeOf(r.api.core)
	managed.Traffic = receivingTraffic{r.node}
	admin.SetNode(r.api.core, managed)
	r.want(200, "GET routes?pattern=a", "").wantContains(`"rate":9`).wantAbsent("receiveRate")
	r.want(200, "GET routes?pattern=a&receiveRate", "").wantContains(`"rate":9`, `"receiveRate":4`)
	r.want(400, "GET routes?receiveRate=soon", "")
	r.want(200, "GET explain?address=a", "").wantContains(`"rate":9`, `"receiveRate":4`)
}

func TestSamplesEndWithThePresent(t *testing.T) {
	r := newRouter(t)
	r.want(200, "POST messages", `{"address": "nowhere"}`)
	r.want(200, "GET samples?since=2999-01-01T00:00:00Z", "").wantContains(`[{"time":"20`, `"unrouted":1`)
	r.want(400, "GET samples?since=yesterday", "").wantContains("give a time")
}
