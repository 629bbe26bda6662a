// Package amqp carries engine connections over sockets: it listens and dials, reads batches of frames into an engine, writes
// what comes out, and keeps the clock for timeouts.
//
// Each Conn has one lock, which guards its engine and whatever its owner keeps beside it. The reader goroutine of a
// connection handles all frames of one read under that lock, then releases it and calls Owner.AfterInput. Locks are leaves: nobody
// holds two. Read first: (*Conn).Serve in conn.go, then (*Conn).Release in write.go.
//
// Sources and passed links share the rules by which a receiver changes connections when a token is renewed. Read
// changeover.go first:
//
//	token.go              when a token is due, late and expiring
//	probe.go, sampler.go  whether an address is a queue or a topic
//	readahead.go          a subscription's backlog in memory
//	silence.go            a broker that does not answer a drain
//	sharing.go            a subscription that the old and the new link share
//	overlap.go            messages that the old and the new subscription both have
//	commits.go            messages that the old subscription has yet to get
//	returns.go            unsettled messages that a queue delivers again
//	doubts.go             settled messages whose outcome may not have arrived
package amqp
