//go:build kubernetes

package kubetest

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
)

const (
	address   = "counted"
	sendEvery = 200 * time.Millisecond

	// announcingTakes is how long the other members may need to learn of a new receiver.
	announcingTakes = time.Second
)

// traffic keeps a sender and a receiver of copies at every ready pod. Like a client of the Service,
// each pair connects as soon as its pod is ready.
type traffic struct {
	site    *site
	port    string
	options amqp.ConnOptions
	running sync.WaitGroup
	lastID  atomic.Uint64

	mu        sync.Mutex // guards the fields below, and those of the receivers
	accepted  map[uint64]sending
	receivers []*receiver
}

type sending struct{ sentAt, acceptedAt time.Time }

// receiver is the record of one connection's receiver.
type receiver struct {
	pod        string
	attachedAt time.Time
	got        map[uint64]bool
	lastAt     time.Time // when the latest message arrived
	ending     error     // nil while the receiver is attached
}

// count runs a step under traffic, and waits until the cluster has so many members again. Every
// accepted message must arrive at each receiver that was attached at the time.
func (s *site) count(name string, members int, step func()) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.t.Context())
	x := &traffic{site: s, port: "5672", accepted: map[uint64]sending{}}
	if s.isSecured {
		x.port = "5673"
		x.options = s.secureLogin("alice")
	}
	stop := func() {
		cancel()
		x.running.Wait()
	}
	defer stop()
	x.watchPods(ctx)
	x.awaitReceivers(3)
	began := time.Now()
	step()
	s.awaitMembers(members)
	x.awaitReceivers(members)
	stop()
	s.t.Logf("%s, in %v: %s", name, time.Since(began).Round(time.Second), x.check())
}

// secureLogin returns the options of a client with the certificate and the password that the manual makes.
func (s *site) secureLogin(user string) amqp.ConnOptions {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(s.run("cat tls.crt")))
	return amqp.ConnOptions{
		TLSConfig: &tls.Config{RootCAs: pool, ServerName: "fingerpost"},
		SASLType:  amqp.SASLTypePlain(user, strings.TrimSpace(s.run("cat password"))),
	}
}

// watchPods starts a client for each pod that becomes ready, until ctx ends.
func (x *traffic) watchPods(ctx context.Context) {
	// The line of a pod that is being deleted has a fifth field.
	watch := x.site.command(ctx, `kubectl get pods --watch -l 'app.kubernetes.io/name=fingerpost,app.kubernetes.io/instance!=broker' -o jsonpath=`+
		`'{.metadata.uid} {.metadata.name} {.status.podIP} {.status.conditions[?(@.type=="Ready")].status} {.metadata.deletionTimestamp}{"\n"}'`)
	out, err := watch.StdoutPipe()
	if err == nil {
		err = watch.Start()
	}
	if err != nil {
		x.site.t.Fatal(err)
	}
	x.running.Go(func() {
		defer watch.Wait()
		isReady := map[string]*atomic.Bool{} // by the pod's uid
		for lines := bufio.NewScanner(out); lines.Scan(); {
			fields := strings.Fields(lines.Text())
			uid := fields[0]
			isReadyNow := len(fields) == 4 && fields[3] == "True"
			if flag := isReady[uid]; flag != nil {
				flag.Store(isReadyNow)
			} else if isReadyNow {
				flag = new(atomic.Bool)
				flag.Store(true)
				isReady[uid] = flag
				x.running.Go(func() { x.keepConnected(ctx, fields[1], fields[2], flag) })
			}
		}
	})
}

func (x *traffic) keepConnected(ctx context.Context, pod, ip string, isReady *atomic.Bool) {
	for ; ctx.Err() == nil; time.Sleep(sendEvery) {
		if isReady.Load() {
			x.exchange(ctx, pod, ip)
		}
	}
}

// exchange sends and receives on one connection, until that fails or ctx ends.
func (x *traffic) exchange(ctx context.Context, pod, ip string) {
	scheme := "amqp://"
	if x.options.TLSConfig != nil {
		scheme = "amqps://"
	}
	conn, err := amqp.Dial(ctx, scheme+ip+":"+x.port, &x.options)
	if err != nil {
		return
	}
	var sender sync.WaitGroup
	defer sender.Wait()
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		return
	}
	in, err := session.NewReceiver(ctx, address, &amqp.ReceiverOptions{Credit: 100})
	if err != nil {
		return
	}
	out, err := session.NewSender(ctx, address, nil)
	if err != nil {
		return
	}
	r := &receiver{pod: pod, attachedAt: time.Now(), got: map[uint64]bool{}}
	x.mu.Lock()
	x.receivers = append(x.receivers, r)
	x.mu.Unlock()
	sender.Go(func() { x.send(ctx, out) })
	err = x.receive(ctx, in, r)
	x.mu.Lock()
	r.ending = err
	x.mu.Unlock()
}

func (x *traffic) send(ctx context.Context, out *amqp.Sender) {
	for ; ; time.Sleep(sendEvery) {
		id, sentAt := x.lastID.Add(1), time.Now()
		receipt, err := out.SendWithReceipt(ctx, &amqp.Message{Value: id}, nil)
		if err != nil {
			return
		}
		outcome, err := receipt.Wait(ctx)
		if err != nil {
			return
		}
		if _, isAccepted := outcome.(*amqp.StateAccepted); isAccepted {
			x.mu.Lock()
			x.accepted[id] = sending{sentAt, time.Now()}
			x.mu.Unlock()
		}
	}
}

func (x *traffic) receive(ctx context.Context, in *amqp.Receiver, r *receiver) error {
	for {
		m, err := in.Receive(ctx, nil)
		if err != nil {
			return err
		}
		x.mu.Lock()
		r.lastAt = time.Now()
		r.got[m.Value.(uint64)] = true
		x.mu.Unlock()
		if err := in.AcceptMessage(ctx, m); err != nil {
			return err
		}
	}
}

// awaitReceivers waits until at least so many receivers are attached, and each has had some seconds of traffic.
func (x *traffic) awaitReceivers(count int) {
	x.site.t.Helper()
	areBusy := func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		busy := 0
		for _, r := range x.receivers {
			if r.ending == nil && r.lastAt.Sub(r.attachedAt) > 5*time.Second {
				busy++
			}
		}
		return busy >= count
	}
	if !poll.Until(patience, sendEvery, areBusy) {
		x.site.t.Fatalf("fewer than %d pods have traffic", count)
	}
}

// check fails the test for each message that is missing, and returns the counts. The traffic has stopped.
func (x *traffic) check() string {
	t := x.site.t
	t.Helper()
	lost := maps.Clone(x.accepted)
	var allDue, allMissed, gaps int
	for _, r := range x.receivers {
		var missed []time.Duration // when each was sent, from the attach
		for id, m := range x.accepted {
			hasArrived := r.got[id]
			if hasArrived {
				delete(lost, id)
			}
			if after := m.sentAt.Sub(r.attachedAt); after > announcingTakes && m.acceptedAt.Before(r.lastAt) {
				allDue++
				if !hasArrived {
					missed = append(missed, after)
				}
			}
		}
		if len(missed) > 0 {
			t.Errorf("a receiver at %s has missed %d accepted messages, from %v to %v after its attach, and has ended with: %v",
				r.pod, len(missed), slices.Min(missed), slices.Max(missed), r.ending)
		}
		allMissed += len(missed)
		if strings.Contains(r.ending.Error(), "fingerpost:gap") {
			gaps++
		}
	}
	if len(lost) > 0 {
		t.Errorf("%d accepted messages have reached no receiver", len(lost))
	}
	return fmt.Sprintf("%d accepted, %d received; %d copies due, %d received; %d receivers, %d told of a gap",
		len(x.accepted), len(x.accepted)-len(lost), allDue, allDue-allMissed, len(x.receivers), gaps)
}
