//go:build heavy

package interop

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// jmsJobs is the heading of jms.md under which its URL stands.
const jmsJobs = "## Without a broker"

// jmsGuideURL returns that URL for a router.
func jmsGuideURL(t *testing.T, r *router) string {
	t.Helper()
	return strings.Replace(strings.TrimSpace(block(t, "jms.md", jmsJobs, "text")), "router:5672", r.addr, 1)
}

// startJMSGuide runs a case of Guide.java.
func startJMSGuide(t *testing.T, url, name string, addresses ...string) *process {
	t.Helper()
	args := []string{filepath.Join(filepath.Dir(clients), "jms", "Guide.java"), name, url}
	return startFromSource(t, "JMS", "jms", append(args, addresses...)...)
}

func TestManualJMSSendToAnUnreachableBroker(t *testing.T) {
	t.Parallel()
	r := startRouter(t, "r", rows("DISCARDED", "null"))
	r.ctl(t, "add", "JOBS", "amqp://"+ports.Reserve(t)+"/jobs", "--timeout", "1s")
	sender := startJMSGuide(t, jmsGuideURL(t, r), "plain", "DISCARDED", "JOBS")
	sender.wantLine("returned")
	sender.wantLine("threw")
}

func TestManualJMSRequestAndReply(t *testing.T) {
	t.Parallel()
	r := startRouter(t, "r", "")
	for i, url := range []string{r.url(), jmsGuideURL(t, r)} {
		startJMSGuide(t, url, "request", fmt.Sprint("service", i)).wantLine("reply to ping")
		startJMSGuide(t, url, "replies", fmt.Sprint("listener", i)).wantLine("[0, 1, 2]")
	}
}

// The receiver never answers, so only the guide's option ends the send.
func TestManualJMSSendTimeoutBoundsACall(t *testing.T) {
	t.Parallel()
	const option = "jms.sendTimeout"
	if !strings.Contains(textUnder(t, "jms.md", "## Request and reply"), option) {
		t.Fatalf("the guide does not advise %s", option)
	}
	r := startRouter(t, "r", "")
	attachReceiver(t, dialGo(t, r.url()), "service")
	startJMSGuide(t, jmsGuideURL(t, r)+"&"+option+"=1000", "plain", "service").wantLine("threw")
}

func TestManualJMSDurableSubscriptionIsRefused(t *testing.T) {
	t.Parallel()
	r := startRouter(t, "r", "")
	got := startJMSGuide(t, r.url()+"?jms.clientID=billing", "durable", "news").line()
	for _, want := range []string{"amqp:not-implemented", "without durability", "link route"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}

// With the guide's setting, a pooled producer's job waits for the only worker. Without it, the send throws.
func TestManualJMSPooledProducerWaitsForItsWorker(t *testing.T) {
	t.Parallel()
	if setting := "setUseAnonymousProducers(false)"; !strings.Contains(textUnder(t, "jms.md", jmsJobs), setting) {
		t.Fatalf("the guide does not advise %s", setting)
	}
	r := startRouter(t, "r", "")
	startJMSGuide(t, jmsGuideURL(t, r), "anonymous-pool", "workers").wantLine("threw")

	sender := startJMSGuide(t, jmsGuideURL(t, r), "pooled", "workers")
	eventually(t, "the job waits at the router", func() bool {
		var links []struct{ InFlight int }
		r.ctlJSON(t, &links, "links", "--class", "sender", "--address", "workers")
		return len(links) == 1 && links[0].InFlight == 1
	})
	start(t, "worker", routectlProgram, "--url", r.url(), "recv", "workers", "--share").wantLine("job")
	sender.wantLine("returned")
}
