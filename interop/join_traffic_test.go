//go:build heavy

package interop

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// joinTraffic sends numbered messages during each step of a story, and counts where they arrive. The
// body of a message is "NAME SENDER NUMBER", and no message is sent twice.
type joinTraffic struct {
	t       *testing.T
	senders map[joinStream]func(context.Context) // each sends until its context ends
	// destinations has, for each name, those that must get its accepted messages. The workers of a
	// name are one destination, and so is a service that moves.
	destinations map[string][]string

	mu       sync.Mutex
	last     int                 // the number of the last message
	accepted map[joinStream]int  // since the step has begun, like the fields below
	outcomes map[string]string   // by body
	arrivals map[string][]string // the bodies, in order, by destination
	closings map[string][]string // why its connections have ended, by destination
}

// joinStream is what one sender sends to one name.
type joinStream struct{ name, sender string }

func streamOf(body string) (s joinStream, number int) {
	words := strings.Fields(body)
	number, _ = strconv.Atoi(words[2])
	return joinStream{words[0], words[1]}, number
}

// joinAllowance is what a step may cost. With the zero value, every message is accepted, arrives once and in
// order, and no receiver loses its connection.
type joinAllowance struct {
	failures bool // some messages may end with another outcome than accepted
	repeats  bool // messages may arrive twice, or out of order
	// closed lists the destinations whose router stops. They lose their connections.
	closed []string
	// gaps lets a subscriber miss accepted messages if it is closed with fingerpost:gap.
	gaps bool
	// mayMiss reports whether a destination may miss the accepted messages of a stream.
	mayMiss func(destination string, s joinStream) bool
}

const (
	joinBurst    = 10                    // the messages that a sender of go-amqp has in flight
	joinProgress = 20                    // the accepted messages that show that a stream flows
	joinPause    = 20 * time.Millisecond // for each message, so a stream has at most 50 a second
)

func newJoinTraffic(t *testing.T, destinations map[string][]string) *joinTraffic {
	x := &joinTraffic{t: t, destinations: destinations, senders: map[joinStream]func(context.Context){}}
	x.reset()
	return x
}

func (x *joinTraffic) reset() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.accepted = map[joinStream]int{}
	x.outcomes = map[string]string{}
	x.arrivals = map[string][]string{}
	x.closings = map[string][]string{}
}

func (x *joinTraffic) nextBody(s joinStream) string {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.last++
	return fmt.Sprint(s.name, " ", s.sender, " ", x.last)
}

func (x *joinTraffic) recordOutcome(body, outcome string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.outcomes[body] = outcome
	if s, _ := streamOf(body); outcome == "accepted" {
		x.accepted[s]++
	}
}

func (x *joinTraffic) recordArrival(destination, body string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.arrivals[destination] = append(x.arrivals[destination], body)
}

func (x *joinTraffic) recordClosing(destination string, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.closings[destination] = append(x.closings[destination], err.Error())
}

// addGoSender adds a sender of go-amqp for each name, which reconnects when it has to.
func (x *joinTraffic) addGoSender(at *joinRouter, names ...string) {
	for _, name := range names {
		s := joinStream{name, "go@" + at.name}
		x.senders[s] = func(ctx context.Context) {
			for ; ctx.Err() == nil; pause(ctx, joinPause) {
				x.sendByGo(ctx, at, s)
			}
		}
	}
}

// sendByGo sends on one connection. When ctx ends, it still waits for the outcomes of what it has sent.
func (x *joinTraffic) sendByGo(ctx context.Context, at *joinRouter, s joinStream) {
	conn, err := at.dial(ctx)
	if err != nil {
		return
	}
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		return
	}
	link, err := session.NewSender(ctx, s.name, nil)
	for ; err == nil && ctx.Err() == nil; pause(ctx, joinBurst*joinPause) {
		err = x.sendBurst(link, s)
	}
}

func (x *joinTraffic) sendBurst(link *amqp.Sender, s joinStream) (failure error) {
	ctx, cancel := context.WithTimeout(x.t.Context(), patience)
	defer cancel()
	receipts := map[string]amqp.SendReceipt{}
	for range joinBurst {
		body := x.nextBody(s)
		receipt, err := link.SendWithReceipt(ctx, amqp.NewMessage([]byte(body)), nil)
		if err != nil {
			failure = err
			x.recordOutcome(body, "no outcome: "+err.Error())
			break
		}
		receipts[body] = receipt
	}
	for body, receipt := range receipts {
		state, err := receipt.Wait(ctx)
		if err != nil {
			failure = err
			x.recordOutcome(body, "no outcome: "+err.Error())
			continue
		}
		x.recordOutcome(body, stateInWords(state))
	}
	return failure
}

// addSpringSender adds one Spring application, which sends to the names in turn.
func (x *joinTraffic) addSpringSender(at *joinRouter, names ...string) {
	spring := at.startSpring()
	spring.wantLine("ready")
	var turn sync.Mutex
	for _, name := range names {
		s := joinStream{name, "spring@" + at.name}
		x.senders[s] = func(ctx context.Context) {
			for ; ctx.Err() == nil; pause(ctx, joinPause) {
				turn.Lock()
				body := x.nextBody(s)
				fmt.Fprintln(spring.stdin, body)
				select {
				case outcome := <-spring.lines:
					x.recordOutcome(body, outcome)
				case <-x.t.Context().Done():
				}
				turn.Unlock()
			}
		}
	}
}

// startGoService starts a receiver of go-amqp, which reconnects when it has to. With the capability
// "queue" it is a worker. It returns once the receiver is attached.
func (x *joinTraffic) startGoService(
	destination string, dial func(context.Context) (*amqp.Conn, error), address string, capabilities ...string,
) (stop func()) {
	x.t.Helper()
	attached := make(chan struct{})
	noteAttach := sync.OnceFunc(func() { close(attached) })
	options := &amqp.ReceiverOptions{Credit: 2 * joinBurst, SourceCapabilities: capabilities}
	serve := func(ctx context.Context) {
		conn, err := dial(ctx)
		if err != nil {
			return
		}
		defer conn.Close()
		session, err := conn.NewSession(ctx, nil)
		if err != nil {
			return
		}
		link, err := session.NewReceiver(ctx, address, options)
		if err != nil {
			return
		}
		noteAttach()
		if err := x.receive(ctx, link, destination); ctx.Err() == nil {
			x.recordClosing(destination, err)
		}
	}
	stop = runUntilStopped(x.t, func(ctx context.Context) {
		for ; ctx.Err() == nil; pause(ctx, joinPause) {
			serve(ctx)
		}
	})
	eventually(x.t, destination+" is attached", func() bool { return isDone(attached) })
	return stop
}

// receive records each message before it accepts it. When ctx ends, it detaches in order.
func (x *joinTraffic) receive(ctx context.Context, link *amqp.Receiver, destination string) error {
	defer link.Close(x.t.Context())
	for ctx.Err() == nil {
		m, err := link.Receive(ctx, nil)
		if err != nil {
			return err
		}
		x.recordArrival(destination, string(m.GetData()))
		if err := link.AcceptMessage(x.t.Context(), m); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// startSpringWorker starts a Spring application that takes the jobs of a name. It does not wait for
// the attach.
func (x *joinTraffic) startSpringWorker(at *joinRouter, name string) (stop func()) {
	spring := at.startSpring(name)
	return runUntilStopped(x.t, func(ctx context.Context) {
		context.AfterFunc(ctx, func() { spring.stdin.Close() })
		for body := range spring.lines {
			x.recordArrival(name, body)
		}
	})
}

// step does something while all senders send. It then checks every message of the step.
func (x *joinTraffic) step(what string, allowed joinAllowance, do func()) {
	t := x.t
	t.Helper()
	began := time.Now()
	var stops []func()
	for _, send := range x.senders {
		stops = append(stops, runUntilStopped(t, send))
	}
	x.awaitProgress("before " + what)
	do()
	x.awaitProgress("after " + what)
	var stopping sync.WaitGroup
	for _, stop := range stops {
		stopping.Go(stop)
	}
	stopping.Wait()

	// A broker's queue, and the output of a program, are read after the message has been accepted.
	for deadline := time.Now().Add(patience / 4); len(x.missing(allowed)) > 0 && time.Now().Before(deadline); {
		pause(t.Context(), joinPause)
	}
	for _, fault := range slices.Concat(x.missing(allowed), x.otherFaults(allowed)) {
		t.Errorf("%s: %s", what, fault)
	}
	t.Logf("%s, in %v: %s", what, time.Since(began).Round(time.Second), x.summary())
	x.reset()
}

// awaitProgress waits until every stream has had further messages accepted.
func (x *joinTraffic) awaitProgress(when string) {
	x.t.Helper()
	before := x.acceptedCounts()
	deadline := time.Now().Add(patience)
	for s := range x.senders {
		for x.acceptedCounts()[s] < before[s]+joinProgress {
			if time.Now().After(deadline) {
				x.t.Fatalf("%s: %s does not get through to %s: %s; by stream: %v",
					when, s.sender, s.name, x.summary(), x.acceptedCounts())
			}
			pause(x.t.Context(), joinPause)
		}
	}
}

func (x *joinTraffic) acceptedCounts() map[joinStream]int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return maps.Clone(x.accepted)
}

func tellsOfAGap(closing string) bool { return strings.Contains(closing, "fingerpost:gap") }

// missing describes the accepted messages that a destination lacks without an excuse.
func (x *joinTraffic) missing(allowed joinAllowance) (faults []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for name, destinations := range x.destinations {
		for _, destination := range destinations {
			if allowed.gaps && slices.ContainsFunc(x.closings[destination], tellsOfAGap) {
				continue
			}
			arrived := map[string]bool{}
			for _, body := range x.arrivals[destination] {
				arrived[body] = true
			}
			var lacking []string
			for body, outcome := range x.outcomes {
				s, _ := streamOf(body)
				isExcused := allowed.mayMiss != nil && allowed.mayMiss(destination, s)
				if s.name == name && outcome == "accepted" && !arrived[body] && !isExcused {
					lacking = append(lacking, body)
				}
			}
			if len(lacking) > 0 {
				faults = append(faults, destination+" lacks accepted messages: "+someOf(lacking))
			}
		}
	}
	return faults
}

// otherFaults describes the failures, stray and repeated messages and closings that a step does not allow.
func (x *joinTraffic) otherFaults(allowed joinAllowance) (faults []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	report := func(what string, cases []string) {
		if len(cases) > 0 {
			faults = append(faults, what+": "+someOf(cases))
		}
	}
	var failed []string
	for body, outcome := range x.outcomes {
		if outcome != "accepted" && !allowed.failures {
			failed = append(failed, body+" is "+outcome)
		}
	}
	report("messages have failed", failed)
	for destination, bodies := range x.arrivals {
		var stray, repeated []string
		last := map[joinStream]int{}
		for _, body := range bodies {
			s, number := streamOf(body)
			if !slices.Contains(x.destinations[s.name], destination) {
				stray = append(stray, body)
			}
			if number <= last[s] && !allowed.repeats {
				repeated = append(repeated, fmt.Sprint(body, " after ", last[s]))
			}
			last[s] = max(last[s], number)
		}
		report(destination+" got messages of other names", stray)
		report(destination+" got messages twice or out of order", repeated)
	}
	for destination, closings := range x.closings {
		isAllowed := func(closing string) bool {
			return slices.Contains(allowed.closed, destination) || (allowed.gaps && tellsOfAGap(closing))
		}
		report(destination+" was closed", slices.DeleteFunc(slices.Clone(closings), isAllowed))
	}
	return faults
}

func someOf(cases []string) string {
	slices.Sort(cases)
	return fmt.Sprintf("%d, such as %q", len(cases), cases[:min(len(cases), 6)])
}

// summary counts the outcomes of the step, its second copies and its gaps.
func (x *joinTraffic) summary() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	counts := map[string]int{}
	for body, outcome := range x.outcomes {
		if s, _ := streamOf(body); outcome != "accepted" {
			outcome = fmt.Sprintf("%s of %s %.90s", s.name, s.sender, outcome)
		}
		counts[outcome]++
	}
	for destination, bodies := range x.arrivals {
		if twice := len(bodies) - len(slices.Compact(slices.Sorted(slices.Values(bodies)))); twice > 0 {
			counts["twice at "+destination] = twice
		}
	}
	for destination, closings := range x.closings {
		if slices.ContainsFunc(closings, tellsOfAGap) {
			counts["gap at "+destination]++
		}
	}
	var parts []string
	for _, what := range sortedKeys(counts) {
		parts = append(parts, fmt.Sprint(counts[what], " ", what))
	}
	return strings.Join(parts, "; ")
}
