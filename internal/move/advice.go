package move

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// Leftover is a backlog that the old broker has after the receivers have left.
type Leftover struct {
	*Address
	Count      uint64
	IsAccepted bool   // the operator has accepted the backlog
	Advice     string // says how the messages can be fetched
}

// Leftovers returns the backlogs that the run has left at old brokers.
func (r *Run) Leftovers() (all []Leftover) {
	for _, a := range r.Addresses {
		s := r.states[a]
		count := s.status.Backlog
		if count == nil || *count == 0 || a.From == a.To || a.IsCarried() || a.Left == Delay || (!s.isStranded && a.stage != finished) {
			continue
		}
		all = append(all, Leftover{Address: a, Count: *count, IsAccepted: !s.isStranded, Advice: a.adviceToFetch()})
	}
	return all
}

func (a *Address) adviceToFetch() string {
	switch {
	case a.Kind != survey.Queue: // A source cannot tell a topic's subscriptions apart.
		return "They are in its subscriptions: read or delete those at that broker."
	case a.Left != "":
		return "The queue is left: let a consumer at that broker take them, or transfer them with the broker's own tools."
	case a.lacksSpace:
		return "routectl retire carries them."
	}
	fetch := "To fetch them: " + guard.Command("source", "add", sourceName(a.Name), a.From.Hop+"/"+a.From.Address, "--to", a.Name, "--capabilities", string(a.routeCapability()))
	if a.NoCarrier == noCarryReason {
		return "If the new broker hands messages back, as a mirror does, pause the senders and add no source. " + fetch
	}
	return fetch
}

// sourceName returns a name for the source that fetches the rest of a queue.
func sourceName(address string) string {
	isOther := func(r rune) bool { return r > unicode.MaxASCII || (!unicode.IsLetter(r) && !unicode.IsDigit(r)) }
	name := "rest-" + strings.Join(strings.FieldsFunc(address, isOther), "-")
	return name[:min(len(name), 60)]
}

// Waiting returns the addresses whose senders have moved and whose receivers have not. These
// receivers get no new message until the move continues.
func (r *Run) Waiting() (names []string) {
	for _, a := range r.Addresses {
		if a.stage == sendersMoved && a.HoldsMessages() {
			names = append(names, a.Name)
		}
	}
	return names
}

// CommandToGoOn returns the command line that resumes this move, with the given flags added.
func (p *Plan) CommandToGoOn(flags ...string) string {
	return moveCommand(p.request.Patterns, p.request.URL, flags...)
}

// CommandsToGoBack returns the move commands that reverse the run. They need --force where messages
// wait at the new broker without a receiver or a carrier. That move then says how to fetch the
// messages. A topic whose publishers have moved cannot go back until its move has finished.
func (r *Run) CommandsToGoBack(flags ...string) (commands []string) {
	cannotGoBack := func(a *Address) bool { return a.stage == sendersMoved && a.Kind == survey.Topic }
	isUntouched := func(a *Address) bool { return a.From == a.To || cannotGoBack(a) }
	needsForce := func(a *Address) bool { return a.stage == sendersMoved && a.NoCarrier != "" }
	if slices.ContainsFunc(r.Addresses, needsForce) && !slices.Contains(flags, "--force") {
		flags = append(slices.Clip(flags), "--force")
	}
	for _, a := range r.Addresses {
		// Otherwise --force would give the queue a carrier on the way back.
		if a.Left == Left && (a.harm != "" || a.circle != "") {
			flags = append(slices.Clip(flags), "--leave", a.patterns[0])
		}
	}
	patterns := map[string][]string{} // keyed by URL
	for _, a := range r.Addresses {
		if isUntouched(a) || !a.HasBegun() {
			continue
		}
		url := a.From.Hop
		if a.From.Address != a.Name {
			url = a.Old().URL()
		}
		patterns[url] = append(patterns[url], a.patterns[0])
	}
	for _, url := range slices.Sorted(maps.Keys(patterns)) {
		if len(patterns) == 1 && url == survey.WithoutPath(url) && !slices.ContainsFunc(r.Addresses, isUntouched) {
			patterns[url] = r.request.Patterns
		}
		commands = append(commands, moveCommand(patterns[url], url, flags...))
	}
	return commands
}

// noteCreated records the queue and subscriptions that the new broker may have created for an
// address's standbys.
func (f *CheckFailure) noteCreated(a *Address, seen observation) {
	if a.HoldsMessages() && (a.IsCarried() || seen.linksAt(a.Name, a.From.Hop) > 0) {
		f.Created = append(f.Created, a.To.Address)
	}
	for _, x := range seen.of(a.Name).Subscriptions {
		if x.Hop == a.From.Hop && x.Attached {
			f.Subscribed = append(f.Subscribed, fmt.Sprintf("%s to %q", describeSubscription(x), a.To.Address))
		}
	}
}

// Warnings returns the problems that the operator should know of, but that do not stop the move.
func (p *Plan) Warnings() []string {
	warnings := append(p.warnOfState(), p.unmatchedLeaves(p.Addresses)...)
	names := map[string][]string{} // queue names, keyed by the warning that applies to them
	warn := func(format string, a ...any) { warnings = append(warnings, fmt.Sprintf(format, a...)) }
	for _, a := range p.moving() {
		hop := a.From.Hop
		listed := p.listingAt(a.From.Hop)
		if warning := p.Features[a.To.Hop].Warning; warning != "" {
			warn("%s", warning)
		}
		if file := p.Files[a.patterns[0]]; file != "" {
			warn("the move replaces link routes of the table file %s: remove them there afterwards", file)
		}
		warnings = append(warnings, p.warnOfDiverts(listed.divertsOf(a.brokerNode.queue), hop, a.To.Hop)...)
		for _, text := range p.warningsOfCarrier(a) {
			names[text] = append(names[text], a.Name)
		}
		if a.stage != planned {
			continue
		}
		if !listed.IsComplete {
			warn("%s cannot list its queues%s: a queue that no client has used moves only if a pattern without wildcards names it",
				hop, p.whyNoList(hop))
		}
		if a.HoldsMessages() && !listed.countsConsumers(a.brokerNode) {
			warn("%s", describeUncountedConsumers(hop))
		}
	}
	for text, queues := range names {
		warn("%s: %s", ListNames(queues), text)
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// warnOfState returns a warning if the router has no state directory. The warnings of a move or a
// retirement begin with this list, so it is never nil.
func (p *Plan) warnOfState() []string {
	if !p.IsStateless {
		return []string{}
	}
	return []string{"the router has no state directory, so a restart leads the clients back to the old broker, " +
		"and leaves their messages at the new one: set state in its configuration first"}
}

// warningsOfCarrier returns warnings about how a move's carrier affects a queue's messages.
func (p *Plan) warningsOfCarrier(a *Address) (warnings []string) {
	count := p.seen.countOf(a, p.Backlogs[a.Name])
	if !a.IsCarried() || !p.hasMessagesOrConsumers(a, count) {
		return nil
	}
	for _, loss := range p.lossesAtRabbitMQ(a) {
		warnings = append(warnings, loss+"; --leave gives a queue no carrier")
	}
	if a.stage == planned && !a.hasReceiversAhead && !p.seen.hasReceivers(a, p.request.Quiet) {
		warnings = append(warnings,
			"order is not kept, since no receiver empties the old queue: its carrier brings the old messages after newer ones")
	}
	return warnings
}

// ListNames joins the first 50 names with commas, and appends the number of the rest.
func ListNames(names []string) string {
	const most = 50
	list := strings.Join(names[:min(len(names), most)], ", ")
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", list, len(names)-most)
	}
	return list
}

// describeUncountedConsumers returns the warning for a broker that cannot count its consumers.
func describeUncountedConsumers(hop string) string {
	return hop + " cannot count its consumers, so the router would not notice one that bypasses it"
}

// whyNoList returns, in parentheses, why a broker has not listed its queues. It returns "" if there
// is no reason, or if the broker is Classic, which never lists them.
func (p *Plan) whyNoList(hop string) string {
	if reason := p.Listings[hop].Reason; reason != "" && p.Features[hop].Product != survey.Classic {
		return " (" + reason + ")"
	}
	return ""
}

// Command returns the command line of the request, without the name of the program.
func (p *Plan) Command() string { return strings.TrimPrefix(p.CommandToGoOn(), "routectl ") }

// CommandToClose returns the command that closes a client's connection.
func (h Holdup) CommandToClose(flags ...string) string {
	return guard.Command(append([]string{"connections", "--close", strconv.FormatUint(h.Connection, 10)}, flags...)...)
}

func moveCommand(patterns []string, url string, flags ...string) string {
	return guard.Command(slices.Concat([]string{"move"}, patterns, []string{routetable.MaskUserinfo(url)}, flags)...)
}
