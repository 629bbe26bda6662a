package move

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// Leftover is a backlog that the old broker has after the receivers have left.
type Leftover struct {
	*Address
	Count      uint64
	IsAccepted bool   // by Request.Force
	Command    string // that fetches it; empty for a topic, whose subscriptions a source cannot tell apart
}

// Leftovers returns the backlogs that the run has left at old brokers.
func (r *Run) Leftovers() (all []Leftover) {
	for _, a := range r.Addresses {
		s := r.states[a]
		count := s.status.Backlog
		if count == nil || *count == 0 || a.From == a.To || !s.isStranded && a.stage != finished {
			continue
		}
		x := Leftover{Address: a, Count: *count, IsAccepted: !s.isStranded}
		if a.Kind == survey.Queue {
			x.Command = command("source", "add", sourceName(a.Name), a.From.Hop+"/"+a.From.Address, "--to", a.Name, "--capabilities", "queue")
		}
		all = append(all, x)
	}
	return all
}

// sourceName returns a name for the source that fetches the rest of a queue.
func sourceName(address string) string {
	isOther := func(r rune) bool { return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	name := "rest-" + strings.Join(strings.FieldsFunc(address, isOther), "-")
	return name[:min(len(name), 60)]
}

// Waiting returns the addresses whose senders have moved and whose receivers have not. Those get no
// new message until the move goes on.
func (r *Run) Waiting() (names []string) {
	for _, a := range r.Addresses {
		if a.stage == sendersMoved && a.HoldsMessages() {
			names = append(names, a.Name)
		}
	}
	return names
}

// CommandToGoOn returns the command line of the request, with some flags added.
func (p *Plan) CommandToGoOn(flags ...string) string {
	return moveCommand(p.request.Patterns, p.request.URL, flags...)
}

// CommandsToGoBack returns the moves that lead the addresses back. They need --force where messages
// wait at the new broker and no receiver does; the move then says how to fetch those.
func (r *Run) CommandsToGoBack(flags ...string) (commands []string) {
	if len(r.Waiting()) > 0 && !slices.Contains(flags, "--force") {
		flags = append(slices.Clip(flags), "--force")
	}
	patterns := map[string][]string{} // by URL
	for _, a := range r.Addresses {
		if a.From == a.To || a.stage == planned {
			continue
		}
		url := a.From.Hop
		if a.From.Address != a.Name {
			url = a.Old().URL()
		}
		patterns[url] = append(patterns[url], a.patterns[0])
	}
	isUntouched := func(a *Address) bool { return a.From == a.To }
	for _, url := range slices.Sorted(maps.Keys(patterns)) {
		if len(patterns) == 1 && url == survey.WithoutPath(url) && !slices.ContainsFunc(r.Addresses, isUntouched) {
			patterns[url] = r.request.Patterns
		}
		commands = append(commands, moveCommand(patterns[url], url, flags...))
	}
	return commands
}

// listCreated returns what a broker may have made for an address's standbys.
func listCreated(a *Address, seen *survey.Address) (created []string) {
	hasLinks := survey.EndAt(seen.Senders, a.From.Hop).Links+survey.EndAt(seen.Receivers, a.From.Hop).Links > 0
	if hasLinks && a.HoldsMessages() {
		created = append(created, fmt.Sprintf("the %s %s", a.Kind, describePlace(a.To)))
	}
	for _, x := range seen.Subscriptions {
		if x.Hop == a.From.Hop && x.Attached {
			created = append(created, fmt.Sprintf("the durable subscription %s to %s", describeSubscription(x), describePlace(a.To)))
		}
	}
	return created
}

func moveCommand(patterns []string, url string, flags ...string) string {
	return command(slices.Concat([]string{"move"}, patterns, []string{routetable.MaskUserinfo(url)}, flags)...)
}

// command returns a routectl command that can be pasted into a POSIX shell.
func command(words ...string) string {
	isSpecial := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_./:@=,+", r)
	}
	line := "routectl"
	for _, word := range words {
		if word == "" || strings.ContainsFunc(word, isSpecial) {
			word = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
		line += " " + word
	}
	return line
}
