package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/Azure/go-amqp"
)

// reloadable is a router with a configuration file.
type reloadable struct {
	*selectorRig
	file string
}

func startReloadable(t *testing.T, config string) *reloadable {
	t.Parallel()
	x := &reloadable{file: filepath.Join(t.TempDir(), "router.yaml")}
	if err := os.WriteFile(x.file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	r := &router{process: start(t, "router", routerProgram, "--config", x.file)}
	r.addr = strings.TrimPrefix(r.line(), "ready amqp://")
	x.selectorRig = &selectorRig{r, t, dialGo(t, r.url())}
	return x
}

// reload returns when the router has logged a text.
func (x *reloadable) reload(config, logged string) {
	x.t.Helper()
	if err := os.WriteFile(x.file, []byte(config), 0o600); err != nil {
		x.t.Fatal(err)
	}
	if err := x.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		x.t.Fatal(err)
	}
	eventually(x.t, "the log has "+logged, func() bool { return strings.Contains(x.log.String(), logged) })
}

// wantFailure checks that routectl fails with a status and a text.
func (r *router) wantFailure(t *testing.T, status int, text string, args ...string) {
	t.Helper()
	if _, stderr, got := r.tryCtl(t, args...); got != status || !strings.Contains(stderr, text) {
		t.Errorf("%v: status %d, %q; want %d, %q", args, got, stderr, status, text)
	}
}

func TestAddressesDecideForReceiversThatDoNotSay(t *testing.T) {
	const listeners = "listeners: [{url: 'amqp://127.0.0.1:0', shared: true}]\n"
	x := startReloadable(t, listeners+`addresses:
  - {pattern: "multicast/jobs", distribution: share}
  - {pattern: "multicast/*", distribution: copy}
`)
	expect := func(address, pick string, capabilities ...string) {
		t.Helper()
		x.consume(address, &amqp.ReceiverOptions{SourceCapabilities: capabilities})
		wantContainsAll(t, address, x.ctl(t, "list", "--pattern", address), " "+pick+" ")
	}
	expect("multicast/jobs", "any")
	expect("multicast/queue", "any", "queue")
	expect("other", "any")
	first, second := x.consume("multicast/news", nil), x.consume("multicast/news", nil)
	x.send("multicast/news", "", 1, 2)
	first.expect("1", "2")
	second.expect("1", "2")

	x.reload(listeners+"addresses: [{pattern: 'a', distribution: balanced}]", `line 2: column 42: addresses[0].distribution: \"balanced\": write share or copy`)
	x.reload(listeners+"addresses: [{distribution: copy}]", "addresses[0].pattern: it is missing")
	expect("multicast/kept", "all")
	x.reload(listeners+"addresses: [{pattern: 'new/%', distribution: copy}]", "configuration reloaded")
	expect("new/a", "all")
	expect("multicast/later", "any")
}

func TestTheLogLevelChangesAtRunTime(t *testing.T) {
	const listeners = "listeners: [{url: 'amqp://127.0.0.1:0'}]\n"
	x := startReloadable(t, listeners+"log: {level: error}")
	expect := func(want string, args ...string) {
		t.Helper()
		if got := strings.TrimSpace(x.ctl(t, append([]string{"log-level"}, args...)...)); got != want {
			t.Errorf("log-level %v: got %q, want %q", args, got, want)
		}
	}
	expect("error")
	x.wantFailure(t, 2, "debug, info, warn, error", "log-level", "loud")
	expect("debug", "debug")
	x.reload(listeners+"log: {format: xml}", `log.format: \"xml\": use text or json`)
	if log := x.log.String(); strings.Contains(log, "msg=ready") || !strings.Contains(log, `msg="log level changed" to=debug`) {
		t.Errorf("the log:\n%s", log)
	}
	expect("debug")
	x.reload(listeners+"log: {format: json}", `"msg":"configuration reloaded"`)
	expect("info")

	if got := startRouter(t, "flagged", "", "--config", x.file, "--log-level", "warn").ctl(t, "log-level", "-o", "yaml"); got != "format: json\nlevel: warn\n" {
		t.Errorf("with a flag beside the file: %q", got)
	}
}

func TestAViewerChangesNeitherDrainsNorTheLogLevel(t *testing.T) {
	x := startReloadable(t, "listeners: [{url: 'amqp://127.0.0.1:0'}]\ntrustLoopback: false\nanonymousRole: viewer")
	wantContainsAll(t, "the level", x.ctl(t, "log-level"), "info")
	for _, args := range [][]string{{"log-level", "debug"}, {"drain", x.url()}, {"undrain", x.url()}} {
		x.wantFailure(t, 1, "needs role operator", args...)
	}
}

func TestADrainWaitsAndIsStored(t *testing.T) {
	t.Parallel()
	a, b := startRouter(t, "a", ""), startRouter(t, "b", rows("q", "null"))
	atA, err := dialGo(t, a.url()).NewReceiver(within(t), "q", nil)
	if err != nil {
		t.Fatal(err)
	}
	state := t.TempDir()
	table := fmt.Sprintf("q --> %s/q ; pick=first\nq --> %s/q ; pick=first\n", a.url(), b.url())
	r := startRouter(t, "router", table, "--state", state)
	x := &selectorRig{r, t, dialGo(t, r.url())}
	sender, err := x.session.NewSender(within(t), "q", nil)
	if err != nil {
		t.Fatal(err)
	}
	inFlight := x.post(sender, "", 1)
	m, err := atA.Receive(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}

	r.wantFailure(t, 2, "cannot be drained", "drain", "link:1")
	r.wantFailure(t, 2, "cannot be drained", "undrain", "null")
	r.wantFailure(t, 2, "has a capture", "drain", a.url()+"/$1")
	r.wantFailure(t, 1, "still has copies in flight", "drain", a.addr, "--timeout", "1ms")
	wantContainsAll(t, "drain", r.ctl(t, "drain", "amqp://me:secret@"+a.addr, "--no-wait"), a.url()+" is draining: 1 in flight (revision 2)")
	wantContainsAll(t, "hops", r.ctl(t, "hops"), "draining")
	if got := x.send("q", "", 2); got != "accepted" {
		t.Errorf("during the drain: %s", got)
	}
	drain := start(t, "drain", routectlProgram, "--url", r.url(), "drain", a.url())
	if err := atA.AcceptMessage(within(t), m); err != nil || x.outcome(inFlight) != "accepted" {
		t.Fatalf("the message in flight is not accepted: %v", err)
	}
	if got := drain.line(); !strings.HasPrefix(got, a.url()+" is drained") || drain.wait() != 0 {
		t.Errorf("drain printed %q", got)
	}
	diff, _, _ := r.tryCtl(t, "diff", "1")
	wantContainsAll(t, "diff", diff, "drain/"+a.url())

	r.kill()
	r = startRouter(t, "router", table, "--state", state)
	wantContainsAll(t, "hops", r.ctl(t, "hops"), a.url(), "drained")
	wantContainsAll(t, "explain", r.ctl(t, "explain", "q"), "drained: "+a.url()+"/q")
	if got := r.chosen(t, "q"); got != b.url()+"/q" {
		t.Errorf("explain chooses %s", got)
	}
	r.ctl(t, "undrain", a.url())
	if got := r.chosen(t, "q"); got != a.url()+"/q" {
		t.Errorf("after undrain, explain chooses %s", got)
	}
	wantContainsAll(t, "history", r.ctl(t, "history"), "  drain "+a.url(), "  undrain "+a.url())
	r.ctl(t, "rollback", "2")
	wantContainsAll(t, "hops", r.ctl(t, "hops"), "drained")
	wantContainsAll(t, "undrain", r.ctl(t, "undrain", a.url()+"/q"), "warning: "+a.url()+" is still drained", "nothing changed")
	wantContainsAll(t, "drain", r.ctl(t, "drain", b.url()+"/typo"), "warning: no route leads to")
}

func TestASenderGetsADynamicTarget(t *testing.T) {
	x := startSelectorRig(t, rows("*", "null"))
	var senders [2]*amqp.Sender
	for i := range senders {
		var err error
		if senders[i], err = x.session.NewSender(within(t), "", &amqp.SenderOptions{DynamicAddress: true}); err != nil {
			t.Fatal(err)
		}
	}
	address := senders[0].Address()
	if address == "" || address == senders[1].Address() {
		t.Fatalf("the addresses are %q and %q", address, senders[1].Address())
	}
	early := x.post(senders[0], "", 1)
	r := (&selectorRig{x.router, t, dialGo(t, x.url())}).consume(address, nil)
	if got := x.outcome(early) + " " + x.outcome(x.post(senders[0], "", 2)) + " " + x.send("", address, 3); got != "accepted accepted accepted" {
		t.Errorf("got %v, want accepted accepted accepted", got)
	}
	r.expect("1", "2", "3")
	if err := senders[1].Close(within(t)); err != nil {
		t.Fatal(err)
	}
	wantContainsAll(t, "the refusal", x.refusal(senders[1].Address(), nil), "amqp:not-allowed")
}
