package forwarder

import "github.com/fingerpost/fingerpost/internal/amqp/engine"

// linkKind says who sends on an inbound link. A kind is a row of linkKinds and, if the node itself
// attaches such links, a linkOwner.
type linkKind uint8

const (
	senderLink     linkKind = iota // a client, a broker, or a router that dialled this one
	managementLink                 // a client that sends requests to $management
	replyLink                      // a router that this one dialled, which returns replies
	neighbourLink                  // a router of the mesh
	memberLink                     // a member of the cluster, which has routed the message
	sourceLink                     // a broker that this node pulls from
	inletLink                      // an adapter of another protocol
)

// linkRules says how the messages of a kind of link are treated.
type linkRules struct {
	isTraffic   bool // they are counted, traced, streamed and throttled
	hasCredit   bool // credit holds their sender back
	screensAll  bool // even one without annotations is screened
	checksLoops bool // they may have been here before
	takesNames  bool // a router at the other end may have given them a name to be routed by
	takesNeeds  bool // it may have given them a need
	isPushed    bool // if a router is at the other end, its routes have sent them
	waitsAgain  bool // one whose only receiver leaves without seeing it may wait for another

	// entersCluster counts a pass through a member as one through this node.
	entersCluster bool

	// hasLetters gives every failure a dead letter. Otherwise only pre-settled copies get one, since the
	// other end has its own answer to an outcome.
	hasLetters bool
}

var linkKinds = [...]linkRules{
	senderLink: {
		isTraffic: true, hasCredit: true, checksLoops: true, takesNames: true, takesNeeds: true, isPushed: true, waitsAgain: true,
		entersCluster: true, hasLetters: true,
	},
	managementLink: {hasCredit: true, checksLoops: true},
	replyLink:      {isTraffic: true, hasCredit: true, screensAll: true, checksLoops: true, isPushed: true, waitsAgain: true, hasLetters: true},
	neighbourLink: {
		isTraffic: true, hasCredit: true, screensAll: true, checksLoops: true, takesNames: true, takesNeeds: true, isPushed: true,
		waitsAgain: true, hasLetters: true,
	},
	memberLink: {isTraffic: true, hasCredit: true},
	sourceLink: {isTraffic: true, hasCredit: true, checksLoops: true, takesNames: true, entersCluster: true, hasLetters: true},
	inletLink:  {isTraffic: true},
}

func (l *inboundLink) rules() *linkRules { return &linkKinds[l.kind] }

// kindOfSender returns the kind of a link that the other end attaches to a target.
func (c *conn) kindOfSender(target string) linkKind {
	switch {
	case c.member != nil:
		return memberLink
	case target == managementAddress:
		return managementLink
	case c.dialled != nil && c.dialled.neighbour != nil:
		return neighbourLink
	}
	return senderLink
}

// linkOwner is the part of the node that has attached an inbound link: a source, or a peer that wants its
// replies. Its methods are called under the lock.
type linkOwner interface {
	handleAttached(*engine.Link)
	handleDetached(err error)

	// limitCredit returns the credit that the other end should have, given what it has and what is free of
	// the link's window.
	limitCredit(have, free int) int

	// admit is called before each lookup of a message, and holds after it. If admit returns false or holds
	// returns true, the owner has held the message or ended it.
	admit(*delivery) bool
	holds(*delivery, *plan) bool

	// handleOutcome may keep an outcome from the other end, by clearing delivery.in.
	handleOutcome(*delivery, Outcome)
}

// source returns the source that owns the link, or nil. l may be nil. Any goroutine may call it.
func (l *inboundLink) source() (s *source) {
	if l != nil {
		s, _ = l.owner.(*source)
	}
	return s
}
