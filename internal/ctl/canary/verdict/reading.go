package verdict

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// Reading is what the members have said of a name at one time.
type Reading struct {
	At      time.Time
	Members []admin.CanaryMember
	DownFor time.Duration // how long the new route has been down in every reading

	samples samples // of this reading and all before it

	// These are set only in the first reading of a step.
	IsSecondTry bool     // the step has begun again after the verdict Excuse
	IsFullShare bool     // the old route gets no share in this step
	Earlier     []Period // what the step is compared with, oldest first
}

// Next returns the reading that follows r. The zero Reading precedes the first.
//
// A router gives the age of a message, which may have waited for its source or at the other route. But a
// route's oldest copy was either there at the reading before, or has come since. That bounds its age.
func (r Reading) Next(at time.Time, members []admin.CanaryMember) Reading {
	next := Reading{At: at, Members: slices.Clone(members), samples: r.samples}
	passed := at.Sub(r.At)
	for i := range next.Members {
		m := &next.Members[i]
		if before := r.member(m.Name); before != nil {
			m.Old.Unanswered = min(m.Old.Unanswered, before.Old.Unanswered+passed)
			m.New.Unanswered = min(m.New.Unanswered, before.New.Unanswered+passed)
		}
	}
	_, was := r.Routes()
	if _, is := next.Routes(); was.DownReason != "" && is.DownReason != "" {
		next.DownFor = r.DownFor + passed
	}
	next.samples.add(next.Routes())
	return next
}

// Routes returns the two routes for the whole cluster. A route is down if it is down at any member.
func (r Reading) Routes() (oldRoute, newRoute admin.CanaryRoute) {
	for _, m := range r.Members {
		merge(&oldRoute, m.Old)
		merge(&newRoute, m.New)
	}
	return oldRoute, newRoute
}

func merge(sum *admin.CanaryRoute, x admin.CanaryRoute) {
	sum.Accepted += x.Accepted
	sum.Failed += x.Failed
	sum.Released += x.Released
	sum.Unanswered = max(sum.Unanswered, x.Unanswered)
	sum.DownReason = cmp.Or(sum.DownReason, x.DownReason)
	if x.LastError != "" && !x.LastErrorAt.Before(sum.LastErrorAt) {
		sum.LastError = x.LastError
		sum.LastErrorAt = x.LastErrorAt
	}
}

// member returns a member's answer, or nil if it has given none.
func (r Reading) member(name string) *admin.CanaryMember {
	for i, m := range r.Members {
		if m.Name == name && m.Absence == "" {
			return &r.Members[i]
		}
	}
	return nil
}

// describeAbsent names the members that have not answered, or returns "".
func (r Reading) describeAbsent() string {
	var all []string
	for _, m := range r.Members {
		if m.Absence != "" {
			all = append(all, "the member "+m.Name+" "+m.Absence.Phrase())
		}
	}
	return strings.Join(all, ", and ")
}

// pausedSource returns the name of a paused source, or "".
func (r Reading) pausedSource() string {
	for _, m := range r.Members {
		if len(m.Paused) > 0 {
			return m.Paused[0]
		}
	}
	return ""
}

// Counts counts the copies of a route. A released copy is neither a failure nor an answer, since a worker
// that stops in order releases what it has prefetched.
type Counts struct {
	Accepted, Failed, Released, PreSettled uint64

	Rejected uint64 // the part of Failed that was not modified
	Made     uint64 // the copies that the route has got, with or without an outcome
}

func countsOf(x admin.Caused) Counts {
	return Counts{Accepted: x.Accepted, Failed: x.Failed, Released: x.Released}
}

// Answered returns the number of copies that are evidence.
func (c Counts) Answered() uint64 { return c.Accepted + c.Failed }

// FailedShare returns the part of the answered copies that has failed, from 0 to 1.
func (c Counts) FailedShare() float64 { return float64(c.Failed) / float64(max(c.Answered(), 1)) }

func (c Counts) releasedShare() float64 {
	return float64(c.Released) / float64(max(c.Released+c.Answered(), 1))
}

// add adds the copies between two totals. It returns false if the totals have fallen.
func (c *Counts) add(from, to admin.CanaryRoute) bool {
	if to.Made < from.Made || to.Failed < from.Failed {
		return false
	}
	c.Accepted += to.Accepted - min(from.Accepted, to.Accepted) // For a moment, it may include pre-settled copies.
	made := to.Made - from.Made
	released := to.Released - from.Released
	recalled := to.Recalled - from.Recalled // These say nothing of the version.
	c.Made += made - min(recalled, made)
	c.Failed += to.Failed - from.Failed
	c.Rejected += to.Rejected - from.Rejected
	c.Released += released - min(recalled, released)
	c.PreSettled += to.PreSettled - min(from.PreSettled, to.PreSettled)
	return true
}
