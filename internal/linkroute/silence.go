package linkroute

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// Brokers are judged by the rule of package silence. A broker may have thousands of connections, so
// a few of them, its witnesses, are judged for all.

const (
	// maxWitnesses leaves some witnesses when slow clients keep others from being read.
	maxWitnesses = 4

	// allHeartbeats is how many connections a hop may have before some stop asking for frequent
	// heartbeats. Each heartbeat costs a read, so only a random share of further connections asks.
	allHeartbeats = 32
)

// serverKey is an address of a hop, and the host that it has led to.
type serverKey struct{ address, remote string }

// server holds the open connections to one host of a hop. Router.mu guards it.
type server struct {
	serverKey
	hop         *hopState
	service     *addressService // never written
	connections map[*broker]struct{}
	witnesses   []*broker
	verdict     silence.Verdict
	isReplacing bool // a goroutine runs Router.replace
}

// asksForHeartbeats decides whether a new connection to the hop can be a witness of a freeze.
func (r *Router) asksForHeartbeats(h *hopState) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return rand.IntN(max(h.users, 1)) < allHeartbeats
}

// addToServer registers a connection that has opened.
func (r *Router) addToServer(b *broker) {
	key := serverKey{b.renewal.address, b.conn.RemoteAddr().String()}
	r.Addresses.Count(b.Name, key.address, 1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if b.hop.servers[key] == nil {
		b.hop.servers[key] = &server{serverKey: key, hop: b.hop, service: b.hop.serviceAt(key.address), connections: map[*broker]struct{}{}}
	}
	b.server = b.hop.servers[key]
	b.server.connections[b] = struct{}{}
	b.server.offerWitness(b)
}

// removeFromServer forgets a connection that has ended.
func (r *Router) removeFromServer(b *broker) {
	r.Addresses.Count(b.Name, b.server.address, -1)
	r.mu.Lock()
	defer r.mu.Unlock()
	s := b.server
	delete(s.connections, b)
	s.witnesses = slices.DeleteFunc(s.witnesses, func(x *broker) bool { return x == b })
	if len(s.connections) == 0 {
		delete(s.hop.servers, s.serverKey)
	}
}

// offerWitness makes a connection a witness, if one is missing or gets too few heartbeats.
func (s *server) offerWitness(b *broker) {
	weak := slices.IndexFunc(s.witnesses, func(x *broker) bool { return !x.conn.OwesHeartbeats() })
	switch {
	case slices.Contains(s.witnesses, b):
	case len(s.witnesses) < maxWitnesses:
		s.witnesses = append(s.witnesses, b)
	case weak >= 0 && b.conn.OwesHeartbeats():
		s.witnesses[weak] = b
	}
}

// currentWitnesses replaces the witnesses that have ended, and returns all. It adds none while the
// others have a doubt, since a new witness would need time to share it.
func (s *server) currentWitnesses() []*broker {
	isShort := len(s.witnesses) < min(maxWitnesses, len(s.connections))
	if isShort && (s.verdict.State == silence.Answering || len(s.witnesses) == 0) {
		for b := range s.connections {
			s.offerWitness(b)
		}
	}
	return slices.Clone(s.witnesses)
}

// judgeWitnesses returns the worst verdict of the witnesses, and its connection. A broker is not
// silent while any witness gets its heartbeats.
func judgeWitnesses(witnesses []*broker) (worst silence.Verdict, by *amqp.Conn) {
	isHeard := false
	for _, b := range witnesses {
		v := b.conn.Judge()
		if v.State == silence.Answering && b.conn.OwesHeartbeats() && b.conn.IsReading() {
			isHeard = true
		}
		if v.State > worst.State {
			worst = v
			by = b.conn
		}
	}
	if isHeard {
		worst.State = min(worst.State, silence.Late)
	}
	return worst, by
}

// WatchBrokers judges the brokers that have connections. The node's clock calls it at each tick,
// without a lock. start runs a function in a goroutine, and reports whether it did.
func (r *Router) WatchBrokers(start func(func()) bool) {
	r.reportFaults()
	witnesses := map[*server][]*broker{}
	r.mu.Lock()
	for _, h := range r.hops {
		for _, s := range h.servers {
			witnesses[s] = s.currentWitnesses()
		}
	}
	r.mu.Unlock()
	for s := range witnesses {
		v, witness := judgeWitnesses(witnesses[s])
		r.mu.Lock()
		wasSilent := s.verdict.IsSilent()
		s.verdict = v
		isDue := v.IsSilent() && !s.isReplacing && witness.MayCloseEarly(v, true)
		s.isReplacing = s.isReplacing || isDue
		r.mu.Unlock()
		if v.IsSilent() != wasSilent {
			r.Addresses.SetSilent(s.hop.name, s.address, v.IsSilent())
		}
		if v.IsSilent() && !wasSilent {
			r.Log.Warn("hop silent", "hop", s.hop.name, "at", s.remote, "for", time.Since(v.Since).Round(time.Second))
		}
		if wasSilent && !v.IsSilent() {
			r.Log.Info("hop no longer silent", "hop", s.hop.name, "at", s.remote)
		}
		if isDue {
			start(func() { r.replace(s, v, witness) })
		}
	}
}

// silentFor returns the longest silence among the hop's servers. The caller holds Router.mu.
func (h *hopState) silentFor() (longest time.Duration) {
	for _, s := range h.servers {
		if s.verdict.IsSilent() {
			longest = max(longest, time.Since(s.verdict.Since))
		}
	}
	return longest
}

// HasPassedTo reports whether links have been passed to a hop, which shows that it is a broker.
func (r *Router) HasPassedTo(hop string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hops[hop] != nil
}
