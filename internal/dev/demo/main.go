package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/tryout"
)

const (
	firstPort    = 5801 // a port that is taken is replaced by a free one
	startTimeout = 3 * time.Minute
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: demo DIR, where DIR holds router and routectl")
		os.Exit(2)
	}
	ctx := tryout.UntilInterrupted()
	if err := run(ctx, os.Args[1]); err != nil && ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
	fmt.Println("\nThe demo has stopped.")
}

const configuration = `name: demo
state: ./state
http: {listen: "%[5]s"}
listeners:
  - {url: "amqp://%[3]s", home: MAIN}   # for the applications
  - {url: "amqp://%[4]s"}               # for routectl
hops:
  - {url: "amqp://%[1]s", login: client, user: %[6]s, passwordFile: ./password}
  - {url: "amqp://%[2]s", login: client, user: %[6]s, passwordFile: ./password}
`

const instructions = `
Three applications use the queues app.orders and app.invoices, and the topic app.news. They know
only the router. Their messages are at the old broker, and app.orders has a backlog.

  old broker  amqp://%[1]s
  new broker  amqp://%[2]s
  console     http://%[5]s/

In another terminal, read the plan, and then move them while they run:

  %[6]s --url amqp://%[4]s move 'app.*' amqp://%[2]s --observed 0s --dry-run
  %[6]s --url amqp://%[4]s move 'app.*' amqp://%[2]s --observed 0s

To move them back, name the old broker. Or finish the migration, so that the old broker could be stopped:

  %[6]s --url amqp://%[4]s retire amqp://%[1]s amqp://%[2]s --observed 0s

Without --observed, both commands want to have watched for a minute.
Configuration and logs are in %[7]s. Ctrl-C stops everything and removes that directory.

`

// run runs the demo until ctx ends.
func run(ctx context.Context, programs string) error {
	dir, err := os.MkdirTemp("", "fingerpost-demo-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	addresses, err := tryout.FreeAddresses(firstPort, 5)
	if err != nil {
		return err
	}
	old := addresses[0]
	fresh := addresses[1]
	front := addresses[2]
	control := addresses[3]
	console := addresses[4]

	s := &servers{dir: dir}
	defer s.running.Wait()
	s.ctx, s.fail = context.WithCancelCause(ctx)
	defer s.fail(nil)
	fmt.Println("Starting two ActiveMQ Artemis brokers and a router.")
	for name, address := range map[string]string{"old": old, "new": fresh} {
		command, err := brokers.Artemis{Dir: filepath.Join(dir, name), Addr: address, NoTestQueues: true}.Prepare()
		if err != nil {
			return err
		}
		s.start(name+"-broker", command...)
	}
	config := filepath.Join(dir, "router.yaml")
	text := fmt.Appendf(nil, configuration, old, fresh, front, control, console, brokers.User)
	err = errors.Join(os.WriteFile(config, text, 0o600), os.WriteFile(filepath.Join(dir, "password"), []byte(brokers.Password), 0o600))
	if err != nil {
		return err
	}
	s.start("router", filepath.Join(programs, "router"), "--config", config)

	routectl := filepath.Join(programs, "routectl")
	s.await("the router", func() error {
		return exec.CommandContext(s.ctx, routectl, "--url", "amqp://"+control, "add", "MAIN", "amqp://"+old, "--mode", "link").Run()
	})
	s.await("the old broker", func() error { return tryLogin(s.ctx, old) })
	s.await("the new broker", func() error { return tryLogin(s.ctx, fresh) })
	apps := startApplications(s.ctx, &s.running, front)
	s.await("the applications", apps.checkFlowing)
	if s.ctx.Err() == nil {
		fmt.Printf(instructions, old, fresh, front, control, console, routectl, dir)
		showCounts(s.ctx, apps)
	}
	return context.Cause(s.ctx)
}

// servers are the demo's processes. If one of them ends, the demo does.
type servers struct {
	dir     string
	ctx     context.Context
	fail    context.CancelCauseFunc
	running sync.WaitGroup
}

func (s *servers) start(name string, command ...string) {
	s.running.Go(func() {
		log, err := os.Create(filepath.Join(s.dir, name+".log"))
		if err != nil {
			s.fail(err)
			return
		}
		defer log.Close()
		err = tryout.Command(s.ctx, log, command[0], command[1:]...).Run()
		text, _ := os.ReadFile(log.Name())
		s.fail(fmt.Errorf("the %s has ended (%v):\n%s", name, err, text[max(0, len(text)-2000):]))
	})
}

// await returns when try has succeeded, or the demo has failed.
func (s *servers) await(what string, try func() error) {
	for deadline := time.Now().Add(startTimeout); pause(s.ctx, 200*time.Millisecond); {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			s.fail(fmt.Errorf("waited %v for %s: %w", startTimeout, what, err))
		}
	}
}

// pause sleeps for d. It reports false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// showCounts prints the counts each second. On a terminal it overwrites the previous line.
func showCounts(ctx context.Context, apps applications) {
	format := "%v\n"
	if info, err := os.Stdout.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
		format = "\r%v\x1b[K"
	}
	for pause(ctx, time.Second) {
		fmt.Printf(format, apps.count())
	}
}
