package linkroute

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// noteOpen records the features that a broker's open frame shows.
func (h *hopState) noteOpen(open *wire.Open) { h.features.Store(new(survey.ReadOpen(open))) }

// knownFeatures returns the features that client connections have observed at a broker. If none
// have, an address in RabbitMQ's format is taken as evidence that the broker is RabbitMQ.
func (r *Router) knownFeatures(at survey.Place) (_ survey.Features, isKnown bool) {
	r.mu.Lock()
	h := r.hops[at.Hop]
	r.mu.Unlock()
	switch {
	case h != nil && h.features.Load() != nil:
	case survey.IsRabbitMQ(at.Address):
		return survey.FeaturesOfRabbitMQ(), true
	default:
		return survey.Features{}, false
	}
	f := *h.features.Load()
	if h.hasTransactions.Load() {
		f.Lacks &^= survey.Transactions
	} else if h.refusesTransactions.Load() {
		f.Lacks |= survey.Transactions
	}
	return f, true
}

// FeaturesAt returns the features that a broker offers and lacks. It may connect to the broker to
// find out. The caller holds no lock.
func (r *Router) FeaturesAt(n survey.Node) survey.Features {
	hop, err := routetable.ParseHop(n.Hop)
	if err != nil {
		return survey.Features{}
	}
	b := r.Node.Broker(hop)
	if n.IsNoted && !b.IsListed {
		return survey.Features{IsUnlisted: true}
	}
	f, isKnown := r.knownFeatures(survey.Place{Hop: n.Hop, Address: n.Address})
	warning := b.VirtualHostWarning()
	up, down, err := r.checkAddresses(&b)
	if len(up) == 0 && err != nil {
		warning = clip(fmt.Sprintf("%s cannot be reached: %v", b.Name, err))
		f.IsUnreachable = true
	} else if !isKnown {
		f = r.probeAddresses(up, planProbeTimeout)
	}
	f.DownAddresses = down
	f.Warning = warning
	f.HasUser = b.HasUser
	f.VirtualHost = b.VirtualHost
	f.KeepsVirtualHost = b.ClientLogin && !b.ForcesVirtualHost
	return f
}

// DialOwn returns the dial options for reaching a hop with the hop's own login. Credentials in a
// route's URL are not available, because a hop's name omits them.
func (r *Router) DialOwn(name string) ([]amqp.DialOptions, error) {
	hop, err := routetable.ParseHop(name)
	if err != nil {
		return nil, err
	}
	b := r.Node.Broker(hop)
	if !b.HasUser && (b.ClientLogin || hop.HasUser) {
		return nil, errors.New("the hop has no user of its own to ask with: give it one in hops: of the configuration")
	}
	return r.addressesByHealth(&b)
}

func isDownOrSilent(a failover.Address) bool {
	return a.State == failover.Down || a.State == failover.Silent
}

// addressesByHealth returns a broker's addresses, with those that are known to be down last.
func (r *Router) addressesByHealth(b *Broker) ([]amqp.DialOptions, error) {
	rank := map[string]int{}
	for _, a := range r.Addresses.Report()[b.Name] {
		if isDownOrSilent(a) {
			rank[a.Address] = 1
		}
	}
	addresses, err := b.Dial()
	byRank := func(x, y amqp.DialOptions) int { return rank[x.Address] - rank[y.Address] }
	return slices.SortedStableFunc(slices.Values(addresses), byRank), err
}

// checkAddresses tries all addresses of a broker at once. err is one of the failures.
func (r *Router) checkAddresses(b *Broker) (up []amqp.DialOptions, down []string, err error) {
	addresses, err := b.Dial()
	failures := make([]error, len(addresses))
	var checks sync.WaitGroup
	for i, o := range addresses {
		checks.Go(func() {
			if len(addresses) == 1 {
				failures[i] = r.checkSocket(b, o)
			} else { // The other nodes would hide one that is frozen, and only accepts connections.
				failures[i] = amqp.Probe(r.stopped, o)
			}
		})
	}
	checks.Wait()
	for i, o := range addresses {
		if failures[i] == nil {
			up = append(up, o)
		} else {
			down = append(down, o.Address)
			err = failures[i]
		}
	}
	return up, down, err
}

// checkSocket opens a socket to a broker, unless clients are connected to it.
func (r *Router) checkSocket(b *Broker, o amqp.DialOptions) error {
	isInUse := func(h HopState) bool { return h.Name == b.Name && h.Connections > 0 }
	if slices.ContainsFunc(r.Hops(), isInUse) {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.stopped, probeTimeout)
	defer cancel()
	nc, err := amqp.DialSocket(ctx, o)
	if err != nil {
		return err
	}
	return nc.Close()
}

// An edit of the table waits up to probeTimeout for each answer from a broker. Planning a move can
// afford the longer planProbeTimeout, which a broker that has just started may need to send its
// open frame.
const (
	probeTimeout     = time.Second
	planProbeTimeout = 5 * time.Second
)

// probeFeatures connects to a broker and returns the features that it shows. The caller holds no
// lock.
func (r *Router) probeFeatures(b *Broker, timeout time.Duration) survey.Features {
	addresses, _ := r.addressesByHealth(b) // After an error there is none to try.
	return r.probeAddresses(addresses, timeout)
}

// probeAddresses returns the features of the first address that shows any.
func (r *Router) probeAddresses(addresses []amqp.DialOptions, timeout time.Duration) survey.Features {
	for _, o := range addresses {
		if open := r.fetchOpen(o, timeout); open != nil {
			return survey.ReadOpen(open)
		}
		if r.greetsAsRabbitMQ(o) {
			return survey.FeaturesOfRabbitMQ()
		}
	}
	return survey.Features{}
}

// fetchOpen returns the open that a broker sends after the hop's own login, or nil.
func (r *Router) fetchOpen(o amqp.DialOptions, timeout time.Duration) (open *wire.Open) {
	ctx, cancel := context.WithTimeout(r.stopped, timeout)
	defer cancel()
	conn, err := amqp.Dial(ctx, o, func(*amqp.Conn) amqp.Owner { return amqp.IdleOwner{} })
	if err != nil {
		return nil
	}
	conn.Do(func() {
		open = conn.Engine.Remote()
		conn.CloseLocked(nil)
	})
	return open
}

// greetsAsRabbitMQ reports whether the broker is RabbitMQ, which answers the AMQP 0-9-1 header with
// a frame that names the product. The check needs no login, which matters because a hop with login:
// client may have none.
func (r *Router) greetsAsRabbitMQ(o amqp.DialOptions) bool {
	const header, frameHead, maxFrame = "AMQP\x00\x00\x09\x01", 7, 4096 // AMQP 0-9-1, 4.2.2 and 4.2.3
	ctx, cancel := context.WithTimeout(r.stopped, probeTimeout)
	defer cancel()
	nc, err := amqp.DialSocket(ctx, o)
	if err != nil {
		return false
	}
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	if _, err := io.WriteString(nc, header); err != nil {
		return false
	}
	head := make([]byte, frameHead)
	if _, err := io.ReadFull(nc, head); err != nil || bytes.HasPrefix(head, []byte("AMQP")) {
		return false
	}
	size := min(binary.BigEndian.Uint32(head[3:]), maxFrame)
	frame, _ := io.ReadAll(io.LimitReader(nc, int64(size))) // A partial frame may be enough.
	return bytes.Contains(frame, []byte("RabbitMQ"))
}
