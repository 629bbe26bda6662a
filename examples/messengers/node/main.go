// Node forwards messages by the table in a file, and obeys those that are sent to CONTROL.
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: node NAME TABLE-FILE")
	}
	n := &node{name: os.Args[1], file: os.Args[2]}
	if err := n.run(); err != nil {
		log.Fatal(err)
	}
}

type node struct {
	name, file string
	table      *routetable.Table
	copies     sync.WaitGroup
}

func (n *node) run() error {
	defer n.copies.Wait()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	stored, err := os.ReadFile(n.file)
	if err != nil {
		return err
	}
	n.table, err = routetable.Load(bytes.NewReader(stored))
	if err != nil {
		return err
	}
	m, err := messenger.New(messenger.Options{Name: n.name, Routes: n.table, DeliveryTimeout: 3 * time.Second, Log: slog.Default()})
	if err != nil {
		return err
	}
	defer m.Close(context.Background())

	// Whoever can connect can change the table. Beyond loopback, set ListenOptions.Authenticate.
	listener, err := m.Listen(ctx, "amqp://~127.0.0.1:0", nil)
	if err != nil {
		return err
	}
	fmt.Printf("%s listens at amqp://%s\n", n.name, listener.Addr())
	for {
		d, err := m.Get(ctx)
		if err != nil {
			return nil // A signal has ended ctx.
		}
		if err := n.handle(ctx, m, d); err != nil {
			log.Print(err)
		}
	}
}

func (n *node) handle(ctx context.Context, m *messenger.Messenger, d *messenger.Delivery) error {
	if d.Message.Address != "CONTROL" {
		return m.Forward(ctx, d)
	}
	if err := n.obey(ctx, strings.Fields(string(d.Message.Body))); err != nil {
		return d.Reject(err)
	}
	return d.Accept()
}

func (n *node) obey(ctx context.Context, words []string) error {
	switch {
	case len(words) == 3 && words[0] == "replace":
		if _, err := n.table.Replace(words[1], words[2]); err != nil {
			return err
		}
		return n.store()
	case len(words) == 2 && words[0] == "fork":
		return n.fork(ctx, words[1])
	}
	return fmt.Errorf("unknown command %q: send \"replace PATTERN ADDRESS\" or \"fork NAME\"", words)
}

// store replaces the file in one step, so that a node that starts never reads half a table.
func (n *node) store() error {
	var text bytes.Buffer
	if err := n.table.Store(&text); err != nil {
		return err
	}
	if err := os.WriteFile(n.file+".new", text.Bytes(), 0o600); err != nil {
		return err
	}
	return os.Rename(n.file+".new", n.file)
}

// fork starts a copy of this program, which loads the stored table and ends with ctx.
func (n *node) fork(ctx context.Context, name string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	child := exec.CommandContext(ctx, program, name, n.file)
	child.Stdout = os.Stdout
	child.Stderr = os.Stderr
	child.Cancel = func() error { return child.Process.Signal(syscall.SIGTERM) }
	child.WaitDelay = 10 * time.Second
	if err := child.Start(); err != nil {
		return err
	}
	n.copies.Go(func() { log.Printf("%s has ended: %v", name, child.Wait()) })
	return nil
}
