package interest

import "maps"

// Claim is what a member says about a source that any one member may run.
type Claim string

// These are the claims. A member announces nothing about a source for which it has NoClaim.
const (
	NoClaim Claim = ""
	Trying  Claim = "trying"  // the member runs the source, but has no link to its queue
	Working Claim = "working" // the member runs the source, and has that link or does not need it
	Passed  Claim = "passed"  // the member has given up, and no other has taken the source, or one has only just done so
	Ready   Claim = "ready"   // the member's configuration has the source, and it has none of the claims above
)

// Runs reports whether the member runs the source.
func (c Claim) Runs() bool { return c == Trying || c == Working }

// Claims holds one member's claims, by the keys of the sources. It is immutable.
type Claims map[string]Claim

// SetClaims replaces the claims that are announced to the members. They must not be nil.
func (s *Set[R]) SetClaims(claims Claims) {
	if s.claims != nil && maps.Equal(s.claims, claims) {
		return
	}
	s.claims = claims
	for f := range s.feeds {
		f.claims = claims
		f.changed()
	}
}
