//go:build heavy

package interop

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// startCluster starts routers that log in to each other by a token, all with the same list of routes.
func startCluster(t *testing.T, n int, more string) (list []*brokerRouter) {
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("s3cret/with:odd@signs\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var at []string
	for range n {
		at = append(at, ports.Reserve(t))
	}
	for i := range n {
		nats := fmt.Sprintf("nats: {cluster: %q, routes: ['nats://%s'], tokenFile: %q}\n", at[i], strings.Join(at, "', 'nats://"), token)
		list = append(list, startBroker(t, fmt.Sprint("r", i), "D4 D4", brokerKeys("3s")+nats+more))
	}
	return list
}

// connectFrontend connects a frontend that answers every request with "ok".
func connectFrontend(t *testing.T, b *brokerRouter) {
	connectKit(t, b.grpc, kitOptions{app: "hello", name: "frontend", hash: "aaaaaaaaaaaa", token: "frontend-token", handle: func(k *kit, e, _ object) {
		k.respond(e, 200, "ok")
	}})
}

func TestAClusterOfTwoWithOneListOfRoutes(t *testing.T) {
	t.Parallel()
	list := startCluster(t, 2, "")
	connectFrontend(t, list[1])
	list[0].until("/hello/a", "200 ok")
}

func TestAClusterWithoutStateSurvivesRollingRestarts(t *testing.T) {
	t.Parallel()
	list := startCluster(t, 3, "")
	connectFrontend(t, list[2])
	list[0].until("/hello/first", "200 ok")
	for turn := range 6 {
		i := turn % 3
		list[i].stop()
		list[i].run(t, fmt.Sprint("r", i))
		if i == 2 {
			connectFrontend(t, list[2])
		}
		list[0].until("/hello/a", "200 ok")
		list[1].until("/hello/b", "200 ok")
	}
}

// stateHolds reports whether a file in the state directory of any of the routers has the text.
func stateHolds(list []*brokerRouter, text string) (found bool) {
	for _, b := range list {
		filepath.WalkDir(filepath.Join(filepath.Dir(b.config), "state"), func(path string, _ fs.DirEntry, _ error) error {
			content, _ := os.ReadFile(path)
			found = found || bytes.Contains(content, []byte(text))
			return nil
		})
	}
	return found
}

// The stream and its Raft log both have a copy of each request.
func TestRequestsLeaveTheDisksOfACluster(t *testing.T) {
	t.Parallel()
	list := startCluster(t, 3, "state: state")
	connectFrontend(t, list[2])
	list[0].until("/hello/first", "200 ok")
	if status, text, err := list[0].get("/hello/a", "Authorization", "Bearer ANSWERED"); status != 200 {
		t.Fatalf("got %d %s, %v", status, text, err)
	}
	eventually(t, "the answered request is gone", func() bool { return !stateHolds(list, "ANSWERED") })

	// A router that hangs takes no request out of the stream.
	list[2].freeze()
	defer list[2].kill()
	if status, text, err := list[0].get("/hello/b", "Authorization", "Bearer EXPIRED"); status < 500 {
		t.Fatalf("got %d %s, %v", status, text, err)
	}
	eventually(t, "the expired request is gone", func() bool { return !stateHolds(list, "EXPIRED") })
}
