package linkroute_test

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// answerChecks listens in place of a broker that has stopped, and answers a header with the same.
func (b *broker) answerChecks() net.Listener {
	port := must(b.world.net.Listen(b.port.Addr().String()))
	b.world.Cleanup(func() { port.Close() })
	go func() {
		for nc, err := port.Accept(); err == nil; nc, err = port.Accept() {
			io.Copy(nc, nc)
			nc.Close()
		}
	}()
	return port
}

// addGroup adds link routes to the old and the new broker.
func (w *world) addGroup(pattern string, pick routetable.Pick) {
	w.add(pattern, w.old.url, asLink, routetable.WithPick(pick))
	w.add(pattern, w.new.url, asLink, routetable.WithPick(pick))
}

// connectAtNewHome connects a client whose home turns out to be the new broker.
func (w *world) connectAtNewHome() io.Closer {
	client := w.dial(w.home)
	w.new.accept()
	return client.begin().nc
}

// wantStandbysInUse gives the router time to check its brokers, and then compares its count.
func (w *world) wantStandbysInUse(when string, want int) {
	w.Helper()
	w.stall(15 * time.Second)
	w.wantEqual("the standbys in use "+when, admin.PassedLinksOf(w.core).Counts().StandbysInUse, want)
}

func TestAStandbyInUseIsReportedWhileTheFirstAnswers(t *testing.T) {
	oldHop := func(w *world) string { return w.old.url }
	newHop := func(w *world) string { return w.new.url }
	for name, c := range map[string]struct {
		connect func(w *world) io.Closer
		hop     func(w *world) string // the hop that has the problem
		guide   string                // the section of the manual that the problem names
	}{
		"a failover address": {hop: oldHop, guide: "#a-pair", connect: func(w *world) io.Closer {
			w.joinBrokers(dataplane.Hop{})
			w.add("MAIN", w.old.url, asLink)
			return w.connectAtNewHome()
		}},
		"homes": {hop: newHop, guide: "#a-group", connect: func(w *world) io.Closer {
			w.addGroup("MAIN", routetable.PickFirst)
			return w.connectAtNewHome()
		}},
		"link routes": {hop: newHop, guide: "#a-group", connect: func(w *world) io.Closer {
			w.add("MAIN", w.new.url, asLink)
			w.addGroup("q", routetable.PickFirst)
			client := w.dial(w.plain).begin()
			link := client.attach(0, receiver("r", "q"))
			w.new.accept().accept(0)
			link.attached()
			return client.nc
		}},
		"a relayed client": {hop: newHop, guide: "#a-group", connect: func(w *world) io.Closer {
			w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{w.old.url: {ClientLogin: true}, w.new.url: {ClientLogin: true}}})
			w.addGroup("MAIN", routetable.PickFirst)
			port := must(w.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", Home: "MAIN", OtherProtocols: true}))
			nc := must(w.net.Dial(w.Context(), port.String()))
			io.WriteString(nc, "CONNECT\naccept-version:1.2\n\n\x00")
			go func() {
				far := <-w.new.arrived
				io.Copy(io.Discard, far)
				far.Close()
			}()
			return nc
		}},
	} {
		t.Run(name, func(t *testing.T) {
			monitored(t, func(w *world) {
				w.old.port.Close()
				client := c.connect(w)
				w.wantStandbysInUse("during the outage", 0)
				port := w.old.answerChecks()
				w.wantStandbysInUse("after the return", 1)
				reason := w.hasProblems("hop " + c.hop(w) + " standby")
				for _, part := range []string{w.old.port.Addr().String(), w.new.port.Addr().String(), "stranded", c.guide} {
					w.wantContains("the reason", reason, part)
				}
				port.Close()
				w.wantStandbysInUse("in the next outage", 0)
				w.old.answerChecks()
				w.wantStandbysInUse("after the next return", 1)
				client.Close()
				w.peers = nil
				w.wantStandbysInUse("without clients", 0)
				w.hasProblems()
			})
		})
	}
}

func TestABrokerAmongEqualsIsNoStandby(t *testing.T) {
	for name, addRoutes := range map[string]func(w *world){
		"a spread hop": func(w *world) {
			w.joinBrokers(dataplane.Hop{Spread: true})
			w.add("MAIN", w.old.url, asLink)
		},
		"equal homes": func(w *world) { w.addGroup("MAIN", routetable.PickAny) },
	} {
		t.Run(name, func(t *testing.T) {
			monitored(t, func(w *world) {
				w.old.port.Close()
				addRoutes(w)
				w.connectAtNewHome()
				w.wantStandbysInUse("during the outage", 0)
				w.old.answerChecks()
				w.wantStandbysInUse("after the return", 0)
			})
		})
	}
}

func TestAnAddressThatAReloadRemovesIsReportedWhileItHasClients(t *testing.T) {
	monitored(t, func(w *world) {
		w.joinBrokers(dataplane.Hop{})
		w.add("MAIN", w.old.url, asLink)
		w.old.port.Close()
		client := w.dial(w.home)
		next := w.new.accept()
		passed(client.begin(), next, 0, receiver("r", "q"))
		w.old.answerChecks()
		w.node.SetHops(dataplane.Hops{})
		w.stall(15 * time.Second)
		w.wantContains("the reason", w.hasProblems("hop "+w.old.url+" standby"), "clients stay at "+w.new.port.Addr().String())
		client.nc.Close()
		w.peers = nil
		w.stall(15 * time.Second)
		w.hasProblems()
	})
}
