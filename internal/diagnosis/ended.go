package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// Each member records only what it sees. The records are joined when somebody asks what has happened.

const subjectRecord = "problem-record"

// memberRecord is a member's answer to subjectRecord.
type memberRecord struct {
	Started   time.Time
	Forgotten time.Time // see record.forgotten
	Episodes  []episode // also open ones, since a problem has not ended while some member has it
}

func (f *Finder) answerRecord(admin.Gathering) memberRecord { return f.record.read() }

// GatherEnded implements admin.ProblemFinder.
func (f *Finder) GatherEnded(g admin.Gathering, period time.Duration) problem.EndedProblems {
	return joinRecords(f.gatherRecords(g), time.Now().Add(-period))
}

func (f *Finder) gatherRecords(g admin.Gathering) []admin.MemberAnswer[memberRecord] {
	answers := []admin.MemberAnswer[memberRecord]{{Answer: f.record.read()}}
	if !g.IsLocal {
		answers[0].Member = admin.MemberName(f.core)
		answers = append(answers, f.records.Get(g.MaxAge, func() []admin.MemberAnswer[memberRecord] {
			return admin.AskMembers[admin.Gathering, memberRecord](f.core, subjectRecord, g)
		})...)
	}
	return answers
}

// withoutTraces removes the totals that only recall an ended cause, which may be known at another member alone.
func (f *Finder) withoutTraces(g admin.Gathering, causes []*cause) []*cause {
	if !slices.ContainsFunc(causes, (*cause).isTotals) {
		return causes
	}
	for _, x := range f.gatherRecords(g) {
		for _, e := range x.Answer.Episodes {
			if time.Since(e.Ended) < returnsWithin {
				causes = slices.DeleteFunc(causes, func(c *cause) bool { return c.isTotals() && c.isTraceOf(&e) })
			}
		}
	}
	return causes
}

// joinRecords returns the problems that have ended after a time, each once.
func joinRecords(answers []admin.MemberAnswer[memberRecord], from time.Time) problem.EndedProblems {
	slices.SortFunc(answers, func(a, b admin.MemberAnswer[memberRecord]) int { return cmp.Compare(a.Member, b.Member) })
	report := problem.EndedProblems{Problems: []problem.EndedProblem{}, Gaps: []string{}}
	var all []episode
	for _, x := range answers {
		if gap := describeGap(x, from); gap != "" {
			report.Gaps = append(report.Gaps, gap)
		}
		for _, e := range x.Answer.Episodes {
			if x.Member != "" {
				e.Line.Members = []string{x.Member}
			}
			all = append(all, e)
		}
	}
	for _, e := range joinEpisodes(all) {
		if e.Ended.After(from) {
			e.Line.Advice = ""
			report.Problems = append(report.Problems, problem.EndedProblem{ClusterProblem: e.Line, Ended: e.Ended})
		}
	}
	slices.SortStableFunc(report.Problems, func(a, b problem.EndedProblem) int { return b.Since.Compare(a.Since) })
	return report
}

// joinEpisodes merges the episodes that several members have of one cause, and drops those that only
// describe another's effects.
func joinEpisodes(all []episode) (joined []episode) {
	slices.SortStableFunc(all, func(a, b episode) int { return a.Line.Since.Compare(b.Line.Since) })
	for _, e := range all {
		i := slices.IndexFunc(joined, func(x episode) bool { return x.Origin.Key == e.Origin.Key && x.includes(e) })
		if i < 0 {
			joined = append(joined, e)
		} else {
			joined[i].merge(e)
		}
	}
	return slices.DeleteFunc(slices.Clone(joined), func(e episode) bool {
		return slices.ContainsFunc(joined, func(x episode) bool {
			return e.Origin.suspects(x.Origin) && x.covers(e.Line.Since) && x.covers(e.Ended) && e.lastsUntil(x.Line.Since)
		})
	})
}

// covers reports whether a time lies in the episode, or less than returnsWithin outside it.
func (e *episode) covers(at time.Time) bool {
	return e.Line.Since.Sub(at) < returnsWithin && (e.Ended.IsZero() || at.Sub(e.Ended) < returnsWithin)
}

// lastsUntil reports whether the episode had not ended before a time, as far as periodic checks can tell.
func (e *episode) lastsUntil(at time.Time) bool {
	return e.Ended.IsZero() || at.Sub(e.Ended) < recordEvery
}

// merge adds an episode that has begun no earlier.
func (e *episode) merge(other episode) {
	members := slices.Concat(e.Line.Members, other.Line.Members)
	slices.Sort(members)
	e.describe(&other)
	e.Line.Members = slices.Compact(members)
	e.Harm = min(e.Harm, other.Harm)
	if !e.Ended.IsZero() && (other.Ended.IsZero() || other.Ended.After(e.Ended)) {
		e.Ended = other.Ended
	}
}

// describeGap says why a record does not reach back to a time, or returns "" if it does.
func describeGap(x admin.MemberAnswer[memberRecord], from time.Time) string {
	who := "the router"
	if x.Member != "" {
		who = "the member " + x.Member
	}
	switch {
	case x.Absence == admin.AbsenceOlder:
		return who + " runs an older release, which keeps no record of problems"
	case x.Absence == admin.AbsenceShutDown:
		return who + " was shut down, so only its log has its problems"
	case x.Absence != "":
		return who + " has not answered, so its record is missing"
	case x.Answer.Forgotten.After(from):
		return fmt.Sprintf("%s keeps only the latest problems of each type, and lacks some that ended up to %s", who, admin.TimeText(x.Answer.Forgotten))
	case x.Answer.Started.After(from):
		return fmt.Sprintf("%s started at %s; only its log has earlier problems", who, admin.TimeText(x.Answer.Started))
	}
	return ""
}
