//go:build heavy

package interop

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
)

// Users of RabbitMQ and NATS search in their own words. The test needs "make site".
func TestTheSiteFindsTasks(t *testing.T) {
	needsACore(t)
	if _, err := os.Stat("../site/index.html"); err != nil {
		t.Fatalf(`%v: run "make site" first`, err)
	}
	site := httptest.NewServer(http.FileServer(http.Dir("../site")))
	defer site.Close()

	answers := map[string]string{
		"pause delivery during maintenance": "/guides/orders/#pause-delivery-during-maintenance",
		"deploy worker without losing jobs": "/guides/orders/#deploy-a-worker-without-losing-jobs",
		"exponential backoff":               "/guides/orders/#retry-a-job-later-with-a-delay-or-backoff",
		"replay dead letters":               "/guides/orders/#replay-dead-letters",
		"find message by id":                "/guides/orders/#find-a-message-afterwards-by-its-id",
		"python consumer example":           "/guides/work-queues/#python",
		"copy to multiple queues":           "/reference/faq/#how-do-i-fan-out-or-copy-a-message-to-multiple-queues",
		"who changed a route":               "/reference/faq/#who-has-changed-a-route",
		"scheduled message":                 "/reference/faq/#can-i-delay-or-schedule-a-message-or-retry-with-backoff",
		"docker compose quick start":        "/reference/faq/#does-it-run-in-docker-compose-or-kubernetes",
		"node not joining cluster":          "/guides/troubleshooting/#a-node-does-not-join-the-cluster",
		"kubernets":                         "/reference/kubernetes/",
		"troublesh":                         "/guides/troubleshooting/",

		// These have RabbitMQ's or NATS's own term for the task.
		"requeue messages from dead letter queue": "/guides/orders/#replay-dead-letters",
		"queue group load balance consumers":      "/guides/work-queues/#load-balance-among-consumers-as-a-queue-group",
		"alternate exchange unroutable messages":  "/reference/faq/#is-there-an-alternate-exchange-for-unroutable-messages",
		"shovel messages to another broker":       "/guides/queues/#1-shovel-the-messages-to-another-broker",
		"federation":                              "/guides/several-sites/",
		"leaf node":                               "/reference/faq/#is-there-federation-or-are-there-leaf-nodes-or-gateways",
		"message ttl":                             "/reference/faq/#can-a-message-expire-with-a-ttl",
		"prefetch count":                          "/reference/faq/#how-do-i-set-the-prefetch-count",
		"consistent hash exchange":                "/guides/recipes/#shard-by-key",
		"subject mapping":                         "/guides/recipes/#rename-with-a-wildcard",
		"request reply":                           "/concepts/receivers/#request-and-reply",
		"poison message":                          "/reference/faq/#is-there-a-dead-letter-queue-dlq-for-poison-messages",
		"delayed retry":                           "/guides/orders/#retry-a-job-later-with-a-delay-or-backoff",
		"mirror traffic":                          "/guides/recipes/#mirror-traffic",
		"headers exchange":                        "/guides/recipes/#route-by-a-header",
		"weighted subject mapping":                "/guides/recipes/#try-a-canary",
		"firehose tracer":                         "/reference/operating/#traces",
		"lame duck mode":                          "/reference/operating/#shutdown",
		"dead letter exchange":                    "/guides/recipes/#keep-dead-letters",
		"delivery limit":                          "/reference/faq/#is-there-a-delivery-limit-or-max-deliver",
		"blue green deployment":                   "/guides/moving-a-queue/",
	}
	queries := slices.Sorted(maps.Keys(answers))
	b := browser{start(t, "chromium", nodeProgram, append([]string{"site/search.mjs", site.URL}, queries...)...)}
	for _, query := range queries {
		if hits := strings.Fields(b.line()); !slices.Contains(hits, answers[query]) {
			t.Errorf("the first hits for %q are %q, want %s among them", query, hits, answers[query])
		}
	}
	b.reach("done")
}
