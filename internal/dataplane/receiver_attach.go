package dataplane

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/routetable"
)

// A receiver's attach becomes a route. A receiver on orders that gets the id 7 adds
//
//	orders --> link:7
//
// with pick=any if it asks for a queue, as an optional route if it is a tap, and with its selector. The
// answer to the attach leaves only after the route is in the table (receiver_edits.go), so the client
// misses no message that is sent after it has seen the answer.

// handleReceiverAttach answers a peer that wants to receive, and routes its address to the link.
func (c *conn) handleReceiverAttach(l *engine.Link) *engine.LinkError {
	src := l.Remote().Source
	if src == nil {
		return &engine.LinkError{Condition: wire.CondInvalidField, Text: "a receiver needs a source"}
	}
	address := c.addressOfReceiver(l)
	switch {
	case address == "":
		return &engine.LinkError{Condition: wire.CondInvalidField, Text: "a receiver needs a source address, or a dynamic source"}
	case c.member != nil && address == receiversAddress:
		return c.handleAnnouncerAttach(l)
	case c.member != nil && address == gapAddress:
		return c.handleGapAttach(l)
	case c.claimsRouter() && address == joinAddress:
		return c.handleJoinAttach(l)
	case c.claimsRouter() && address == replyPattern(c.peerID):
		return c.handleReplyAttach(l)
	}

	// Find out what kind of receiver is asked for, and whether the client may have it.
	r := &receiver{address: address, private: src.Dynamic, isDynamic: src.Dynamic, pick: pickOf(src)}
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
	if err := r.checkNotDurable(src); err != nil {
		return err
	}
	filters, refusal := readFilters(src.Filter, c.noLocalSelector(address))
	if refusal != nil {
		return refusal
	}
	r.selector = filters.selector
	isOfSite := c.isOfSite() && namedBySource
	if err := c.checkNoLocal(r, src); err != nil {
		return err
	}
	if isOfSite {
		if err := c.checkInterest(r); err != nil {
			return err
		}
	}

	// Make its send queue.
	if c.client.wholeOnly {
		l.NeverAbort()
	}
	r.defaultState = defaultOutcome(src)
	r.wantsNotice = slices.Contains(l.Remote().DesiredCapabilities, amqp.BacklogNotice)
	r.wantsAwaitedKey = slices.Contains(l.Remote().DesiredCapabilities, capTellsFailures)
	r.id = c.node.nextID.Add(1)
	r.sendQueue = sendQueue{
		node:     c.node,
		mu:       c.transport.Mutex(),
		conn:     c,
		link:     l,
		competes: r.pick != routetable.PickAll,
	}
	if isOfSite {
		r.farEnd = endsAtSite
	} else if c.claimsRouter() {
		r.farEnd = endsAtSource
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

	// The attach can no longer be refused here.
	filters.logIgnored(r)
	r.warnIfWildcard()
	l.Context = r
	if src.Dynamic {
		c.node.dynamic.add(address, &dynamicAddress{})
	}
	if namedBySource && !r.private && !isOfSite {
		r.asked = c.rememberAttach(l)
	}
	c.node.stats.count.by.links[linkReceiver].Add(1)
	if c.replies.puller == nil && slices.Contains(l.Remote().DesiredCapabilities, capReturnsReplies) {
		c.replies.puller = &pullerReplies{}
	}
	c.attachReplyLink() // It must precede the first request.

	accept := r.prepareAnswer(mode, filters.applied)
	if replay != nil {
		replay.receiver = r
		replay.accept = accept
		c.node.clock.schedule(replay.begin)
		return nil
	}
	r.subscribe(accept)
	return nil
}

// addressOfReceiver returns the address whose messages a link with a source gets, or "" if it names none.
func (c *conn) addressOfReceiver(l *engine.Link) string {
	switch src, target := l.Remote().Source, l.Remote().Target; {
	case src.Dynamic:
		return c.node.newReplyAddress()
	case src.Address == managementAddress && target != nil && target.Address != "":
		return target.Address // Management requests name it in reply-to.
	default:
		return src.Address
	}
}

// prepareAnswer returns the function that accepts the receiver's attach. mode is the distribution mode
// that the node has chosen for it, if any.
func (r *receiver) prepareAnswer(mode wire.Symbol, filters wire.Map) (accept func()) {
	l := r.link
	answer := answerTo(l.Remote().Source, r.address, filters)
	if r.isPattern {
		answer.Capabilities = append(answer.Capabilities, capPattern)
	}
	if mode != "" {
		answer.DistributionMode = mode
	}
	var options engine.AttachOptions
	if r.isTap {
		answer.Capabilities = append(answer.Capabilities, capTap)
		options.Properties = r.node.passing.tapProperties(r)
	}
	target := l.Remote().Target
	return func() { l.Accept(answer, target, 0, options) }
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
		answer.DynamicNodeProperties = wire.DeleteOnClose()
	}
	for _, s := range src.Capabilities {
		switch s {
		case capQueue, capTopic, capTemporaryQueue, capTemporaryTopic:
			answer.Capabilities = append(answer.Capabilities, s)
		}
	}
	return answer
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
		remedy := guard.Command("add", pattern, "route:"+address)
		if strings.Contains(remedy, `\`) { // The log doubles a backslash, which would undo the quoting.
			remedy = "routectl add PATTERN route:ADDRESS"
		}
		r.node.log.Warn("a broker's wildcards are literal here, so this receiver gets only the messages to exactly its address: add a route to it",
			"address", address, "remedy", remedy, "from", r.conn.caller.Remote)
	}
}
