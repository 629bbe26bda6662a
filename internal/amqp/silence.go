package amqp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// This file applies the rule of package silence to AMQP. An owner calls Judge regularly. For a
// silent peer it looks for a replacement, among its routes or by FindReplacement. If one answers,
// it calls ConfirmSilence and then AbortSilent. None of these needs the lock.

// defaultPatience is how long a dialled peer without a replacement may be silent.
const defaultPatience = 2 * time.Minute

// SetIdleTimeout applies the idle time-out that a user has set for the peer. If that is 0, the peer
// is asked for frequent heartbeats, and the connection may be closed early.
func (o *DialOptions) SetIdleTimeout(configured time.Duration) {
	o.Engine.IdleTimeout = configured
	o.Engine.MaxSilence = 0
	if configured == 0 {
		o.Engine.IdleTimeout = silence.Heartbeat
		o.Engine.MaxSilence = defaultPatience
	}
}

// SpareHeartbeats asks for no more heartbeats than the time-out needs. Judge then notices only a
// dead peer.
func (o *DialOptions) SpareHeartbeats() {
	if o.Engine.MaxSilence != 0 {
		o.Engine.IdleTimeout = o.Engine.MaxSilence / 2
	}
}

// AgreeIdleTimeout applies an idle time-out that both ends have agreed on after the open frames. Each then
// sends heartbeats for it, and closes the connection after twice that time without a frame. The caller
// holds the lock.
func (c *Conn) AgreeIdleTimeout(idle time.Duration) {
	c.Engine.AgreeIdleTimeout(idle)
	c.scheduleTick(0)
}

// dialledPeer records how a connection was dialled.
type dialledPeer struct {
	address        string       // DialOptions.Address
	socketAddress  string       // differs from address if there is a proxy
	connect        silence.Dial // DialOptions.Connect
	owesHeartbeats bool
	mayCloseEarly  bool
	hasOwnTimeout  bool // a user has set the idle time-out
}

func (o *DialOptions) peer() *dialledPeer {
	isDefault := o.Engine.MaxSilence != 0
	return &dialledPeer{
		address: o.Address, socketAddress: o.socketAddress(), connect: o.Connect,
		owesHeartbeats: isDefault && o.Engine.IdleTimeout == silence.Heartbeat, mayCloseEarly: isDefault,
		hasOwnTimeout: !isDefault && o.Engine.IdleTimeout > 0,
	}
}

// OwesHeartbeats reports whether the peer was asked for enough heartbeats to be judged mute.
func (c *Conn) OwesHeartbeats() bool { return c.dialled != nil && c.dialled.owesHeartbeats }

// IsReading reports whether the connection waits for bytes, and so would hear its peer.
func (c *Conn) IsReading() bool {
	_, isWaiting := c.reader.Waiting()
	return isWaiting
}

// Judge says whether the peer is silent: see [silence.Watch.Judge].
func (c *Conn) Judge() silence.Verdict {
	if c.watch.Load() == nil {
		w := silence.NewWatch(c.netConn, &c.reader)
		w.StaysQuiet = c.dialled != nil && c.dialled.hasOwnTimeout
		c.watch.CompareAndSwap(nil, w)
	}
	select {
	case <-c.quit: // The read has ended because of the abort, which would look like an answer.
		return c.watch.Load().Verdict(time.Now())
	default:
		return c.watch.Load().Judge(time.Now(), c.OwesHeartbeats())
	}
}

// SilentFor returns how long the peer has been silent according to the latest Judge, or 0.
func (c *Conn) SilentFor() time.Duration {
	if w := c.watch.Load(); w != nil {
		if v := w.Verdict(time.Now()); v.IsSilent() {
			return time.Since(v.Since)
		}
	}
	return 0
}

// MayCloseEarly reports whether a dialled connection may be closed if a replacement answers.
// isBroker says that the peer is a broker or a router, and not an application.
func (c *Conn) MayCloseEarly(v silence.Verdict, isBroker bool) bool {
	isGone := v.State == silence.Dead || (v.State == silence.Mute && isBroker)
	return isGone && c.dialled != nil && c.dialled.mayCloseEarly
}

// FindReplacement returns the index of the first address that answers in place of the silent peer
// of a dialled connection, or -1. The peer's own address counts if its name leads to another host.
func (c *Conn) FindReplacement(ctx context.Context, addresses []DialOptions) int {
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make([]chan bool, len(addresses))
	for i, o := range addresses {
		results[i] = make(chan bool, 1)
		probes.Go(func() { results[i] <- c.leadElsewhere(ctx, &o) && Probe(ctx, o) == nil })
	}
	return slices.IndexFunc(results, func(answered chan bool) bool { return <-answered })
}

// leadElsewhere removes the silent peer from the hosts that o leads to, and reports whether any
// host is left.
func (c *Conn) leadElsewhere(ctx context.Context, o *DialOptions) bool {
	isName, err := o.LookUp(ctx)
	if err != nil {
		return false
	}
	if !isName || o.Proxy != nil {
		return o.Address != c.dialled.address
	}
	i := slices.Index(o.resolved, c.RemoteAddr().String())
	if i < 0 {
		return true
	}
	o.resolved = slices.Delete(o.resolved, i, i+1)
	// The other addresses of a mute peer's name may belong to the same paused broker.
	return len(o.resolved) > 0 && c.Judge().State == silence.Dead
}

// Probe returns an error unless an AMQP server runs at an address. It waits for the server's protocol
// header, since a frozen host still accepts connections. It does not log in.
func Probe(ctx context.Context, o DialOptions) error { return ProbeWithin(ctx, o, silence.TryFor) }

// ProbeWithin is Probe with another time limit than that of a replacement.
func ProbeWithin(ctx context.Context, o DialOptions, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	nc, err := o.open(ctx)
	if err != nil {
		return err
	}
	defer nc.Close()
	stop := context.AfterFunc(ctx, func() { socket.Lowest(nc).Close() })
	defer stop()
	header := []byte(engine.HeaderSASL)
	if _, err = nc.Write(header); err == nil {
		_, err = io.ReadFull(nc, header)
	}
	if err != nil || !strings.HasPrefix(string(header), "AMQP") {
		return errors.New("it accepts connections, but does not answer in AMQP")
	}
	return nil
}

// resumeWithin is how long a mute peer gets after a replacement has answered. One pause may have
// held up both.
const resumeWithin = time.Second

// ConfirmSilence reports whether a dialled peer still has the verdict v on a fresh try, which takes
// a second. Call it after a replacement has answered.
func (c *Conn) ConfirmSilence(ctx context.Context, v silence.Verdict) bool {
	if v.State == silence.Dead {
		return c.isStillDead(ctx) && c.Judge().State == silence.Dead
	}
	select {
	case <-time.After(resumeWithin):
		return c.Judge().State == silence.Mute
	case <-ctx.Done():
		return false
	}
}

func (c *Conn) isStillDead(ctx context.Context) bool {
	if connect := c.dialled.connect; connect != nil {
		return silence.IsStillDead(ctx, connect, c.dialled.socketAddress)
	}
	return silence.IsStillDead(ctx, DialTCP, c.RemoteAddr().String())
}

// AbortSilent ends the connection to a peer that has a replacement, and discards what the peer has
// not acknowledged. The caller must not hold the lock.
func (c *Conn) AbortSilent(v silence.Verdict) {
	socket.DiscardOnClose(c.netConn)
	c.Abort(SilenceError(v))
	socket.Lowest(c.netConn).Close() // TLS would wait to send its closing alert.
}

// SilenceError returns the cause with which AbortSilent ends a connection.
func SilenceError(v silence.Verdict) error {
	return &engine.ConnectionError{
		Condition: wire.CondConnectionForced, Silent: true,
		Text: fmt.Sprintf("silent for %v, and a replacement answers", time.Since(v.Since).Round(time.Second)),
	}
}
