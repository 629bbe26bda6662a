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

func TestAStandbyInUseIsReportedWhileTheFirstAnswers(t *testing.T) {
	group := func(w *world, pattern string, pick routetable.Pick) {
		w.add(pattern, w.old.url, asLink, routetable.WithPick(pick))
		w.add(pattern, w.new.url, asLink, routetable.WithPick(pick))
	}
	atHome := func(w *world) io.Closer {
		client := w.dial(w.home)
		w.new.accept()
		return client.begin().nc
	}
	for name, c := range map[string]struct {
		connect func(w *world) io.Closer
		guide   string // empty if there is no warning
	}{
		"a failover address": {guide: "#a-pair", connect: func(w *world) io.Closer {
			w.joinBrokers(dataplane.Hop{})
			w.add("MAIN", w.old.url, asLink)
			return atHome(w)
		}},
		"a spread hop": {connect: func(w *world) io.Closer {
			w.joinBrokers(dataplane.Hop{Spread: true})
			w.add("MAIN", w.old.url, asLink)
			return atHome(w)
		}},
		"homes": {guide: "#a-group", connect: func(w *world) io.Closer {
			group(w, "MAIN", routetable.PickFirst)
			return atHome(w)
		}},
		"equal homes": {connect: func(w *world) io.Closer {
			group(w, "MAIN", routetable.PickAny)
			return atHome(w)
		}},
		"link routes": {guide: "#a-group", connect: func(w *world) io.Closer {
			w.add("MAIN", w.new.url, asLink)
			group(w, "q", routetable.PickFirst)
			client := w.dial(w.plain).begin()
			link := client.attach(0, receiver("r", "q"))
			w.new.accept().accept(0)
			link.attached()
			return client.nc
		}},
		"a relayed client": {guide: "#a-group", connect: func(w *world) io.Closer {
			w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{w.old.url: {ClientLogin: true}, w.new.url: {ClientLogin: true}}})
			group(w, "MAIN", routetable.PickFirst)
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
				wantWarnings := func(when string, want int) {
					w.Helper()
					w.stall(15 * time.Second)
					w.wantEqual("the standbys in use "+when, admin.PassedLinksOf(w.core).Counts().StandbysInUse, want)
				}
				w.old.port.Close()
				client := c.connect(w)
				wantWarnings("during the outage", 0)
				port := w.old.answerChecks()
				if c.guide == "" {
					wantWarnings("among equals", 0)
					return
				}
				wantWarnings("after the return", 1)
				hop := map[string]string{"#a-pair": w.old.url, "#a-group": w.new.url}[c.guide]
				reason := w.hasProblems("hop " + hop + " standby")
				for _, part := range []string{w.old.port.Addr().String(), w.new.port.Addr().String(), "stranded", c.guide} {
					w.wantContains("the reason", reason, part)
				}
				port.Close()
				wantWarnings("in the next outage", 0)
				w.old.answerChecks()
				wantWarnings("after the next return", 1)
				client.Close()
				w.peers = nil
				wantWarnings("without clients", 0)
				w.hasProblems()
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
