package forwarder

import (
	"cmp"
	"container/list"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/routetable"
)

// receiver is a link on which a client receives messages. It is the outlet of the hop link:ID. Its
// attach adds a route, which is removed with the link.
type receiver struct {
	sendQueue
	id               uint64
	address          string
	private          bool // the node generated the address
	isPattern        bool
	isTap            bool // the receiver only watches, so its route is optional
	pick             routetable.Pick
	selector         string
	isAnswered       bool // the client accepted a link that the node attached
	isContainerReply bool // the node attached it: see replycontainer.go
	hasRoute         bool // addRoute was called
	wantsNotice      bool // the client has asked for announceBacklog
	ready            readySignal
	asked            askedAttach
	defaultState     *wire.State // the source's default outcome, or nil
	// paths lists the *replyPath values that use this link. replyRoutes.mu guards it.
	paths *list.List
}

func (r *receiver) origin() string { return "link:" + strconv.FormatUint(r.id, 10) }

// capQueue is the source capability of competing consumers.
const capQueue = wire.Symbol("queue")

// capTopic is the source capability of receivers that each get a copy, which is the default.
const capTopic = wire.Symbol("topic")

// capTap is the source capability of receivers that only watch. The answer also has it as a link
// property, which more client libraries can read.
const capTap = wire.Symbol("fingerpost:tap")

// handleReceiverAttach answers a peer that wants to receive, and routes its address to the link.
func (c *conn) handleReceiverAttach(l *engine.Link) *engine.LinkError {
	src := l.Remote().Source
	if src == nil {
		return &engine.LinkError{Condition: wire.CondInvalidField, Text: "a receiver needs a source"}
	}
	address := src.Address
	switch {
	case src.Dynamic:
		address = c.node.newReplyAddress()
	case address == managementAddress && l.Remote().Target != nil && l.Remote().Target.Address != "":
		address = l.Remote().Target.Address // Management requests name it in reply-to.
	case address == "":
		return &engine.LinkError{Condition: wire.CondInvalidField, Text: "a receiver needs a source address, or a dynamic source"}
	}
	if c.member != nil && address == receiversAddress {
		return c.handleAnnouncerAttach(l)
	}
	if c.member != nil && address == gapAddress {
		return c.handleGapAttach(l)
	}
	if c.peerID != "" && address == replyPattern(c.peerID) {
		return c.handleReplyAttach(l)
	}
	r := &receiver{address: address, private: src.Dynamic, pick: pickOf(src)}
	namedBySource := address == src.Address // The address is neither dynamic nor that of the target.
	r.isTap = namedBySource && slices.Contains(src.Capabilities, capTap)
	if err := cmp.Or(checkNotRabbitManagement(l, address), c.node.checkNotBrowser(src, r.isTap)); err != nil {
		return err
	}
	var mode wire.Symbol
	if namedBySource && !r.isTap {
		mode = c.defaultMode(src)
	}
	if mode == modeMove {
		r.pick = routetable.PickAny
	}
	r.isPattern = namedBySource && slices.Contains(src.Capabilities, capPattern)
	if err := c.mayReceive(r, namedBySource); err != nil {
		return err
	}
	if err := c.node.checkReceivable(r); err != nil {
		return &engine.LinkError{Condition: wire.CondNotAllowed, Text: err.Error()}
	}
	filters, refusal := readFilters(src.Filter, c.noLocalSelector(address))
	if refusal != nil {
		return refusal
	}
	r.selector = filters.selector
	if c.client.wholeOnly {
		l.NeverAbort()
	}
	r.defaultState = defaultOutcome(src)
	r.wantsNotice = slices.Contains(l.Remote().DesiredCapabilities, amqp.BacklogNotice)
	r.id = c.node.nextID.Add(1)
	r.sendQueue = sendQueue{
		node:     c.node,
		mu:       c.transport.Mutex(),
		conn:     c,
		link:     l,
		toSource: c.peerID != "",
		competes: r.pick != routetable.PickAll,
	}
	var replay *pendingReplay
	if scheme, name := c.node.replayer(address); scheme != nil {
		if err := checkOrdered(address, scheme, name); err != nil {
			return err
		}
		replay, refusal = c.replayAsked(l, scheme, name, &filters)
		if refusal != nil {
			return refusal
		}
		r.startCursor(scheme, l)
	}
	filters.logIgnored(r)
	r.warnIfDurable(src)
	r.warnIfWildcard()
	l.Context = r
	if namedBySource && !r.private {
		r.asked = c.rememberAttach(l)
	}
	c.node.stats.count.by.links[linkReceiver].Add(1)
	answer := answerTo(src, address, filters.applied)
	if r.isPattern {
		answer.Capabilities = append(answer.Capabilities, capPattern)
	}
	if mode != "" {
		answer.DistributionMode = mode
	}
	var options engine.AttachOptions
	if r.isTap {
		answer.Capabilities = append(answer.Capabilities, capTap)
		options.Properties = c.node.passing.tapProperties(r)
	}
	target := l.Remote().Target
	accept := func() { l.Accept(answer, target, 0, options) }
	if replay != nil {
		replay.receiver = r
		replay.accept = accept
		c.node.clock.schedule(replay.begin)
		return nil
	}
	r.addRoute(r.subscription())
	accept()
	return nil
}

// answerTo returns the source that the node provides, whatever was asked for (AMQP 1.0 part 3,
// 3.5.3). It is not durable, expires with the link, and has only the filters that the node applies.
func answerTo(src *wire.Source, address string, applied wire.Map) *wire.Source {
	answer := &wire.Source{
		Address: src.Address, HasAddress: true, ExpiryPolicy: wire.ExpireLinkDetach,
		DistributionMode: src.DistributionMode, Outcomes: src.Outcomes, Filter: applied,
	}
	if defaultOutcome(src) != nil {
		answer.DefaultOutcome = src.DefaultOutcome
	}
	if src.Dynamic {
		answer.Address = address
		answer.Dynamic = true
		answer.DynamicNodeProperties = deleteOnClose()
	}
	for _, s := range src.Capabilities {
		switch s {
		case capQueue, capTopic, capTemporaryQueue, capTemporaryTopic:
			answer.Capabilities = append(answer.Capabilities, s)
		}
	}
	return answer
}

// defaultOutcome returns the source's default-outcome, or nil if it has no valid one.
func defaultOutcome(src *wire.Source) *wire.State {
	s := &wire.State{}
	if src.DefaultOutcome == nil || s.Parse(src.DefaultOutcome) != nil {
		return nil
	}
	isOutcome := wire.Accepted <= s.Kind && s.Kind <= wire.Modified
	if !isOutcome {
		return nil
	}
	return s
}

// defaultOutcome returns the outcome that applies if the receiver settles a copy without an
// outcome. It is nil unless the receiver's source names a default (AMQP 1.0 part 3, 3.5.3). The
// caller holds the lock.
func (q *sendQueue) defaultOutcome() *wire.State {
	if q.link != nil {
		if r, ok := q.link.Context.(*receiver); ok {
			return r.defaultState
		}
	}
	return nil
}

// checkReceivable returns an error if the address cannot be received from.
func (n *Node) checkReceivable(r *receiver) error {
	ordered, _ := n.replayer(r.address)
	switch {
	case r.isTap && r.pick != routetable.PickAll:
		return errors.New("a tap gets a copy of every message: it cannot be a competing consumer too")
	case r.isTap && ordered != nil:
		return fmt.Errorf("%.200q: every receiver of events gets its own copy: attach without the tap", r.address)
	case r.address == routetable.NullAddress: // Routes to it discard, so a receiver would wait for ever.
		return errors.New("nothing is received from null: routes to it discard their messages")
	case !r.isPattern:
		if pattern := r.pattern(); pattern == "" || len(pattern) > routetable.MaxTextBytes {
			return fmt.Errorf("the address %.200q cannot be received from", r.address)
		}
		return nil
	}
	if ordered != nil {
		return fmt.Errorf("%.200q: an ordered stream is received by its name, not by a pattern", r.address)
	}
	return routetable.ValidatePattern(r.address)
}

// warnIfWildcard logs that a word of the address, which a broker would take for a wildcard, is literal.
func (r *receiver) warnIfWildcard() {
	if r.isPattern || !strings.ContainsAny(r.address, "*#>") {
		return
	}
	words := strings.FieldsFunc(r.address, func(c rune) bool { return c == '.' || c == '/' })
	if !slices.ContainsFunc(words, func(word string) bool { return word == "*" || word == "#" || word == ">" }) {
		return
	}
	address := fmt.Sprintf("%.200s", masked(r.address))
	pattern := strings.NewReplacer("#", "*", ">", "*").Replace(address)
	if r.node.table.Snapshot().Find(pattern, "route:"+address, routetable.OriginOperator) == nil {
		r.node.log.Warn("a broker's wildcards are literal here, so this receiver gets only the messages to exactly its address: add a route to it",
			"address", address, "remedy", guard.Command("add", pattern, "route:"+address), "from", r.conn.caller.Remote)
	}
}

// pattern returns the pattern of the receiver's route, or "" if none matches just its address.
func (r *receiver) pattern() string {
	if r.isPattern {
		return r.address
	}
	if pattern, ok := routetable.QuotePattern(r.address); ok {
		return pattern
	}
	return ""
}

// subscription returns the command that adds the receiver's route.
func (r *receiver) subscription() admin.Subscribe {
	return admin.Subscribe{
		Origin:   r.origin(),
		Pattern:  r.pattern(),
		Address:  r.origin(),
		Pick:     r.pick,
		Optional: r.isTap,
		Selector: r.selector,
	}
}

// addRoute registers the receiver and queues the addition of its route. The answer to its attach is
// sent only after the route is added: see conn.Defer. The caller holds the lock.
func (r *receiver) addRoute(command admin.Subscribe) {
	r.hasRoute = true
	r.node.mu.Lock()
	r.node.receivers[r.id] = r
	r.node.mu.Unlock()
	r.conn.editTable(command, func(err error) {
		if err != nil && r.link != nil {
			r.link.Detach(&engine.LinkError{Condition: wire.CondNotAllowed, Text: err.Error()})
		}
	})
}

// newReceiver makes the outlet of a link for replies. The caller holds the lock, and adds the route.
func (c *conn) newReceiver(l *engine.Link, address string) *receiver {
	return &receiver{
		id:        c.node.nextID.Add(1),
		address:   address,
		private:   true,
		sendQueue: sendQueue{node: c.node, mu: c.transport.Mutex(), conn: c, link: l},
	}
}

// pickOf returns how a receiver shares its address: it gets every message unless it asks for a queue.
func pickOf(src *wire.Source) routetable.Pick {
	if src.DistributionMode == modeMove || slices.Contains(src.Capabilities, capQueue) {
		return routetable.PickAny
	}
	return routetable.PickAll
}

// close returns the copies that the receiver did not get, and queues the withdrawal of its route.
func (r *receiver) close() {
	if r.cursor != nil {
		r.cursor.leave()
	}
	r.sendQueue.close()
	switch {
	case r.toRouter:
		r.node.replies.release(r)
	case r.isContainerReply:
		r.conn.containerLinkEnded(r)
	}
	// Unregister the receiver only after its route is gone, so that no route lacks its receiver.
	r.conn.editTable(admin.Withdraw{Origin: r.origin()}, func(error) {
		r.node.mu.Lock()
		delete(r.node.receivers, r.id)
		r.node.mu.Unlock()
	})
}
