//go:build heavy

package interop

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// These are the headings of jms.md under which its two URLs stand.
const (
	jmsJobs     = "## Without a broker"
	jmsRequests = "## Request and reply"
)

// startJMSGuide runs a case of Guide.java with the URL under a heading of jms.md.
func startJMSGuide(t *testing.T, r *router, heading, name string, addresses ...string) *process {
	t.Helper()
	url := strings.Replace(strings.TrimSpace(block(t, "jms.md", heading, "text")), "router:5672", r.addr, 1)
	args := []string{filepath.Join(filepath.Dir(clients), "jms", "Guide.java"), name, url}
	return startFromSource(t, "JMS", "jms", append(args, addresses...)...)
}

// Only the URL for jobs tells a JmsTemplate that its broker is unreachable.
func TestManualJMSSendToAnUnreachableBroker(t *testing.T) {
	t.Parallel()
	r := startRouter(t, "r", rows("DISCARDED", "null"))
	r.ctl(t, "add", "JOBS", "amqp://"+ports.Reserve(t)+"/jobs", "--timeout", "1s")
	for heading, want := range map[string]string{jmsJobs: "threw", jmsRequests: "returned"} {
		sender := startJMSGuide(t, r, heading, "plain", "DISCARDED", "JOBS")
		sender.wantLine("returned")
		sender.wantLine(want)
	}
}

func TestManualJMSRequestAndReply(t *testing.T) {
	t.Parallel()
	startJMSGuide(t, startRouter(t, "r", ""), jmsRequests, "request", "service").wantLine("reply to ping")
}

// With the guide's setting, a pooled producer's job waits for the only worker. Without it, the send throws.
func TestManualJMSPooledProducerWaitsForItsWorker(t *testing.T) {
	t.Parallel()
	if setting := "setUseAnonymousProducers(false)"; !strings.Contains(textUnder(t, "jms.md", jmsJobs), setting) {
		t.Fatalf("the guide does not advise %s", setting)
	}
	r := startRouter(t, "r", "")
	startJMSGuide(t, r, jmsJobs, "anonymous-pool", "workers").wantLine("threw")

	sender := startJMSGuide(t, r, jmsJobs, "pooled", "workers")
	eventually(t, "the job waits at the router", func() bool {
		var links []struct{ InFlight int }
		r.ctlJSON(t, &links, "links", "--class", "sender", "--address", "workers")
		return len(links) == 1 && links[0].InFlight == 1
	})
	start(t, "worker", routectlProgram, "--url", r.url(), "recv", "workers", "--share").wantLine("job")
	sender.wantLine("returned")
}
