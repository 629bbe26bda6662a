//go:build heavy

package interop

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// These tests follow the procedures of docs/reference/cluster.md.

// clusterMember is a router process that keeps its ports and its directory over restarts.
type clusterMember struct {
	router
	t               *testing.T
	name, dir, http string
	nats, more      string  // the value of the key nats, and further keys
	listen          string  // nats.cluster, if the server is embedded
	forgetAfter     string  // or "" for the default
	mounts          *mounts // that it runs in, or nil
}

func newClusterMember(t *testing.T, name, nats string) *clusterMember {
	m := &clusterMember{t: t, name: name, dir: t.TempDir(), http: ports.Reserve(t), nats: nats}
	m.addr = ports.Reserve(t)
	return m
}

// embeddedMembers returns routers whose embedded servers have routes to the first three.
func embeddedMembers(t *testing.T, names ...string) (all []*clusterMember) {
	var listen []string
	for range max(len(names), 3) {
		listen = append(listen, ports.Reserve(t))
	}
	for i, name := range names {
		m := newClusterMember(t, name, "")
		m.listen = listen[i]
		all = append(all, m.routeTo(listen[:3]...))
	}
	return all
}

// routeTo sets nats.routes for the next start.
func (m *clusterMember) routeTo(listen ...string) *clusterMember {
	routes := `["nats://` + strings.Join(listen, `", "nats://`) + `"]`
	m.nats = fmt.Sprintf("{cluster: %q, routes: %s, user: u, passwordEnv: INTEROP_PASSWORD}", m.listen, routes)
	return m
}

func (m *clusterMember) run() *clusterMember {
	m.t.Helper()
	state := "./state"
	if m.mounts != nil {
		state = filepath.Join(m.mounts.dir, "state")
	}
	config := fmt.Sprintf("name: %s\nstate: %s\nlisteners: [{url: %q}]\nhttp: {listen: %q}\n%s\n", m.name, state, m.url(), m.http, m.more)
	if m.nats != "" {
		config += fmt.Sprintf("cluster: {name: east, advertise: %q, forgetAfter: %s}\nnats: %s\n", m.url(), cmp.Or(m.forgetAfter, "30s"), m.nats)
	}
	file := filepath.Join(m.dir, "router.yaml")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		m.t.Fatal(err)
	}
	if m.mounts != nil {
		m.process = m.mounts.start(m.t, "--config", file)
	} else {
		m.process = start(m.t, "router "+m.name, routerProgram, "--config", file)
	}
	if !strings.HasPrefix(m.line(), "ready") {
		m.t.Fatalf("%s is not ready", m.name)
	}
	return m
}

type memberStatus struct {
	Name, State, Checksum      string
	Reason, Warning            string
	Revision, Replicas         int
	LogSurvives, ChunksSurvive int
}

func (m *clusterMember) status() (all []memberStatus) {
	m.t.Helper()
	if err := json.Unmarshal([]byte(m.ctl(m.t, "cluster", "status", "-o", "json")), &all); err != nil {
		m.t.Fatal(err)
	}
	return all
}

// awaitMembers waits until the status lists exactly these NAME=STATE, and those that are ok agree.
func (m *clusterMember) awaitMembers(want string) {
	m.t.Helper()
	eventually(m.t, m.name+" lists "+want, func() bool {
		var states, tables []string
		for _, s := range m.status() {
			if states = append(states, s.Name+"="+s.State); s.State == "ok" {
				tables = append(tables, fmt.Sprint(s.Revision, s.Checksum))
			}
		}
		return strings.Join(states, " ") == want && len(slices.Compact(tables)) <= 1
	})
}

// awaitRedundancy waits until each member has so many replicas, and no warning.
func (m *clusterMember) awaitRedundancy(replicas int) {
	m.t.Helper()
	eventually(m.t, fmt.Sprintf("%s sees %d replicas everywhere", m.name, replicas), func() bool {
		return !slices.ContainsFunc(m.status(), func(s memberStatus) bool {
			return s.Replicas != replicas || s.LogSurvives != replicas/2 || s.ChunksSurvive != replicas/2 || s.Warning != ""
		})
	})
}

// awaitText waits until a reason or a warning in the status has a text.
func (m *clusterMember) awaitText(text string) {
	m.t.Helper()
	eventually(m.t, m.name+"'s status says "+text, func() bool {
		return slices.ContainsFunc(m.status(), func(s memberStatus) bool { return strings.Contains(s.Reason+s.Warning, text) })
	})
}

// randomTable writes a table file with so many routes.
func randomTable(t *testing.T, routes int) string {
	var table strings.Builder
	for range routes {
		table.WriteString(rows(rand.Text(), "null"))
	}
	file := filepath.Join(t.TempDir(), "large.routes")
	if err := os.WriteFile(file, []byte(table.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// load loads a table that needs the chunk store, trying again while the servers elect a leader.
func (m *clusterMember) load() {
	m.t.Helper()
	file := randomTable(m.t, 4000)
	eventually(m.t, m.name+" loads a large table", func() bool {
		_, _, status := m.tryCtl(m.t, "load", "--merge", file)
		return status == 0
	})
}

func (m *clusterMember) awaitMetric(line string) {
	m.t.Helper()
	eventually(m.t, m.name+" has the metric "+line, func() bool {
		page, err := http.Get("http://" + m.http + "/metrics")
		if err != nil {
			return false
		}
		defer page.Body.Close()
		text, _ := io.ReadAll(page.Body)
		return strings.Contains(string(text), "\nfingerpost_cluster_"+line+"\n")
	})
}

// add adds a route, trying again while the servers elect a leader.
func (m *clusterMember) add(pattern string) {
	m.t.Helper()
	eventually(m.t, m.name+" adds "+pattern, func() bool {
		_, _, status := m.tryCtl(m.t, "add", pattern, "null")
		return status == 0
	})
}

func (m *clusterMember) expectFailure(reason string, args ...string) {
	m.t.Helper()
	if _, stderr, status := m.tryCtl(m.t, args...); status != 1 || !strings.Contains(stderr, reason) {
		m.t.Fatalf("routectl %q: status %d, %q; want %q", args, status, stderr, reason)
	}
}

func (m *clusterMember) removeState(path string) {
	if err := os.RemoveAll(filepath.Join(m.dir, "state", path)); err != nil {
		m.t.Fatal(err)
	}
}

func TestClusterFromAReleasedRouter(t *testing.T) {
	t.Parallel()
	all := embeddedMembers(t, "a", "b", "c")
	a, b, c := all[0], all[1], all[2]
	if out, err := exec.Command("cp", "-r", "../testdata/compat/release-0.1.0/.", a.dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	nats := a.nats
	a.nats, a.more = "", "tables: [tables/followed.routes]\ncomponents: {file: components.yaml}"
	routes, history := a.run().ctl(t, "store", "-"), a.ctl(t, "history", "-o", "json")
	a.expectFailure("in no cluster", "cluster", "status")
	a.stop()

	a.nats = nats
	b.run()
	c.run()
	a.run().awaitMembers("a=ok b=ok c=ok")
	// A member's store leaves the routes of its watched files out, and diff counts them as present.
	if got, _, status := a.tryCtl(t, "diff", scratchFile(t, "before.yaml", routes)); status != 0 {
		t.Errorf("the first member differs from what it had:\n%s", got)
	}
	if got := c.ctl(t, "history", "-o", "json"); got != history {
		t.Errorf("a member has the history\n%s\nwant\n%s", got, history)
	}
	a.awaitMetric("log_replicas 3")
	c.add("new")
	b.ctl(t, "rollback", "20")
	a.awaitMembers("a=ok b=ok c=ok")
	if got := b.ctl(t, "list"); strings.Contains(got, "file:") || !strings.Contains(a.ctl(t, "list"), "file:followed.routes") {
		t.Errorf("a rollback has moved the routes of a table file:\n%s", got)
	}
}

func TestClusterMembersComeAndGo(t *testing.T) {
	t.Parallel()
	all := embeddedMembers(t, "a", "b", "c", "d")
	a, b, c, d := all[0].run(), all[1].run(), all[2].run(), all[3]
	a.awaitMembers("a=ok b=ok c=ok")
	a.awaitMetric("log_replicas 3")
	a.add("first")

	hop := "amqp://" + ports.Reserve(t)
	if _, stderr, status := a.tryCtl(t, "source", "add", "in", hop+"/q", "--member", "nobody"); status != 2 || !strings.Contains(stderr, "no member") {
		t.Fatalf("a source at an unknown member: status %d, %q", status, stderr)
	}
	a.ctl(t, "source", "add", "in", hop+"/q", "--member", "b")
	eventually(t, "b alone runs the source", func() bool {
		return strings.Contains(c.ctl(t, "source", "list"), "elsewhere") && strings.Contains(b.ctl(t, "source", "list"), "connecting")
	})
	c.ctl(t, "drain", hop+"/early")

	// Replace c by a router of the same name without its state.
	c.kill()
	a.add("second")
	a.expectFailure("c after 100ms", "drain", hop, "--timeout", "100ms")
	c.removeState("")
	c.run().awaitMembers("a=ok b=ok c=ok")
	a.ctl(t, "drain", hop)

	// Add d and remove a. The others then have the three replicas, and survive a failure.
	d.run().awaitMembers("a=ok b=ok c=ok d=ok")
	if out := b.ctl(t, "cluster", "remove", "a"); strings.Contains(out, "is not replaced yet") {
		b.awaitMetric("log_replicas 3") // An election in NATS can outlast the command's wait.
	} else if strings.Contains(out, "warning") {
		t.Error(out)
	}
	a.stop()
	b.awaitMembers("b=ok c=ok d=ok")
	d.add("third")
	d.awaitMetric("log_replicas 3")
	b.kill()
	d.add("fourth")
	c.awaitMembers("b=unreachable c=ok d=ok")

	// Without a majority, and after a restart, the table is still there.
	c.kill()
	d.awaitMetric("quorum 0")
	d.expectFailure("no quorum", "add", "refused", "null")
	d.kill()
	d.run().ctl(t, "send", "fourth", "text")

	// The removed router goes on alone.
	a.nats = ""
	a.run().add("alone")
	a.ctl(t, "send", "second", "text")
}

// This is the step of docs/guides/upgrading.md for a cluster whose NATS has no login.
func TestClusterGetsALoginOneMemberAtATime(t *testing.T) {
	t.Parallel()
	const login = ", user: u, passwordEnv: INTEROP_PASSWORD"
	members := embeddedMembers(t, "a", "b", "c")
	for _, m := range members {
		m.nats = strings.Replace(m.nats, login, "", 1)
		m.run()
	}
	members[0].awaitMembers("a=ok b=ok c=ok")
	members[0].awaitRedundancy(3)
	for _, m := range members {
		m.stop()
		m.nats = strings.TrimSuffix(m.nats, "}") + login + "}"
		m.run()
		for _, editor := range members {
			editor.awaitMembers("a=ok b=ok c=ok")
			editor.add("after-" + m.name + "-at-" + editor.name)
		}
		m.awaitRedundancy(3)
	}
}

func TestClusterPausesWorkersAtEveryMember(t *testing.T) {
	t.Parallel()
	all := startThreeMembers(t, "a", "b", "c")
	a, b, c := all[0], all[1], all[2]
	a.ctl(t, "add", "WORK", "route:workers")
	worker := (&selectorRig{&b.router, t, dialGo(t, b.url())}).consume("workers", nil)
	wantContainsAll(t, "drain", c.ctl(t, "drain", "route:workers"), "route:workers is drained")
	eventually(t, "a knows the worker", func() bool { return strings.Contains(a.ctl(t, "list", "workers"), "drained") })
	x := &selectorRig{&a.router, t, dialGo(t, a.url())}
	sender, err := x.session.NewSender(within(t), "WORK", nil)
	if err != nil {
		t.Fatal(err)
	}
	held := x.post(sender, "", 1)
	eventually(t, "the copy waits at b", func() bool { return regexp.MustCompile(`route:workers +drained +0 +1 `).MatchString(b.ctl(t, "hops")) })
	if len(worker.got) > 0 {
		t.Fatal("the worker has got a job during the pause")
	}
	a.ctl(t, "undrain", "route:workers")
	worker.expect("1")
	if got := x.outcome(held); got != "accepted" {
		t.Errorf("after undrain: %s", got)
	}
}

// startThreeMembers starts the first three of some routers, and waits until they survive a failure.
func startThreeMembers(t *testing.T, names ...string) []*clusterMember {
	all := embeddedMembers(t, names...)
	for _, m := range all[:3] {
		m.run()
	}
	all[0].awaitMembers("a=ok b=ok c=ok")
	all[0].awaitRedundancy(3)
	return all
}

func TestClusterRefusesARunningMembersName(t *testing.T) {
	t.Parallel()
	all := startThreeMembers(t, "a", "b", "c", "c")
	a, b, c, second := all[0], all[1], all[2], all[3].run()
	a.awaitMembers("a=ok b=ok c=ok c=refused")
	second.expectFailure("has the same name", "add", "refused", "null")
	second.expectFailure("has the same name", "cluster", "join")
	eventually(t, "the second server stops voting", func() bool { return strings.Contains(second.log.String(), "stopping JetStream here") })
	eventually(t, "the second router says that it takes no messages", func() bool { return strings.Contains(second.log.String(), "it accepts no messages") })
	expectNotAccepted(t, second, "topic:news")
	c.add("first")

	// It replaces the member once that has stopped, and then holds its replicas.
	c.stop()
	a.awaitMembers("a=ok b=ok c=ok")
	a.awaitRedundancy(3)
	b.kill()
	second.add("second")
}

func TestClusterMemberRecoversFromAFullDisk(t *testing.T) {
	t.Parallel()
	all := embeddedMembers(t, "a", "b", "c")
	all[2].mounts = mountSmall(t, 32<<10)
	a, b, c := all[0].run(), all[1].run(), all[2].run()
	a.awaitMembers("a=ok b=ok c=ok")
	a.awaitRedundancy(3)
	filler := c.mounts.outside("filler")
	fillDisk(t, filler)
	a.load()
	a.awaitText("its NATS server stores nothing")
	a.awaitText("the chunk store has 2 of 3 replicas, and survives no further failure")
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	a.awaitMembers("a=ok b=ok c=ok")
	a.awaitRedundancy(3)
	b.kill()
	c.load()
}

// TestSoakClusterTakesARemovedMemberBack goes on until NATS has admitted the member.
func TestClusterSaysWhenItTakesARemovedMemberBack(t *testing.T) {
	t.Parallel()
	all := startThreeMembers(t, "a", "b", "c")
	removeAndRejoin(all[0], all[2])
}

// removeAndRejoin removes a running member of three, which then asks to join again.
func removeAndRejoin(staying, removed *clusterMember) {
	t := staying.t
	staying.ctl(t, "cluster", "remove", removed.name)
	removed.awaitText("this router was removed")
	removed.ctl(t, "cluster", "join")
	staying.awaitText("the log has 2 of 3 replicas")
	staying.awaitText("and admits " + removed.name + " by")
}

func TestClusterGrowsToFiveAndShrinksToThree(t *testing.T) {
	t.Parallel()
	all := startThreeMembers(t, "a", "b", "c", "d", "e")
	a, b, c, d, e := all[0], all[1], all[2], all[3].run(), all[4].run()
	a.awaitMembers("a=ok b=ok c=ok d=ok e=ok")
	a.awaitRedundancy(5)
	a.kill()
	c.kill()
	b.load()
	b.awaitText("the log has 3 of 5 replicas, and survives no further failure")
	a.run()
	c.run()
	b.awaitRedundancy(5)
	for _, m := range []*clusterMember{d, e} {
		m.stop()
		a.ctl(t, "cluster", "remove", m.name)
	}
	a.awaitRedundancy(3)
	b.kill()
	a.load()
}

func TestClusterIsRebuiltFromItsLastMember(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{"b", "c"}, {"d", "e"}} {
		t.Run("with "+strings.Join(names, " and "), func(t *testing.T) {
			all := startThreeMembers(t, "a", "b", "c", names[0], names[1])
			a, x, y := all[0], all[3], all[4]
			a.add("kept")
			all[1].kill()
			all[2].kill()
			a.awaitMembers("a=no-quorum b=unreachable c=unreachable")

			a.ctl(t, "backup", filepath.Join(t.TempDir(), "last.backup"))
			a.stop()
			a.removeState("nats")
			for _, m := range []*clusterMember{a, x, y} {
				m.routeTo(a.listen, x.listen, y.listen).run()
			}
			a.awaitText("the cluster's log is missing from NATS, and this router has applied")
			a.ctl(t, "cluster", "reseed")
			for _, lost := range []string{"b", "c"} {
				if !slices.Contains(names, lost) {
					a.ctl(t, "cluster", "remove", lost)
				}
			}
			a.awaitMembers(fmt.Sprintf("a=ok %s=ok %s=ok", x.name, y.name))
			a.awaitRedundancy(3)
			a.kill()
			x.add("later")
			y.ctl(t, "send", "kept", "text")
		})
	}
}

func TestClusterPassesOnWhyNATSRefuses(t *testing.T) {
	t.Parallel()
	address, dir := ports.Reserve(t), t.TempDir()
	file := filepath.Join(dir, "nats.conf")
	configure := func(password, limits string) {
		const form = "listen: %q\njetstream {store_dir: %q}\naccounts {A {jetstream {%s}, users: [{user: u, password: %s}]}}\n"
		if err := os.WriteFile(file, fmt.Appendf(nil, form, address, dir, limits, password), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	configure("other", "")
	server := start(t, "nats-server", currentNATS(t), "-c", file)
	reload := func(limits string) {
		configure(brokers.Password, limits)
		if err := server.cmd.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
	}
	a := newClusterMember(t, "a", fmt.Sprintf("{url: %q, user: u, passwordEnv: INTEROP_PASSWORD}", "nats://"+address)).run()
	a.awaitText("Authorization Violation")
	a.expectFailure("nothing was changed: NATS refuses this router's login", "add", "refused", "null")

	reload("max_bytes_required: true")
	a.awaitText("max_bytes_required")

	reload("max_file: 10000")
	a.awaitMembers("a=ok")
	const full = "nothing was changed: NATS refuses the request: resource limits exceeded for account"
	a.expectFailure(full, "load", randomTable(t, 500))  // in an entry
	a.expectFailure(full, "load", randomTable(t, 4000)) // in chunks
	a.awaitText("the store is full")
	a.add("small")
	if s := a.status()[0]; s.Revision != 1 || s.Warning != "" {
		t.Errorf("%+v", s)
	}
}

func TestClusterIsReseededAfterJetStreamIsLost(t *testing.T) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) {
		all := embeddedMembers(t, "a", "b", "c")
		loseJetStream(t, all, func() {
			for _, m := range all {
				m.kill()
				m.removeState("nats")
			}
			for _, m := range all {
				m.run()
			}
		})
	})
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " external"), func(t *testing.T) {
			var clients, routes []string
			for range n {
				clients, routes = append(clients, ports.Reserve(t)), append(routes, ports.Reserve(t))
			}
			var servers []*process
			restart := func() {
				for _, s := range servers {
					s.kill()
				}
				for i := range n {
					host, port, _ := strings.Cut(clients[i], ":")
					args := []string{"-js", "-sd", t.TempDir(), "-a", host, "-p", port, "-n", fmt.Sprint("n", i)}
					if n > 1 {
						args = append(args, "--cluster_name", "n", "--cluster", "nats://"+routes[i], "--routes", "nats://"+strings.Join(routes, ",nats://"))
					}
					servers = append(servers, start(t, "nats-server", currentNATS(t), args...))
				}
			}
			restart()
			url := `"nats://` + strings.Join(clients, ",nats://") + `"`
			loseJetStream(t, []*clusterMember{newClusterMember(t, "a", url), newClusterMember(t, "b", url), newClusterMember(t, "c", url)}, restart)
		})
	}
}

func loseJetStream(t *testing.T, all []*clusterMember, lose func()) {
	a, b, c := all[0].run(), all[1].run(), all[2].run()
	a.awaitMembers("a=ok b=ok c=ok")
	a.add("kept")
	b.awaitMembers("a=ok b=ok c=ok")
	lose()
	b.awaitMembers("a=diverged b=diverged c=diverged")
	c.expectFailure("routectl cluster reseed", "add", "refused", "null")
	c.ctl(t, "send", "kept", "text")
	b.ctl(t, "cluster", "reseed")
	c.add("later")
	if a.awaitMembers("a=ok b=ok c=ok"); a.status()[0].Revision != 2 {
		t.Errorf("%+v", a.status())
	}
}

// The relay makes a current server pass for an old one.
func TestAMemberWarnsOfAServerThatCannotSync(t *testing.T) {
	t.Parallel()
	address := ports.Reserve(t)
	host, port, _ := strings.Cut(address, ":")
	start(t, "nats-server", currentNATS(t), "-js", "-sd", t.TempDir(), "-a", host, "-p", port)
	network := newSiteNetwork(t)
	network.version = "2.9.10"
	a := newClusterMember(t, "a", "nats://"+address).run()
	b := newClusterMember(t, "b", "nats://"+network.gateway("b", "nats", address)).run()
	const warning = "nats-server 2.9.10 cannot sync"
	eventually(t, "the status warns of b's server", func() bool { return strings.Contains(a.ctl(t, "cluster", "status"), "b: warning: "+warning) })
	a.awaitMembers("a=ok b=ok")
	if status := a.ctl(t, "cluster", "status"); strings.Contains(status, "a: warning") {
		t.Error(status)
	}
	eventually(t, "b logs the warning", func() bool { return strings.Contains(b.log.String(), warning) })
}

func TestClusterMembersAcceptEachOthersETags(t *testing.T) {
	t.Parallel()
	all := embeddedMembers(t, "a", "b", "c")
	for _, m := range all {
		m.run()
	}
	all[0].awaitMembers("a=ok b=ok c=ok")
	etag := "*"
	for i := range 300 { // A member is behind for a moment after another has acknowledged an edit.
		route := fmt.Sprintf(`{"pattern": "p%d", "address": "null"}`, i)
		request, _ := http.NewRequest(http.MethodPost, "http://"+all[i%3].http+"/api/v1/routes", strings.NewReader(route))
		request.Header = http.Header{"Content-Type": {"application/json"}, "If-Match": {etag}}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(response.Body)
		if response.Body.Close(); response.StatusCode != http.StatusCreated {
			t.Fatalf("edit %d with If-Match %s: %s %s", i, etag, response.Status, text)
		}
		etag = response.Header.Get("ETag")
	}
}
