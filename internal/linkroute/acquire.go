package linkroute

import "github.com/fingerpost/fingerpost/internal/amqp/wire"

// txnIDProperty makes a receiver's flow acquire messages within a transaction (AMQP 1.0 part 4, 4.4.3).
const txnIDProperty = "txn-id"

// acquire handles a flow that has txnIDProperty. The flow's credit waits until the broker has
// declared the transaction.
func (l *link) acquire(id any, f *wire.Flow) {
	binaryID, _ := id.([]byte)
	l.acquiresIn = l.client.findTransaction(binaryID)
	l.acquiring = &wire.Flow{Drain: f.Drain, Echo: f.Echo, Properties: without(f.Properties, txnIDProperty)}
	l.passAcquiring()
}

func (l *link) awaitsDeclare() bool { return l.acquiring != nil }

// passAcquiring forwards a flow that names a transaction, once the broker has declared that
// transaction.
func (l *link) passAcquiring() {
	f := l.acquiring
	t := l.acquiresIn
	if f == nil || l.far == nil || (!t.touch(l.far) && t.failure == nil) {
		return
	}
	l.acquiring = nil
	if t.failure != nil {
		l.fail(t.failure)
		return
	}
	f.Properties = append(f.Properties, wire.KV{Key: wire.Symbol(txnIDProperty), Value: t.brokerID})
	l.handleReceiverFlow(f)
}
