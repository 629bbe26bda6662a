package dataplane

import "github.com/fingerpost/fingerpost/internal/amqp/engine"

// linkKind says who sends on an inbound link. Each kind has an entry in linkKinds and, if the node
// itself attaches such links, a linkOwner.
type linkKind uint8

const (
	senderLink     linkKind = iota // a client, a broker, or a router that dialled this node
	managementLink                 // a client that sends requests to $management
	replyLink                      // a router that returns replies
	neighbourLink                  // a router of the mesh
	memberLink                     // a member of the cluster, or the hub of this site, which has routed the message
	sourceLink                     // a broker that this node pulls from
	replyQueueLink                 // a broker that has a temporary queue for a caller
	inletLink                      // an adapter of another system
)

// linkRules says how the messages of a kind of link are treated.
type linkRules struct {
	isTraffic   bool // messages are counted, traced, streamed and throttled
	hasCredit   bool // the sender is limited by credit
	screensAll  bool // even a message without annotations is screened
	checksLoops bool // messages may have passed this node before
	takesNames  bool // a router at the other end may give a message a name to be routed by
	takesNeeds  bool // a router at the other end may say which receivers a message needs
	isPushed    bool // a router at the other end sends messages by its own routes
	waitsAgain  bool // a message whose only receiver leaves before getting it may wait for another

	// entersCluster means that a message's earlier pass through any member of the cluster counts as
	// a pass through this node.
	entersCluster bool

	// hasLetters means that every failure gets a dead letter. Otherwise only pre-settled copies get
	// a dead letter, since the other end handles a failed outcome itself.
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
	memberLink:     {isTraffic: true, hasCredit: true},
	sourceLink:     {isTraffic: true, hasCredit: true, checksLoops: true, takesNames: true, entersCluster: true, hasLetters: true},
	replyQueueLink: {isTraffic: true, hasCredit: true, isPushed: true, waitsAgain: true, hasLetters: true},
	inletLink:      {isTraffic: true},
}

func (l *inboundLink) rules() *linkRules { return &linkKinds[l.kind] }

// kindOfSender returns the kind of a link that the other end attaches to a target.
func (c *conn) kindOfSender(target string) linkKind {
	switch {
	case c.member != nil:
		return memberLink
	case target == managementAddress:
		return managementLink
	case c.isToNeighbour():
		return neighbourLink
	}
	return senderLink
}

// linkOwner is the part of the node that has attached an inbound link: a source, a reply queue, or the end
// of a reply link. Its methods are called under the lock.
type linkOwner interface {
	handleAttached(*engine.Link)
	handleDetached(err error)

	// limitCredit returns the credit that the other end should have, given its current credit and
	// the free part of the link's window.
	limitCredit(have, free int) int

	// admit is called before each lookup of a message, and holdUndeliverable after it. If admit
	// returns false or holdUndeliverable returns true, the owner has held the message or ended it.
	admit(*delivery) bool
	holdUndeliverable(*delivery, *plan) bool

	// handleOutcome may withhold an outcome from the other end, by delivery.passSenderOn or abandonSender.
	handleOutcome(*delivery, Outcome)
}

// source returns the source that owns the link, or nil. l may be nil. Any goroutine may call it.
func (l *inboundLink) source() (s *source) {
	if l != nil {
		s, _ = l.owner.(*source)
	}
	return s
}
