package addressmap

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// Map holds a selection of the addresses of a survey, and totals over all addresses.
type Map struct {
	Since    time.Time       `json:"since"`
	Dropped  uint64          `json:"dropped"`
	Members  []survey.Member `json:"members"`
	Surveyed int             `json:"surveyed"`
	Moves    []*Move         `json:"moves"`
	Hops     []*Hop          `json:"hops"`

	Retirements []survey.Retirement `json:"retirements"` // only the running retirements

	// Addresses lists first the addresses whose move is refused, and then the moving addresses.
	// Addresses that are joined by transactions are adjacent.
	Addresses []*Address `json:"addresses"`
}

// Address is a surveyed address, with the extra data that the page shows for it.
type Address struct {
	*survey.Address
	Move *move.Status `json:"move,omitempty"`
	// Joined is a group number that addresses joined by transactions share. It is 0 for other
	// addresses.
	Joined int `json:"joined,omitempty"`
	// Holdup says what one of the address's links is waiting for. It is also set during a manual
	// move.
	Holdup  string `json:"holdup,omitempty"`
	Refused bool   `json:"refused,omitempty"` // Holdup is the new broker's refusal

	group *group
}

// group is a set of addresses that transactions join, or a single address.
type group struct {
	members []*Address
	first   string // the lowest name among the members
	rank    rank   // the lowest rank among the members
}

// rank orders the groups. It does not depend on the step, so that addresses keep their places on
// the page during a move.
type rank int

const (
	refused rank = iota
	moving
	heldUp
	ordinary
	temporary
)

// New returns the map of all addresses. moves lists the moves in progress, and finished lists the
// completed moves. A completed move is shown only while the command that made it is still moving
// other addresses.
func New(report *survey.Report, moves, finished []move.Status) *Map {
	m := &Map{
		Since:       report.Since,
		Dropped:     report.Dropped,
		Members:     report.Members,
		Addresses:   []*Address{},
		Retirements: report.Retirements(),
	}
	byName := map[string]*Address{}
	add := func(surveyed *survey.Address) {
		a := &Address{Address: surveyed}
		a.Holdup, a.Refused = holdupOf(surveyed)
		a.group = &group{members: []*Address{a}}
		byName[surveyed.Address] = a
		m.Addresses = append(m.Addresses, a)
	}
	for _, a := range report.Addresses {
		add(a)
	}
	for _, s := range withFinished(moves, finished, report.Steerers()) {
		if byName[s.Address] == nil { // No client has used it since a restart.
			add(survey.Merge(&survey.Report{Addresses: []*survey.Address{{Address: s.Address, Kind: cmp.Or(s.Kind, survey.Unknown)}}}).Addresses[0])
		}
		byName[s.Address].Move = &s
	}
	m.arrange(byName)
	m.Surveyed = len(m.Addresses)
	m.Moves = sumMoves(m.Addresses)
	m.Hops = sumHops(m.Addresses)
	return m
}

// withFinished returns the finished moves whose command is still moving other addresses, followed
// by the moves in progress.
func withFinished(moves, finished []move.Status, steerers survey.Steerers) []move.Status {
	isUnderWay := map[*survey.Steering]bool{}
	for _, s := range moves {
		if x := steerers.Of(s.Address, s.To); x != nil {
			isUnderWay[x] = true
		}
	}
	isPast := func(s move.Status) bool { return !isUnderWay[steerers.Of(s.Address, s.To)] }
	return append(slices.DeleteFunc(slices.Clone(finished), isPast), moves...)
}

// holdupOf returns what a link of the address is waiting for. A refusal takes priority.
func holdupOf(a *survey.Address) (reason string, isRefusal bool) {
	for _, e := range slices.Concat(a.Senders, a.Receivers) {
		if e.Refusal != "" {
			return e.Refusal, true
		}
		if e.IsMoveRefused {
			return e.Moving, true
		}
		reason = cmp.Or(reason, e.Moving)
	}
	return reason, false
}

func (a *Address) name() string { return a.Address.Address }

func (a *Address) rank() rank {
	switch {
	case a.Refused:
		return refused
	case a.Move != nil:
		return moving
	case a.Holdup != "":
		return heldUp
	case a.Kind == survey.Temporary:
		return temporary
	}
	return ordinary
}

// join merges two groups.
func join(a, b *group) {
	if a == b {
		return
	}
	if len(a.members) < len(b.members) {
		a, b = b, a
	}
	a.members = append(a.members, b.members...)
	for _, member := range b.members {
		member.group = a
	}
}

// arrange sorts the addresses, and numbers the groups.
func (m *Map) arrange(byName map[string]*Address) {
	for _, a := range m.Addresses {
		for _, x := range a.Transactions {
			for _, name := range slices.Concat(x.Receives, x.Sends) {
				if other := byName[name]; other != nil {
					join(a.group, other.group)
				}
			}
		}
	}
	for _, a := range m.Addresses {
		if g := a.group; g.first == "" {
			g.first = a.name()
			g.rank = a.rank()
		} else {
			g.first = min(g.first, a.name())
			g.rank = min(g.rank, a.rank())
		}
	}
	slices.SortFunc(m.Addresses, func(a, b *Address) int {
		return cmp.Or(cmp.Compare(a.group.rank, b.group.rank), cmp.Compare(a.group.first, b.group.first), cmp.Compare(a.name(), b.name()))
	})
	number := 0
	for i, a := range m.Addresses {
		if len(a.group.members) == 1 {
			continue
		}
		if i == 0 || m.Addresses[i-1].group != a.group {
			number++
		}
		a.Joined = number
	}
}

// Filter selects addresses. Its zero value selects all of them.
type Filter struct {
	// Address selects this address, which then comes first, and the addresses that transactions
	// join to it.
	Address string
	// Hop selects the addresses that were used at this hop or are moving to it.
	Hop string
	// Step selects the addresses whose move is at this step.
	Step move.Step
	// Search selects the addresses whose name, clients or holdup contain this text, ignoring case.
	Search string
}

// Select keeps only the addresses that match f.
func (m *Map) Select(f Filter) {
	if f.Address != "" {
		m.selectGroup(f.Address)
	}
	search := strings.ToLower(f.Search)
	m.Addresses = slices.DeleteFunc(m.Addresses, func(a *Address) bool {
		isAtStep := f.Step == "" || (a.Move != nil && a.Move.Step == f.Step)
		return !isAtStep || (f.Hop != "" && !a.isAt(f.Hop)) || (search != "" && !a.mentions(search))
	})
}

func (m *Map) selectGroup(name string) {
	selected := []*Address{}
	if i := slices.IndexFunc(m.Addresses, func(a *Address) bool { return a.name() == name }); i >= 0 {
		first := m.Addresses[i]
		selected = append(selected, first)
		for _, a := range m.Addresses {
			if a.group == first.group && a != first {
				selected = append(selected, a)
			}
		}
	}
	m.Addresses = selected
}

func (a *Address) isAt(hop string) bool {
	isThere := func(e survey.End) bool { return e.Hop == hop }
	return (a.Move != nil && a.Move.To == hop) || slices.ContainsFunc(slices.Concat(a.Senders, a.Receivers), isThere)
}

// mentions reports whether the name, the holdup or a client of the address contains part, which
// must be in lower case.
func (a *Address) mentions(part string) bool {
	texts := []string{a.name(), a.Holdup}
	for _, e := range slices.Concat(a.Senders, a.Receivers) {
		texts = append(texts, e.Clients...)
	}
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(strings.ToLower(text), part) })
}
