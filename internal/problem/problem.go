package problem

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// Problem is something that is wrong now.
type Problem struct {
	Severity string `json:"severity"` // SeverityError or SeverityWarning
	Type     string `json:"type"`     // the type of the thing that Name names
	Name     string `json:"name"`
	State    string `json:"state"`

	// Reason says what is wrong and at what cost, in the router's own words. It should have at most 15.
	Reason string `json:"reason"`
	// Error is the text of the error that a peer or the system has given last, if any.
	Error string `json:"error,omitempty"`
	// Client is the sender or the receiver that has the problem, if there is just one.
	Client string `json:"client,omitempty"`
	// Details has further facts, one clause each.
	Details []string `json:"details,omitempty"`
	// Advice says what to do, if something can help in this case. It may have several lines.
	Advice string `json:"advice,omitempty"`

	// Pattern and Address name the route that the problem concerns, if there is one.
	Pattern string `json:"pattern,omitempty"`
	Address string `json:"address,omitempty"`

	NameParts

	Since time.Time `json:"since,omitzero"` // when its cause began

	// Cause is an opaque id that the problems of one cause share. People get one line for them: see LinesOf.
	Cause string `json:"cause,omitempty"`
	// Summary and Also are set only in the problem that speaks for others. Summary says what they have in
	// common, and Also names those that it does not cover.
	Summary string `json:"summary,omitempty"`
	Also    string `json:"also,omitempty"`
	// Omitted is set in one problem of a type. It counts the causes of that type that the list leaves out.
	Omitted uint64 `json:"omitted,omitempty"`

	Names  int         `json:"-"` // how many names the cause affects, in the problem that speaks for it
	Extent float64     `json:"-"` // the recent share or count that the reason gives, if any
	Awaits Destination `json:"-"` // where the messages are stuck, if Name and Address do not say

	IsUnnoticed bool `json:"-"` // other routes accept its messages, so no sender learns of it

	Needs string `json:"-"` // the hop whose outage would explain it, if any

	Silent time.Duration `json:"-"` // how long the peer has been silent, if that is the problem
}

// Finding returns the problem's reason, error and advice.
func (p Problem) Finding() Finding { return Finding{p.Reason, p.Error, p.Advice} }

// Text returns the reason, the error and the advice as one sentence.
func (p Problem) Text() string { return p.Finding().String() }

// With returns the problem with the parts of some findings. The first is its reason, and the others are details.
func (p Problem) With(findings ...Finding) Problem {
	for i, f := range findings {
		if i == 0 {
			p.Reason = cmp.Or(f.Reason, p.Reason)
			p.Error = f.Error
		} else {
			p.AddDetail(Finding{Reason: f.Reason, Error: f.Error}.String())
		}
		p.Advice = joinTexts("\n", p.Advice, f.Advice)
	}
	return p
}

// AddDetail appends a detail, and leaves those of the problem's copies as they are.
func (p *Problem) AddDetail(detail string) { p.Details = append(slices.Clip(p.Details), detail) }

// ErrorLabel stands before a problem's error where people read it.
const ErrorLabel = "last error:"

// FurtherClauses returns the client and the details, as people read them.
func (p Problem) FurtherClauses() []string {
	switch {
	case p.Client == "":
		return p.Details
	case p.Type == TypeUnrouted, p.Type == TypeAddress:
		return append([]string{"the sender is " + p.Client}, p.Details...)
	case p.Type == TypePeer, p.Type == TypeSite:
		return append([]string{"its address is " + p.Client}, p.Details...)
	}
	return append([]string{"the receiver is " + p.Client}, p.Details...)
}

// Statement returns all that the problem says, apart from its advice.
func (p Problem) Statement() string {
	clauses := []string{p.Reason}
	if p.Error != "" {
		clauses = append(clauses, ErrorLabel+" "+p.Error)
	}
	return strings.Join(append(clauses, p.FurtherClauses()...), "; ")
}

// Destination is a name or the address of a hop.
type Destination struct{ Name, Hop string }

// These are the states of the problems that a RouteObserver finds.
const (
	StateCopied      = "copied"
	StateDegraded    = "degraded"
	StateFailing     = "failing"
	StateDown        = "down"
	StateOutlier     = "outlier"
	StateSetAside    = "set-aside"
	StateSkipped     = "skipped"
	StateStandbyDown = "standby-down"
)

// These are the states of the problems of a join.
const (
	StateAlone   = "alone"   // a site has stopped waiting for its hub
	StateLost    = "lost"    // a site's line has broken, as its hub sees it
	StateRefused = "refused" // a site or a receiver is not taken
)

// ReasonShutDown is why a member that has announced its shutdown is not connected.
const ReasonShutDown = "it was shut down"

// OfRoute returns a problem with the fields that name a route.
func OfRoute(pattern, address string) Problem {
	address = routetable.MaskUserinfo(address)
	return Problem{Type: TypeRoute, Name: pattern + " --> " + address, Pattern: pattern, Address: address}
}

// AdviceForRefusedName is the advice when a site's receiver was refused.
const AdviceForRefusedName = "remove the cause of that error, and attach the receiver again"

// OfRefusedAtHub returns the problem of a hub that has refused a site's receivers of a name.
func OfRefusedAtHub(name, site, why string, at time.Time) Problem {
	return Problem{
		Severity: SeverityWarning, Type: TypeReceiver, Name: name, State: StateRefused, Since: at, Client: "at the site " + site,
		Reason: "this hub has refused it, so its site has detached it", Error: why, Advice: AdviceForRefusedName,
	}
}

// MayBeDegraded reports whether a route's faults are a problem. Those of taps and reply addresses are not.
func MayBeDegraded(r *routetable.Route) bool {
	return !r.Optional && !strings.HasPrefix(r.Pattern, "$")
}

// AsDegraded returns the problem as the warning that a share of some recent copies has failed.
func (p Problem) AsDegraded(copies uint64, share float64, lastError string) Problem {
	p.Severity = SeverityWarning
	p.State = StateDegraded
	p.Extent = share
	p.Reason = fmt.Sprintf("%.0f%% of its last %d copies failed", 100*share, copies)
	p.Error = lastError
	return p
}

// CountAccepted returns a number of accepted messages, for the reason of a problem.
func CountAccepted(n uint64) string {
	if n == 1 {
		return "1 accepted message"
	}
	return fmt.Sprintf("%d accepted messages", n)
}

// OfSilentPeer returns the problem of a peer that was last heard at since, and whose connection is
// still open. consequence says what becomes of its work.
func OfSilentPeer(kind, name string, since time.Time, consequence string) Problem {
	silent := time.Since(since)
	return Problem{
		Severity: SeverityError, Type: kind, Name: name, State: "silent", Silent: silent,
		Reason: DescribeSilence(silent, consequence),
	}
}

// DescribeSilence returns the reason of a OfSilentPeer.
func DescribeSilence(silent time.Duration, consequence string) string {
	return fmt.Sprintf("it has been silent for %v; %s", silent.Round(time.Second), consequence)
}

// These are the severities of problems. The worse one sorts first.
const (
	SeverityError   = "error"   // messages or changes do not get through
	SeverityWarning = "warning" // messages or changes are delayed, or a few are lost
)

// These problem types mean that something is configured, but not in effect.
const (
	TypeConfiguration = "configuration" // a refused reload, or a key that needs a restart
	TypeCredentials   = "credentials"   // a file of users, certificates, keys or passwords
	TypeHome          = "home"
)

// These are the other problem types.
const (
	TypeAddress     = "address"
	TypeCertificate = "certificate"
	TypeClients     = "clients"
	TypeDisk        = "disk"
	TypeEventLink   = "event-link"
	TypeExchange    = "exchange"
	TypeFile        = "file"
	TypeHop         = "hop"
	TypeHub         = "hub"
	TypeLog         = "log"
	TypeMember      = "member"
	TypeMemory      = "memory"
	TypeMessages    = "messages"
	TypeMove        = "move"
	TypePeer        = "peer"
	TypeReceiver    = "receiver"
	TypeRelayServer = "relay-server"
	TypeRoute       = "route"
	TypeSite        = "site"
	TypeSource      = "source"
	TypeTransaction = "transaction"
	TypeUnrouted    = "unrouted"
)

// Types lists every problem type.
func Types() []string {
	return []string{
		TypeConfiguration, TypeCredentials, TypeHome, TypeAddress, TypeCertificate, TypeClients, TypeDisk,
		TypeEventLink, TypeExchange, TypeFile, TypeHop, TypeHub, TypeLog, TypeMember, TypeMemory, TypeMessages,
		TypeMove, TypePeer, TypeReceiver, TypeRelayServer, TypeRoute, TypeSite, TypeSource, TypeTransaction,
		TypeUnrouted,
	}
}

// HealthOf returns OK, WARNING or ERROR: the worst of some problems.
func HealthOf(problems []Problem) string {
	health := "OK"
	for _, p := range problems {
		if p.Severity == SeverityError {
			return "ERROR"
		}
		health = "WARNING"
	}
	return health
}

// HolderOf returns the member whose receivers an address such as link:b/7 leads to, or "".
func HolderOf(address string) string {
	rest, isLink := strings.CutPrefix(address, "link:")
	escaped, _, isRemote := strings.Cut(rest, "/")
	if !isLink || !isRemote {
		return ""
	}
	name, _ := url.QueryUnescape(escaped) // The node has escaped it.
	return name
}

// Holder returns the member that has the receivers of a problem's route, if that is another member
// than the one that reports it.
func (p Problem) Holder() string { return HolderOf(p.Address) }
