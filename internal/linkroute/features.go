package linkroute

import (
	"context"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/survey"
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

// probeTimeout is how long an edit waits for a broker's open.
const probeTimeout = time.Second

// probeLacks connects to a broker with the hop's own login, and returns what its open shows. The
// caller holds no lock.
func (r *Router) probeLacks(b *Broker) survey.Uses {
	addresses, err := b.Dial()
	if err != nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(r.stopped, probeTimeout)
	defer cancel()
	for _, o := range addresses {
		conn, err := amqp.Dial(ctx, o, func(*amqp.Conn) amqp.Owner { return amqp.IdleOwner{} })
		if err != nil {
			continue
		}
		var lacks survey.Uses
		conn.Do(func() {
			lacks = lacksByOpen(conn.Engine.Remote())
			conn.CloseLocked(nil)
		})
		return lacks
	}
	return 0
}
