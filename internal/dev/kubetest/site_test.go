//go:build kubernetes

package kubetest

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

const (
	page       = "docs/reference/kubernetes.md"
	tlsHeading = "TLS, users and a home"

	patience    = 5 * time.Minute  // for a condition; the node may share two cores with other work
	scriptLimit = 15 * time.Minute // for a script, which may wait for a whole rollout
)

// built returns the path of a file in the source trees "tree" and "release": see images.sh.
func built(name string) string { return filepath.Join(os.Getenv("BUILT"), name) }

// site is a Kubernetes namespace with the cluster "fingerpost", and a directory for the manual's commands.
type site struct {
	t         *testing.T
	namespace string
	dir       string
	isSecured bool // the cluster has TLS and users
}

func newSite(t *testing.T, namespace string) *site {
	s := &site{t: t, namespace: namespace, dir: t.TempDir()}
	s.run(fmt.Sprintf(`
		cp %q kubeconfig
		kubectl config set-context --current --namespace %[2]s
		kubectl create namespace %[2]s
		kubectl label namespace %[2]s pod-security.kubernetes.io/enforce=restricted`, os.Getenv("KUBECONFIG"), namespace))
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := s.try("kubectl get pods,pvc -o wide; kubectl events | tail -n 30; kubectl logs --prefix --tail 15 -l app.kubernetes.io/name")
			t.Log(out)
		}
		s.run("kubectl delete namespace --wait=false " + namespace)
	})
	return s
}

// block returns the nth code block of a language under a heading of the page, from 0. The
// image that the manual names is replaced by the tree's.
func (s *site) block(heading, language string, n int) string {
	s.t.Helper()
	text, err := os.ReadFile(built("tree/" + page))
	if err != nil {
		s.t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	blocks := regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(section, -1)
	if n >= len(blocks) {
		s.t.Fatalf("%s has %d %s blocks under %q, want %d", page, len(blocks), language, heading, n+1)
	}
	return strings.NewReplacer("registry.example", "localhost", "mine", "tree").Replace(blocks[n][1])
}

// follow runs the nth sh block under a heading.
func (s *site) follow(heading string, n int) {
	s.t.Helper()
	s.run(s.block(heading, "sh", n))
}

// command returns a script's process. Cancelling ctx ends the script's children too.
func (s *site) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-eu", "-o", "pipefail", "-c", script)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(s.dir, "kubeconfig"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// try runs a script, and returns its standard output. The error has its standard error.
func (s *site) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), scriptLimit)
	defer cancel()
	cmd := s.command(ctx, script)
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s\n%w\n%s%s", script, err, out, &complaints)
	}
	return string(out), err
}

func (s *site) run(script string) string {
	s.t.Helper()
	out, err := s.try(script)
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

// await repeats a script until it succeeds.
func (s *site) await(script string) {
	s.t.Helper()
	var err error
	succeeds := func() bool {
		_, err = s.try(script)
		return err == nil
	}
	if !poll.Until(patience, 3*time.Second, succeeds) {
		s.t.Fatalf("%s still fails after %v: %v", script, patience, err)
	}
}

// addValues appends lines to values.yaml.
func (s *site) addValues(lines string) {
	s.t.Helper()
	s.run("cat >>values.yaml <<'END'\n" + lines + "\nEND")
}

// connected puts the manual's port-forward before a script that calls routectl. The tests run at the
// same time, so it forwards free ports.
func (s *site) connected(script string) string {
	s.t.Helper()
	connect, port := s.block("Install", "sh", 1), "5672"
	if s.isSecured {
		connect, port = s.block(tlsHeading, "sh", 2), "5673"
	}
	_, free, _ := strings.Cut(ports.Reserve(s.t), ":")
	connect = strings.NewReplacer(port+" 8080 &", free+":"+port+" :8080 >/dev/null &", ":"+port, ":"+free).Replace(connect)
	return connect + fmt.Sprintf(`trap 'kill $! || true' EXIT
		until ss -Hltn | grep -q ':%s '; do kill -0 $!; sleep 0.2; done
		`, free) + script
}

// awaitMembers waits until the cluster has so many members, all well and with the same table.
func (s *site) awaitMembers(count int) {
	s.t.Helper()
	type member struct {
		State, Checksum, Warning   string
		LogSurvives, ChunksSurvive int
	}
	var out string
	var err error
	isWell := func() bool {
		var all []member
		if out, err = s.try(s.connected("routectl cluster status -o json")); err != nil || json.Unmarshal([]byte(out), &all) != nil {
			return false
		}
		differs := func(m member) bool { return m != member{"ok", all[0].Checksum, "", count / 2, count / 2} }
		return len(all) == count && !slices.ContainsFunc(all, differs)
	}
	if !poll.Until(patience, 3*time.Second, isWell) {
		s.t.Fatalf("the cluster has not become %d members that are well: %v\n%s", count, err, out)
	}
}

// addRoute makes an edit that the later steps must not lose.
func (s *site) addRoute() {
	s.t.Helper()
	s.run(s.connected("routectl add marker null"))
}

func (s *site) wantRoute() {
	s.t.Helper()
	s.run(s.connected("routectl list | grep marker"))
}

// identify returns a text that changes if one of the pods is made anew or restarts.
func (s *site) identify(pods string) string {
	s.t.Helper()
	return s.run("kubectl get pod " + pods + " --no-headers -o custom-columns=:metadata.uid,:status.containerStatuses[0].restartCount")
}

// wantUndisturbed runs a step that must leave some pods alone.
func (s *site) wantUndisturbed(pods string, step func()) {
	s.t.Helper()
	before := s.identify(pods)
	step()
	if s.identify(pods) != before {
		s.t.Errorf("one of %s has restarted", pods)
	}
}

// deletePod deletes a pod, and waits until its successor is ready.
func (s *site) deletePod(name string) {
	s.t.Helper()
	s.run("kubectl delete pod " + name)
	s.awaitPod(name)
}

func (s *site) awaitPod(name string) {
	s.t.Helper()
	s.await("kubectl wait --for condition=Ready --timeout 30s pod/" + name)
}

// awaitRefusedKey waits until the rollout of a misspelt key has reached the first pod. It then shows
// that the container of another pod still restarts with the old configuration.
func (s *site) awaitRefusedKey(key string) {
	s.t.Helper()
	s.await("kubectl logs fingerpost-2 | grep 'unknown key.*" + key + "'")
	s.run(`id=$(kubectl get pod fingerpost-1 -o jsonpath='{.status.containerStatuses[0].containerID}')
		ctr -n k8s.io tasks kill "${id#containerd://}"
		kubectl wait --for jsonpath='{.status.containerStatuses[0].restartCount}'=1 --timeout 5m pod/fingerpost-1`)
	s.awaitPod("fingerpost-1")
}
