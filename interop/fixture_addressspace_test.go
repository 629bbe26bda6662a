//go:build heavy

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// addressSpace is a cluster of three routers, named a, b and c.
type addressSpace struct {
	t       *testing.T
	configs [3]string
	urls    [3]string
	routers [3]*router
}

// startAddressSpace is startAddressSpaceWith for the default configuration.
func startAddressSpace(t *testing.T) *addressSpace { return startAddressSpaceWith(t, "") }

// startAddressSpaceWith adds some lines to each member's configuration.
func startAddressSpaceWith(t *testing.T, more string) *addressSpace {
	x := prepareAddressSpace(t, more)
	for i := range x.routers {
		x.start(i)
	}
	x.awaitConnections()
	return x
}

// prepareAddressSpace writes the members' configurations, and starts none.
func prepareAddressSpace(t *testing.T, more string) *addressSpace {
	x, dir := &addressSpace{t: t}, t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	token, nats := write("token", "s3cret"), []string{ports.Reserve(t), ports.Reserve(t), ports.Reserve(t)}
	for i, name := range []string{"a", "b", "c"} {
		x.urls[i] = "amqp://" + ports.Reserve(t)
		x.configs[i] = write(name+".yaml", fmt.Sprintf(
			"name: %s\nstate: %q\nlisteners: [{url: %q}]\ncluster: {name: east, forgetAfter: 2s}\nnats: {cluster: %q, routes: ['nats://%s'], tokenFile: %q}\n",
			name, filepath.Join(dir, name), x.urls[i], nats[i], strings.Join(nats, "', 'nats://"), token)+more)
	}
	return x
}

func (x *addressSpace) start(i int) { x.startProgram(i, routerProgram) }

func (x *addressSpace) startProgram(i int, program string) {
	p := start(x.t, fmt.Sprint("router ", i), program, "--config", x.configs[i], "--http", "off")
	addr, ok := strings.CutPrefix(p.line(), "ready amqp://")
	if !ok {
		x.t.Fatalf("router %d is not ready: it printed %q", i, addr)
	}
	x.routers[i] = &router{process: p, addr: addr}
}

var connectedMember = regexp.MustCompile(`member:\S+ +connected `)

func (x *addressSpace) awaitConnections() {
	for _, r := range x.routers {
		eventually(x.t, "a router is connected to the others", func() bool { return len(connectedMember.FindAllString(r.ctl(x.t, "hops"), -1)) == 2 })
	}
}

// awaitRoutes waits until a router lists so many routes to the receivers of other members.
func (x *addressSpace) awaitRoutes(i, n int) {
	x.t.Helper()
	eventually(x.t, fmt.Sprintf("router %d has %d routes to other members", i, n), func() bool {
		return strings.Count(x.routers[i].ctl(x.t, "list", "--origin", "member"), "link:") == n
	})
}
