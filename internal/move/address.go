package move

import (
	"cmp"
	"encoding/json"
	"math"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// stage says which ends of an address the table routes to the new broker.
type stage int

const (
	planned stage = iota
	checking
	sendersMoved
	receiversMoved
	finished
	staying // the senders stay, and the address gets no route
)

// Address is one address of a move.
type Address struct {
	Name     string
	Kind     survey.Kind
	From, To survey.Place

	IsUnseen  bool   // no client has used it
	NoCarrier string // why the queue has no carrier; empty for a delay queue, which needs none
	Left      Leaving

	url          string               // the route address that leads to To
	capability   survey.Kind          // the capability of the address's routes, if it differs from Kind
	patterns     []string             // the patterns of the address's routes
	transactions []survey.Transaction // the transactions that have touched the address
	fixedNote    string               // the note of the routes; set only in a retirement
	stage        stage
	brokerNode   brokerNode // From, as the old broker interprets it
	feeders      []*Address // other addresses whose messages reach this one's receivers
	carrierSpecs []carrierSpec
	// harm says how a new carrier would alter the messages. It is empty if the queue is left for
	// another reason.
	harm string
	// circle says why the new broker would hand carried messages back, or is empty.
	circle string

	lacksSpace   bool // the address gets no carrier, because the table already holds MaxSources
	hasGivenKind bool // Kind comes only from the operator's --kind
	hasBindings  bool // only the broker knows who receives the address's messages
	// isSendersOnly means that only the senders have to move, because the address's messages are
	// queued at other addresses.
	isSendersOnly bool
	// isInOtherVirtualHost means that clients use the address outside the virtual host in which the
	// router counts messages.
	isInOtherVirtualHost bool

	// hasReceiversAhead means that the table already routes the receivers to To, as it does when an
	// unfinished move is reversed. Only the senders then have to move.
	hasReceiversAhead bool
}

// HasBegun reports whether the table has a route of the move for the address.
func (a *Address) HasBegun() bool { return a.stage != planned && a.stage != staying }

// Stays reports whether the address's senders stay at the old broker.
func (a *Address) Stays() bool { return a.stage == staying }

// IsCarried reports whether the address gets a carrier.
func (a *Address) IsCarried() bool { return len(a.carrierSpecs) > 0 }

// HoldsMessages reports whether the address can have a backlog.
func (a *Address) HoldsMessages() bool { return a.Kind != survey.Exchange && !a.isSendersOnly }

// leadTo sets the address's destination. broker is a URL that may have a login.
func (a *Address) leadTo(broker string, to survey.Place) {
	a.To = to
	a.url = survey.Node{Hop: broker, Address: to.Address}.URL()
}

// routeCapability returns the kind that the address's links ask the new broker for.
func (a *Address) routeCapability() survey.Kind { return cmp.Or(a.capability, a.Kind) }

// Old returns the address at the broker that it leaves.
func (a *Address) Old() survey.Node {
	return survey.Node{Name: a.Name, Hop: a.From.Hop, Address: a.From.Address}
}

// New returns the address at the broker that it goes to.
func (a *Address) New() survey.Node {
	return survey.Node{Name: a.Name, Hop: a.To.Hop, Address: a.To.Address}
}

// These pattern suffixes match all routing keys of an exchange, and all parts (ADDRESS::QUEUE) of
// an Artemis address.
const (
	anyKey  = "/*"
	anyPart = survey.Qualifier + "*"
)

// patternsOf returns the patterns of an address's routes, or nil if no pattern can express the
// name. It returns a second pattern if the table already has link routes for that pattern, or if
// hasMore is true. hasMore means that an exchange is used without a routing key, or that another
// kind of address has parts.
func patternsOf(table *routetable.Snapshot, name string, kind survey.Kind, hasMore bool) []string {
	literal, ok := routetable.QuotePattern(name)
	if !ok {
		return nil
	}
	patterns := []string{literal, literal + anyPart}
	if kind == survey.Exchange {
		patterns = []string{literal + anyKey, literal}
	}
	if hasMore || len(linkRoutesOf(table, patterns[1])) > 0 {
		return patterns
	}
	return patterns[:1]
}

// wildcardOf returns the suffix that follows the name in one of the address's patterns: anyKey,
// anyPart or "".
func (a *Address) wildcardOf(pattern string) string {
	switch isExchange, isFirst := a.Kind == survey.Exchange, pattern == a.patterns[0]; {
	case isExchange && isFirst:
		return anyKey
	case !isExchange && !isFirst:
		return anyPart
	}
	return ""
}

// sampleFor returns an address that one of the address's patterns matches.
func (a *Address) sampleFor(pattern string) string { return a.Name + a.wildcardOf(pattern) }

// note is what the routes of a move record. It is written as JSON after notePrefix.
type note struct {
	From string `json:"from"`
	// the address's name at the old broker, if it differs
	Node         string               `json:"node,omitempty"`
	Kind         survey.Kind          `json:"kind"`
	Transactions []survey.Transaction `json:"joined,omitempty"`

	HasBindings   bool `json:"bindings,omitempty"`
	IsSendersOnly bool `json:"sendersOnly,omitempty"`
}

const (
	notePrefix     = guard.MovingPrefix
	finishedPrefix = guard.MovedPrefix
	retirePrefix   = guard.RetiringPrefix
)

func (a *Address) note() string {
	if a.fixedNote != "" {
		return a.fixedNote
	}
	n := note{From: a.From.Hop, Kind: a.Kind, Transactions: a.transactions, HasBindings: a.hasBindings, IsSendersOnly: a.isSendersOnly}
	if a.From.Address != a.Name {
		n.Node = a.From.Address
	}
	text, _ := json.Marshal(n) // The note has only strings and booleans.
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
		// A link route with a note coexists with the other modes only if a later move has begun.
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

// readRoute returns the address that a route moves, or nil if the route does not belong to a move.
func readRoute(table *routetable.Snapshot, r *routetable.Route) *Address {
	text, isNote := strings.CutPrefix(r.Note, notePrefix)
	var n note
	if !isNote || r.Mode == routetable.ModeMessage || json.Unmarshal([]byte(text), &n) != nil {
		return nil
	}
	literal := r.Pattern
	url := r.Address
	if n.Kind == survey.Exchange {
		literal = strings.TrimSuffix(literal, anyKey)
		url = strings.TrimSuffix(url, "/$1")
	}
	name, isLiteral := pattern.LiteralOf(literal)
	hop, err := routetable.ParseHop(strings.ReplaceAll(url, "$$", "$"))
	if !isLiteral || err != nil {
		return nil
	}
	return &Address{
		Name: name, Kind: n.Kind, From: survey.Place{Hop: n.From, Address: cmp.Or(n.Node, name)}, To: placeOf(hop, name),
		url: url, transactions: n.Transactions, stage: stageOfMode[r.Mode],
		patterns: patternsOf(table, name, n.Kind, false), capability: survey.Kind(r.Capabilities),
		hasBindings: n.HasBindings, isSendersOnly: n.IsSendersOnly,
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

// placeOf returns where a hop routes a link to name, in the survey's spelling.
func placeOf(hop *routetable.Hop, name string) survey.Place {
	return survey.Place{Hop: survey.HopName(hop), Address: cmp.Or(hop.Name, name)}
}
