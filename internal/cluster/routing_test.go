package cluster

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheStatusShowsTheConnectionsOfEachMember(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	a, b, older := newRouter(t, conn, "a"), newRouter(t, conn, "b"), newRouter(t, conn, "c")
	reports := func(deadLetter string, connections ...Connection) func() Routing {
		return func() Routing {
			return Routing{Connections: append([]Connection{}, connections...), Settings: map[string][]byte{"deadLetter": []byte(deadLetter)}}
		}
	}
	a.options.Routing = reports("x", Connection{Member: "b", Connected: true}, Connection{Member: "c", Connected: true})
	routingOfA := a.options.Routing
	a.options.Routing = func() Routing {
		r := routingOfA()
		r.Standbys = []string{"clients stay at the standby"}
		return r
	}
	b.options.Routing = reports("y", Connection{Member: "a", Reason: "it said \xff"}, Connection{Member: "c", Connected: true})
	for _, r := range []*router{a, b, older} {
		r.start().await(StateOK)
	}
	const differs = "its key deadLetter differs from that of %s: give all members the same, and reload them"
	want := "a ok [b c] [] " + fmt.Sprintf(differs, "b") + "; clients stay at the standby\n" +
		"b ok [c] [a] " + fmt.Sprintf(differs, "a") + "; it has no AMQP connection to a, so it cannot reach the receivers there: it said ?\n" +
		"c ok <nil> <nil> \n"
	var got string
	defer func() { t.Logf("the last status:\n%s", got) }()
	eventually(t, "the status is\n"+want, func() bool {
		got = ""
		for _, e := range (memberEntity{a.Member}).List() {
			got += fmt.Sprintln(e["name"], e["state"], e["connected"], e["disconnected"], e["warning"])
		}
		return got == want
	})
}

func TestMembersOutsideTheMajorityOfASettingAreWarned(t *testing.T) {
	t.Parallel()
	// One letter is the value at the member a, b and so on. "-" is a member that reports no routing, and
	// "?" one that does not know the key.
	for values, want := range map[string]string{
		"x": "", "xxx": "", "xx-": "", "x--": "", "x??": "",
		"xxy": "c", "xyz": "abc", "xy-": "ab", "xxyy": "abcd", "yxxxy": "ae",
	} {
		var reports []Report
		for i, value := range values {
			r := Report{Name: string(rune('a' + i)), Routing: &Routing{}}
			if value == '-' {
				r.Routing = nil
			} else if value != '?' {
				r.Routing.Settings = map[string][]byte{"addresses": {byte(value)}}
			}
			reports = append(reports, r)
		}
		warnOfSettings(reports)
		got := ""
		for _, r := range reports {
			if strings.Contains(r.Warning, "addresses") {
				got += r.Name
			}
		}
		if got != want {
			t.Errorf("with %s, %q are warned, want %q", values, got, want)
		}
	}
}

func TestAMemberThatReportsNoFanOutIsLenient(t *testing.T) {
	strict := &Routing{Settings: map[string][]byte{SettingFanOut: []byte("strict")}}
	reports := make([]Report, 3)
	for i, routing := range []*Routing{strict, strict, {}} {
		reports[i].Name = fmt.Sprint("m", i)
		reports[i].Routing = routing
	}
	warnOfSettings(reports)
	if reports[0].Warning != "" || !strings.Contains(reports[2].Warning, "fanOut differs from that of m0, m1") {
		t.Errorf("got %+v", reports)
	}
}
