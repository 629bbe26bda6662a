package move

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// MaxSources is the number of stored sources at which further queues get no carrier. A router
// allows 1,000 sources, and operators need some for themselves.
const MaxSources = 900

// carrierSpec describes the carrier that one queue needs.
type carrierSpec struct {
	from, to         survey.Place
	name             string      // the address by which the messages are routed
	fromKind, toKind survey.Kind // the capabilities requested from each broker
}

func (c carrierSpec) trials() []survey.Trial {
	return []survey.Trial{
		{Hop: c.from.Hop, Address: c.from.Address, Capability: c.fromKind},
		{Hop: c.to.Hop, Address: c.to.Address, Capability: c.toKind, IsSender: true},
	}
}

// carrierAt returns the source that implements c at a cluster member, or at a single router.
func (c carrierSpec) carrierAt(member string) Source {
	s := Source{URL: c.from.Hop + "/" + c.from.Address, To: c.name, Capabilities: string(c.fromKind), IsCarrier: true, IsStored: true}
	return s.runBy(member)
}

// runBy returns the carrier, assigned to a member. The name differs for each queue and member, so
// that a replacement can be added before the old carrier is deleted.
func (s Source) runBy(member string) Source {
	const most = 45 // A source's name has up to 64 characters.
	isOther := func(r rune) bool { return r > unicode.MaxASCII || (!unicode.IsLetter(r) && !unicode.IsDigit(r)) }
	words := strings.Join(strings.FieldsFunc(s.To, isOther), "-")
	sum := sha256.Sum256([]byte(s.URL + "\n" + member))
	s.Name = fmt.Sprintf("carry-%s-%x", words[:min(len(words), most)], sum[:4])
	s.Member = member
	return s
}

// carrierSpecsOf returns a carrierSpec for each queue of an address.
func (p *Plan) carrierSpecsOf(a *Address) (all []carrierSpec) {
	parts := p.seen.parts[a.Name]
	if len(parts) == 0 || !p.listingAt(a.From.Hop).lacksQueue(a.brokerNode) {
		from := survey.Place{Hop: a.From.Hop, Address: a.brokerNode.queue}
		all = append(all, carrierSpec{from, a.To, a.Name, a.routeCapability(), a.routeCapability()})
	}
	for _, part := range parts {
		_, queue := survey.CutQueue(part)
		from := survey.Place{Hop: a.From.Hop, Address: qualify(a.brokerNode.queue, queue)}
		if from.Address != a.brokerNode.queue {
			to := survey.Place{Hop: a.To.Hop, Address: a.To.Address + survey.Qualifier + queue}
			all = append(all, carrierSpec{from, to, part, survey.Queue, survey.Queue})
		}
	}
	return all
}

// carriers returns the existing carriers, keyed by the queue that they read.
func (p *Plan) carriers() map[survey.Place]Source {
	if p.byQueue == nil {
		p.byQueue = map[survey.Place]Source{}
		for _, s := range p.Sources {
			if at := s.Place(); s.IsCarrier {
				p.byQueue[survey.Place{Hop: at.Hop, Address: p.resolveNode(at).queue}] = s
			}
		}
	}
	return p.byQueue
}

// carriedPlaces returns the set of queues that already have a carrier. The caller may modify it.
func (p *Plan) carriedPlaces() map[survey.Place]bool {
	places := map[survey.Place]bool{}
	for at := range p.carriers() {
		places[at] = true
	}
	return places
}

// assignCarriers decides which queues get a carrier. Queues with a backlog have priority.
func (p *Plan) assignCarriers() {
	queues := slices.DeleteFunc(p.moving(), func(a *Address) bool { return a.Kind != survey.Queue || a.isSendersOnly || a.Left == Delay })
	rank := func(a *Address) int {
		if count := p.Backlogs[a.Name].Backlog; count != nil && *count > 0 {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(queues, func(a, b *Address) int { return rank(a) - rank(b) })
	isCarried := p.carriedPlaces()
	stored := countStored(p.Sources)
	for _, a := range queues {
		carrierSpecs := p.carrierSpecsOf(a)
		added := slices.DeleteFunc(slices.Clone(carrierSpecs), func(c carrierSpec) bool { return isCarried[c.from] })
		a.NoCarrier = p.whyNoCarrier(a, carrierSpecs)
		if a.NoCarrier == "" {
			p.judgeHarm(a, added)
		}
		if a.NoCarrier == "" && len(added) > 0 && stored+len(added) > MaxSources {
			a.NoCarrier = fmt.Sprintf("%d sources are stored already, and each carrier has a connection to the old broker; routectl retire carries these in turns",
				MaxSources)
			a.lacksSpace = true
		}
		if a.NoCarrier != "" {
			continue
		}
		a.carrierSpecs = carrierSpecs
		stored += len(added)
		for _, c := range added {
			isCarried[c.from] = true
		}
	}
}

// judgeHarm marks a queue as left if new carriers would alter its messages or get them back, unless
// the operator has accepted that. A queue that cannot be judged is left in any case.
func (p *Plan) judgeHarm(a *Address, added []carrierSpec) {
	for _, c := range added {
		a.harm = cmp.Or(a.harm, p.whyAltered(c))
		a.circle = cmp.Or(a.circle, p.whyCircle(c))
	}
	switch {
	case len(added) > 0 && p.isUndescribed(a):
		a.leave(undescribedReason)
	case a.circle != "" && !p.request.accepts(Circle):
		a.leave(circleReason)
	case a.harm != "" && !p.request.accepts(Altered):
		a.leave(alteredReason)
	}
}

const alteredReason = "carrying would alter it"

func (a *Address) leave(reason string) {
	a.Left = Left
	a.NoCarrier = reason
}

func (p *Plan) hasCarrier(c carrierSpec) bool { return p.carriers()[c.from].Name != "" }

func countStored(sources []Source) (n int) {
	for _, s := range sources {
		if s.IsStored {
			n++
		}
	}
	return n
}

const noCarryReason = "--no-carry"

// whyNoCarrier returns why a queue cannot be carried, or "".
func (p *Plan) whyNoCarrier(a *Address, carrierSpecs []carrierSpec) string {
	lacksUser := func(hop string) string { return fmt.Sprintf("the hop %s has no user", hop) }
	switch {
	case a.Left == Left:
		return leftByName
	case p.request.NoCarry:
		return noCarryReason
	case p.IsScoped:
		return "an operator with an edit list may not add sources"
	case !p.Features[a.From.Hop].HasUser:
		return lacksUser(a.From.Hop)
	case !p.Features[a.To.Hop].HasUser:
		return lacksUser(a.To.Hop)
	case a.isInOtherVirtualHost:
		return "it is used in another virtual host than the hop's own"
	case !a.brokerNode.isPlain():
		return "the address stands for several queues"
	case strings.Contains(a.brokerNode.queue, "?"):
		return "the broker would take the end of its name for a receiver's options"
	case strings.HasPrefix(a.Name, "$") || strings.Contains(a.Name, "://") || strings.ContainsFunc(a.Name, unicode.IsControl):
		return "a source cannot route by this name"
	}
	for _, c := range carrierSpecs {
		for _, t := range c.trials() {
			switch refusal := p.Refusals[t]; {
			case refusal.Reason == "":
			case refusal.IsMissing:
				return fmt.Sprintf("%s has no such queue", t.Hop)
			case t.IsSender:
				return fmt.Sprintf("the user of the hop %s may not send there (%s)", t.Hop, p.describeRefusal(t))
			default:
				return fmt.Sprintf("the user of the hop %s may not read there (%s)", t.Hop, p.describeRefusal(t))
			}
		}
	}
	return ""
}

// describeRefusal returns the broker's text for the first trial that the broker refused with the
// same error condition as t. Each refusal names its queue, so thousands of queues would otherwise
// get a line each in the plan.
func (p *Plan) describeRefusal(t survey.Trial) string {
	reason := p.Refusals[t].Reason
	kind := fmt.Sprint(t.Hop, t.IsSender, conditionIn(reason))
	p.samples[kind] = cmp.Or(p.samples[kind], reason)
	return p.samples[kind]
}

// conditionIn returns the AMQP error condition in a refusal, or the whole text if it has none.
func conditionIn(reason string) string {
	for word := range strings.FieldsSeq(reason) {
		if strings.HasPrefix(word, "amqp:") && !strings.HasPrefix(word, "amqp://") {
			return strings.TrimRight(word, ":,")
		}
	}
	return reason
}

// Trials returns the links that the hops' users must be able to attach, so that the carriers can work.
func (p *Plan) Trials() (trials []survey.Trial) {
	for _, a := range p.Addresses {
		for _, c := range a.carrierSpecs {
			trials = append(trials, c.trials()...)
		}
	}
	return trials
}

// carriersOf returns the stored carriers that route by the name of an address or of its parts.
func (p *Plan) carriersOf(a *Address) (carriers []Source) {
	for _, s := range p.Sources {
		parent, _ := survey.CutQueue(s.To)
		if s.IsCarrier && s.IsStored && (s.To == a.Name || (parent == a.Name && len(a.patterns) > 1)) {
			carriers = append(carriers, s)
		}
	}
	return carriers
}

// reconcileCarriers adds the carriers that an address lacks, and deletes the carriers of the move that
// this move reverses. It also reassigns to this member the carriers of members that are down.
func (r *Run) reconcileCarriers(a *Address, isCarried map[survey.Place]bool, c *Change) {
	if r.IsScoped {
		return
	}
	for _, x := range a.carrierSpecs {
		if !isCarried[x.from] {
			isCarried[x.from] = true
			c.Add = append(c.Add, x.carrierAt(r.Member))
		}
	}
	for _, s := range r.carriersOf(a) {
		switch {
		case s.Place().Hop == a.To.Hop:
			c.Delete = append(c.Delete, s.Name)
		case r.isOrphan(s):
			c.Add = append(c.Add, s.runBy(r.Member))
			c.Delete = append(c.Delete, s.Name)
		}
	}
}

// dropUnwantedCarriers deletes the carriers of the queues that --leave names.
func (r *Run) dropUnwantedCarriers(c *Change) {
	if r.IsScoped || len(r.leaves) == 0 {
		return
	}
	for _, a := range r.Addresses {
		if a.Left == "" || a.harm != "" {
			continue
		}
		for _, s := range r.carriersOf(a) {
			// If this move reverses an earlier move, reconcileCarriers deletes that move's carrier,
			// after the links have switched.
			if s.Place().Hop != a.To.Hop {
				c.Delete = append(c.Delete, s.Name)
			}
		}
	}
}

// isOrphan reports whether the member that should run a source is down or gone.
func (p *Plan) isOrphan(s Source) bool {
	isUp := func(m survey.Member) bool { return m.Name == s.Member && m.Answered }
	return s.Member != "" && s.Member != p.Member && !slices.ContainsFunc(p.seen.Members, isUp)
}

// CarriedQueues returns the old queue of each carrier that the plan's own addresses have.
func (p *Plan) CarriedQueues() (queues []survey.Node) {
	isListed := map[string]bool{}
	for _, a := range p.Addresses {
		for _, s := range p.carriersOf(a) {
			at := s.Place()
			if _, queue := survey.CutQueue(at.Address); queue == "" && p.Features[at.Hop].Product == survey.Artemis {
				at.Address += survey.Qualifier + at.Address // Artemis would count all queues of the address.
			}
			if !isListed[s.Name] {
				isListed[s.Name] = true
				queues = append(queues, survey.Node{Name: s.To, Hop: at.Hop, Address: at.Address})
			}
		}
	}
	return queues
}

// noteSources records that the router has added and deleted the sources of a change.
func (p *Plan) noteSources(c *Change) {
	isGone := map[string]bool{}
	for _, name := range c.Delete {
		isGone[name] = true
	}
	for _, s := range c.Add {
		isGone[s.Name] = true
	}
	kept := slices.DeleteFunc(slices.Clone(p.Sources), func(s Source) bool { return isGone[s.Name] })
	p.Sources = append(kept, c.Add...)
	p.byQueue = nil
}
