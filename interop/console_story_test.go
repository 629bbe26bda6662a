//go:build heavy

package interop

import (
	"context"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

func TestTheConsoleDrawsAClusterAtAMemberWithoutTheSender(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	x := startAddressSpace(t)
	url := x.restartWithConsole(0)
	for _, route := range [][2]string{{"COLOSSUS", "route:blue"}, {"COLOSSUS", "route:green"}, {"old.*", "route:$1"}} {
		x.routers[2].ctl(t, "add", route[0], route[1])
	}
	receive := func(member int, name string) *process {
		p := start(t, name, routectlProgram, "--url", x.urls[member], "recv", name, "--count", "0")
		go func() { // Unread messages would fill the buffer.
			for range p.lines {
			}
		}()
		return p
	}
	defer receive(1, "blue").stop()
	green := receive(1, "green")

	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	defer running.Wait()
	defer cancel()
	open := func(member int, container string) *amqp.Session {
		conn, err := amqp.Dial(within(t), x.urls[member], &amqp.ConnOptions{ContainerID: container})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		session, err := conn.NewSession(within(t), nil)
		if err != nil {
			t.Fatal(err)
		}
		return session
	}
	for _, member := range []int{0, 1, 1} {
		worker, err := open(member, "").NewReceiver(within(t), "jobs", &amqp.ReceiverOptions{Credit: 10, SourceCapabilities: []string{"queue"}})
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() {
			for m, err := worker.Receive(ctx, nil); err == nil; m, err = worker.Receive(ctx, nil) {
				worker.AcceptMessage(ctx, m)
			}
		})
	}
	x.awaitRoutes(2, 4)
	sender := attachSender(t, open(2, "forbin"), "")
	running.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			for _, to := range []string{"COLOSSUS", "old.jobs"} {
				sender.Send(ctx, &amqp.Message{Properties: &amqp.MessageProperties{To: &to}, Value: "x"}, nil)
			}
		}
	})

	b := browser{start(t, "chromium", nodeProgram, "console/cluster.mjs", url, os.Getenv("SCREENSHOTS"))}
	b.reach("drawn")
	green.stop()
	b.resume("")
	b.pass("one problem")
	b.reach("done")
}

func TestTheConsoleTellsNamesFromPatterns(t *testing.T) {
	needsACore(t)
	r := &fortress{dir: t.TempDir()}
	r.userAdd(t, "secret", "ada", "--role", "operator")
	url := startConsole(t, r, routerProgram, "old.* --> route:$1\n", "users: users.yaml\ntrustLoopback: false\nhttp: {listen: '127.0.0.1:0'}\n")
	r.write(t, "password", []byte("secret"))
	login := []string{"--user", "ada", "--password-file", r.path("password")}
	r.ctl(t, append(login, "add", "orders", "route:primary", "--pick", "first", "--timeout", "9s", "--note", "kept")...)
	r.ctl(t, append(login, "add", "orders", "route:backup", "--pick", "first")...)
	r.tryCtl(t, "send", "oders", "x")
	b := browser{start(t, "chromium", nodeProgram, "console/names.mjs", url)}
	b.pass("logged in", "a literal name", "a wildcard", "reordered")
	b.reach("done")
}
