package ctl

import (
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
)

// Two other nodes stand for the brokers.
func TestTheViewsShowWhereALinkIsPassed(t *testing.T) {
	t.Parallel()
	_, old := startRouter(t)
	_, next := startRouter(t)
	_, node, host := startNode(t)
	home, err := node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", Home: "MAIN", SASL: []string{"ANONYMOUS"}})
	if err != nil {
		t.Fatal(err)
	}
	names := strings.NewReplacer(old, "old", next, "new")
	run := func(at string, args ...string) string {
		out, errs, _ := routectl(t, append(args, "--url", at)...)
		return names.Replace(strings.Join(strings.Fields(out+errs), " "))
	}
	expect := func(want, at string, args ...string) {
		t.Helper()
		var got string
		isShown := func() bool {
			got = run(at, args...)
			return strings.Contains(got, want)
		}
		if !poll.Until(poll.Patience, 5*time.Millisecond, isShown) {
			t.Fatalf("%s: %q is not in %q", args, want, got)
		}
	}
	expect("this listener has a home, so give --url of one without", home.String(), "list")
	expect("1 added", host, "add", "MAIN", "amqp://"+old, "--mode", "link")
	expect("a broker answers (fingerpost), and not the router", home.String(), "list")
	if got := run(host, "links"); strings.Contains(got, "STATE") {
		t.Errorf("without passed links: %s", got)
	}

	conn, err := amqp.Dial(t.Context(), "amqp://"+home.String(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	session, err := conn.NewSession(t.Context(), nil)
	if err == nil {
		_, err = session.NewReceiver(t.Context(), "orders", &amqp.ReceiverOptions{Name: "mine", Credit: 7})
	}
	if err != nil {
		t.Fatal(err)
	}
	expect("passed-receiver orders 7 0 0 attached amqp://old orders mine", host, "links")
	expect("PASSED-CONNECTIONS WAITING COPIES BLOCKED REASON amqp://old connected 1 1 1", host, "hops")
	expect("LINKS PASSED-LINKS", host, "connections")
	expect("TRANSACTIONS orders unknown amqp://old 0 0 1 0 0 0 surveyed since", host, "survey")
	expect(`"receivers": [ { "hop": "amqp://old", "links": 1,`, host, "survey", "ord*", "-o", "json")
	expect("BACKLOG SCHEDULED orders unknown amqp://old 0 0 1 0 0 0 - - no backlog from amqp://old: only Artemis and RabbitMQ", host, "survey", "--backlog")
	expect("none surveyed since", host, "survey", "other")

	move := []string{"replace", "orders", "amqp://" + next + "/q", "--mode", "link"}
	expect(`warning: the link route "Order" matches no address in the survey: clients use "orders"`, host, "add", "Order", "amqp://"+next, "--mode", "link")
	expect("1 link would move", host, append(move, "--dry-run")...)
	expect("1 added", host, "add", "orders", "amqp://"+next+"/$$refused", "--mode", "link")
	expect("moving amqp://old orders amqp://new mine amqp:not-allowed", host, "links")
	expect("1 changed", host, move...)
	expect("attached amqp://new q mine", host, "links")
}

func TestAnEditWarnsOfAVirtualHostThatClientsCanOverride(t *testing.T) {
	t.Parallel()
	_, node, host := startNode(t)
	node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{"amqp://green:5672": {ClientLogin: true, VirtualHost: "vhost:green"}}})
	out, errs, _ := routectl(t, "add", "MAIN", "amqp://green", "--mode", "link", "--url", host)
	if !strings.Contains(out, "set forceVirtualHost: true") {
		t.Errorf("no warning in %q", out+errs)
	}
}

func TestATapOnAPassedAddressWarns(t *testing.T) {
	t.Parallel()
	_, node, host := startNode(t)
	expect := func(want string, args ...string) {
		t.Helper()
		_, errs, _ := routectl(t, append(args, "--tap", "--count", "0", "--timeout", "1ms", "--url", host)...)
		warning, _, isAttached := strings.Cut(errs, "attached to")
		switch {
		case !isAttached:
			t.Errorf("%s: got %q, want the tap attached", args, errs)
		case !strings.Contains(warning, want) || want == "" && warning != "":
			t.Errorf("%s: got the warning %q, want %q", args, warning, want)
		}
	}
	expect("", "recv", "*", "--pattern")
	routectl(t, "add", "passed", "amqp://127.0.0.1:0", "--mode", "link", "--url", host)
	routectl(t, "add", "routed", "null", "--url", host)
	expect("will see nothing: a link route", "recv", "passed")
	expect("will see nothing of the links", "recv", "*", "--pattern")
	expect("", "recv", "other")
	if _, err := node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", Home: "passed"}); err != nil {
		t.Fatal(err)
	}
	expect("will see nothing from listeners with a home", "recv", "other")
	expect("", "recv", "routed")
}
