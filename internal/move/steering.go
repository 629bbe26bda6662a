package move

import (
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// Steering returns what routectl reports to the router while it runs the plan. flags are the flags
// that a command to resume the move needs. Addresses that an earlier move has finished are omitted.
func (p *Plan) Steering(flags ...string) *survey.Steering {
	x := &survey.Steering{Command: strings.TrimPrefix(p.CommandToGoOn(flags...), "routectl ")}
	for _, a := range p.Addresses {
		if a.stage < finished {
			x.Add(a.Name, a.To.Hop)
		}
	}
	return x
}

// SteeringOfRetirement returns what routectl reports to the router while a retirement has this
// status.
func (s Status) SteeringOfRetirement(command string) *survey.Steering {
	return &survey.Steering{
		Command:    command,
		Retirement: &survey.Retirement{From: s.From, To: s.To, Step: string(s.Step), WaitsFor: s.WaitsFor.String()},
	}
}

// Begun returns the addresses whose move has begun and is not finished, sorted by name.
func Begun(table *routetable.Snapshot) (all []*Address) {
	if !table.HasLinkRoutes() && !table.HasStandbyRoutes() {
		return nil
	}
	begun := readBegun(table)
	for _, name := range slices.Sorted(maps.Keys(begun)) {
		all = append(all, begun[name])
	}
	return all
}

// maxSpelled bounds the addresses in a command that names each one. The rest go in further
// commands.
const maxSpelled = 100

// GroupByCommand returns the names of begun addresses, keyed by the command line that resumes their
// move. That is the command that last steered the address. After a restart it is the latest move in
// the history that selects the address. Failing that, it is a command that lists the addresses by
// name. Clients write the first two kinds, and the history shortens long commands, so one is used
// only if it is safe to paste.
func GroupByCommand(addresses []*Address, steerers survey.Steerers, history []routetable.Revision) map[string][]string {
	names := map[string][]string{}
	byURL := map[string][]*Address{}
	past := readPastMoves(history)
	for _, a := range addresses {
		var words string
		if x := steerers.Of(a.Name, a.To.Hop); x != nil && shellword.IsJoined(x.Command) {
			words = x.Command
		} else if i := slices.IndexFunc(past, func(m pastMove) bool { return m.selects(a) }); i >= 0 {
			words = past[i].words
		} else {
			byURL[a.urlToGoOn()] = append(byURL[a.urlToGoOn()], a)
			continue
		}
		names["routectl "+words] = append(names["routectl "+words], a.Name)
	}
	for url, rest := range byURL {
		for some := range slices.Chunk(rest, maxSpelled) {
			var patterns, spelled []string
			for _, a := range some {
				pattern, _ := routetable.QuotePattern(a.Name) // The name was read from a pattern.
				patterns = append(patterns, pattern)
				spelled = append(spelled, a.Name)
			}
			names[moveCommand(patterns, url)] = spelled
		}
	}
	return names
}

func (a *Address) urlToGoOn() string {
	if a.To.Address == a.Name {
		return a.To.Hop
	}
	return a.New().URL()
}

// pastMove is a move command from the table's history. A pattern with a space or a quote in it is
// not understood, and selects nothing.
type pastMove struct {
	words    string
	to       string
	patterns []func(string) bool
}

func (m pastMove) selects(a *Address) bool {
	return m.to == a.To.Hop && slices.ContainsFunc(m.patterns, func(matches func(string) bool) bool { return matches(a.Name) })
}

// readPastMoves returns each move of a history once, in the same order.
func readPastMoves(history []routetable.Revision) (all []pastMove) {
	isRead := map[string]bool{}
	for _, r := range history {
		if r.Purpose().Kind != routetable.RevisionMove || isRead[r.Command] || !shellword.IsJoined(r.Command) {
			continue
		}
		isRead[r.Command] = true
		m := pastMove{words: r.Command}
		for _, word := range strings.Fields(r.Command)[1:] {
			word = strings.Trim(word, "'")
			if hop, err := routetable.ParseHop(survey.WithoutPath(word)); err == nil && strings.Contains(word, "://") {
				m.to = survey.HopName(hop)
			} else if matches, err := pattern.CompileMatch(word); err == nil {
				m.patterns = append(m.patterns, matches)
			}
		}
		all = append(all, m)
	}
	return all
}
