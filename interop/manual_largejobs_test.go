//go:build heavy

package interop

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

// The guide's Proton worker prefetches a job, and does not read its socket while it runs another. So
// the prefetched job stays half sent for longer than the timeout.
func TestManualLargeJobsWaitForAProtonWorker(t *testing.T) {
	t.Parallel()
	const queue = "large-jobs"
	jobs := []string{"8000", "8001", "1"} // A large message may stall for 5 s, however short the timeout is.
	b := sharedArtemis(t, 0)
	for _, job := range jobs {
		m := messageWithID(job)
		m.Footer = amqp.Annotations{"x-opt-padding": make([]byte, 20<<20)} // The worker prints the body.
		b.put(t, queue, m)
	}
	config := fmt.Sprintf("limits: {deliveryTimeout: 1s}\naddresses: [{pattern: workers, distribution: share}]\n"+
		"hops: [{url: 'amqp://%s', user: %s, password: {env: INTEROP_PASSWORD}}]\n", b.addr, brokers.User)
	r := startRouter(t, "patient", rows("WORK", "route:workers"), "--config", writeConfig(t, filepath.Join(t.TempDir(), "router.yaml"), config))
	r.ctl(t, "source", "add", "jobs", b.url(queue), "--to", "WORK")

	worker := prepareGuideWorker(t, "Python", portOf(r.addr))()
	var done []string
	for len(done) < len(jobs) {
		if job, ok := strings.CutPrefix(worker.line(), "done "); ok {
			done = append(done, job)
		}
	}
	if !slices.Equal(done, jobs) {
		t.Fatalf("the worker has done %q, want %q", done, jobs)
	}
	left := b.queue(t, queue)
	eventually(t, "the queue is empty", func() bool { return left.length(t) == 0 })
}
