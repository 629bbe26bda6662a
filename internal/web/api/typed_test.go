package api

import (
	"net/url"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

func TestWhiteSpaceAroundATypedNameIsDropped(t *testing.T) {
	r := newRouter(t)
	broker := "amqp://" + ports.Reserve(t)
	r.want(200, "POST sources", `{"name": " s ", "url": " `+broker+`/q1 ", "to": "orders\t"}`)
	r.want(200, "GET sources", "").wantContains(`"name":"s"`, `"url":"`+broker+`/q1"`, `"to":"orders"`)
	r.want(400, "POST sources", `{"name": "t", "url": "`+broker+`/q1", "to": "  "}`).wantContains("to: it is only white space")
	r.want(400, "POST hops/drain", `{"hop": "   "}`).wantContains("hop: it is only white space")
	r.want(200, "POST hops/drain", `{"hop": " `+broker+`/q1 "}`).wantContains(`"hop":"` + broker + `/q1"`)
	r.want(200, "POST hops/undrain", `{"hop": "`+broker+`/q1 "}`).wantContains(`"changed":true`)

	// A name that does end in a space can still be drained.
	r.want(201, "POST routes", `{"pattern": "orders", "address": "route:odd "}`)
	r.want(200, "POST hops/drain", `{"hop": "route:odd "}`).wantContains(`"hop":"route:odd "`)
}

func TestAFileWithoutARouteIsRefused(t *testing.T) {
	const arrow = "Content-Type: text/vnd.fingerpost.routes"
	r := newRouter(t)
	r.want(201, "POST routes", oneRoute)
	for _, text := range []string{"", " \n", "match: all\n", "match: all\nroutes:\n"} {
		r.want(400, "PUT table", text, arrow).wantContains("the file has no route").wantAbsent("LOAD")
	}
	r.want(200, "PUT table", "match: all\nroutes: []\n", arrow).wantContains(`"removed":1`)
	stored := r.want(200, "GET table?format=arrow", "").body
	r.want(201, "POST routes", oneRoute)
	r.want(200, "PUT table", stored, arrow).wantContains(`"removed":1`)
}

func TestARouteThatIsNeverUsedIsDown(t *testing.T) {
	r := newRouter(t)
	for pattern, address := range map[string]string{"web": "http://127.0.0.1:1", "login": "amqp://ann:hidden@127.0.0.1:1/q"} {
		r.want(201, "POST routes", `{"pattern": "`+pattern+`", "address": "`+address+`"}`)
		r.want(200, "GET routes?pattern="+pattern, "").wantContains(`"role":"down"`, `"downReason":"unusable address"`)
	}
}

func TestRightsFollowTheSendList(t *testing.T) {
	r := newRouter(t)
	r.want(200, "GET session", "", as("operator")).wantContains(`"isLimited":true`).wantAbsent(`"edit"`)
	r.want(200, "GET rights?patterns="+url.QueryEscape(`["orders", "audit"]`), "", as("operator")).
		wantContains(`"edit":["orders","audit"]`, `"send":["orders"]`)
	r.want(400, "GET rights?patterns=orders", "").wantContains("JSON list")
}
