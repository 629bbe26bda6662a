//go:build packages

package packagetest

import (
	"strings"
	"testing"
)

func TestServiceRunsTheReadme(t *testing.T) {
	m := bootAndInstall(t)
	m.wantService("UnitFileState", "enabled")
	m.want("fingerpost", "ps", "-o", "user:20=", "-p", m.service("MainPID"))
	m.want("no problems", "routectl", "status")
	m.followReadme()
}

func TestServiceRestartsAfterACrash(t *testing.T) {
	m := bootAndInstall(t)
	m.run("routectl", "add", "orders", "null")
	m.run("systemctl", "kill", "--signal", "KILL", "fingerpost")
	m.await("NRestarts=1", "systemctl", "show", "--property", "NRestarts", "fingerpost")
	m.await("orders", "routectl", "list")
}

// addTable makes the configuration name one more table file, which has a route for orders.
const addTable = `
	echo 'routes: [{pattern: orders, address: null}]' >/etc/fingerpost/more.yaml
	sed -i 's/^tables:.*/tables: [routes.yaml, more.yaml]/' /etc/fingerpost/router.yaml`

func TestReloadAppliesTheConfiguration(t *testing.T) {
	m := bootAndInstall(t)
	pid := m.service("MainPID")
	m.shell(addTable)
	m.run("systemctl", "reload", "fingerpost")
	m.await("orders", "routectl", "list")
	m.want("accepted", "routectl", "send", "orders", "hello")
	m.want("no problems", "routectl", "status")
	m.wantService("MainPID", pid)
}

func TestRefusedReloadFailsAndChangesNothing(t *testing.T) {
	m := bootAndInstall(t)
	pid := m.service("MainPID")
	m.shell(addTable)
	m.shell("echo 'misspelt: true' >>/etc/fingerpost/router.yaml")
	m.wantFailure("fingerpost.service", "systemctl", "reload", "fingerpost")
	m.await("misspelt", "routectl", "status")
	m.await("misspelt", "journalctl", "--unit", "fingerpost")
	m.want("accepted", "routectl", "send", "blackhole", "hello")
	if routes := m.run("routectl", "list"); strings.Contains(routes, "orders") {
		t.Errorf("a part of the refused configuration is in force:\n%s", routes)
	}

	m.run("sed", "-i", "/misspelt/d", "/etc/fingerpost/router.yaml")
	m.run("systemctl", "reload", "fingerpost")
	m.await("no problems", "routectl", "status")
	m.want("accepted", "routectl", "send", "orders", "hello")
	m.wantService("MainPID", pid)
}

// An operator who replaces the open listener by one with TLS must learn that the open one stays.
func TestReloadListsWhatNeedsARestart(t *testing.T) {
	m := bootAndInstall(t)
	m.in("/etc/fingerpost").shell(`
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
			-addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem
		chown fingerpost key.pem
		sed -i 's|- url: .*|- {url: "amqps://127.0.0.1:5671", tls: {cert: cert.pem, key: key.pem}}|' router.yaml`)
	m.run("systemctl", "reload", "fingerpost")
	m.await("a reload cannot change listeners[0]", "routectl", "status")

	m.run("systemctl", "restart", "fingerpost")
	m.wantFailure("127.0.0.1:5672", "routectl", "status")
	m.want("no problems", "env", "ROUTECTL_URL=amqps://127.0.0.1:5671", "ROUTECTL_CA=/etc/fingerpost/cert.pem", "routectl", "status")
}

// The hub is a second router on the machine, with TLS and a login for the site.
func TestTheCommentedLinesMakeASite(t *testing.T) {
	const hub = "amqps://127.0.0.1:5681"
	atHub := func(args ...string) []string {
		return append([]string{
			"routectl", "--url", hub, "--ca", "/srv/hub/cert.pem", "--user", "admin", "--password-file", "/srv/hub/password",
		}, args...)
	}
	m := bootAndInstall(t)
	m.run("mkdir", "-p", "/srv/hub")
	m.in("/srv/hub").shell(`
		umask 077
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
			-addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem
		echo a-long-password >password
		routectl user add admin --role admin <password
		routectl user add east --send NEWS --send 'orders/*' --receive NEWS --receive 'orders/*' --receive '$reply/*' <password
		echo '{users: users.yaml, listeners: [{url: "` + hub + `", tls: {cert: cert.pem, key: key.pem}}]}' >hub.yaml
		systemd-run --unit hub --service-type notify fingerpost-router --config /srv/hub/hub.yaml
		install -o fingerpost -m 600 password /etc/fingerpost/hub.password
		install -m 644 cert.pem /etc/fingerpost/hub-ca.pem
		sed -i -e '/^#join:/,$s/^#//' -e 's|amqps://hub.example|` + hub + `|' \
			-e 's|user: east|ca: hub-ca.pem, &|' /etc/fingerpost/router.yaml`)
	m.run("systemctl", "reload", "fingerpost")
	m.await("a reload cannot change join", "routectl", "status")

	m.run("systemctl", "restart", "fingerpost")
	receiver := m.start("routectl", "recv", "orders/eu", "--count", "0")
	m.await("orders/eu", atHub("list")...)
	m.want("accepted", atHub("send", "orders/eu", "for the site")...)
	awaitText(t, "for the site", receiver.output)
	m.want("no problems", "routectl", "status")
}

func TestUserRemovedByRootCannotLogIn(t *testing.T) {
	const users = "/var/lib/fingerpost/users.yaml"
	sendAs := func(user string) []string {
		return []string{"env", "ROUTECTL_USER=" + user, "ROUTECTL_PASSWORD_FILE=password", "routectl", "send", "blackhole", "hello"}
	}
	m := bootAndInstall(t)
	m.shell(`
		umask 077
		echo a-long-password >password
		routectl user add alice --role viewer --users ` + users + ` <password
		routectl user add bob --users ` + users + ` <password
		echo 'users: ` + users + `' >>/etc/fingerpost/router.yaml
		systemctl restart fingerpost`)
	m.want("accepted", sendAs("bob")...)

	m.run("routectl", "user", "remove", "bob", "--users", users)
	m.await("authentication failed", sendAs("bob")...)
	m.want("accepted", sendAs("alice")...)
	m.want("no problems", "env", "ROUTECTL_USER=alice", "ROUTECTL_PASSWORD_FILE=password", "routectl", "status")
	m.want("fingerpost:fingerpost 600", "stat", "--format", "%U:%G %a", users)
}

func TestServiceOpensWhatRootHasRestored(t *testing.T) {
	m := bootAndInstall(t)
	m.shell(`
		routectl add orders null
		routectl backup router.backup
		systemctl stop fingerpost
		rm -r /var/lib/fingerpost/state
		routectl restore router.backup --state /var/lib/fingerpost/state
		systemctl start fingerpost`)
	m.want("accepted", "routectl", "send", "orders", "hello")
	m.run("routectl", "add", "invoices", "null")
}

// A service that kept retrying would take a broker's port while the broker restarts.
func TestServiceGivesUpOnATakenPort(t *testing.T) {
	m := boot(t)
	m.run("systemd-run", "--unit", "broker", "--socket-property", "ListenStream=127.0.0.1:5672", "true")
	if out := m.install(); !strings.Contains(out, "fingerpost.service did not start") {
		t.Errorf("the installation does not say that the service has failed:\n%s", out)
	}
	m.wantService("ActiveState", "failed") // It would be "activating" while a restart is due.
	m.wantService("NRestarts", "0")
	m.await("address already in use", "journalctl", "--unit", "fingerpost")

	m.run("systemctl", "stop", "broker.socket")
	m.run("systemctl", "start", "fingerpost")
	m.want("no problems", "routectl", "status")
}

func TestPurgeKeepsOnlyTheState(t *testing.T) {
	m := bootAndInstall(t)
	m.run("routectl", "add", "orders", "null")
	m.run("apt-get", "purge", "-y", "fingerpost")
	m.wantService("LoadState", "not-found")
	m.wantService("ActiveState", "inactive")
	if left := m.run("find", "/etc", "/usr", "/var/lib", "-name", "*fingerpost*", "-o", "-name", "*routectl*"); left != "/var/lib/fingerpost\n" {
		t.Errorf("the purge has left these, want only /var/lib/fingerpost:\n%s", left)
	}

	m.install()
	m.want("accepted", "routectl", "send", "orders", "hello")
}
