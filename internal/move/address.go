package move

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// stage says which ends of an address the table leads to the new broker.
type stage int

const (
	planned stage = iota
	checking
	sendersMoved
	receiversMoved
	finished
)

// Address is one address of a move.
type Address struct {
	Name     string
	Kind     survey.Kind
	From, To survey.Place

	url          string               // the address of a route to To
	patterns     []string             // of its routes
	transactions []survey.Transaction // that have touched it
	stage        stage

	// hasReceiversAhead means that the table leads the receivers to To already, as it does when an
	// unfinished move is taken back. The senders are then the only ones to move.
	hasReceiversAhead bool
}

// HasBegun reports whether the table has a route of the move for the address.
func (a *Address) HasBegun() bool { return a.stage != planned }

// IsDone reports whether nothing is left to do for the address.
func (a *Address) IsDone() bool { return a.stage == finished }

// HoldsMessages reports whether the address can have a backlog.
func (a *Address) HoldsMessages() bool { return a.Kind != survey.Exchange }

// Old returns the address at the broker that it leaves.
func (a *Address) Old() survey.Node {
	return survey.Node{Name: a.Name, Hop: a.From.Hop, Address: a.From.Address}
}

// New returns the address at the broker that it goes to.
func (a *Address) New() survey.Node {
	return survey.Node{Name: a.Name, Hop: a.To.Hop, Address: a.To.Address}
}

// anyKey ends the pattern that takes all routing keys of an exchange.
const anyKey = "/*"

// patternsOf returns the patterns of an address's routes, or nil if none can spell it. An exchange
// needs its own name too if clients send to it without a routing key.
func patternsOf(name string, kind survey.Kind, isKeyless bool) []string {
	literal, ok := routetable.QuotePattern(name)
	switch {
	case !ok:
		return nil
	case kind != survey.Exchange:
		return []string{literal}
	case isKeyless:
		return []string{literal + anyKey, literal}
	}
	return []string{literal + anyKey}
}

// sampleFor returns an address that one of the address's patterns matches.
func (a *Address) sampleFor(pattern string) string {
	if a.takesKeys(pattern) {
		return a.Name + anyKey
	}
	return a.Name
}

func (a *Address) takesKeys(pattern string) bool {
	return a.Kind == survey.Exchange && pattern == a.patterns[0]
}

// note is what the routes of a move record. It is written as JSON after notePrefix.
type note struct {
	From         string               `json:"from"`
	Node         string               `json:"node,omitempty"` // if the old broker has another name for the address
	Kind         survey.Kind          `json:"kind"`
	Transactions []survey.Transaction `json:"joined,omitempty"`
}

const (
	notePrefix     = "move "
	finishedPrefix = "moved from "
)

func (a *Address) note() string {
	n := note{From: a.From.Hop, Kind: a.Kind, Transactions: a.transactions}
	if a.From.Address != a.Name {
		n.Node = a.From.Address
	}
	text, _ := json.Marshal(n) // It has only texts.
	return notePrefix + string(text)
}

// readBegun returns the addresses whose move has begun and is not finished, by name.
func readBegun(table *routetable.Snapshot) map[string]*Address {
	begun := map[string]*Address{}
	for r := range table.Routes() {
		a := readRoute(table, r)
		if a == nil {
			continue
		}
		// A link route with a note stands beside others only if a later move has begun.
		rank := [...]int{receiversMoved: 0, checking: 1, sendersMoved: 2}
		if known := begun[a.Name]; known == nil || rank[a.stage] > rank[known.stage] {
			begun[a.Name] = a
		}
	}
	return begun
}

var stageOfMode = map[routetable.Mode]stage{
	routetable.ModeLinkStandby: checking,
	routetable.ModeLinkSenders: sendersMoved,
	routetable.ModeLink:        receiversMoved,
}

// readRoute returns the address that a route moves, or nil if that is no route of a move.
func readRoute(table *routetable.Snapshot, r *routetable.Route) *Address {
	text, isNote := strings.CutPrefix(r.Note, notePrefix)
	var n note
	if !isNote || r.Mode == routetable.ModeMessage || json.Unmarshal([]byte(text), &n) != nil {
		return nil
	}
	literal, url := r.Pattern, r.Address
	if n.Kind == survey.Exchange {
		literal, url = strings.TrimSuffix(literal, anyKey), strings.TrimSuffix(url, "/$1")
	}
	name, isLiteral := routetable.LiteralOf(literal)
	hop, err := routetable.ParseHop(strings.ReplaceAll(url, "$$", "$"))
	if !isLiteral || err != nil {
		return nil
	}
	hasNote := func(r *routetable.Route) bool { return strings.HasPrefix(r.Note, notePrefix) }
	return &Address{
		Name: name, Kind: n.Kind, From: survey.Place{Hop: n.From, Address: cmp.Or(n.Node, name)}, To: placeOf(hop, name),
		url: url, transactions: n.Transactions, stage: stageOfMode[r.Mode],
		patterns: patternsOf(name, n.Kind, slices.ContainsFunc(linkRoutesOf(table, literal), hasNote)),
	}
}

// linkRoutesOf returns the link routes of a pattern, in all three modes.
func linkRoutesOf(table *routetable.Snapshot, pattern string) (routes []*routetable.Route) {
	all, _ := table.RowsOf(pattern, math.MaxInt)
	for _, r := range all {
		if r.Mode != routetable.ModeMessage {
			routes = append(routes, r)
		}
	}
	return routes
}

// placeOf returns where a hop leads a link to name, in the survey's spelling.
func placeOf(hop *routetable.Hop, name string) survey.Place {
	return survey.Place{Hop: survey.HopName(hop), Address: cmp.Or(hop.Name, name)}
}
