//go:build kubernetes

package kubetest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

const (
	changeHeading = "Change the configuration"
	backupHeading = "Back up and restore"
)

// newChartSite returns a site with the chart and the manual's first values.
func newChartSite(t *testing.T, namespace string) *site {
	s := newSite(t, namespace)
	s.run("cp -R " + built("tree/deploy") + " .")
	s.addValues(s.block("Install", "yaml", 0))
	s.addValues("resources: {requests: {cpu: 20m, memory: 100Mi}}") // All tests' pods must fit on one small node.
	return s
}

func TestTheChart(t *testing.T) {
	t.Parallel()
	s := newChartSite(t, "plain")
	s.follow("Install", 0)
	s.awaitMembers(3)
	s.addRoute()
	const printSecrets = "kubectl get secret fingerpost-nats fingerpost-events -o jsonpath='{.items[*].data}'"
	secrets := s.run(printSecrets)

	s.count("a rollout", 3, func() {
		s.run(`kubectl create secret generic relay --from-literal=keys.json='{"keys": {"app": {"token": "test", "domain": "acme", "relay": true, "P": ["*"], "S": ["*"]}}}'`)
		s.addValues("relay: {secretName: relay}\nconfig: {log: {level: info}}")
		s.follow(changeHeading, 0)
	})
	s.wantRelay()

	s.count("a bad configuration, and its rollback", 3, func() {
		s.wantUndisturbed("fingerpost-0", func() {
			s.run("helm upgrade fingerpost deploy/helm/fingerpost -f values.yaml --set config.deadLeter=dead")
			s.awaitRefusedKey("deadLeter")
			s.follow(changeHeading, 1)
		})
	})
	if s.run(printSecrets) != secrets {
		t.Error("an upgrade or a rollback has changed a secret")
	}

	s.count("a new password of NATS", 3, func() {
		s.wantUndisturbed("fingerpost-{0,1,2}", func() {
			s.follow("Change the password of NATS", 0)
			for i := range 3 {
				s.await(fmt.Sprintf("kubectl logs fingerpost-%d | grep 'files reloaded.*NATS'", i))
			}
		})
	})
	s.count("a deleted pod", 3, func() { s.deletePod("fingerpost-1") })
	s.count("a lost volume", 3, func() {
		const printVolume = "kubectl get pvc state-fingerpost-1 -o jsonpath={.spec.volumeName}"
		lost := s.run(printVolume)
		s.follow("A lost volume", 0)
		s.awaitPod("fingerpost-1")
		s.run("kubectl exec fingerpost-1 -- routectl list | grep marker")
		if s.run(printVolume) == lost {
			t.Error("the pod still has its old volume")
		}
	})

	s.run(s.connected(s.block(backupHeading, "sh", 0) + "routectl add later null"))
	s.follow(backupHeading, 1)
	s.follow(backupHeading, 2)
	s.awaitMembers(3)
	s.wantRoute()
	s.run(s.connected("routectl list >routes; ! grep later routes"))
	s.count("after a restore", 3, func() {})
}

// wantRelay sends a request through the relay's balancer.
func (s *site) wantRelay() {
	s.t.Helper()
	s.await(`export ROUTECTL_RELAY_URL=ws://fingerpost-relay.` + s.namespace + `.svc.cluster.local:8080 ROUTECTL_RELAY_DOMAIN=acme ROUTECTL_RELAY_TOKEN=test
		routectl relay serve shout -- tr a-z A-Z >/dev/null 2>&1 &
		trap 'kill $! || true' EXIT
		for _ in {1..10}; do echo hello | routectl relay request shout | grep HELLO && exit; sleep 1; done
		exit 1`)
}

func TestTheSecuredChart(t *testing.T) {
	t.Parallel()
	s := newChartSite(t, "secured")
	s.isSecured = true
	s.follow(tlsHeading, 0)
	broker := s.installBroker()
	s.addValues(broker.Replace(s.block(tlsHeading, "yaml", 0)))
	s.follow(tlsHeading, 1)
	s.awaitMembers(3)
	s.run(s.connected(broker.Replace(s.block(tlsHeading, "sh", 3))))
	s.wantHome()

	s.wantUndisturbed("fingerpost-{0,1,2}", func() {
		s.count("3 to 5 members", 5, func() {
			s.addValues("members: 5")
			s.follow(changeHeading, 0)
		})
		s.count("5 to 3 members", 3, func() {
			s.run("sed -i 's/members: 5/members: 3/' values.yaml")
			s.follow(changeHeading, 0)
			s.run(s.connected(s.block("Scale", "sh", 0)))
		})
	})
	s.count("a deleted pod", 3, func() { s.deletePod("fingerpost-2") })
	s.addRoute()
	s.wantHome()
}

// installBroker installs a second release of the chart, which stands in for a broker. It has a CA of
// its own, and the user "app". The result puts its name into the manual's text.
func (s *site) installBroker() *strings.Replacer {
	s.t.Helper()
	names := strings.NewReplacer("fingerpost", "broker-fingerpost", "alice", "app", "openssl rand -hex 24", "cat ../password")
	s.run("mkdir broker; cd broker\n" + names.Replace(s.block(tlsHeading, "sh", 0)) + `
		cp tls.crt ../broker-ca.pem
		helm install broker ../deploy/helm/fingerpost -f ../values.yaml --set tls.secretName=broker-fingerpost-tls,users.secretName=broker-fingerpost-users
		kubectl rollout status statefulset broker-fingerpost`)
	s.await("kubectl exec -i broker-fingerpost-0 -- routectl --user app --password-file /dev/stdin add orders null <password")
	return strings.NewReplacer("broker.example", "broker-fingerpost")
}

// wantHome sends through the Service to the broker, which alone knows the user and the address.
func (s *site) wantHome() {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	send := func(user string) error {
		conn, err := amqp.Dial(ctx, "amqps://fingerpost."+s.namespace+".svc.cluster.local:5671", new(s.secureLogin(user)))
		if err != nil {
			return err
		}
		defer conn.Close()
		session, err := conn.NewSession(ctx, nil)
		if err != nil {
			return err
		}
		sender, err := session.NewSender(ctx, "orders", nil)
		if err != nil {
			return err
		}
		return sender.Send(ctx, amqp.NewMessage([]byte("hello")), nil)
	}
	if err := send("app"); err != nil {
		s.t.Errorf("the broker's user cannot send: %v", err)
	}
	if send("stranger") == nil {
		s.t.Error("a stranger can send")
	}
}
