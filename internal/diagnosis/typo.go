package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// A sender to "oders" waits for a route like one whose worker is starting, so it is usually reported only
// after 10 s. But if "orders" has a route, the address is probably mistyped. It is then
// reported early, with the sender and that name.

const (
	// mistypedAfter is how long such a sender may wait, in case its receiver starts a little later.
	mistypedAfter = 5 * time.Second
	// searchEvery bounds the cost of looking for names, which reads the whole table.
	searchEvery = 5 * time.Second
)

// explainUnrouted adds the sender and the suggested name to the problems of unrouted addresses, and adds
// the problems of waiting senders that have such a name.
func (f *Finder) explainUnrouted(all []problem.Problem) []problem.Problem {
	table := f.core.Table().Snapshot()
	indexOf := func(s admin.UnroutedSender) int {
		return slices.IndexFunc(all, func(p problem.Problem) bool { return p.Type == problem.TypeUnrouted && p.Name == s.Address })
	}
	var senders []admin.UnroutedSender
	for _, s := range f.routes.UnroutedSenders() {
		isRepeat := slices.ContainsFunc(senders, func(other admin.UnroutedSender) bool { return other.Address == s.Address })
		isDue := s.Waited >= mistypedAfter || indexOf(s) >= 0
		if len(senders) < maxOfType && s.Sender != "" && isDue && !isRepeat && !hasRoute(table, s.Address) {
			senders = append(senders, s)
		}
	}
	names := f.nearNames.find(table, senders)
	for _, s := range senders {
		name := names[s.Address]
		if indexOf(s) < 0 && name != "" {
			reason := fmt.Sprintf("a sender has waited %v for a route or a receiver", s.Waited.Round(time.Second))
			all = append(all, problem.Problem{Severity: problem.SeverityWarning, Type: problem.TypeUnrouted, Name: s.Address, State: "waiting", Reason: reason})
		}
		if i := indexOf(s); i >= 0 {
			all[i].Client = s.Sender
			if name != "" {
				all[i].AddDetail(fmt.Sprintf("did you mean %q?", name))
			}
		}
	}
	return all
}

// hasRoute reports whether a required route matches an address.
func hasRoute(table *routetable.Snapshot, address string) bool {
	_, _, ok := table.Route(nil, routetable.Envelope{To: address, HasTo: true})
	return ok
}

// nearNames remembers for a short time which name each address resembles.
type nearNames struct {
	mu         sync.Mutex
	byAddress  map[string]string // the value is empty if no name is near; immutable
	searchedAt time.Time
}

func (n *nearNames) find(table *routetable.Snapshot, senders []admin.UnroutedSender) map[string]string {
	n.mu.Lock()
	defer n.mu.Unlock()
	isNew := func(s admin.UnroutedSender) bool { _, isKnown := n.byAddress[s.Address]; return !isKnown }
	if len(senders) == 0 || (time.Since(n.searchedAt) < searchEvery && !slices.ContainsFunc(senders, isNew)) {
		return n.byAddress
	}
	names := map[string]string{}
	for _, s := range senders {
		names[s.Address] = ""
	}
	table.Where(func(pattern, _ string) bool {
		for _, s := range senders {
			if !isNearlyAlike(s.Address, pattern) || names[s.Address] != "" {
				continue
			}
			// A name that begins with $ is a reply address, which is private, or the router's own.
			if name, isLiteral := routepattern.LiteralOf(pattern); isLiteral && !strings.HasPrefix(name, "$") && hasRoute(table, name) {
				names[s.Address] = strings.Clone(name)
			}
		}
		return false
	})
	n.byAddress = names
	n.searchedAt = time.Now()
	return names
}

// shortestTypo is the length below which too many names differ by one letter on purpose.
const shortestTypo = 4

// isNearlyAlike reports whether two names differ only in case, and by one missing, added, changed or
// swapped character. A difference in a digit does not count, since names are often numbered.
func isNearlyAlike(a, b string) bool {
	if len(a) > len(b)+utf8.UTFMax || len(b) > len(a)+utf8.UTFMax {
		return false
	}
	isLongEnough := max(len(a), len(b)) >= shortestTypo
	a, b = trimCommon(a, b, utf8.DecodeRuneInString, func(s string, size int) string { return s[size:] })
	a, b = trimCommon(a, b, utf8.DecodeLastRuneInString, func(s string, size int) string { return s[:len(s)-size] })
	switch x, y := utf8.RuneCountInString(a), utf8.RuneCountInString(b); {
	case x+y == 0:
		return true
	case !isLongEnough, x > 2 || y > 2, strings.ContainsFunc(a+b, unicode.IsDigit):
		return false
	case x == 2 && y == 2:
		pair := []rune(a)
		return strings.EqualFold(string([]rune{pair[1], pair[0]}), b)
	default:
		return x <= 1 && y <= 1
	}
}

// trimCommon removes the characters that are equal but for their case at one end of two texts.
func trimCommon(a, b string, peek func(string) (rune, int), drop func(string, int) string) (_, _ string) {
	for a != "" && b != "" {
		x, sizeA := peek(a)
		y, sizeB := peek(b)
		if unicode.ToLower(x) != unicode.ToLower(y) {
			break
		}
		a = drop(a, sizeA)
		b = drop(b, sizeB)
	}
	return a, b
}
