package move

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
)

// Leaving says why a queue is left: it gets no carrier, and must become empty in another way. It is
// empty for all other addresses.
type Leaving string

// The reasons to leave a queue, as the plan marks them.
const (
	Left  Leaving = "left"  // --leave names it, or a carrier could do harm
	Delay Leaving = "delay" // a delay queue, whose messages expire into other queues
)

const leftByName = "--leave names it"

// compileLeave returns a test for each pattern of Leave.
func (q Request) compileLeave() (tests []func(string) bool, err error) {
	for _, pattern := range q.Leave {
		matches, err := routepattern.CompileMatch(pattern)
		if err != nil {
			return nil, fmt.Errorf("--leave %q: %w", pattern, err)
		}
		tests = append(tests, matches)
	}
	return tests, nil
}

// whyLeft returns why a queue is left regardless of what a carrier would do, or "". A stream is
// never left, because it never becomes empty.
func (p *Plan) whyLeft(a *Address) Leaving {
	switch {
	case a.Kind != survey.Queue, p.isStream(a):
		return ""
	case p.isDelayQueue(a):
		return Delay
	case slices.ContainsFunc(p.leaves, a.isNamedBy):
		return Left
	}
	return ""
}

func (p *Plan) isStream(a *Address) bool {
	return p.listingAt(a.From.Hop).queueOf(a.brokerNode).IsStream || p.seen.of(a.Name).Kind == survey.Stream
}

// isNamedBy reports whether a pattern matches the address's name, or the bare name of its queue at RabbitMQ.
func (a *Address) isNamedBy(matches func(string) bool) bool {
	bare := bareNameOf(cmp.Or(a.brokerNode.queue, a.Name))
	return matches(a.Name) || (bare != "" && matches(bare))
}

// bareNameOf returns NAME for one of RabbitMQ's addresses of a queue, such as /queues/NAME, and otherwise "".
func bareNameOf(address string) string {
	path, isQueue := survey.RabbitMQQueue(address)
	bare, err := url.PathUnescape(strings.TrimPrefix(path, "/queues/"))
	if !isQueue || !strings.HasPrefix(address, "/") || err != nil {
		return ""
	}
	return bare
}

// isDelayQueue reports whether a RabbitMQ queue only holds messages until they expire, and then
// dead-letters them with their own routing keys. A carrier would replace those keys.
func (p *Plan) isDelayQueue(a *Address) bool {
	q := p.listingAt(a.From.Hop).queueOf(a.brokerNode)
	if !q.HasTTL || !q.DeadLettersByOwnKey || q.Consumers > 0 || a.isInOtherVirtualHost {
		return false
	}
	hasCarrier := p.carriers()[survey.Place{Hop: a.From.Hop, Address: a.brokerNode.queue}].Name != ""
	isReceiverOfQueue := func(seen *survey.Address) bool {
		e := survey.EndAt(seen.Receivers, a.From.Hop)
		return e.Hop != "" && p.resolveNode(survey.Place{Hop: e.Hop, Address: cmp.Or(e.Node, seen.Address)}).queue == a.brokerNode.queue
	}
	return !hasCarrier && len(p.seen.of(a.Name).Receivers) == 0 && !slices.ContainsFunc(p.seen.Addresses, isReceiverOfQueue)
}

// unmatchedLeaves returns a warning for each pattern of --leave that names none of the queues.
func (p *Plan) unmatchedLeaves(addresses []*Address) (warnings []string) {
	for i, matches := range p.leaves {
		isMatch := func(a *Address) bool { return a.Left != "" && a.isNamedBy(matches) }
		if !slices.ContainsFunc(addresses, isMatch) {
			warnings = append(warnings, fmt.Sprintf("--leave %q matches no queue that can be left", p.request.Leave[i]))
		}
	}
	return warnings
}
