package pick_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/pick"
	routepredicate "github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable"
)

func tableOfLines(t *testing.T, lines ...string) *routetable.Table {
	t.Helper()
	f, err := routetable.ParseFile("t.routes", []byte(strings.Join(lines, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	table := routetable.New()
	if _, err := table.LoadFile(f, routetable.LoadMerge); err != nil {
		t.Fatal(err)
	}
	return table
}

// deadHosts reports the hosts whose name begins with "dead" as down.
func deadHosts(_ *routetable.Group, m *routetable.Match) string {
	if strings.HasPrefix(m.Hop.Host, "dead") {
		return pick.DownUnreachable
	}
	return ""
}

func TestRolesOfRoutes(t *testing.T) {
	const weighted = " ; pick=any ; balance=weighted ; weight="
	const hashed = " ; pick=any ; balance=hash ; weight="
	for name, c := range map[string]struct {
		routes []string
		want   string
	}{
		"a fan-out":               {[]string{"q --> a", "q --> dead", "q --> b ; optional", "q --> c ; fallback"}, "copy down optional fallback"},
		"an ignored address":      {[]string{"q --> http://a", "p --> http://a ; pick=first", "p --> b ; pick=first", "r/* --> http://a/$1"}, "down down active down"},
		"a split":                 {[]string{"q --> a" + weighted + "95", "q --> b" + weighted + "5"}, "95% 5%"},
		"a member is down":        {[]string{"q --> dead" + weighted + "6", "q --> a" + weighted + "3", "q --> b" + weighted + "1"}, "down 75% 25%"},
		"least-busy has no use":   {[]string{"q --> a ; pick=any ; weight=9", "q --> b ; pick=any", "q --> c ; pick=any"}, "33.33% 33.33% 33.33%"},
		"a hash has weights":      {[]string{"q --> a" + hashed + "3", "q --> b" + hashed + "1"}, "75% 25%"},
		"a hash of links has not": {[]string{"q --> a ; mode=link" + hashed + "3", "q --> b ; mode=link" + hashed + "1"}, "50% 50%"},
		"a later order":           {[]string{"q --> a ; pick=any", "q --> b ; pick=any ; order=1"}, "100% standby"},
		"a failover":              {[]string{"q --> dead ; pick=first", "q --> a ; pick=first", "q --> b ; pick=first"}, "down active standby"},
		"a fallback with standby": {[]string{"* --> a ; pick=first ; fallback", "* --> b ; pick=first ; fallback"}, "fallback standby"},
		"a link route":            {[]string{"q --> a ; mode=link", "q --> b", "q --> c ; mode=link-standby"}, "active 0% standby"},
		"a selector comes first":  {[]string{"q --> a ; pick=first ; selector=x=1", "q --> b ; pick=first", "q --> c ; pick=first ; selector=x=2"}, "active active standby"},
		"captures":                {[]string{"q/* --> amqp://dead/$1", "q/* --> amqp://dead$1.example", "q/* --> route:$1"}, "down copy copy"},
	} {
		table := tableOfLines(t, c.routes...).Snapshot()
		roles := pick.NewRoles(table, deadHosts)
		var got []string
		for r := range table.Routes() {
			got = append(got, roles.Of(r).String())
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestAnExplanationHasTheRolesForItsMessage(t *testing.T) {
	table := tableOfLines(t, "q/* --> amqp://$1.example ; pick=first ; selector=x=1", "q/* --> b ; pick=first", "* --> c ; fallback").Snapshot()
	for _, c := range []struct {
		address string
		x       int64
		want    string
	}{{"q/a", 1, "[active standby fallback]"}, {"q/dead", 1, "[down active fallback]"}, {"q/a", 2, "[ active fallback]"}} {
		x := table.Explain(c.address, "", routepredicate.PropertiesOf(map[string]any{"x": c.x}))
		if got := fmt.Sprint(pick.NewRoles(table, deadHosts).OfExplanation(x)); got != c.want {
			t.Errorf("%s with x=%d: got %s, want %s", c.address, c.x, got, c.want)
		}
	}
}

func TestSharesAreWhatChooseGives(t *testing.T) {
	const messages = 4000
	rng := rand.New(rand.NewPCG(1, 2))
	for range 60 {
		columns := []string{"pick=first", "pick=any", "pick=any ; balance=round-robin", "pick=any ; balance=weighted", "pick=any ; balance=hash"}[rng.IntN(5)]
		var lines []string
		isUp := []bool{true}
		for i := range 4 {
			lines = append(lines, fmt.Sprintf("q --> h%d ; %s ; weight=%d ; order=%d", i, columns, rng.IntN(9), rng.IntN(2)))
		}
		for range 3 {
			isUp = append(isUp, rng.IntN(3) > 0)
		}
		rng.Shuffle(len(isUp), func(i, j int) { isUp[i], isUp[j] = isUp[j], isUp[i] })
		g := &tableOfLines(t, lines...).Snapshot().LookupInto(nil, "q", nil)[0]
		up := func(i int) bool { return isUp[i] }
		rule := pick.New(g, g.Matches, new(pick.Cursor))
		chosen := make([]float64, len(isUp))
		for range messages {
			chosen[rule.Choose(&pick.Input{
				Up:       up,
				Busy:     func(i int) (int, bool) { return 0, up(i) },
				Property: func(string) (string, bool) { return fmt.Sprint(rng.Uint64()), true },
			})]++
		}
		for i, share := range pick.Shares(g, up) {
			isLeastBusy := columns == "pick=any" // Its turns favour the member after one that is down.
			if got := chosen[i] / messages; (got > 0) != (share > 0) || (!isLeastBusy && math.Abs(got-share) > 0.04) {
				t.Errorf("%q, up %v: member %d has the share %v, and got %v", lines, isUp, i, share, got)
			}
		}
	}
}

// A route that alone serves a name takes a shorter way to its role.
func TestRolesOfSingleRoutes(t *testing.T) {
	for lines, want := range map[string]string{
		"q --> a":                       "copy",
		"q --> dead":                    "down",
		"q --> a ; optional":            "optional",
		"q --> a ; fallback":            "fallback",
		"q --> a ; mode=link":           "active",
		"q --> a ; mode=link-standby":   "standby",
		"q --> a\nq* --> b ; mode=link": "0%",
	} {
		table := tableOfLines(t, lines).Snapshot()
		routes, _ := table.RowsOf("q", 1)
		if got := pick.NewRoles(table, deadHosts).Of(routes[0]).String(); got != want {
			t.Errorf("%q: got %s, want %s", lines, got, want)
		}
	}
}

func TestAPoolIsLookedAtOnceForAllNamesBeforeIt(t *testing.T) {
	const names, workers = 50, 20
	for host, want := range map[string]pick.RoleKind{"up": pick.RoleCopy, "dead": pick.RoleDown} {
		lines := []string{"alias --> route:pool"}
		for i := range workers {
			lines = append(lines, fmt.Sprintf("pool --> %s%d ; pick=any", host, i))
		}
		for i := range names {
			lines = append(lines, fmt.Sprintf("near%d --> route:pool", i), fmt.Sprintf("far%d --> route:alias", i))
		}
		table := tableOfLines(t, lines...).Snapshot()
		asked := 0
		roles := pick.NewRoles(table, func(_ *routetable.Group, m *routetable.Match) string {
			asked++
			if m.Hop.IsName() && host == "dead" {
				return pick.DownUnreachable
			}
			return deadHosts(nil, m)
		})
		for r := range table.Routes() {
			if got := roles.Of(r).Kind; r.Pattern != "pool" && got != want {
				t.Errorf("%s with hosts that are %s: got %s, want %s", r.Pattern, host, got, want)
			}
		}
		if asked > 4*workers {
			t.Errorf("%d hosts that are %s were asked about %d times", workers, host, asked)
		}
	}
}
