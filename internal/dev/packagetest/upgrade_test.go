//go:build packages

package packagetest

import (
	"slices"
	"strings"
	"testing"
)

func TestUpgradeKeepsStateAndConfiguration(t *testing.T) {
	buildRelease(t)
	m := boot(t)
	m.shell("apt-get install -y /dist/release/fingerpost_*.deb")
	m.shell(addTable)
	m.shell(`
		systemctl restart fingerpost
		routectl add invoices null
		routectl add refunds route:invoices`)
	// Unlike the columns of "routectl list", these are the same in every release.
	const listOrigins = `routectl list -o json | grep -E '"(pattern|origin)":'`
	routes := m.run("routectl", "store", "-")
	origins := m.run("sh", "-c", listOrigins)
	if status := m.run("routectl", "status"); strings.Contains(status, version) {
		t.Fatalf("the release calls itself %s:\n%s", version, status)
	}

	m.install()
	m.wantService("NeedDaemonReload", "no")
	m.wantService("UnitFileState", "enabled")
	m.want(version, "routectl", "status")
	m.want("no problems", "routectl", "status")
	m.want("more.yaml", "cat", "/etc/fingerpost/router.yaml")
	m.want(routes, "routectl", "store", "-")
	m.want(origins, "sh", "-c", listOrigins)
	m.want("add refunds", "routectl", "history")
	m.want("accepted", "routectl", "send", "refunds", "hello")
	m.followReadme()
}

// secure configures the service as the guide to authentication and TLS does.
const secure = `
	umask 077
	password=$PWD/password
	openssl rand -hex 24 >$password
	cd /var/lib/fingerpost
	routectl user add alice --role admin --users users.yaml <$password
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj /CN=localhost \
		-addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem
	chown fingerpost: users.yaml key.pem cert.pem
	cat >/etc/fingerpost/router.yaml <<END
state: $PWD/state
users: $PWD/users.yaml
trustLoopback: false
listeners:
  - url: "amqps://127.0.0.1:5671"
    tls: {cert: $PWD/cert.pem, key: $PWD/key.pem}
    sasl: [SCRAM-SHA-256, PLAIN]
END
	systemctl restart fingerpost`

func TestASecuredServiceIsUpgradedAndGoesBack(t *testing.T) {
	buildRelease(t)
	anonymous := boot(t)
	anonymous.shell("apt-get install -y /dist/release/fingerpost_*.deb")
	anonymous.shell(secure)
	anonymous.env = append(anonymous.env, "ROUTECTL_URL=amqps://127.0.0.1:5671", "ROUTECTL_CA=/var/lib/fingerpost/cert.pem")
	m := anonymous
	m.env = append(slices.Clone(m.env), "ROUTECTL_USER=alice", "ROUTECTL_PASSWORD_FILE=password")
	m.run("routectl", "add", "orders", "null")
	release := strings.Fields(m.run("routectl", "version"))[1]
	wantRunning := func(version, routes string) {
		t.Helper()
		m.want(version, "routectl", "status")
		m.want("no problems", "routectl", "status")
		m.want(routes, "routectl", "store", "-")
		m.want("accepted", "routectl", "send", "orders", "hello")
		anonymous.wantFailure("--password-file", "routectl", "send", "orders", "hello")
	}

	routes := m.run("routectl", "store", "-")
	m.run("dpkg-deb", "--extract", "/dist/"+debFile, "new")
	m.run("new/usr/bin/fingerpost-router", "--config", "/etc/fingerpost/router.yaml", "--check")
	m.run("routectl", "backup", "before.backup")
	m.install()
	wantRunning(version, routes)

	m.run("routectl", "add", "refunds", "route:orders")
	routes = m.run("routectl", "store", "-")
	m.shell("apt-get install -y --allow-downgrades /dist/release/fingerpost_*.deb")
	wantRunning(release, routes)
	m.want("add refunds", "routectl", "history")
}
