package admin

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick/failshare"
	"github.com/fingerpost/fingerpost/routetable"
)

// ClusterAttribute is the attribute of a route that has its ClusterFigures, as JSON. A QUERY asks the
// other members only if it names this attribute. It is null for a route that has had no traffic there.
const ClusterAttribute = "cluster"

// ClusterFigures describes a route's traffic at all members of a cluster. The fields mean what those of
// Traffic and Standing mean for one member.
type ClusterFigures struct {
	Rate        float64 `json:"rate"`
	FailedShare float64 `json:"failedShare"`
	Outlier     bool    `json:"outlier"`

	ReceiveRate float64   `json:"receiveRate,omitempty"`
	FailureRate float64   `json:"failureRate,omitempty"`
	Failing     bool      `json:"failing,omitempty"` // it is failing at some member
	LastError   string    `json:"lastError,omitempty"`
	LastErrorAt time.Time `json:"lastErrorAt,omitzero"`

	// Role and DownReason are those of another member, if this one has no recent traffic for the route.
	// It then has not dialled the hop, so it does not know whether that is down.
	Role       string `json:"role,omitempty"`
	DownReason string `json:"downReason,omitempty"`

	Unanswered bool     `json:"unanswered,omitempty"` // it has made copies, and none has had an outcome
	Missing    []string `json:"missing,omitempty"`    // see GatheredRoutes.Missing

	Absent map[string]Absence `json:"absent,omitempty"` // the same members by name
}

// FiguresOfOne returns the ClusterFigures of a route that has had traffic at one member only.
func FiguresOfOne(t Traffic, s Standing) ClusterFigures {
	return ClusterFigures{
		Rate: t.Rate, FailedShare: s.FailedShare, Outlier: s.Outlier,
		ReceiveRate: t.ReceiveRate, FailureRate: t.FailureRate, Failing: t.Failing, LastError: t.LastError, LastErrorAt: t.LastErrorAt,
		Unanswered: s.Caused.isUnanswered(),
	}
}

// sumFigures adds up the members' figures of a route. It needs those of at least one member.
func sumFigures(r *routetable.Route, all []routeFigures) (sum ClusterFigures) {
	verdict := failshare.SumOf(r, samplesOf(all))
	sum.FailedShare = verdict.Share
	sum.Outlier = verdict.IsOutlier
	var made, ended uint64
	for _, f := range all {
		t := f.Traffic
		sum.Rate += t.Rate
		sum.ReceiveRate += t.ReceiveRate
		sum.FailureRate += t.FailureRate
		sum.Failing = sum.Failing || t.Failing
		if t.LastErrorAt.After(sum.LastErrorAt) {
			sum.LastError = t.LastError
			sum.LastErrorAt = t.LastErrorAt.UTC()
		}
		made += f.Caused.Made
		ended += f.Caused.Ended()
	}
	sum.Unanswered = made > 0 && ended == 0
	if r.Pick == routetable.PickAll && isOfHolder(all, r) { // Each of those receivers gets the same messages.
		sum.Rate = slices.MaxFunc(all, func(a, b routeFigures) int { return cmp.Compare(a.Traffic.Rate, b.Traffic.Rate) }).Traffic.Rate
	}
	if own, others := all[0], all[1:]; routetable.Configured(r.Origin) && !own.IsMatched {
		sum.Role, sum.DownReason = knownRole(others)
	}
	return sum
}

// knownRole returns a route's role at a member that has messages for it, or else at one that has found it
// down. The results are empty if there is no such member.
func knownRole(all []routeFigures) (role, downReason string) {
	i := slices.IndexFunc(all, func(f routeFigures) bool { return f.IsMatched })
	if i < 0 {
		i = slices.IndexFunc(all, func(f routeFigures) bool { return f.DownReason != "" })
	}
	if i < 0 {
		return "", ""
	}
	return all[i].Role, all[i].DownReason
}

func samplesOf(all []routeFigures) []failshare.Sample {
	samples := make([]failshare.Sample, len(all))
	for i := range all {
		samples[i] = all[i].Sample
	}
	return samples
}

// attribute returns the value of the ClusterAttribute.
func (f *ClusterFigures) attribute() string {
	text, _ := json.Marshal(f) // It holds nothing that fails to encode.
	return string(text)
}
