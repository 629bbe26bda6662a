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
