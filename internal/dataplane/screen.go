package dataplane

import "github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"

// Some messages can be decided without a lookup. Screening ends these, in this order:
//
//	a message on a reply link, to no reply address         rejected as not found
//	a message that keeps returning to this router          rejected as a loop: loop.go
//	a message whose time to live has passed                rejected as expired
//	a message that the mesh has brought by another path    accepted, without a copy
//
// It also reads what earlier routers have written into the message, such as a name to route it by. An
// ordinary client's message has none of that, and leaves at the first test.

// screen makes the checks that need no lookup, which depend on the kind of link. It reports whether
// the message should be routed. If not, the message already has its outcome. Every message passes
// here first, so its trace begins here.
func (l *inboundLink) screen(d *delivery) bool {
	if l.kind == memberLink {
		return d.annotated || l.screenFromMember(d) // A deferred stream comes here twice.
	}
	if l.conn.node.traces.Any() {
		l.beginTrace(d)
	}
	hasFields := d.hasScreenedFields()
	if !hasFields && !d.hasAnnotations() && !l.rules().screensAll {
		return true
	}
	c := l.conn
	// The message was screened when its first part arrived, and was then deferred.
	if d.stream != nil && d.stream.arrived {
		return true
	}
	isStamped, ok := l.screenMarks(d)
	if !ok {
		return false
	}
	if l.kind == neighbourLink {
		d.ensureExtras().naming.lookupAs = l.target
	}
	if hasFields {
		d.readHeader()
	}
	if d.isExpired(d.receivedAt) {
		d.fail(cause.Expired, nil)
		return false
	}
	if isStamped {
		isDuplicate := c.recordArrival(l, d)
		if isDuplicate {
			d.accept()
			return false
		}
	}
	if l.kind == neighbourLink {
		l.storeForNeighbour(d)
	}
	if hasFields {
		c.learnReplyRoute(d)
	}
	return true
}

// screenMarks reads the annotations that routers have added to a message. isStamped reports whether
// the message has a stampKey annotation. If ok is false, the message is in a loop or came on a reply
// link without a reply address, and already has its outcome.
func (l *inboundLink) screenMarks(d *delivery) (isStamped, ok bool) {
	if l.hasKnownMarks(d) {
		d.annotated = true
		d.onlyAnnotated = true
		return false, true
	}
	c := l.conn
	members := c.node.cluster.membership.Load()
	via, isStamped := d.readMarks()
	if d.annotated && d.scan.DeliveryAnnotations.Present() {
		l.readGivenName(d)
		l.readNeed(d)
		l.readFlags(d)
	}
	if l.kind == replyLink && !c.checkReply(d) {
		return false, false
	}
	mayBeInLoop := d.annotated && l.rules().checksLoops && !d.isCarried()
	if mayBeInLoop && !c.checkReturn(l, d, via) {
		return false, false
	}
	if !isStamped {
		l.rememberMarks(d, members)
	}
	return isStamped, true
}

// readFlags applies what the previous router says of its copy.
func (l *inboundLink) readFlags(d *delivery) {
	section := d.scan.DeliveryAnnotations.Of(d.Payload)
	if l.handBack.takesBack && hasAnnotation(section, resumeKey) {
		l.handBack.isFenced.Store(false)
	}
	if l.handBack.readsReasons && hasAnnotation(section, excusedKey) {
		d.ensureExtras().loop.isExcused = true
	}
	if l.handBack.takesBack && hasAnnotation(section, keptKey) {
		d.ensureExtras().keeper = keptByEarlierStore
	}
	if l.conn.isOfSite() {
		l.readTicket(d, section)
	}
	if s := l.source(); s != nil {
		s.readAwaited(d, section)
	}
}
