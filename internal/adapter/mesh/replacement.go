package mesh

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// A silent peer is closed early only for a replacement: another address of a router that was
// dialled, or a claimant of the name of a peer that was accepted. A standby exposer needs no close,
// because a request that was sent is never sent again.

// endpoint says where to dial a peer.
type endpoint struct {
	url     string
	address string // one IP address and port of the URL's host; empty means any
}

// leaveIfReplaced ends the connection to a silent router if another of its endpoints answers.
func (c *conn) leaveIfReplaced(v silence.Verdict) {
	defer c.isSeeking.Store(false)
	before, _ := c.socket.Waiting()
	to, ok := c.dialled.findReplacement(c.from)
	switch {
	case !ok:
		c.mesh.pause(silence.TryFor)
		return
	case v.State == silence.Mute:
		c.mesh.pause(silence.Every) // The answer may be that of the same router, which has just resumed.
	case !silence.IsStillDead(c.mesh.ctx, dialTCP, c.from):
		c.mesh.pause(silence.TryFor)
		return
	}
	if after, _ := c.socket.Waiting(); after == before && c.session.Load().isSilent() {
		c.dialled.replacement.Store(&to)
		c.abortSilent()
	}
}

// findReplacement tries all addresses of the peer's URLs but one, and returns the first to answer.
func (p *peer) findReplacement(except string) (found endpoint, ok bool) {
	ctx, cancel := context.WithTimeout(p.mesh.ctx, dialWait)
	defer cancel()
	var tries sync.WaitGroup
	var first sync.Once
	for _, url := range p.urls() {
		tries.Go(func() {
			for _, to := range resolve(ctx, url) {
				tries.Go(func() {
					if to.address != except && p.answers(ctx, to) {
						first.Do(func() { found = to })
						cancel()
					}
				})
			}
		})
	}
	tries.Wait()
	return found, found != endpoint{}
}

// resolve returns the endpoints of a valid URL, or none if the look-up fails.
func resolve(ctx context.Context, url string) (all []endpoint) {
	_, address, _ := peerAddress(url)
	host, port, _ := net.SplitHostPort(address)
	ips, _ := net.DefaultResolver.LookupHost(ctx, host)
	for _, ip := range ips {
		all = append(all, endpoint{url, net.JoinHostPort(ip, port)})
	}
	return all
}

// answers reports whether another router completes the WebSocket handshake, or sends a TCP message.
func (p *peer) answers(ctx context.Context, to endpoint) bool {
	ctx, cancel := context.WithTimeout(ctx, silence.TryFor)
	defer cancel()
	t, err := p.dial(ctx, to)
	if err != nil {
		return false
	}
	defer t.end()
	if tcp, ok := t.(*tcpTransport); ok {
		// A router that requires a login would close at a request, so it gets time to greet first.
		ask := time.AfterFunc(p.mesh.opts.GreetingWait*3/2, func() {
			frame := wire.AppendFrame(nil, newHeartbeat())
			tcp.netConn.Write(append(wire.AppendTCPHeader(nil, len(frame)), frame...))
		})
		defer ask.Stop()
		context.AfterFunc(ctx, func() { t.Abort(ctx.Err()) })
		_, _, _, err = t.next()
	}
	return err == nil && !p.mesh.listensAt(t.remote())
}

const (
	// claimWait is enough to find a holder dead, and less than rembus.python waits for its login.
	claimWait = silence.DeadAfter + 2*time.Second
	claimPoll = 100 * time.Millisecond

	// heardWithin is how lately the host of a holder must have been heard for a prompt refusal.
	heardWithin = time.Second
)

// claimName frees the name that c logs in with, if its holder is silent and may be closed. It waits
// while that is in doubt, because a component that has just started does not try again.
func (c *conn) claimName() {
	s := c.mesh.findSession(c.login.Name)
	if s == nil || c.mesh.opts.Overwrite || c.member != nil {
		return
	}
	holder := s.currentConn()
	if holder == nil || holder.dialled != nil {
		return
	}
	holder.watch()
	now := time.Now()
	if holder.claimedAt.Load() < now.Add(-holder.tcpState().Quiet).UnixNano() {
		holder.claimedAt.Store(now.UnixNano())
	}
	claimant := silence.Verdict{Since: time.Unix(0, holder.claimedAt.Load())}
	for s.currentConn() == holder && time.Since(now) < claimWait && c.mesh.ctx.Err() == nil {
		v := s.verdict()
		isSilentRouter := s.isNative() && v.IsSilent() && time.Since(v.Since) >= silence.MuteAfter
		switch {
		case isSilentRouter || v.IsStillDeadBeside(claimant):
			holder.abortSilent()
		case holder.tcpState().Quiet < heardWithin:
			return
		}
		if c.loginTimer != nil { // The claimant has given its proof in time.
			c.loginTimer.Reset(c.mesh.opts.ChallengeTimeout)
		}
		c.mesh.pause(claimPoll)
	}
}

// pause waits for a time, or until the mesh stops.
func (m *Mesh) pause(d time.Duration) {
	wake.After(m.ctx.Done(), d)
}
