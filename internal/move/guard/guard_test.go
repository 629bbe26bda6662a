package guard

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

const (
	oldHome     = "MAIN --> amqp://old ; mode=link\n"
	newHome     = "MAIN --> amqp://new ; mode=link\n"
	retiredHome = `MAIN --> amqp://new ; mode=link ; note="ours; retired amqp://old"` + "\n"
	failedBack  = `MAIN --> amqp://new ; mode=link ; pick=first ; note="retired amqp://old"` + "\nMAIN --> amqp://old ; mode=link ; pick=first\n"
	byHand      = "orders --> amqp://new/orders ; mode=link\n"
	movedRoute  = `orders --> amqp://new/orders ; mode=link ; note="moved from amqp://old"` + "\n"
	movingNote  = ` ; note="move {\"from\":\"amqp://old\",\"kind\":\"queue\"}"` + "\n"
	standby     = "orders --> amqp://new/orders ; mode=link-standby" + movingNote
	halfMoved   = standby + "orders --> amqp://new/orders ; mode=link-senders" + movingNote
	carried     = `rest --> amqp://new/rest ; mode=link ; note="retiring amqp://old"` + "\n"
)

func tableOf(t *testing.T, text string, ops ...routetable.Op) *routetable.Snapshot {
	t.Helper()
	f, err := routetable.ParseFile("t.routes", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	table, err := routetable.New().Snapshot().After(append(ops, f.Op(routetable.LoadReplace))...)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func refusalOf(before, after *routetable.Snapshot) string {
	if g := Of(before); g != nil {
		if err := g.Check(after, []string{"MAIN"}); err != nil {
			return err.Error() + "\n"
		}
	}
	return ""
}

func TestWhatIsAllowed(t *testing.T) {
	for _, c := range []struct{ name, before, after string }{
		{"another route is added", oldHome + movedRoute, oldHome + movedRoute + "x --> null"},
		{"so it is during a move", oldHome + halfMoved, "x --> null\n" + halfMoved + oldHome},
		{"the note goes", oldHome + movedRoute, oldHome + byHand},
		{"the route goes, and the home has the broker", retiredHome + movedRoute, newHome},
		{"a wildcard takes over", oldHome + movedRoute, oldHome + "ord* --> amqp://NEW:5672 ; mode=link"},
		{"a message route leads to the same broker", newHome + movedRoute, newHome + "orders --> amqp://new/orders"},
		{"a retired broker is the home's standby again", failedBack, newHome + "x --> amqp://old/x"},
		{"the login changes", retiredHome, "MAIN --> amqp://u:p@new ; mode=link"},
		{"the home changes under a finished move", oldHome + movedRoute, "MAIN --> amqp://third ; mode=link\n" + movedRoute},
		{"a starting router gets its home", halfMoved, oldHome + halfMoved},
		{"the address was moved by hand", oldHome + byHand, oldHome},
		{"it was led back by hand, and kept its note", oldHome + strings.Replace(movedRoute, "new", "old", 1), oldHome},
		{"the note is the operator's", oldHome + `orders --> amqp://new ; mode=link ; note="moved from the cellar"`, oldHome},
	} {
		if got := refusalOf(tableOf(t, c.before), tableOf(t, c.after)); got != "" {
			t.Errorf("%s: %s", c.name, got)
		}
	}
}

func TestWhatIsRefused(t *testing.T) {
	const back = "  routectl move orders amqp://old\n"
	topic := strings.ReplaceAll(halfMoved, "queue", "topic")
	for _, c := range []struct{ name, before, after, want string }{
		{"the earlier file", oldHome + movedRoute, oldHome, `the move of "orders" | ` + movedRoute + " | " + back},
		{"no route is left", oldHome + movedRoute, "routes: []", "would have no route | " + back},
		{"the note names only the latest move", "MAIN --> amqp://first ; mode=link\n" + movedRoute, "MAIN --> amqp://first ; mode=link", "move orders amqp://first\n"},
		{"the senders get a route of their own", movedRoute, movedRoute + "orders --> amqp://old ; mode=link-senders", back},
		{"a stronger route", movedRoute, "match: first\no* --> amqp://old ; mode=link\n" + movedRoute, `the pattern "o*" | ` + back},
		{"a second route", movedRoute, "orders --> amqp://new ; mode=link ; pick=any\norders --> amqp://old ; mode=link ; pick=any", back},
		{"a message route takes the senders", newHome + movedRoute, newHome + "orders --> amqp://old/orders", back},
		{"the old broker has another name", movedRoute, "orders --> amqp://old/a$$b ; mode=link", "move orders 'amqp://old/a$$b'\n"},
		{"an exchange", oldHome + `/exchanges/x/* --> amqp://new//exchanges/x/$1 ; mode=link ; note="moved from amqp://old"`, oldHome, "move /exchanges/x amqp://old\n"},
		{"the check is taken away", oldHome + standby, oldHome, "would not keep the routes of that move | " + standby + " | " + back},
		{"the move is finished by a file", oldHome + halfMoved, oldHome + byHand, "mode=link-senders | move orders amqp://old --accept no-receiver\n"},
		{"the home changes under a move", oldHome + halfMoved, newHome + halfMoved, "  " + oldHome},
		{"a topic has to arrive first", oldHome + topic, oldHome, "move orders amqp://new/orders\n" + back},
		{"a retired home", retiredHome, oldHome, retiredHome + " | retire amqp://new amqp://old\n"},
		{"moved addresses go back before the home", retiredHome + movedRoute, oldHome + movedRoute, back + "  routectl retire amqp://new amqp://old\n"},
		{"a retirement has to end first", retiredHome + carried, retiredHome, "retire amqp://old amqp://new\n  routectl retire amqp://new amqp://old\n"},
		{"logins are masked", strings.Replace(movedRoute, "//new", "//u:secret@new", 1), "MAIN --> amqp://u:secret@old ; mode=link", "amqp://***@new/orders | amqp://***@old | in place of ***"},
	} {
		got := refusalOf(tableOf(t, c.before), tableOf(t, c.after))
		for part := range strings.SplitSeq(c.want, " | ") {
			if !strings.Contains(got, part) || strings.Contains(got, "secret") {
				t.Errorf("%s: want %q, got:\n%s", c.name, part, got)
			}
		}
	}
}

func TestACarrierStays(t *testing.T) {
	for _, c := range []struct{ routes, source, want string }{
		{movedRoute, `{"url":"amqp://old/orders","to":"orders","carry":true}`, "routectl source delete c\n"},
		{movedRoute, `{"url":"amqp://first/orders::q","to":"orders::q","carry":true}`, "would lose its carrier"},
		{retiredHome, `{"url":"amqp://old/rest","to":"rest","carry":true}`, "would lose its carrier"},
		{movedRoute, `{"url":"amqp://old/orders","to":"orders"}`, ""},
		{byHand, `{"url":"amqp://old/orders","to":"orders","carry":true}`, ""},
	} {
		before := tableOf(t, c.routes, routetable.Op{Verb: routetable.VerbObject, Object: "source/c", Text: c.source})
		got := refusalOf(before, tableOf(t, c.routes))
		if !strings.Contains(got, c.want) || (c.want == "") != (got == "") {
			t.Errorf("%s: want %s, got:\n%s", c.source, cmp.Or(c.want, "no refusal"), got)
		}
	}
}

func TestARefusalIsBounded(t *testing.T) {
	routes := oldHome
	for i := range 1000 {
		routes += strings.ReplaceAll(movedRoute, "orders", fmt.Sprint("q", i))
	}
	got := refusalOf(tableOf(t, routes), tableOf(t, oldHome))
	if !strings.Contains(got, "and 990 more\n") || !strings.Contains(got, "900 more are not shown") || strings.Count(got, "-->") != maxTold {
		t.Error(got)
	}
}

func TestAHomeKeepsItsOwnNote(t *testing.T) {
	for own, want := range map[string]string{
		"":                       "retired amqp://b",
		"ours":                   "ours; retired amqp://b",
		"retired amqp://a":       "retired amqp://b",
		"ours; retired amqp://a": "ours; retired amqp://b",
	} {
		if got := RetiredNote(own, "amqp://b"); got != want {
			t.Errorf("%q: got %q", own, got)
		}
	}
}

func TestARetiredHomeGuardsTheAddressesWhoseRoutesAreDeleted(t *testing.T) {
	for _, pattern := range []string{"orders", "ord*", "/exchanges/x/*"} {
		refusal := refusalOf(tableOf(t, retiredHome), tableOf(t, retiredHome+pattern+" --> amqp://OLD:5672 ; mode=link"))
		if !strings.Contains(refusal, fmt.Sprintf("has retired amqp://old, and the routes of [%q] would lead there", pattern)) {
			t.Errorf("%s: the refusal is %q", pattern, refusal)
		}
	}
}
