package failshare

import (
	"math"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

func TestTheMembersAreJudgedTogether(t *testing.T) {
	const s = time.Second
	failing := func(copies uint64, span time.Duration) Sample {
		return Sample{Own: Counts{Failed: copies}, Rivals: Counts{Accepted: copies}, Span: span, Lifetime: copies}
	}
	working := func(copies, lifetime uint64, span time.Duration) Sample {
		return Sample{Own: Counts{Accepted: copies}, Rivals: Counts{Accepted: copies}, Span: span, Lifetime: lifetime}
	}
	for name, c := range map[string]struct {
		samples   []Sample
		share     float64
		isOutlier bool
	}{
		"too few copies at each member add up":    {[]Sample{failing(30, 8*s), failing(30, 9*s), {}}, 1, true},
		"too few in all stay too few":             {[]Sample{failing(20, 8*s), failing(20, 80*s)}, 1, false},
		"one member's outlier is none of the sum": {[]Sample{failing(60, 20*s), working(1940, 1940, 8*s)}, 0.03, false},
		"a long window weighs by its rate":        {[]Sample{failing(100, 100*s), working(90, 5000, 10*s)}, 0.1, true},
		"no traffic":                              {[]Sample{{}, {}}, 0, false},
	} {
		got := SumOf(&routetable.Route{Pick: routetable.PickAny, Origin: routetable.OriginOperator}, c.samples)
		if math.Abs(got.Share-c.share) > 0.001 || got.IsOutlier != c.isOutlier {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
