package load

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
)

// Router is a router that was started for a run.
type Router struct {
	child *child
	dir   string
	tls   *tls.Config // the TLS configuration of its clients; nil for plain TCP
	next  *Router     // the router to which it forwards, and where the receivers attach; may be nil

	broker net.Listener // the listener that its source dials; may be nil

	// Address is the host:port of its AMQP listener, and PID is its process id.
	Address string
	PID     int

	sharesReceivers bool // next has only every second receiver
}

// FindRouter finds the program router, beside this program or in PATH.
func FindRouter() (string, error) {
	if self, err := os.Executable(); err == nil {
		if path := filepath.Join(filepath.Dir(self), "router"); isFile(path) {
			return path, nil
		}
	}
	path, err := exec.LookPath("router")
	if err != nil {
		return "", fmt.Errorf("no router beside this program or in PATH: make build, or name one that runs by --url and --pid")
	}
	return path, nil
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// StartRouter starts a router on a free port of loopback. Its table has the given number of routes,
// which no message of a run matches.
func StartRouter(program string, rows int) (*Router, error) {
	return startRouter(program, unmatchedRoutes(rows), false)
}

// startUpstream starts a router that forwards the messages for one address to r.
func (r *Router) startUpstream(program, address string) (*Router, error) {
	up, err := startRouter(program, func(w io.Writer) { fmt.Fprintf(w, "%s --> amqp://%s/%[1]s\n", address, r.Address) }, false)
	if err == nil {
		up.next = r
	}
	return up, err
}

// startRouter starts a router with the routes that table writes, if it is not nil.
func startRouter(program string, table func(io.Writer), withTLS bool) (*Router, error) {
	return startRouterWith(program, table, withTLS, "")
}

// startRouterWith is startRouter with further lines of configuration.
func startRouterWith(program string, table func(io.Writer), withTLS bool, config string) (_ *Router, err error) {
	r := &Router{}
	if r.dir, err = os.MkdirTemp("", "fingerpost-bench-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			r.Stop()
		}
	}()
	command := []string{program, "--http", "off", "--log-level", "error"}
	if table != nil {
		path := filepath.Join(r.dir, "bench.routes")
		if err := writeFile(path, table); err != nil {
			return nil, err
		}
		command = append(command, "--table", path)
	}
	scheme := "amqp"
	listener := `url: "amqp://127.0.0.1:0"`
	if withTLS {
		pem := filepath.Join(r.dir, "tls.pem")
		if r.tls, err = WriteCertificate(pem); err != nil {
			return nil, err
		}
		scheme = "amqps"
		listener = fmt.Sprintf(`url: "amqps://127.0.0.1:0", tls: {cert: %q, key: %[1]q}`, pem)
	}
	file := filepath.Join(r.dir, "router.yaml")
	if err := os.WriteFile(file, []byte("listeners: [{"+listener+"}]\n"+config), 0o600); err != nil {
		return nil, err
	}
	var line string
	if r.child, line, err = startChild(append(command, "--config", file)); err != nil {
		return nil, err
	}
	address, ok := strings.CutPrefix(line, "ready "+scheme+"://")
	if !ok {
		return nil, fmt.Errorf("%s printed %q instead of its listen address", program, line)
	}
	r.Address = address
	r.PID = r.child.pid()
	return r, nil
}

// Stop ends the router and removes its files.
func (r *Router) Stop() {
	if r.child != nil {
		r.child.stop()
	}
	if r.broker != nil {
		r.broker.Close()
	}
	os.RemoveAll(r.dir)
}

func writeFile(path string, write func(io.Writer)) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 1<<20)
	write(w)
	return errors.Join(w.Flush(), f.Close())
}

// Across returns routers that the caller has started, for Turn. The senders attach at one address and
// the receivers at the other, which may be the same. Only the process pid is measured.
func Across(senders, receivers string, pid int) *Router {
	return &Router{Address: senders, PID: pid, next: &Router{Address: receivers}}
}

// AcrossBoth is like Across, but measures the sum of two processes: the senders' and the receivers'.
func AcrossBoth(senders, receivers string, pid, nextPID int) *Router {
	return &Router{Address: senders, PID: pid, next: &Router{Address: receivers, PID: nextPID}}
}

// Sharing is like AcrossBoth, but every second receiver is at the senders' router.
func Sharing(senders, others string, pid, nextPID int) *Router {
	r := AcrossBoth(senders, others, pid, nextPID)
	r.sharesReceivers = true
	return r
}

// Turn returns a function that puts the load o on the router and measures it for d.
func (r *Router) Turn(ctx context.Context, o Options, d time.Duration) func() (*Figures, error) {
	o.Dial.Address = r.Address
	o.Dial.TLS = cmp.Or(r.tls, o.Dial.TLS)
	o.PID = r.PID
	dial := direct(o.Dial)
	if r.next != nil {
		receivers := direct(amqp.DialOptions{Address: r.next.Address})
		if r.sharesReceivers {
			receivers = inTurn(dial, receivers)
		}
		dial = between(dial, receivers)
		o.nextPID = r.next.PID
	}
	o.pulled = r.broker != nil
	if o.pulled {
		dial = between(dialledAt(r.broker), dial)
	}
	return turn(ctx, o, d, func(ctx context.Context, o Options) (*Figures, error) { return measure(ctx, o, dial) })
}
