package app

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

func TestAMemberWithoutListenersListensWhereItAdvertises(t *testing.T) {
	t.Parallel()
	for advertise, want := range map[string]string{
		"":                      "amqp://127.0.0.1:5672",
		"amqp://a.example:5672": "amqp://127.0.0.1:5672 amqp://a.example:5672",
		"amqp://127.0.0.1:5701": "amqp://127.0.0.1:5701",
		"amqps://a.example":     "amqp://127.0.0.1:5672",
		"amqp://0.0.0.0:5672":   "amqp://127.0.0.1:5672",
	} {
		c := Config{Cluster: Cluster{Name: "east", Advertise: advertise}}
		c.ListenByDefault()
		if got := strings.Join(c.listenerURLs(), " "); got != want {
			t.Errorf("with %q the listeners are %s, want %s", advertise, got, want)
		}
	}
}

func TestAMemberThatCannotReachTheLogIsReadyOnlyWithATable(t *testing.T) {
	t.Parallel()
	const single = "name: a\nstate: state\n" + oneListener
	const member = single + "cluster: {name: east, forgetAfter: 0s}\n"
	for _, c := range []struct {
		name      string
		before    func(*tableDir)
		wantReady int
	}{
		{"it has never had a table", func(*tableDir) {}, 503},
		{"it has stored the cluster's empty table", func(d *tableDir) {
			s := d.open(member)
			s.eventually("a new cluster is ready", s.app.isReady)
			s.app.Stop()
		}, 200},
		{"it has brought a table of its own", func(d *tableDir) {
			s := d.open(single)
			if _, err := s.app.core.Do(admin.Caller{Role: access.RoleOperator}, add("orders", "null")); err != nil {
				d.Fatal(err)
			}
			s.app.Stop()
		}, 200},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			d := newTableDir(t)
			c.before(d)
			s := d.open(member + "nats: nats://" + ports.Reserve(t))
			s.eventually("it has stopped waiting", func() bool { return s.app.node.Joined() && s.app.hasLinks.Load() })
			s.want(c.wantReady, "/readyz")
		})
	}
}

func TestTheCAOfNATSVerifiesMembersAndNoOtherHop(t *testing.T) {
	t.Parallel()
	ofNATS, ofListeners := certs.New(t), certs.New(t)
	open := func(name, nats string) *site {
		d := newTableDir(t)
		d.keep("ca.pem", ofNATS.PEM)
		for file, ca := range map[string]*certs.Authority{"nats": ofNATS, "listener": ofListeners} {
			cert, key := ca.Issue(t, name)
			d.keep(file+".pem", cert)
			d.keep(file+".key", key)
		}
		return d.open(fmt.Sprintf(`
name: %s
state: state
listeners: [{url: 'amqps://127.0.0.1:0', tls: {cert: listener.pem, key: listener.key}}]
cluster: {name: east}
nats: {%s, tls: {ca: ca.pem, cert: nats.pem, key: nats.key}}
`, name, nats))
	}
	server := ports.Reserve(t)
	a := open("a", "listen: '"+server+"'")
	b := open("b", "url: 'nats://"+server+"'")
	const distrusted = "certificate"
	a.eventually("a distrusts another CA", func() bool {
		return slices.ContainsFunc(a.app.node.Members(), func(m dataplane.MemberState) bool { return strings.Contains(m.Reason, distrusted) })
	})

	both := slices.Concat(ofNATS.PEM, ofListeners.PEM)
	a.keep("ca.pem", both)
	b.keep("ca.pem", both)
	for _, s := range []*site{a, b} {
		s.eventually("the members are linked", func() bool {
			links := s.app.links.States()
			return len(links) == 1 && links[0].Problem == nil
		})
	}

	want, err := x509.SystemCertPool()
	if err != nil {
		t.Fatal(err)
	}
	want.AppendCertsFromPEM(both)
	if got, err := a.app.config.memberCAs(); err != nil || !got.Equal(want) {
		t.Errorf("the members' CAs are not the system's and the file's: %v", err)
	}

	source := dataplane.Source{Name: "from-b", URL: "amqps://" + b.at["amqps"] + "/queue", To: "orders"}
	if err := a.app.node.SetSources([]dataplane.Source{source}); err != nil {
		t.Fatal(err)
	}
	a.eventually("a hop at the same address is distrusted", func() bool {
		return strings.Contains(fmt.Sprint(a.app.node.Sources()), distrusted)
	})
}

func TestGatheredProblemsAreMaskedForTheCaller(t *testing.T) {
	t.Parallel()
	server := ports.Reserve(t)
	const member = "state: state\ncluster: {name: east}\n" + oneListener
	a := newTableDir(t).open(member + "name: a\nnats: {listen: '" + server + "'}\n")
	b := newTableDir(t).open(member + "name: b\nnats: {url: 'nats://" + server + "'}\n")
	b.write("router.yaml", "name: b\nlimits: {memory: hunter2}\n")
	b.app.Reload()
	reasonsFor := func(role access.Role) string {
		report, err := admin.GatherProblems(a.app.core, admin.Caller{Role: role}, admin.Gathering{})
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(report.Cluster)
	}
	a.eventually("an admin sees what b has refused", func() bool { return strings.Contains(reasonsFor(access.RoleAdmin), "hunter2") })
	a.eventually("a viewer sees it masked", func() bool {
		reasons := reasonsFor(access.RoleViewer)
		if strings.Contains(reasons, "hunter2") {
			t.Fatalf("a viewer sees %s", reasons)
		}
		return strings.Contains(reasons, "***")
	})
}
