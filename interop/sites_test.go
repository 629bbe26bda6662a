//go:build heavy

package interop

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/fingerpost/fingerpost/internal/testutil/ports"
)

// site is one machine of a cluster: a router, and a NATS server inside it or beside it.
type site struct {
	*router
	t         *testing.T
	name, dir string
	external  bool
	nats      *process // nil unless external is set
}

// startSites starts a cluster of three.
func startSites(t *testing.T, network *siteNetwork, external bool) (sites []*site) {
	var routePorts, routes, clientPorts []string
	for i, name := range []string{"site-a", "site-b", "site-c"} {
		sites = append(sites, &site{router: &router{addr: ports.Reserve(t)}, t: t, name: name, dir: t.TempDir(), external: external})
		routePorts, clientPorts = append(routePorts, ports.Reserve(t)), append(clientPorts, ports.Reserve(t))
		routes = append(routes, fmt.Sprintf(`"nats://%s"`, network.gateway("", name, routePorts[i])))
	}
	for i, s := range sites {
		others := routes[(i+1)%3] + ", " + routes[(i+2)%3]
		nats := fmt.Sprintf("{url: embedded, cluster: %q, routes: [%s]}", routePorts[i], others)
		if external {
			var servers []string
			for j, other := range sites {
				servers = append(servers, "nats://"+network.gateway(s.name, other.name, clientPorts[j]))
			}
			nats = fmt.Sprintf("%q", strings.Join(servers, ","))
			writeFile(t, s.path("nats.conf"), fmt.Sprintf(
				"server_name: %s\nlisten: %q\njetstream {store_dir: %q, sync_interval: always}\ncluster {name: test, listen: %q, no_advertise: true, routes: [%s]}\n",
				s.name, clientPorts[i], s.jetStreamDir(), routePorts[i], others))
		}
		writeFile(t, s.path("router.yaml"), fmt.Sprintf(
			"name: %s\nstate: ./state\nlisteners: [{url: %q}]\ncluster: {name: east, advertise: 'amqp://%s'}\nnats: %s\n",
			s.name, s.url(), network.gateway("", s.name, s.addr), nats))
		s.start()
	}
	return sites
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) jetStreamDir() string {
	if s.external {
		return s.path("nats")
	}
	return s.path("state/nats")
}

func (s *site) start() {
	if s.external {
		s.nats = start(s.t, "NATS of "+s.name, currentNATS(s.t), "-c", s.path("nats.conf"))
	}
	s.process = start(s.t, "router "+s.name, routerProgram, "--config", s.path("router.yaml"))
	s.line()
}

// each calls f with the router's process, and then with that of an external server.
func (s *site) each(f func(*process)) {
	if f(s.process); s.external {
		f(s.nats)
	}
}

func (s *site) signal(signal syscall.Signal) {
	s.each(func(p *process) { p.cmd.Process.Signal(signal) })
}

// truncateJetStream cuts each file of messages, of the streams and of their Raft logs, at a random byte.
func (s *site) truncateJetStream(random *rand.Rand) {
	cut := 0
	err := filepath.WalkDir(s.jetStreamDir(), func(name string, d fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(name) != ".blk" {
			return err
		}
		info, err := d.Info()
		if err != nil || info.Size() == 0 {
			return err
		}
		cut++
		return os.Truncate(name, random.Int64N(info.Size()))
	})
	if err != nil || cut == 0 {
		s.t.Fatalf("truncate JetStream's files: %d of them, error %v", cut, err)
	}
}

// siteStatus is a line of "routectl cluster status".
type siteStatus struct {
	Name, State, Checksum, Reason string
	Revision                      uint64
	Replicas                      int
	Self                          bool
}

// members returns what the site says of the cluster, or nil if it does not answer.
func (s *site) members() (members []siteStatus) {
	out, _, _ := s.tryCtl(s.t, "cluster", "status", "-o", "json")
	json.Unmarshal([]byte(out), &members)
	return members
}
