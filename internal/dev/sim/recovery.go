package sim

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// Every run ends in the same way, to check that faults leave no trace: the faults end, a minute
// passes, senders probe the nodes, and all peers disconnect.

func (w *world) endFaults() {
	w.wait(time.Millisecond)
	w.log("> the faults end")
	for _, undo := range w.undos {
		undo()
	}
	for _, x := range w.senders {
		x.backlog = nil
		x.leaves = false
	}
	idleAt := w.now()
	for _, x := range w.receivers {
		idleAt = max(idleAt, x.hurry())
	}
	for _, b := range w.brokers {
		idleAt = max(idleAt, b.hurry())
	}
	w.wait(idleAt - w.now() + time.Minute)
	for range 60 { // A source with a prefetch of 1 needs longer for a large queue, if its hop is distant.
		if !slices.ContainsFunc(w.pulls, w.isEmptying) {
			break
		}
		w.wait(5 * time.Second)
	}
}

// isEmptying reports whether a source has a message, and has had one accepted just now.
func (w *world) isEmptying(p *pull) bool {
	isNew := func(a *attempt) bool { return a.outcome == wire.Accepted && w.now()-a.to < 5*time.Second }
	return len(p.unsettled()) > 0 && slices.ContainsFunc(p.attempts, isNew)
}

// probesEach is how many messages a probing sender sends to each address. That is more than the share
// of a small link credit that a stuck hop may hold.
const probesEach = 12

// probe makes the scenario's senders, and a new sender at each node, send to all addresses that
// cannot fail.
func (w *world) probe() {
	w.dismissStores()
	w.log("> the probes begin")
	for _, n := range w.nodes {
		w.net.setNode(n.name, 0) // A distant hop may drop a burst of pre-settled messages while it is dialled.
		w.checkSources(n)
		w.addSender(Step{"sender", "probe-" + n.name, n.name})
	}
	w.wait(time.Millisecond)
	first := len(w.messages)
	for i, x := range w.senders {
		to := w.safeAddresses(x)
		if x.left || len(to) == 0 {
			continue
		}
		s := Step{"send", x.name, fmt.Sprint("n=", probesEach*len(to)), "to=" + strings.Join(to, ",")}
		if (first+i)%2 == 0 {
			s = append(s, "settled")
			if first%4 < 2 {
				s = append(s, "leave")
			}
		}
		x.send(s)
	}
	w.wait(6 * time.Second) // A hop may be in its pause between two attempts to connect.
	for _, m := range w.messages[first:] {
		m.isProbe = true
		if m.forebears > 0 {
			continue
		}
		if len(m.attempts) == 0 {
			w.violate(noTrace, "credit", m, "was never sent, for lack of credit")
		} else if a := m.attempts[0]; !w.fateOf(a, w.now()).done || (!m.settled && a.outcome != wire.Accepted) {
			w.violate(noTrace, "probe", m, "was not delivered to healthy receivers; its outcome is %v", a.outcome)
		}
	}
}

// safeAddresses returns the values of "to" with which a sender's messages cannot fail now.
func (w *world) safeAddresses(x *sender) []string {
	to := []string{""}
	if x.target == "" {
		to = slices.Clone(addresses)
	}
	return slices.DeleteFunc(to, func(to string) bool {
		return slices.ContainsFunc(colours[:], func(colour string) bool {
			return !w.isSafe(message{to: to, colour: colour}, attempt{node: x.node, target: x.target})
		})
	})
}

// isSafe reports whether such a message would be accepted if it were sent now.
func (w *world) isSafe(m message, a attempt) bool {
	a.message = &m
	a.from = w.now()
	m.attempts = []*attempt{&a}
	f := w.fateOf(&a, w.now())
	for place := range f.copies {
		name, queue, isQueue := strings.Cut(place, "/")
		if b, ok := w.actors[name].(*broker); isQueue && (!ok || (queue == "" && !b.relay)) {
			return false
		}
	}
	isHeldUp := slices.ContainsFunc(w.pulls, (*pull).mayHaveMessages) && (f.inTurn || w.mayShareEcho(f, span{a.from, a.from}))
	return (!f.mayFail() || f.onlySkipsRoutes()) && !isHeldUp
}

// mayHaveMessages reports whether a source may have messages that it tries again and again.
func (p *pull) mayHaveMessages() bool { return len(p.unsettled()) > 0 }

// unsettled returns the messages that a source has, and may try again and again.
func (p *pull) unsettled() (all []*message) {
	for _, a := range p.attempts {
		if a.to == never {
			all = append(all, a.message)
		}
	}
	return all
}

// checkLeftovers disconnects all peers, and checks that the nodes then hold nothing.
func (w *world) checkLeftovers() {
	w.log("> everybody leaves")
	for _, x := range w.senders {
		x.kill(nil)
	}
	for _, x := range w.receivers {
		x.kill(nil)
	}
	for _, n := range w.nodes {
		n.sources = nil
		must(n.table.Apply(routetable.Op{Verb: routetable.VerbObject, Object: storedSource}))
		n.applySources()
		must(n.table.Apply(routetable.Op{Verb: routetable.VerbClear}))
		if n.publisher.acks != nil { // Publishes would wait for a new route.
			must(n.table.Add(feed, "null"))
		}
	}
	for _, b := range w.brokers {
		b.kill(Step{"kill", b.owner})
	}
	for _, n := range w.nodes { // An unused connection to another node would stay open for minutes.
		if n.isMember {
			must(n, n.router.SetMembers(n.name, n.key(), nil))
		}
		n.router.StopListening()
		w.net.cut(between{first: n.name}, 0)
	}
	for range 12 {
		w.wait(10 * time.Second)
		if w.leftovers() == "" {
			break
		}
	}
	if text := w.leftovers(); text != "" {
		w.violate(noTrace, "leftovers", nil, "%s", text)
	}
	for _, n := range w.nodes { // The bubble fails if a goroutine outlives this.
		<-n.shutDown(time.Second)
		n.removeState()
	}
}

// countGoroutines counts the stacks of the bubble. runtime.NumGoroutine can be wrong during a garbage collection,
// and the runtime's own goroutines show while they run.
func countGoroutines() int {
	for size := 64 << 10; ; size *= 2 {
		stacks := make([]byte, size)
		if n := runtime.Stack(stacks, true); n < size {
			return bytes.Count(stacks[:n], []byte(", synctest bubble "))
		}
	}
}

func (w *world) leftovers() string {
	for _, n := range w.nodes {
		if used := n.router.Budget().Used(); used != 0 {
			return fmt.Sprintf("%s counts %d bytes of memory as used", n.name, used)
		}
		if links := n.router.Links(); len(links) > 0 {
			return fmt.Sprintf("%s still has links: %+v", n.name, links)
		}
	}
	if now := countGoroutines(); now > w.goroutines {
		stacks := make([]byte, 128<<10)
		return fmt.Sprintf("there are %d goroutines, and %d with new nodes:\n%s", now, w.goroutines, stacks[:runtime.Stack(stacks, true)])
	}
	return ""
}
