package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberwire"
)

// A copy's head is what precedes the bare message: the header and the two sections of annotations.
// It is written when the copy is sent. A copy for a dialled hop gains this node's marks (loop.go),
// and a copy for a receiver loses the marks of all routers. Each section is read once, and written
// in the same pass.

// scanOpaque scans a message whose format is not AMQP's. It finds only the annotations that another
// router put in front. The rest is never read or changed, so such a message has no address of its
// own.
func (m *Message) scanOpaque(fromNode bool) {
	var s wire.Sections
	if fromNode {
		_ = wire.ScanHead(m.Payload, &s) // The scan fails where the opaque part begins.
	}
	if s.Header.Present() || !hasAnnotation(s.MessageAnnotations.Of(m.Payload), viaKey) {
		m.scan = wire.Sections{}
		return
	}
	m.scan = wire.Sections{
		DeliveryAnnotations: s.DeliveryAnnotations,
		MessageAnnotations:  s.MessageAnnotations,
		Bare:                int(s.MessageAnnotations.End),
	}
}

// marks are the encoded values of the message annotations that routers write. Each is nil if it is absent.
type marks struct{ via, passes, stamp []byte }

// take reports whether an annotation is a mark, and records the first value of each mark.
func (x *marks) take(key, value []byte) bool {
	var mark *[]byte
	switch string(key) {
	case viaKey:
		mark = &x.via
	case passesKey:
		mark = &x.passes
	case stampKey:
		mark = &x.stamp
	default:
		return false
	}
	if *mark == nil {
		*mark = value
	}
	return true
}

// readMarks sets annotated if routers have annotated the message. It returns the encoded value of viaKey, and
// whether the message has a stamp.
func (m *Message) readMarks() (via []byte, isStamped bool) {
	var entries wire.Entries
	entries.Reset(m.scan.MessageAnnotations.Of(m.Payload))
	hasOwn := false
	for entries.Next() {
		switch string(entries.Key()) {
		case viaKey:
			if via == nil {
				via = entries.Value()
			}
		case stampKey:
			isStamped = true
		case passesKey:
		default:
			hasOwn = true
		}
	}
	m.annotated = via != nil || isStamped
	hasOwn = hasOwn || entries.IsMalformed()
	if m.scan.DeliveryAnnotations.Present() {
		entries.Reset(m.scan.DeliveryAnnotations.Of(m.Payload))
		for entries.Next() {
			key := view(entries.Key())
			isRouters := key == towardKey || isForNextRouter(key)
			m.annotated = m.annotated || isRouters
			hasOwn = hasOwn || !isRouters
		}
	}
	m.onlyAnnotated = m.annotated && !hasOwn && !entries.IsMalformed()
	return via, isStamped
}

// isForNextRouter reports whether a delivery annotation is one that each router writes anew.
func isForNextRouter(key string) bool {
	switch key {
	case routeByKey, needKey, resumeKey, excusedKey, keptKey, awaitedKey, ticketKey:
		return true
	}
	return false
}

func hasAnnotation(section []byte, key string) bool {
	if len(section) == 0 {
		return false
	}
	_, ok, err := wire.LookupAnnotation(section, key)
	return ok && err == nil
}

// appendUnmarked appends the message annotations other than marks, and reads the marks into x. It
// returns the number of entries, or -1 if the section cannot be parsed.
func (m *Message) appendUnmarked(dst []byte, x *marks, dropsKind bool) (_ []byte, n int) {
	if !m.scan.MessageAnnotations.Present() {
		return dst, 0
	}
	var entries wire.Entries
	entries.Reset(m.scan.MessageAnnotations.Of(m.Payload))
	for entries.Next() {
		key := view(entries.Key())
		isDropped := (key == ccKey && m.isCarried()) || (dropsKind && product.IsKindKey(key))
		if !isDropped && !x.take(entries.Key(), entries.Value()) {
			dst = append(dst, entries.Entry()...)
			n++
		}
	}
	if entries.IsMalformed() {
		return dst, -1
	}
	return dst, n
}

// appendPlainMessage appends the message annotations, omitting the marks of routers. A section that
// cannot be parsed is appended unchanged.
func (m *Message) appendPlainMessage(dst []byte) []byte {
	dst, start := wire.BeginSection(dst, wire.CodeMessageAnnotations)
	dst, n := m.appendUnmarked(dst, &marks{}, false)
	if n < 0 {
		return append(dst[:start], m.scan.MessageAnnotations.Of(m.Payload)...)
	}
	return wire.EndSection(dst, start, n)
}

// appendMarked appends the message annotations, and adds to the marks a pass through node.
func (d *delivery) appendMarked(dst []byte, node *marker, o onward) []byte {
	var before marks
	dst, start := wire.BeginSection(dst, wire.CodeMessageAnnotations)
	dst, n := d.appendUnmarked(dst, &before, o.dropsKind)
	if n < 0 {
		return append(dst[:start], d.scan.MessageAnnotations.Of(d.Payload)...)
	}
	x := d.extras()
	if x.loop.forgetsPasses {
		before.via = nil
		before.passes = nil
	}
	switch {
	case x.identity.hasStamp():
		dst = x.identity.stamp.append(wire.AppendKey(dst, stampKey))
		n++
	case before.stamp != nil:
		dst = append(wire.AppendKey(dst, stampKey), before.stamp...)
		n++
	}
	dst = d.appendPasses(wire.AppendKey(dst, passesKey), before.passes, node, o.pass)
	dst = wire.AppendListWithString(wire.AppendKey(dst, viaKey), before.via, node.id)
	return wire.EndSection(dst, start, n+2)
}

// onward says how the annotations for a dialled hop differ from those of the message.
type onward struct {
	pass passKind

	name string // only for a router: see routeBy
	need need   // only for a router

	ticket string // only for the hub of this site

	dropsKind bool // only for Artemis

	resumes, isExcused, isKept bool // only for a router: see resumeKey, excusedKey and keptKey

	isAwaited bool // only for a router's source: see awaitedKey
}

// appendDeliveryAnnotations appends the delivery annotations, replacing the entries that routers
// wrote. toward is the address of a reply, or empty to keep the message's own entry. A receiver
// gets no router entries.
func (m *Message) appendDeliveryAnnotations(dst []byte, o onward, toward string, toReceiver bool) []byte {
	if !m.scan.DeliveryAnnotations.Present() && o == (onward{pass: o.pass}) && toward == "" {
		return dst
	}
	section := m.scan.DeliveryAnnotations.Of(m.Payload)
	dst, start := wire.BeginSection(dst, wire.CodeDeliveryAnnotations)
	var entries wire.Entries
	entries.Reset(section)
	n := 0
	for entries.Next() {
		switch key := view(entries.Key()); {
		case isForNextRouter(key), key == memberwire.Key, key == towardKey && (toReceiver || toward != ""):
		default:
			dst = append(dst, entries.Entry()...)
			n++
		}
	}
	if entries.IsMalformed() {
		return append(dst[:start], section...)
	}
	if !toReceiver {
		dst, n = appendTextEntry(dst, n, needKey, o.need.String())
		dst, n = appendTextEntry(dst, n, routeByKey, o.name)
		dst, n = appendTextEntry(dst, n, towardKey, toward)
		dst, n = appendTextEntry(dst, n, ticketKey, o.ticket)
		dst, n = appendFlag(dst, n, resumeKey, o.resumes)
		dst, n = appendFlag(dst, n, excusedKey, o.isExcused)
		dst, n = appendFlag(dst, n, keptKey, o.isKept)
		dst, n = appendFlag(dst, n, awaitedKey, o.isAwaited)
	}
	return wire.EndSection(dst, start, n)
}

// appendTextEntry appends an entry to a section that has n entries, unless text is empty. It
// returns the new count.
func appendTextEntry(dst []byte, n int, key, text string) ([]byte, int) {
	if text == "" {
		return dst, n
	}
	return wire.AppendString(wire.AppendKey(dst, key), bytesOf(text)), n + 1
}

// appendFlag is appendTextEntry for an entry that says all by its key.
func appendFlag(dst []byte, n int, key string, isSet bool) ([]byte, int) {
	if !isSet {
		return dst, n
	}
	return appendTextEntry(dst, n, key, "yes")
}

// appendPlain appends the annotations as receivers get them, without the entries of routers.
func (m *Message) appendPlain(dst []byte) []byte {
	s := &m.scan
	switch {
	case m.onlyAnnotated:
		return dst
	case !m.annotated:
		return append(dst, m.annotationSections()...)
	}
	dst = m.appendDeliveryAnnotations(dst, onward{}, "", true)
	if s.MessageAnnotations.Present() {
		dst = m.appendPlainMessage(dst)
	}
	return dst
}

// appendAnnotations appends the annotations that node sends to a dialled hop.
func (d *delivery) appendAnnotations(dst []byte, node *marker, o onward) []byte {
	var toward string
	if p := d.plan; p.hops.replyLink {
		address := p.addressOf(&d.Message)
		if to, ok := d.To(); !ok || string(to) != address || d.annotated {
			toward = address
		}
	}
	return d.appendMarked(d.appendDeliveryAnnotations(dst, o, toward, false), node, o)
}

// appendWith appends a section in which a key has a new encoded value; nil removes the key. A section
// that cannot be parsed is appended unchanged.
func appendWith(dst, section []byte, code uint64, key string, value []byte) []byte {
	out, err := wire.AppendMapWithEntry(dst, section, code, key, value)
	if err != nil {
		return append(dst, section...)
	}
	return out
}

// remoteNode returns the node id of the other end, which is empty for a broker. ok is false for a
// client's receiver.
func (q *sendQueue) remoteNode() (id string, ok bool) {
	if q.peer != nil {
		return q.peer.nodeID, true
	}
	if !q.toRouter() && !q.toSource() && !q.toSite() {
		return "", false
	}
	return q.conn.peerID, true
}

// property returns a copy of a property as text: an application property, else a standard one by its
// name in the specification. Predicates use inquiry.readProperty instead.
func (m *Message) property(name string) (string, bool) {
	var s wire.Sections
	if m.isOpaque() || (wire.ScanMessage(m.Payload, &s) != nil && (m.stream == nil || !s.PropertiesComplete)) {
		return "", false
	}
	if p := s.ApplicationProperties; p.End > p.Start {
		if v, ok, err := wire.ApplicationProperty(p.Of(m.Payload), name); err == nil && ok {
			return v, true
		}
	}
	if p := s.Properties; p.End > p.Start {
		if v, ok, err := wire.StandardProperty(p.Of(m.Payload), name); err == nil && ok {
			return v, true
		}
	}
	if source, ok := m.extras().origin.source.(PropertySource); ok {
		return source.MessageProperty(m, name)
	}
	return "", false
}
