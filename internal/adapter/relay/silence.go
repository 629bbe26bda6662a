package relay

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/internal/net/socket"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

var errReplaced = errors.New("it fell silent, and other servers have taken over")

// serverWatch fails over from servers that fall silent. It judges only those that have work or share
// a topic, and never a client.
type serverWatch struct {
	broker  *Broker
	servers map[*Conn]*watchedServer // owned by run

	isStale    atomic.Bool   // a role has changed since servers was made
	generation atomic.Uint64 // counts the changes of Conn.isAvoided
	problems   atomic.Pointer[[]problem.Problem]
}

// watchedServer is a connection that has a role.
type watchedServer struct {
	topics      []string
	sharesTopic bool
	sent        uint64 // Conn.sent at workedAt
	workedAt    time.Time
	verdict     silence.Verdict
	wasActive   bool // the server has been active during its present silence
}

func (w *serverWatch) run(ctx context.Context) {
	for range wake.Every(ctx.Done(), silence.Every) {
		w.check(time.Now())
	}
}

func (w *serverWatch) check(now time.Time) {
	if w.isStale.Swap(false) {
		w.listServers()
	}
	generation := w.generation.Load()
	var problems []problem.Problem
	for c, s := range w.servers {
		if c.gone.Load() {
			w.isStale.Store(true)
			continue
		}
		s.judge(c, now)
		if !s.verdict.IsSilent() {
			s.wasActive = false
			w.setAvoided(c, false)
			continue
		}
		consequence := "other servers get its requests"
		if unserved := w.failOver(c, s, now); len(unserved) > 0 {
			consequence = "no other server answers for " + problem.ListSome(unserved)
		}
		problems = append(problems, problem.OfSilentPeer(problem.TypeRelayServer, c.origin, s.verdict.Since, consequence))
	}
	if w.generation.Load() != generation {
		w.announceRoles()
	}
	slices.SortFunc(problems, func(a, b problem.Problem) int { return strings.Compare(a.Name, b.Name) })
	w.problems.Store(&problems)
}

func (w *serverWatch) listServers() {
	servers := map[*Conn]*watchedServer{}
	serversOfTopic := map[string]int{}
	for _, c := range w.broker.all() {
		topics := c.topics()
		if len(topics) == 0 && !c.isAvoided.Load() {
			continue
		}
		servers[c] = cmp.Or(w.servers[c], &watchedServer{})
		servers[c].topics = topics
		for _, topic := range topics {
			serversOfTopic[topic]++
		}
	}
	for _, s := range servers {
		s.sharesTopic = slices.ContainsFunc(s.topics, func(topic string) bool { return serversOfTopic[topic] > 1 })
	}
	w.servers = servers
}

// judge renews the verdict, unless nothing depends on it.
func (s *watchedServer) judge(c *Conn, now time.Time) {
	c.mu.Lock()
	if c.sent != s.sent {
		s.sent = c.sent
		s.workedAt = now
	}
	c.mu.Unlock()
	hasWork := now.Sub(s.workedAt) < silence.MuteAfter
	if hasWork || s.sharesTopic || s.verdict.State != silence.Answering {
		s.verdict = c.ws.Judge(now)
	}
}

// failOver gives the topics of a silent server to servers that answer, and returns those that have
// none. It closes only a dead server, since a mute one may be busy.
func (w *serverWatch) failOver(c *Conn, s *watchedServer, now time.Time) (unserved []string) {
	b := w.broker
	isStillDead := s.verdict.State == silence.Dead
	var scratch []routetable.Group
	for _, topic := range s.topics {
		s.wasActive = s.wasActive || slices.Contains(b.active(b.table.Snapshot(), topic, c.domain, &scratch), c)
		if other := b.replacementOf(c, topic, now); other != nil {
			isStillDead = isStillDead && s.verdict.IsStillDeadBeside(other.ws.Judge(now))
		} else {
			unserved = append(unserved, topic)
		}
	}
	if len(unserved) < len(s.topics) {
		w.setAvoided(c, true)
	}
	if s.wasActive && isStillDead && len(unserved) == 0 {
		socket.DiscardOnClose(c.ws.NetConn())
		c.ws.Abort(errReplaced)
	}
	return unserved
}

// replacementOf returns a server that answers and can take the silent one's place on a topic, or nil.
func (b *Broker) replacementOf(silent *Conn, topic string, now time.Time) *Conn {
	r := b.resolver(b.table.Snapshot(), silent.domain)
	r.WholeTier = true
	describe := r.Hop
	answers := func(c *Conn) bool { return c != silent && c.ws != nil && c.ws.Judge(now).State == silence.Answering }
	r.Hop = func(m *routetable.Match) pick.Hop {
		if c := b.named(m.Hop.Name); c != nil && !answers(c) {
			return pick.Hop{Status: pick.Missing}
		}
		return describe(m)
	}
	found, _ := b.servers(r, topic, new([]routetable.Group))
	return cmp.Or(found...)
}

// setAvoided makes requests pass a server over, or return to it.
func (w *serverWatch) setAvoided(c *Conn, isAvoided bool) {
	if c.isAvoided.Load() == isAvoided {
		return
	}
	b := w.broker
	c.isAvoided.Store(isAvoided)
	w.generation.Add(1)
	if isAvoided {
		b.log.Warn("a relay server is silent, so others get its requests", "connection", c.name(), "remote", c.remote)
	} else {
		b.log.Info("a relay server answers again", "connection", c.name())
	}
}

// announceRoles checks every role, since routes may lead from a silent server's topics to others.
func (w *serverWatch) announceRoles() {
	for c, s := range w.servers {
		for _, topic := range s.topics {
			w.broker.roles.check(c, topic)
		}
	}
}

// Problems returns the servers that are silent.
func (b *Broker) Problems() []problem.Problem { return *b.silence.problems.Load() }
