package linkroute

import "github.com/fingerpost/fingerpost/internal/amqp/wire"

// A receiver may ask to get its messages within a transaction, by naming that in a flow (AMQP 1.0
// part 4, 4.4.3). The client knows only the router's id, and the broker may have yet to declare the
// transaction. So the flow and its credit wait:
//
//	client --> flow, txn-id 7 --> acquire --------> declare -----------> broker
//	                              passAcquiring <-- declared, id X <----
//	                                            --> flow, txn-id X ---->
//
// link.send changes the id back in the broker's transfers.

// txnIDProperty is the property of a flow that names the transaction.
const txnIDProperty = "txn-id"

// acquisition is a receiver's request for messages within a transaction.
type acquisition struct {
	txn  *transaction // the latest transaction named in a flow, or nil
	flow *wire.Flow   // the flow that named txn, until the broker declares it
}

// acquire handles a flow that has txnIDProperty.
func (l *link) acquire(id any, f *wire.Flow) {
	binaryID, _ := id.([]byte)
	l.acquisition = acquisition{
		txn:  l.client.findTransaction(binaryID),
		flow: &wire.Flow{Drain: f.Drain, Echo: f.Echo, Properties: without(f.Properties, txnIDProperty)},
	}
	l.passAcquiring()
}

func (l *link) awaitsDeclare() bool { return l.acquisition.flow != nil }

// passAcquiring forwards a flow that names a transaction, once the broker has declared that
// transaction.
func (l *link) passAcquiring() {
	f := l.acquisition.flow
	t := l.acquisition.txn
	if f == nil || l.far == nil {
		return
	}
	if isDeclared := t.touch(l.far); !isDeclared && t.failure == nil {
		return
	}
	l.acquisition.flow = nil
	if t.failure != nil {
		l.fail(t.failure)
		return
	}
	f.Properties = append(f.Properties, wire.KV{Key: wire.Symbol(txnIDProperty), Value: t.brokerID})
	l.handleReceiverFlow(f)
}
