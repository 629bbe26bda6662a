//go:build kubernetes

package kubetest

import (
	"fmt"
	"testing"
)

const overlayHeading = "The secured overlay"

// useManifests replaces the site's folder deploy with that of "tree" or "release", and names its image there.
// It also lowers the pods' request for CPU, so that those of all tests fit on one small node.
func (s *site) useManifests(source string) {
	s.t.Helper()
	s.run(fmt.Sprintf(`
		rm -rf deploy
		cp -R %q .
		sed -i 's|newName: .*|newName: localhost/fingerpost|; s|newTag: .*|newTag: %s|' deploy/kubernetes/kustomization.yaml
		sed -i 's|cpu: 250m|cpu: 20m|' deploy/kubernetes/statefulset.yaml`,
		built(source+"/deploy"), source))
}

// upgradeFromRelease installs the last release by the nth sh block under a heading, and then this
// tree by the same block. The pods keep their volumes.
func (s *site) upgradeFromRelease(heading string, n int) {
	s.t.Helper()
	s.follow("Three routers", 0)
	s.useManifests("release")
	s.follow(heading, n)
	s.awaitMembers(3)
	s.addRoute()
	const printClaims = "kubectl get pvc -o jsonpath='{.items[*].metadata.uid}'"
	claims := s.run(printClaims)

	s.count("an upgrade from the last release", 3, func() {
		s.useManifests("tree")
		s.follow(heading, n)
	})
	s.wantRoute()
	s.run(`kubectl get pod fingerpost-{0,1,2} -o jsonpath='{.items[*].spec.containers[0].image}' | grep -v release`)
	if s.run(printClaims) != claims {
		s.t.Error("the upgrade has replaced a claim")
	}
}

func TestKustomize(t *testing.T) {
	t.Parallel()
	s := newSite(t, "kustomize")
	s.upgradeFromRelease("Three routers", 1)
	s.await("curl -s -o /dev/null -w '%{http_code}' http://fingerpost-relay.kustomize.svc.cluster.local:8080/ | grep 403")

	s.count("a bad configuration, and its rollback", 3, func() {
		s.wantUndisturbed("fingerpost-0", func() {
			s.run("echo 'deadLeter: dead' >>deploy/kubernetes/router.yaml; kubectl apply -k deploy/kubernetes")
			s.awaitRefusedKey("deadLeter")
			s.follow("Change a folder's configuration", 0)
		})
	})
}

func TestSecuredKustomize(t *testing.T) {
	t.Parallel()
	s := newSite(t, "secured-kustomize")
	s.isSecured = true
	s.follow(tlsHeading, 0)
	s.upgradeFromRelease(overlayHeading, 0)

	s.count("3 to 5 members", 5, func() {
		s.run("echo 'replicas: [{name: fingerpost, count: 5}]' >>deploy/kubernetes-secure/kustomization.yaml")
		s.follow(overlayHeading, 0)
	})
}
