package api

import "testing"

func TestATopicWithoutSubscribersIsUnroutedButNoProblem(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", `{"pattern": "news", "address": "topic:news"}`)
	for _, address := range []string{"topic:news", "news", "nowhere"} {
		r.want(200, "POST messages", `{"address": "`+address+`"}`)
		r.want(200, "GET unrouted", "").wantContains(`"address":"` + address + `"`)
	}
	r.want(200, "GET problems", "").wantContains("nowhere").wantAbsent("news")
}
