package api

import "testing"

func TestEditsAreHeldToTheChecksOfPastedText(t *testing.T) {
	r := newRouter(t)
	r.want(400, "POST routes", `{"pattern": "a\u200b", "address": "null"}`).wantContains("pattern: found the invisible character U+200B")
	r.want(400, "POST routes", `[{"pattern": "a", "address": "null"}, {"pattern": "“b”", "address": "null"}]`).wantContains("op 2: pattern: found curly quotes")
	r.want(400, "POST apply", `{"ops": [{"operation": "split", "pattern": "a", "addresses": ["h", "h:1, i:2"], "weights": [1, 1]}]}`).wantContains("address 2: found two addresses")
	r.want(400, "POST apply?dryRun", `{"ops": [{"operation": "add", "pattern": "a", "address": "h", "dead-letter": "d\u200b"}]}`).wantContains("U+200B")
	r.want(400, "DELETE routes?pattern=a%E2%80%8B", "").wantContains("U+200B")
	r.want(200, "GET routes?origin=operator", "").header("X-Total-Count", "0")

	r.want(201, "POST routes", "\ufeff"+`{"pattern": 1.10, "address": "NULL\u00a0", "timeout": 30, "weight": 0}`).wantContains("30 milliseconds", "weight 0 counts as 1")
	r.want(200, "GET routes", "").wantContains(`"pattern":"1.10","address":"null"`, `"timeout":"30ms"`)
	r.want(200, "PATCH routes", `{"pattern": "1.10", "address": "null", "timeout": "30s"}`).wantAbsent("milliseconds")
	r.want(200, "GET explain?address=a%E2%80%8B", "").wantContains("is used as it stands")

	_, err := r.table.Add("odd\u200b", "NULL")
	r.check(err)
	r.want(200, "POST apply", `{"ops": [{"operation": "delete", "pattern": "odd\u200b", "address": "NULL"}]}`).wantContains(`"removed":1`)
}

func TestALoadReportsItsExpectTests(t *testing.T) {
	r := newRouter(t)
	const failing, failure = "orders --> null\nexpect: orders --> amqp://b\n", "line 2: expect test failed: orders: got null, want amqp://b"
	r.want(400, "PUT table?strict=true", failing).wantContains(failure)
	r.want(400, "PUT table?strict&dryRun", failing).wantContains(failure)
	r.want(400, "PUT table?strict=maybe", failing).wantContains("strict: must be true or false")
	r.want(200, "PUT table?dryRun", failing).wantContains(failure)
	r.want(200, "PUT table", failing).wantContains(failure, `"revision":1`)
	r.want(200, "PUT table?strict=true", "Pattern;Address\npay;null\n", "Content-Type: text/csv").wantContains(`"added":1`)
	r.want(200, "POST apply?dryRun", `{"ops": [{"operation": "split", "pattern": "pay", "addresses": ["null", "h"], "weights": [3, 1]}]}`).
		wantContains(`{"address":"h","after":25,"before":0,"pattern":"pay"}`)
	r.want(200, "POST hops/drain?dryRun", `{"hop": "amqp://h"}`).wantContains(`"changed":true`, `"dryRun":true`).header("ETag", `"2"`)
}
