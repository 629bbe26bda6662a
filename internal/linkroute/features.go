package linkroute

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// Brokers do not say what they lack. The router knows it of RabbitMQ, and of a broker that has
// refused a coordinator link.

const rabbitMQLacks = survey.Transactions | survey.Selectors | survey.Groups | survey.Delays

// lacksByOpen returns the features that the broker which has sent an open is known to lack.
func lacksByOpen(open *wire.Open) survey.Uses {
	if product, _ := open.Properties.Get("product"); fmt.Sprint(product) == "RabbitMQ" {
		return rabbitMQLacks
	}
	return 0
}

// noteOpen notes what a broker's open shows.
func (h *hopState) noteOpen(open *wire.Open) { h.lacks.Store(new(lacksByOpen(open))) }

// knownLacks returns what a broker lacks. isKnown is false if no client has been connected to it.
func (r *Router) knownLacks(name string) (_ survey.Uses, isKnown bool) {
	r.mu.Lock()
	h := r.hops[name]
	r.mu.Unlock()
	if h == nil || h.lacks.Load() == nil {
		return 0, false
	}
	lacks := *h.lacks.Load()
	if h.hasTransactions.Load() {
		return lacks &^ survey.Transactions, true
	}
	if h.refusesTransactions.Load() {
		lacks |= survey.Transactions
	}
	return lacks, true
}

// guessLacks is knownLacks, but also takes an address of RabbitMQ's for a sign of that broker.
func (r *Router) guessLacks(at survey.Place) (_ survey.Uses, isKnown bool) {
	lacks, isKnown := r.knownLacks(at.Hop)
	if !isKnown && survey.IsRabbitMQ(at.Address) {
		return rabbitMQLacks, true
	}
	return lacks, isKnown
}

// FeaturesAt says what a broker lacks, and may connect to it for that. The caller holds no lock.
func (r *Router) FeaturesAt(at survey.Place) survey.Features {
	hop, err := routetable.ParseHop(at.Hop)
	if err != nil {
		return survey.Features{}
	}
	b := r.Node.Broker(hop)
	lacks, isKnown := r.guessLacks(at)
	if err := r.checkReachable(&b); err != nil {
		return survey.Features{Lacks: lacks, Warning: clip(fmt.Sprintf("%s cannot be reached: %v", b.Name, err))}
	}
	if !isKnown {
		lacks = r.probeLacks(&b)
	}
	return survey.Features{Lacks: lacks, Warning: b.VirtualHostWarning()}
}

// checkReachable opens a socket to a broker, unless clients are connected to it.
func (r *Router) checkReachable(b *Broker) error {
	isInUse := func(h HopState) bool { return h.Name == b.Name && h.Connections > 0 }
	if slices.ContainsFunc(r.Hops(), isInUse) {
		return nil
	}
	addresses, err := b.Dial()
	for _, o := range addresses {
		ctx, cancel := context.WithTimeout(r.stopped, probeTimeout)
		var nc net.Conn
		nc, err = amqp.DialSocket(ctx, o)
		cancel()
		if err == nil {
			return nc.Close()
		}
	}
	return err
}

// probeTimeout is how long an edit waits for each answer of a broker.
const probeTimeout = time.Second

// probeLacks connects to a broker, and returns what it shows of itself. The caller holds no lock.
func (r *Router) probeLacks(b *Broker) survey.Uses {
	addresses, err := b.Dial()
	if err != nil || len(addresses) == 0 {
		return 0
	}
	if open := r.fetchOpen(addresses[0]); open != nil {
		return lacksByOpen(open)
	}
	if r.greetsAsRabbitMQ(addresses[0]) {
		return rabbitMQLacks
	}
	return 0
}

// fetchOpen returns the open that a broker sends after the hop's own login, or nil.
func (r *Router) fetchOpen(o amqp.DialOptions) (open *wire.Open) {
	ctx, cancel := context.WithTimeout(r.stopped, probeTimeout)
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

// greetsAsRabbitMQ needs no login, which a hop with login: client may lack. RabbitMQ answers the
// header of AMQP 0-9-1 with a frame that names the product.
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
	frame, _ := io.ReadAll(io.LimitReader(nc, int64(size))) // A part of it may do.
	return bytes.Contains(frame, []byte("RabbitMQ"))
}
