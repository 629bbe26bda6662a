//go:build heavy

package admin_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// A watcher that takes nothing holds a bounded part of what happens, is told that it missed something, and then what the table is.
func TestSlowWatcherMissesAndGoesOn(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(core *admin.Core)
	}{
		{"by many changes", func(core *admin.Core) {
			for i := range 600 {
				must(t, core, admin.Add{Route: routetable.NewRoute(fmt.Sprintf("A%d", i), "amqp://a")})
			}
		}},
		{"by one large change", func(core *admin.Core) {
			f := &routetable.File{}
			for i := range 2500 {
				r := routetable.NewRoute(fmt.Sprintf("A%d", i), "amqp://a")
				r.Note = strings.Repeat("n", 2000)
				f.Routes = append(f.Routes, r)
			}
			must(t, core, admin.Load{File: f})
		}},
		{"by long texts", func(core *admin.Core) {
			for i := range 100 {
				must(t, core, admin.Add{Route: routetable.NewRoute(fmt.Sprintf("A%d", i)+strings.Repeat("x", 60_000), "amqp://a")})
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			core := admin.New(routetable.New(), admin.Options{})
			must(t, core, admin.Add{Route: routetable.NewRoute("FIRST", "amqp://first")})
			w := watch(t, core, anAdmin, nil)
			must(t, core, admin.Add{Route: routetable.NewRoute("SECOND", "amqp://second")})
			w.rows = map[string]string{} // of FIRST it does not know
			if !w.take() {
				t.Fatal("nothing told")
			}
			c.do(core)
			w.take()
			if want := `{"event":"missed","generation":2}`; w.log[1] != want {
				t.Fatalf("got %s, want %s", w.log[1], want)
			}
			w.take() // some of the snapshot
			must(t, core, admin.Add{Route: routetable.NewRoute("LATER", "amqp://later")})
			must(t, core, admin.Delete{Pattern: "FIRST", Address: "amqp://first"})
			w.wantSameAsTable(core)
		})
	}
}
