package guard_test

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestAMovedAddressIsToldOfTheStandbyThatItLacks(t *testing.T) {
	const (
		home    = "MAIN --> amqp://new ; mode=link ; pick=first\n"
		standby = "MAIN --> amqp://u:secret@standby ; mode=link ; pick=first\n"
		note    = ` ; mode=link ; note="moved from amqp://old"`
		add     = "routectl add orders 'amqp://***@standby/orders' --mode link --pick first"
	)
	for name, c := range map[string]struct{ routes, want string }{
		"a kept route": {home + standby + "orders --> amqp://new/orders" + note, "routectl set orders amqp://new/orders --pick first && " + add},
		"with a pick":  {home + standby + "orders --> amqp://new/orders ; pick=first" + note, "MAIN: " + add},
		"with a kind":  {home + standby + "orders --> amqp://new/orders ; capabilities=queue" + note, add + " --capabilities queue"},
		"a home alone": {home + "orders --> amqp://new/orders" + note, ""},
		"no move":      {home + standby + "orders --> amqp://new/orders ; mode=link", ""},
		"elsewhere":    {home + standby + "orders --> amqp://other/orders" + note, ""},
		"mended": {
			home + standby + "orders --> amqp://new/orders ; pick=first" + note + "\norders --> amqp://standby/orders ; mode=link ; pick=first", "",
		},
	} {
		file, err := routetable.ParseFile("t.routes", []byte(c.routes))
		if err != nil {
			t.Fatal(err)
		}
		table := routetable.New()
		for _, r := range file.Routes {
			if _, err := table.Apply(routetable.Op{Verb: routetable.VerbAdd, Route: r}); err != nil {
				t.Fatal(err)
			}
		}
		var got string
		for _, w := range guard.MissingStandbys(table.Snapshot(), []string{"MAIN"}) {
			got += guard.WholeText(w)
		}
		if (got == "") != (c.want == "") || !strings.HasSuffix(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
