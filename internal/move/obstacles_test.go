package move

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/survey"
)

const lacksAll = survey.Transactions | survey.Selectors | survey.Groups | survey.Delays

func TestObstacles(t *testing.T) {
	const none, firm, forceable = 0, 1, 2
	lacking := func(uses survey.Uses) func(*world) {
		return func(w *world) { w.of("app.a").Uses, w.Features[newHop] = uses, survey.Features{Lacks: lacksAll} }
	}
	for _, c := range []struct {
		name    string
		arrange func(*world)
		class   int
		want    string // parts of the only obstacle, between " | "
	}{
		{"two plain queues", func(*world) {}, none, ""},
		{"nothing matches", func(w *world) { w.Patterns = []string{"aap.*"} }, firm, `nothing matches "aap.*" | clients use "app.a"`},
		{"one of two patterns matches nothing", func(w *world) { w.Patterns = []string{"app.*", "zoo*"} }, firm, `nothing matches "zoo*" | drop it`},
		{"a member does not answer", func(w *world) { w.Members = append(w.Members, survey.Member{Name: "c"}) }, firm, `"c" does not answer`},
		{"a group leads the address", func(w *world) {
			w.load("MAIN --> amqp://old ; mode=link\napp.a --> amqp://old ; mode=link ; pick=any\napp.a --> amqp://old2 ; mode=link ; pick=any")
		}, firm, "[app.a] | the group"},
		{"the home is a group", func(w *world) {
			w.load("MAIN --> amqp://old ; mode=link ; pick=first\nMAIN --> amqp://old2 ; mode=link ; pick=first")
		}, firm, `[app.a app.b] | the group of "MAIN"`},
		{"a message route leads the senders", func(w *world) { w.load("MAIN --> amqp://old ; mode=link\napp.b --> amqp://old/app.b") }, firm, "[app.b] | a message route"},
		{"a message route leads an address that the survey lacks", func(w *world) {
			w.load("jobs --> amqp://old/jobs")
			w.Patterns = []string{"jobs"}
		}, firm, "[jobs] | a message route"},
		{"a transaction touches an address outside", func(w *world) { w.use("audit", survey.Queue); w.join("app.a", "audit") }, firm, "[audit] | outside the move"},
		{"a transaction touches a temporary address", func(w *world) {
			w.use("(temporary at amqp://old)", survey.Temporary)
			w.join("app.a", "(temporary at amqp://old)")
			w.Patterns = []string{"*"}
		}, firm, "a temporary address"},
		{"transactions form a cycle", func(w *world) {
			w.use("app.after", survey.Queue)
			w.join("app.a", "app.b")
			w.join("app.b", "app.a")
		}, firm, "[app.a app.b] | a cycle"},
		{"a transaction sends to the queue that it reads", func(w *world) { w.join("app.a", "app.a") }, firm, "[app.a] | a cycle"},
		{"the new broker lacks transactions", lacking(survey.Transactions), firm, "[app.a] | transactions, which amqp://new lacks"},
		{"the new broker lacks selectors", lacking(survey.Selectors), firm, "selectors"},
		{"the new broker lacks groups", lacking(survey.Groups), forceable, "groups"},
		{"the new broker lacks delays", lacking(survey.Delays), forceable, "delays"},
		{"the old broker lacks groups too", func(w *world) { lacking(survey.Groups)(w); w.Features[oldHop] = w.Features[newHop] }, none, ""},
		{"the address is a stream", func(w *world) { w.use("app.log", survey.Stream) }, firm, "[app.log] | stream"},
		{"the kind is unknown", func(w *world) { w.use("app.x", survey.Unknown) }, firm, "[app.x] | --kind"},
		{"the kind is given", func(w *world) { w.use("app.x", survey.Unknown); w.Kind = survey.Queue }, none, ""},
		{"the given kind does not fit durable subscribers", func(w *world) {
			w.Kind, w.use("app.x", survey.Unknown).Subscriptions = survey.Queue, []survey.Subscription{{Attached: true}}
		}, forceable, "[app.x] | --kind topic"},
		{"the survey is young", func(w *world) { w.Since = noon.Add(-20 * time.Second) }, forceable, "20s old | --observed 1m"},
		{"the survey has dropped addresses", func(w *world) { w.Dropped = 3 }, forceable, "dropped"},
		{"a durable subscriber is not connected", func(w *world) {
			w.use("app.news", survey.Topic).Subscriptions = []survey.Subscription{{Name: "audit", Client: "billing", Hop: oldHop}}
		}, forceable, `"audit" of the client "billing" is not connected`},
		{"an earlier move has left a subscription at the new broker", func(w *world) {
			w.use("app.news", survey.Topic).Subscriptions = []survey.Subscription{{Name: "audit", Hop: newHop}}
		}, none, ""},
		{"a queue has a backlog and no receiver", func(w *world) { w.count("app.a", 7); w.of("app.a").Receivers[0].Links = 0 }, forceable, "[app.a] | backlog | no receiver"},
		{"a receiver attaches for each message", func(w *world) {
			w.count("app.a", 7)
			w.of("app.a").Receivers[0].Links, w.of("app.a").Receivers[0].LastMessage = 0, new(noon.Add(-time.Second))
		}, none, ""},
		{"the old broker gives no count", func(w *world) { w.Facts.Backlogs["app.a"] = survey.HopBacklog{Reason: "no login"} }, forceable, "no count: no login | user"},
		{"the old broker does not find a queue that has links", func(w *world) { w.Facts.Backlogs["app.a"] = survey.HopBacklog{IsMissing: true} }, forceable, "no count"},
		{"the old broker has deleted an idle queue", func(w *world) {
			w.Facts.Backlogs["app.a"] = survey.HopBacklog{IsMissing: true}
			w.of("app.a").Senders[0].Links, w.of("app.a").Receivers[0].Links = 0, 0
		}, none, ""},
		{"clients outside send to an exchange", func(w *world) { w.use("/exchanges/shop", survey.Exchange) }, forceable, "[/exchanges/shop] | exchange"},
		{"clients use other protocols", func(w *world) { w.OtherProtocols = map[string]survey.Relayed{oldHop: {Connections: 1}} }, forceable, "otherProtocols"},
		{"clients of other protocols connect for each message", func(w *world) {
			w.OtherProtocols = map[string]survey.Relayed{oldHop: {Last: noon.Add(-time.Second)}}
		}, forceable, "otherProtocols"},
		{"clients of other protocols have long been gone", func(w *world) {
			w.OtherProtocols = map[string]survey.Relayed{oldHop: {Last: noon.Add(-time.Hour)}}
		}, none, ""},
		{"other protocols may come to a queue", func(w *world) { w.OtherProtocolHomes = []string{"MAIN"} }, none, ""},
		{"other protocols may come to a topic", func(w *world) {
			w.OtherProtocolHomes = []string{"MAIN"}
			w.use("app.news", survey.Topic)
		}, forceable, "other-protocols [app.news] | otherProtocols"},
		{"other protocols have another home than a topic", func(w *world) {
			w.load("MAIN --> amqp://old ; mode=link\nOTHER --> amqp://third ; mode=link")
			w.OtherProtocolHomes = []string{"OTHER"}
			w.use("app.news", survey.Topic)
		}, none, ""},
		{"two queues would become one", func(w *world) { w.URL = "amqp://new/all" }, forceable, `[app.a app.b] | become "all"`},
		{"only the name would change", func(w *world) { w.Patterns, w.URL = []string{"app.a"}, "amqp://old/a" }, firm, "not names"},
		{"a member's table file has the route", func(w *world) {
			w.Files, w.Members = map[string]string{"app.a": "shop.routes"}, append(w.Members, survey.Member{Name: "b", Answered: true})
		}, firm, "[app.a] | shop.routes"},
		{"the survey has cut a name", func(w *world) { w.use("app."+strings.Repeat("x", survey.MaxText), survey.Queue) }, firm, "first 500 bytes"},
		{"a group has one hop that is not drained", func(w *world) {
			w.load("MAIN --> amqp://old ; mode=link ; pick=first\nMAIN --> amqp://old2 ; mode=link ; pick=first")
			w.Drained = []string{"amqp://old2"}
		}, none, ""},
		{"a route spells the prefix", func(w *world) {
			w.load("MAIN --> amqp://old ; mode=link\nqueue://* --> amqp://old/$1 ; mode=link")
			w.of("app.a").Senders[0].Way.Address = "queue://app.a"
		}, firm, "[app.a] | spells the prefix"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, "app.a", "app.b")
			c.arrange(w)
			got := w.plan().Obstacles()
			if len(got) != min(1, c.class) {
				t.Fatalf("got %+v", got)
			}
			for _, o := range got {
				if o.Forceable != (c.class == forceable) || o.Remedy == "" {
					t.Errorf("got %+v", o)
				}
				for part := range strings.SplitSeq(c.want, " | ") {
					if !strings.Contains(fmt.Sprint(o), part) {
						t.Errorf("%q is not in %v", part, o)
					}
				}
			}
		})
	}
}
