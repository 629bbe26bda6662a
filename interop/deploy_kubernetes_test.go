//go:build heavy

package interop

import (
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// apiServer is a Kubernetes without nodes. It validates and stores what is applied, and runs nothing.
type apiServer struct {
	t       *testing.T
	kubectl []string // the command, with the flags that lead it to this server
}

const kubeconfig = `
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: pki/apiserver.crt}}]
users: [{name: test, user: {token: test}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: routers}}]
current-context: test
`

// startAPIServer starts the programs that make kubernetes-tools installs. The server knows the
// Prometheus Operator's resources, and kubectl fails on a pod that the profile "restricted" forbids.
func startAPIServer(t *testing.T) *apiServer {
	t.Helper()
	install, err := brokers.Installed("KUBERNETES", "kubernetes")
	if err != nil {
		t.Fatal(err)
	}
	dir, addr := t.TempDir(), ports.Reserve(t)
	program := func(name string) string { return filepath.Join(install, "bin", name) }
	file := func(name string) string { return filepath.Join(dir, name) }
	cert, key := certs.New(t).Issue(t, "accounts")
	writeTexts(t, dir, map[string]string{
		"accounts.crt": string(cert), "accounts.key": string(key),
		"tokens.csv": "test,test,test,system:masters\n", "kubeconfig": fmt.Sprintf(kubeconfig, addr),
	})

	etcd, peer := "http://"+ports.Reserve(t), "http://"+ports.Reserve(t)
	start(t, "etcd", program("etcd"), "--data-dir", file("etcd"), "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	server := start(t, "kube-apiserver", program("kube-apiserver"), "--etcd-servers", etcd, "--cert-dir", file("pki"),
		"--bind-address", "127.0.0.1", "--secure-port", portOf(addr), "--advertise-address", "127.0.0.1",
		"--endpoint-reconciler-type", "none", "--service-cluster-ip-range", "10.0.0.0/24", "--token-auth-file", file("tokens.csv"),
		"--service-account-issuer", "test", "--service-account-key-file", file("accounts.crt"),
		"--service-account-signing-key-file", file("accounts.key"))
	t.Cleanup(server.kill)

	k := &apiServer{t, []string{program("kubectl"), "--kubeconfig", file("kubeconfig"), "--cache-dir", file("cache"), "--warnings-as-errors"}}
	eventually(t, "the API server is ready", func() bool {
		if isDone(server.ended) {
			t.Fatalf("the API server has ended: %v", server.err)
		}
		return exec.CommandContext(t.Context(), k.kubectl[0], append(k.kubectl[1:], "get", "--raw", "/readyz")...).Run() == nil
	})
	k.run("create", "namespace", "routers")
	k.run("label", "namespace", "routers", "pod-security.kubernetes.io/warn=restricted")
	k.run("create", "--warnings-as-errors=false", "-f", filepath.Join(install, "crds"))
	k.run("wait", "--for", "condition=Established", "crd", "--all")
	return k
}

func (k *apiServer) run(args ...string) string {
	k.t.Helper()
	return outputIn(k.t, ".", k.kubectl[0], append(k.kubectl[1:], args...)...)
}

func (k *apiServer) get(kind, name string, into any) {
	k.t.Helper()
	if err := yaml.Unmarshal([]byte(k.run("get", kind, name, "-o", "yaml")), into); err != nil {
		k.t.Fatalf("%s %s: %v", kind, name, err)
	}
}

// mountSecrets writes a StatefulSet's secret volumes below a directory, as a kubelet would.
func (k *apiServer) mountSecrets(statefulSet, root string) {
	k.t.Helper()
	query := func(path string) string {
		return k.run("get", "statefulset", statefulSet, "-o", "jsonpath={.spec.template.spec."+path+"}")
	}
	for volume := range strings.FieldsSeq(query("volumes[?(@.secret)].name")) {
		dir := filepath.Join(root, query(fmt.Sprintf("containers[0].volumeMounts[?(@.name==%q)].mountPath", volume)))
		var source struct {
			Name     string      `yaml:"secretName"`
			Mode     os.FileMode `yaml:"defaultMode"`
			Optional bool
		}
		if err := yaml.Unmarshal([]byte(query(fmt.Sprintf("volumes[?(@.name==%q)].secret", volume))), &source); err != nil {
			k.t.Fatal(err)
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			k.t.Fatal(err)
		}
		if source.Optional && k.run("get", "secret", source.Name, "--ignore-not-found") == "" {
			continue
		}
		var secret struct{ Data map[string]string }
		k.get("secret", source.Name, &secret)
		for name, encoded := range secret.Data {
			content, err := base64.StdEncoding.DecodeString(encoded)
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, name), content, source.Mode)
			}
			if err != nil {
				k.t.Fatal(err)
			}
		}
	}
}

// The manual's commands apply every kustomization, and the secured pods then front a broker.
func TestDeployedToKubernetes(t *testing.T) {
	t.Parallel()
	const page, secured = "kubernetes.md", "### The secured overlay"
	k, s := startAPIServer(t), newStage(t)
	symlink(t, filepath.Join(clients, "..", "..", "deploy"), filepath.Join(s.dir, "deploy"))

	// Without a kubelet, no rollout ends.
	script := `kubectl() { case $1 in rollout) ;; *) '` + strings.Join(k.kubectl, "' '") + `' "$@" ;; esac; }` + "\n"
	earlier := shellBlocks(t, page, secured)
	threeRouters := earlier[len(earlier)-2:]
	script += strings.Join(threeRouters, "") + block(t, page, "## TLS, users and a home", "sh") +
		block(t, page, secured, "sh") + block(t, page, "### The Prometheus Operator", "sh")
	s.follow(script)
	if t.Failed() {
		return
	}

	t.Run("Prometheus accepts the stored rules", func(t *testing.T) {
		rules := k.run("get", "prometheusrule", "fingerpost", "-o", "jsonpath={.spec}")
		out := outputIn(t, ".", "promtool", "check", "rules", scratchFile(t, "rules.yaml", rules))
		alerts := strings.Count(outputIn(t, deployDir, "cat", "prometheus/alerts.yaml"), "- alert:")
		if want := fmt.Sprintf(" %d rules found", alerts); !strings.Contains(out, want) {
			t.Errorf("promtool says %s; want%s", out, want)
		}
	})

	t.Run("the secured pods front a broker", func(t *testing.T) {
		k.mountSecrets("fingerpost", s.dir)
		configMap := k.run("get", "statefulset", "fingerpost", "-o", "jsonpath={.spec.template.spec.volumes[*].configMap.name}")
		config := k.run("get", "configmap", configMap, "-o", `jsonpath={.data.router\.yaml}`)
		pods := podsOf(t, k.run("get", "statefulset", "fingerpost", "-o", "yaml"), config)
		pair, err := tls.LoadX509KeyPair(filepath.Join(s.dir, "tls.crt"), filepath.Join(s.dir, "tls.key"))
		if err != nil {
			t.Fatal(err)
		}
		for _, host := range []string{"fingerpost", pods[0].name + ".fingerpost-members"} {
			if err := pair.Leaf.VerifyHostname(host); err != nil {
				t.Error(err)
			}
		}
		blocks := shellBlocks(t, page, "## Change the configuration")
		_, nameHome, _ := strings.Cut(strings.Join(blocks[len(blocks)-2:], ""), "&\n") // There is no pod for port-forward.
		securedPodsFrontABroker(t, s.dir, pods, strings.ReplaceAll(nameHome, "broker.example", "broker"))
	})
}

// Kubernetes accepts the chart under awkward names, and the router accepts what the values make of router.yaml.
func TestDeployedByHelm(t *testing.T) {
	t.Parallel()
	tools, err := brokers.Installed("DEPLOY_TOOLS", "deploy-tools")
	if err != nil {
		t.Fatal(err)
	}
	k, dir, ca := startAPIServer(t), t.TempDir(), certs.New(t)
	cert, key := ca.Issue(t, "router")
	writeTexts(t, dir, map[string]string{
		"tls.crt": string(cert), "tls.key": string(key), "ca.crt": string(ca.PEM), "password": "a-long-secret",
		"tokens.yaml": "[{name: apps, token: a-long-secret}]", "keys.json": `{"keys": {"app": {"token": "a-long-secret", "domain": "acme", "relay": true}}}`,
	})
	outputIn(t, dir, "sh", "-c", `"$0" user add alice < password`, routectlProgram)
	for _, secret := range []string{"tls", "users", "nats", "events", "broker", "relay", "hub"} {
		k.run("create", "secret", "generic", secret, "--from-file", dir)
	}

	for _, c := range []struct {
		release, values string
		want            []string // in router.yaml
	}{
		{"2024", "relay.yaml", []string{"keys: /etc/fingerpost-relay/keys.json"}},
		{"placed", "placed.yaml", []string{"shutdownSpread: 1m", "spool: 20GiB"}},
		{"site", "site.yaml", []string{"topic:prices", "passwordFile: /etc/fingerpost-join/password", "hub2.example"}},
		{"east.example", "home.yaml", []string{"home: MAIN", "routes: []"}},
		{strings.Repeat("a", 53), "secure.yaml", []string{"trustLoopback: true", "memory: 1024MiB", "connections: 1000000", "login: client\n  passwordFile", "new.example"}},
	} {
		manifests := outputIn(t, deployDir, filepath.Join(tools, "bin", "helm"), "template", c.release, "helm/fingerpost", "-f", "helm/testdata/"+c.values)
		k.run("create", "-f", scratchFile(t, "manifests.yaml", manifests))
		name := k.run("get", "statefulset", "-l", "app.kubernetes.io/instance="+c.release, "-o", "jsonpath={.items[0].metadata.name}")
		config := k.run("get", "statefulset", name, "-o", `jsonpath={.spec.template.metadata.annotations.router\.yaml}`)
		for _, want := range c.want {
			if !strings.Contains(config, want) {
				t.Errorf("with %s, router.yaml lacks %q:\n%s", c.values, want, config)
			}
		}
		root := t.TempDir()
		k.mountSecrets(name, root)
		config = strings.NewReplacer("/etc/", root+"/etc/", "/var/lib/fingerpost", root).Replace(config)
		p := podsOf(t, k.run("get", "statefulset", name, "-o", "yaml"), config)[0]
		outputIn(t, root, "env", append(p.env, routerProgram, "--check", "--config", scratchFile(t, "router.yaml", p.config))...)
	}
}

// securedPodsFrontABroker runs the pods as processes, with dir as their root and localhost for every
// host. dir also has the files that the manual's commands have made. nameHome is its last step.
func securedPodsFrontABroker(t *testing.T, dir string, pods []pod, nameHome string) {
	// A router with the user "app" stands in for the broker.
	broker, ca, password := ports.Reserve(t), filepath.Join(dir, "tls.crt"), filepath.Join(dir, "password")
	outputIn(t, dir, "sh", "-c", `mkdir broker && cd broker && "$0" user add app < ../password`, routectlProgram)
	writeTexts(t, dir, map[string]string{"broker.yaml": fmt.Sprintf(
		"users: broker/users.yaml\ntables: [%q]\nlisteners: [{url: %q, tls: {cert: tls.crt, key: tls.key}, sasl: [PLAIN]}]\n",
		scratchFile(t, "broker.routes", rows("orders", "null")), "amqps://"+broker)})
	start(t, "broker", routerProgram, "--config", filepath.Join(dir, "broker.yaml")).line()

	podPorts := []string{":5671", ":5673", ":8080", ":6222", ":8338"}
	free := map[string]string{} // by a pod's name and port
	names := []string{"broker:5671", "localhost:" + portOf(broker), "/etc/fingerpost-", dir + "/etc/fingerpost-"}
	for _, p := range pods {
		for _, port := range podPorts {
			free[p.name+port] = portOf(ports.Reserve(t))
			names = append(names, p.name+".fingerpost-members"+port, "localhost:"+free[p.name+port])
		}
	}
	var routers []*process
	for _, p := range pods {
		own := []string{"/var/lib/fingerpost", t.TempDir()}
		for _, port := range podPorts {
			own = append(own, "0.0.0.0"+port, "127.0.0.1:"+free[p.name+port])
		}
		local := strings.NewReplacer(append(own, names...)...).Replace
		args := strings.Split(local(strings.Join(p.env, "\n")), "\n")
		args = append(args, routerProgram, "--config", scratchFile(t, "router.yaml", local(p.config)))
		outputIn(t, dir, "env", append(args, "--check")...)
		routers = append(routers, start(t, p.name, "env", args...))
	}
	for _, r := range routers {
		r.line()
	}
	ctl := func(port, user string, command ...string) (out string, ok bool) {
		args := []string{"--url", "amqps://localhost:" + free[pods[2].name+port], "--ca", ca} // The later --url wins.
		if user != "" {
			args = append(args, "--user", user, "--password-file", password)
		}
		out, _, status := (&router{addr: broker}).tryCtl(t, append(args, command...)...)
		return out, status == 0
	}
	works := func(port, user string, command ...string) bool {
		_, ok := ctl(port, user, command...)
		return ok
	}
	eventually(t, "all members are ok", func() bool {
		out, _ := ctl(":5673", "alice", "cluster", "status")
		return strings.Count(out, " ok ") == 3 && !strings.Contains(out, "warning")
	})
	forwarded := append(names, "localhost:5673", "localhost:"+free[pods[0].name+":5673"])
	outputIn(t, dir, "bash", "-ec", "PATH=$PWD/bin:$PATH\n"+strings.NewReplacer(forwarded...).Replace(nameHome))

	eventually(t, "the broker's user can send at another pod", func() bool { return works(":5671", "app", "send", "orders", "hello") })
	if works(":5671", "", "send", "orders", "hello") || works(":5673", "", "list") || works(":5673", "app", "list") {
		t.Error("a client without the right login has got in")
	}

	secret := strings.TrimSpace(outputIn(t, dir, "cat", password))
	for _, c := range []struct{ path, login, want string }{
		{"/readyz", "", "200"}, {"/metrics", "", "200"}, {"/api/v1/routes", "", "401"}, {"/api/v1/routes", "alice:" + secret, "200"},
	} {
		args := []string{"-s", "--cacert", ca, "-o", os.DevNull, "-w", "%{http_code}", "https://localhost:" + free[pods[0].name+":8080"] + c.path}
		if c.login != "" {
			args = append(args, "-u", c.login)
		}
		if got := outputIn(t, dir, "curl", args...); got != c.want {
			t.Errorf("%s answers %s, want %s", c.path, got, c.want)
		}
	}
	if log := routers[0].log.String(); strings.Contains(log, "anybody who reaches") || strings.Contains(log, "as ANONYMOUS") {
		t.Errorf("the router warns of an open port:\n%s", log)
	}
}
