package dataplane

import (
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
)

// Several consumers would reorder a queue, or repeat a topic's messages. So a source that names no member
// runs at one. Each member announces its claims with its receivers, and decides for itself:
//
//	nobody runs it          the first in line takes it; the line is by name, and begins after one that has passed
//	another member runs it  it stays there, since a move would repeat the jobs that are in progress
//	it fails to attach      this member passes after passAfter, so the members take turns until one succeeds
//	two members run it      as after a partition: one that works keeps it, and else the first by name
//
// All members share the table, so all are in the line for its sources. Their files may differ, so the line
// for an entry of the configuration has only those that announce a claim to its name and URL.
//
// A member's claims count for as long as its routes do. A wrong decision can cost order, but no
// message, since the broker keeps each until it is accepted.

const (
	// passAfter is how long a member tries to attach before the next one does.
	passAfter = 30 * time.Second

	// turnTime is how long each member in the line has to take a source. One whose table lags does not.
	turnTime = 5 * time.Second
)

// sourceKey identifies a source among the members.
type sourceKey struct {
	name string
	url  string // empty if the table has the source
}

func (k sourceKey) isOfTable() bool { return k.url == "" }

// String returns the key of the source in interest.Claims. No name has a space.
func (k sourceKey) String() string {
	if k.isOfTable() {
		return k.name
	}
	return k.name + " " + k.url
}

// claimView is what this member knows of the others' claims at one time.
type claimView struct {
	self        string
	isInCluster bool
	hasJoined   bool
	others      map[string]interest.Claims // by member
}

// viewClaims returns the claims that count now. The caller may hold sourceSet.mu.
func (x *cluster) viewClaims() *claimView {
	x.mu.Lock()
	defer x.mu.Unlock()
	v := &claimView{self: x.node.options.Name, isInCluster: x.members != nil, hasJoined: x.hasJoined(now()), others: map[string]interest.Claims{}}
	if m := x.membership.Load(); m != nil {
		v.self = m.Self
	}
	for name, m := range x.members {
		if m.claims != nil {
			v.others[name] = m.claims
		}
	}
	return v
}

// setClaims records the member's claims. nil forgets them.
func (m *member) setClaims(claims interest.Claims) {
	m.node.cluster.mu.Lock()
	m.claims = claims
	m.node.cluster.mu.Unlock()
	m.node.sources.reviewPlacements()
	m.node.clock.scheduleRecheck()
}

// line returns the members in the order in which they may take a source, and their claims to it.
func (v *claimView) line(source sourceKey, own interest.Claim) (names []string, claims map[string]interest.Claim) {
	claims = map[string]interest.Claim{v.self: own}
	for name, theirs := range v.others {
		if claim, ok := theirs[source.String()]; ok || source.isOfTable() {
			claims[name] = claim
		}
	}
	names = slices.Sorted(maps.Keys(claims))
	first := 1 + slices.IndexFunc(names, func(name string) bool { return claims[name] == interest.Passed })
	return slices.Concat(names[first:], names[:first]), claims
}

// runnerOf returns the member that keeps a source, or "" if none runs it.
func runnerOf(claims map[string]interest.Claim) string {
	for _, wanted := range []interest.Claim{interest.Working, interest.Trying} {
		for _, name := range slices.Sorted(maps.Keys(claims)) {
			if claims[name] == wanted {
				return name
			}
		}
	}
	return ""
}

// placement is this member's part in placing one source. sourceSet.mu guards it.
type placement struct {
	key   sourceKey
	claim interest.Claim
	// since is when the source last worked here, or began to run. While it does not run here, it is
	// when this member began to wait for its turn.
	since  int64
	runner string // the member that runs the source, or is expected to

	// failure is the state in which this member passed. It is reported until the source works somewhere, so
	// that an outage does not seem to end at every turn.
	failure *SourceState
}

// update decides whether this member runs the source. running is the source if it does so far, or nil.
func (p *placement) update(v *claimView, running *source, at int64) {
	if p.claim.Runs() {
		p.claim = interest.Trying
		if running != nil && running.isWorking() {
			p.claim = interest.Working
			p.since = at
		}
	}
	line, claims := v.line(p.key, p.claim)
	p.runner = runnerOf(claims)
	if claims[p.runner] == interest.Working {
		p.failure = nil
	}
	waited := time.Duration(at - p.since)
	switch {
	case p.runner == v.self:
		if waited >= passAfter && len(line) > 1 && running != nil {
			p.claim = interest.Passed
			p.failure = new(running.describe())
			p.since = at
			p.update(v, nil, at)
		}
	case p.runner != "" && p.claim == interest.Passed && waited < turnTime:
		// Keep the claim until all members have heard who runs the source now. One that saw no claim at all would take it.
	case p.runner != "":
		p.claim = interest.NoClaim
		p.since = at
	case !v.hasJoined: // A member that has not answered yet may run it.
		p.runner = line[0]
		p.since = at
	case waited >= time.Duration(slices.Index(line, v.self))*turnTime:
		p.claim = interest.Trying
		p.runner = v.self
		p.since = at
	default:
		p.runner = line[0]
	}
}

// isWorking reports whether the source has its link, or is connected and needs none. The caller holds no
// lock of a connection.
func (s *source) isWorking() bool {
	defer s.lock()()
	return s.attached || s.idleLink != nil
}
